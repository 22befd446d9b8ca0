//! The client's log. A logger may block, so no thread that guards a lock calls it (SPEC.md 13.34).

use std::sync::Arc;
use std::time::Instant;

use log::Level;
use tokio::sync::oneshot;

use crate::queue::{MAX_WAIT, Queue, Spawn};
use crate::shared::Shared;

const MAX_LINES: usize = 1000;

pub(crate) enum Line {
    Text(Level, String),
    /// Stands for so many lines that found the queue full.
    Dropped(u64),
}

fn write(line: Line) {
    match line {
        Line::Text(level, text) => log::log!(target: "stile_lock", level, "{text}"),
        Line::Dropped(count) => {
            log::warn!(target: "stile_lock", "log lines were dropped, because the log was blocked: {count}");
        }
    }
}

#[derive(Clone)]
pub(crate) struct Log(pub Arc<Queue<Line>>);

impl Log {
    pub fn new(spawn: Spawn) -> Self {
        Self(Queue::new("stile-log", spawn, write))
    }

    /// Queues a line. Never waits.
    pub fn push(&self, level: Level, text: String) {
        if level > log::max_level() {
            return;
        }
        self.0.push(|lines| {
            let is_full = lines.len() >= MAX_LINES;
            match lines.back_mut() {
                _ if !is_full => lines.push_back(Line::Text(level, text)),
                Some(Line::Dropped(count)) => *count += 1,
                _ => lines.push_back(Line::Dropped(1)),
            }
        });
    }
}

impl Shared {
    /// Logs a warning that the caller's own call has caused.
    ///
    /// Only on the caller's thread does the logger see the caller's span. But that thread may also
    /// renew or watch a lock. So it calls the logger only if the client has no lock, and needs no
    /// runtime of the program.
    pub async fn warn(&self, text: String) {
        let (is_admitted, has_locks) = self.input(|m| (m.admits_warning(&text), m.has_locks()));
        if !is_admitted {
            return;
        }
        let mut line = Some(Line::Text(Level::Warn, text));
        if self.reports.has_own_thread && !has_locks {
            line = line.and_then(|line| self.reports.log.0.handle_here(line));
        }
        if let Some(Line::Text(_, text)) = line
            && let Some(written) = self.queue_warning(text)
        {
            _ = written.await;
        }
    }

    /// Queues a warning. Returns what its caller must await, if anything.
    pub fn queue_warning(&self, text: String) -> Option<oneshot::Receiver<()>> {
        self.reports.log.push(Level::Warn, text);
        self.when_handled(&self.reports.log.0, Instant::now() + MAX_WAIT)
    }
}

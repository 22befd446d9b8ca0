//! The log and the hook of a client. No thread that guards a lock calls them (SPEC.md 13.34).

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use log::Level;
use tokio::sync::oneshot;

use super::queue::{Queue, Spawn, run_foreign};
use crate::event::{Event, Hook};
use crate::logging;

const MAX_LINES: usize = 1000;
/// How long a caller waits for both queues together.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// An async caller that waits for the queues.
struct Waiter {
    thread: thread::ThreadId,
    until: Instant,
    /// Dropping it wakes the caller.
    _sender: oneshot::Sender<()>,
}

/// Calls the logger on this thread.
pub(crate) fn write(level: Level, text: &str) {
    run_foreign(|| logging::emit(level, text));
}

#[derive(Clone)]
pub(crate) struct Reports {
    pub hook: Option<Hook>,
    /// The driver's events. They have no limit, because the hook is promised a `Hold` for each lock.
    events: Arc<Queue>,
    lines: Arc<Queue>,
    dropped_lines: Arc<AtomicU64>,
    /// An outage can end thousands of locks at once, so their releases share one thread. That thread
    /// runs while this list is not empty.
    waiters: Arc<Mutex<VecDeque<Waiter>>>,
}

impl Reports {
    pub fn new(hook: Option<Hook>) -> Self {
        let (events, lines) = (Queue::new(), Queue::new());
        Self { hook, events, lines, dropped_lines: Arc::default(), waiters: Arc::default() }
    }

    /// The hook has a thread of its own, so that a blocked log holds up no event.
    pub fn start(&self, spawn: Spawn) -> io::Result<()> {
        if self.hook.is_some() {
            spawn("stile-hook", Arc::clone(&self.events))?;
        }
        spawn("stile-log", Arc::clone(&self.lines))
    }

    /// Lets each thread end when its queue is empty.
    pub fn close(&self) {
        self.events.close();
        self.lines.close();
    }

    pub fn queue_line(&self, level: Level, text: String) {
        if level > log::max_level() {
            return;
        }
        if self.lines.pending() < MAX_LINES {
            return self.lines.push(move || write(level, &text));
        }
        let dropped = Arc::clone(&self.dropped_lines);
        let dropped_before = dropped.fetch_add(1, Relaxed);
        if dropped_before == 0 {
            self.lines.push(move || {
                let count = dropped.swap(0, Relaxed);
                let text = format!("log lines were dropped, because the log was blocked: {count}");
                write(Level::Warn, &text);
            });
        }
    }

    pub fn queue_event(&self, event: Event) {
        if self.hook.is_some() {
            let reports = self.clone();
            self.events.push(move || reports.report([event]));
        }
    }

    /// Calls the hook on this thread, which must hold no mutex of the client.
    pub fn report(&self, events: impl IntoIterator<Item = Event>) {
        let Some(hook) = &self.hook else { return };
        for event in events {
            let has_returned = run_foreign(|| hook(&event));
            if !has_returned {
                let text = format!("the hook of on_event panicked at {event:?}");
                self.queue_line(Level::Error, text);
            }
        }
    }

    /// Blocks until the hook and the logger have got what is queued, for a second at most.
    pub fn drain(&self, caller: thread::ThreadId) {
        self.drain_until(caller, Instant::now() + MAX_WAIT);
    }

    fn drain_until(&self, caller: thread::ThreadId, until: Instant) {
        self.events.drain(caller, until);
        self.lines.drain(caller, until);
    }

    /// Drains on another thread, because the caller may have no timer, and the driver may be gone.
    pub async fn drained(&self) {
        if self.events.pending() + self.lines.pending() == 0 {
            return;
        }
        let (sender, drained) = oneshot::channel();
        let until = Instant::now() + MAX_WAIT;
        self.add_waiter(Waiter { thread: thread::current().id(), until, _sender: sender });
        _ = drained.await;
    }

    /// The wait needs nothing more of its future, or of another, which the program need not poll.
    fn add_waiter(&self, waiter: Waiter) {
        let mut waiters = self.waiters();
        waiters.push_back(waiter);
        if waiters.len() > 1 {
            return;
        }
        drop(waiters);
        let reports = self.clone();
        let thread = thread::Builder::new().name("stile-wait".into());
        let started = thread.spawn(move || reports.serve_waiters());
        if started.is_err() {
            let _woken = mem::take(&mut *self.waiters());
        }
    }

    fn serve_waiters(&self) {
        let first = |waiters: &VecDeque<Waiter>| waiters.front().map(|w| (w.thread, w.until));
        let mut next = first(&self.waiters());
        while let Some((caller, until)) = next {
            self.drain_until(caller, until);
            let mut waiters = self.waiters();
            let served = waiters.pop_front();
            next = first(&waiters);
            drop(waiters);
            run_foreign(|| drop(served));
        }
    }

    fn waiters(&self) -> MutexGuard<'_, VecDeque<Waiter>> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

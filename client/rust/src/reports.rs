//! The log and the hook of a client, and the waits for their queues (SPEC.md 13.34).

use std::sync::Arc;
use std::time::Instant;

use log::Level;
use tokio::sync::oneshot;

use crate::event::{Event, Hook};
use crate::logging::Log;
use crate::queue::{MAX_WAIT, Queue, Spawn, run_foreign};
use crate::shared::Shared;

pub(crate) struct Reports {
    pub log: Log,
    pub hook: Option<Hook>,
    /// The driver is no task on a runtime of the program.
    pub has_own_thread: bool,
    /// The driver's events. They have no limit, because the hook is promised a `Hold` for each lock.
    events: Option<Arc<Queue<Event>>>,
}

fn call_hook(hook: &Hook, event: &Event, log: &Log) {
    if !run_foreign(|| hook(event)) {
        log.push(Level::Error, format!("the hook of on_event panicked at {event:?}"));
    }
}

impl Reports {
    pub fn new(hook: Option<Hook>, has_own_thread: bool, spawn: Spawn) -> Self {
        let log = Log::new(spawn);
        let events = hook.clone().map(|hook| {
            let log = log.clone();
            Queue::new("stile-hook", spawn, move |event| call_hook(&hook, &event, &log))
        });
        Self { log, hook, has_own_thread, events }
    }

    /// Calls the hook on this thread, which must hold no mutex of the client.
    pub fn report(&self, events: impl IntoIterator<Item = Event>) {
        let Some(hook) = &self.hook else { return };
        events.into_iter().for_each(|event| call_hook(hook, &event, &self.log));
    }

    /// Takes the events for the hook's own thread. Never waits.
    pub fn queue_events(&self, events: &mut Vec<Event>) {
        match &self.events {
            Some(queue) if !events.is_empty() => queue.push(|all| all.extend(events.drain(..))),
            _ => events.clear(),
        }
    }

    /// Blocks until the hook and the logger have got what is queued, for a second at most.
    pub fn block_until_reported(&self) {
        let until = Instant::now() + MAX_WAIT;
        if let Some(events) = &self.events {
            events.block_until_handled(until);
        }
        self.log.0.block_until_handled(until);
    }
}

impl Shared {
    /// The async form of [`Reports::block_until_reported`].
    pub async fn reported(&self) {
        let until = Instant::now() + MAX_WAIT;
        if let Some(events) = &self.reports.events
            && let Some(handled) = self.when_handled(events, until)
        {
            _ = handled.await;
        }
        if let Some(written) = self.when_handled(&self.reports.log.0, until) {
            _ = written.await;
        }
    }

    /// Returns what a caller must await, if anything.
    pub fn when_handled<T: Send + 'static>(
        &self,
        queue: &Arc<Queue<T>>,
        until: Instant,
    ) -> Option<oneshot::Receiver<()>> {
        // The caller of a blocking client may run the driver, where only the driver can wake it.
        #[cfg(feature = "blocking")]
        if self.turns.get().is_some() {
            queue.block_until_handled(until);
            return None;
        }
        queue.when_handled(until)
    }
}

//! The events that a caller reports itself, so that the hook runs in the caller's context.

use std::sync::Arc;

use crate::driver::shared::Shared;
use crate::machine::{Heard, Time};
use crate::{Error, ErrorKind, Event, EventKind, Lock};

impl Event {
    /// Takes the report of a lock's hold over from the machine, if the hook is still owed one.
    pub(crate) fn take_hold(lock: &Lock, now: Time) -> Option<Self> {
        let mut notes = lock.ticket.notes();
        if notes.heard != Heard::Wait {
            return None;
        }
        notes.heard = Heard::Hold;
        let duration = now.saturating_sub(notes.granted_at);
        Some(Self::of_lock(EventKind::Hold, &lock.key, lock.token(), duration))
    }
}

/// A call for locks that the hook hears of. If it is dropped before its end, it was cancelled.
pub(crate) struct Wait {
    /// The key that the call waits for. Is `None` after the end.
    pub key: Option<Arc<str>>,
    shared: Arc<Shared>,
    began: Time,
}

impl Wait {
    /// Returns `None` if the client has no hook.
    pub fn begin(shared: &Arc<Shared>, key: &Arc<str>) -> Option<Self> {
        shared.reports.hook.as_ref()?;
        Some(Self { key: Some(Arc::clone(key)), shared: Arc::clone(shared), began: shared.now() })
    }

    pub fn end(mut self, result: Result<&[Lock], &Error>) {
        let locks = match result {
            Ok(locks) => locks,
            Err(error) => return self.fail(error.clone()),
        };
        self.key = None;
        let now = self.shared.now();
        let duration = now - self.began;
        let granted =
            |lock: &Lock| Event::of_lock(EventKind::Wait, &lock.key, lock.token(), duration);
        self.shared.reports.report(locks.iter().map(granted));
        // Only now may a loss or a hold follow.
        for lock in locks {
            let mut notes = lock.ticket.notes();
            if now < notes.held_until {
                notes.heard = Heard::Wait;
            } else {
                drop(notes);
                self.shared.input(|machine| machine.observe(lock.id()));
            }
        }
    }

    fn fail(&mut self, error: Error) {
        let event = Event::new(EventKind::Wait, self.shared.now() - self.began);
        self.shared.reports.report([Event { key: self.key.take(), error: Some(error), ..event }]);
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        if let Some(key) = &self.key {
            let error = Error::new(ErrorKind::Cancelled, "cancelled").context("acquire", key);
            self.fail(error);
        }
    }
}

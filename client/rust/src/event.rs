//! The hook for metrics and traces.

use std::sync::Arc;
use std::time::Duration;

use crate::driver::shared::Shared;
use crate::machine::{Heard, Time};
use crate::{Error, ErrorKind, Lock};

/// What an [`Event`] tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum EventKind {
    /// A call for a lock has ended, with a token or an error. A call for several keys has one for
    /// each lock, or one for the key at which it failed.
    Wait,
    /// A lock has ended in any way. Each lock has exactly one, with the time since its grant.
    Hold,
    /// A lock was lost, or a release that nobody waits for has failed. It comes before the lock's
    /// `Hold`, unless the client learns of it during the release.
    Loss,
    /// A lost connection is back. The duration is that of the outage.
    Reconnect,
}

/// What [`Builder::on_event`](crate::Builder::on_event) passes to its hook.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Event {
    /// What has happened.
    pub kind: EventKind,
    /// The key, except for a reconnect.
    pub key: Option<Arc<str>>,
    /// The token, if there was a grant.
    pub token: Option<u64>,
    /// How long the wait, the hold or the outage took. Is zero for a loss.
    pub duration: Duration,
    /// Why a wait failed, or a lock was lost.
    pub error: Option<Error>,
    /// The server of a reconnect.
    pub address: Option<String>,
}

impl Event {
    pub(crate) fn new(kind: EventKind, duration: Duration) -> Self {
        Self { kind, key: None, token: None, duration, error: None, address: None }
    }

    pub(crate) fn of_lock(kind: EventKind, key: &Arc<str>, token: u64, duration: Duration) -> Self {
        Self { key: Some(Arc::clone(key)), token: Some(token), ..Self::new(kind, duration) }
    }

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

    pub(crate) fn loss(key: &Arc<str>, token: u64, error: &Error) -> Self {
        let event = Self::of_lock(EventKind::Loss, key, token, Duration::ZERO);
        Self { error: Some(error.clone()), ..event }
    }
}

pub(crate) type Hook = Arc<dyn Fn(&Event) + Send + Sync>;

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

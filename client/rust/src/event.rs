//! The hook for metrics and traces.

use std::sync::Arc;
use std::time::Duration;

use crate::Error;

/// What an [`Event`] tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum EventKind {
    /// A call for a lock has ended, with a token or an error. A call for several keys has one for
    /// each lock, or one for the key at which it failed. `run_once` has one each time that it asks
    /// for the key.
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

    pub(crate) fn loss(key: &Arc<str>, token: u64, error: &Error) -> Self {
        let event = Self::of_lock(EventKind::Loss, key, token, Duration::ZERO);
        Self { error: Some(error.clone()), ..event }
    }
}

pub(crate) type Hook = Arc<dyn Fn(&Event) + Send + Sync>;

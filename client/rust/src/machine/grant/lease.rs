//! The count of a lease, and the limit on holding (SPEC.md 13.11 and 13.28).

use std::time::Duration;

use super::{Grant, detached, released};
use crate::error::{Error, ErrorKind, Result};
use crate::machine::conn::ConnId;
use crate::machine::{Id, Machine, NEVER, Time};

/// The client counts on only so much of a lease, because its clock may be slow (SPEC.md 7.4).
const COUNTED_PERCENT: u32 = 99;

/// The most time that a leader gets to stop before its lease ends.
const MAX_NOTICE: Duration = Duration::from_secs(10);

/// A grant as a server has last confirmed it.
#[derive(Clone, Copy)]
pub(crate) struct Lease {
    pub token: u64,
    pub conn: ConnId,
    pub length: Duration,
    /// Never later than the start at the server.
    pub start: Time,
}

impl Lease {
    pub fn end(&self) -> Time {
        count(self.start, self.length)
    }
}

/// Returns until when the client counts on a lease that began no earlier than `start`.
pub(super) fn count(start: Time, lease: Duration) -> Time {
    start + lease * COUNTED_PERCENT / 100
}

impl Machine {
    /// Checks by the clock that a lock is still held, however late the timers are.
    pub fn check(&mut self, grant: Id) -> Result<()> {
        self.update(grant, Grant::check).unwrap_or_else(|| Err(released()))
    }

    /// Fails also for a detached lock, which [`check`](Self::check) does not count as lost.
    pub fn check_own(&mut self, grant: Id) -> Result<()> {
        self.check(grant)?;
        if self.grant(grant).is_detached { Err(detached()) } else { Ok(()) }
    }
}

impl Grant {
    pub(in crate::machine) fn check(&mut self, m: &mut Machine) -> Result<()> {
        if self.lost.is_none() && self.hold_ends() <= m.now.min(self.lost_at()) {
            let limit = self.hold_ends() - self.granted_at;
            let reason = format!("lost: it was held for its max_hold of {limit:?}");
            self.lose(Error::new(ErrorKind::LeaseLost, reason), m);
        }
        if m.now >= self.lost_at() {
            self.give_up_record(m);
            let (length, outage) = (self.whole_lease, m.pool.outage());
            let reason = format!(
                "lost: the lease was not renewed in time (the lease was {length:?}){outage}"
            );
            self.lose(Error::new(ErrorKind::LeaseLost, reason), m);
        }
        if let Some(claim) = self.claim().filter(|_| self.lost.is_none())
            && let Some(Err(reason)) = m.update(claim, Self::check)
        {
            self.lose(reason, m);
        }
        self.lost.as_deref().cloned().map_or(Ok(()), Err)
    }

    /// A server may still read a keep that was sent before the lock was handed out (SPEC.md 13.11).
    pub(in crate::machine) fn cap_by_earlier_keep(&mut self) {
        self.shortest_unanswered = self.renewal_lease;
        self.expires = self.expires.min(count(self.lease.start, self.renewal_lease));
    }

    pub(super) fn third_of_lease(&self) -> Duration {
        let counted = self.expires.saturating_sub(self.lease.start);
        counted * 100 / COUNTED_PERCENT / 3
    }

    pub(super) fn notice(&self) -> Duration {
        self.third_of_lease().min(MAX_NOTICE).max(self.least_notice)
    }

    /// A key that is left held after its job has no limit (SPEC.md 13.28).
    pub(super) fn hold_ends(&self) -> Time {
        self.options
            .max_hold
            .filter(|_| !self.is_left)
            .map_or(NEVER, |limit| self.granted_at + limit)
    }

    pub(super) fn lost_at(&self) -> Time {
        if self.options.leader { self.expires.saturating_sub(self.notice()) } else { self.expires }
    }
}

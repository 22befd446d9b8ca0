//! The claim of a resumed lock: a second grant, which proves that no other caller has resumed the
//! lock (SPEC.md 13.22).
//!
//! The claim must outlast every request for the lock. Otherwise a late release or renewal could hit
//! the next caller, who has the same token.

use std::sync::Arc;
use std::time::Duration;

use super::delivery::Delivery;
use super::grant::{Grant, Lease};
use super::wire::{Command, MAX_DURATION};
use super::{Acquire, Effect, Id, Machine, Time, sorted_ids};
use crate::error::{Error, Result};

/// The value of a claim whose lock is being released.
pub(super) const RELEASED: &[u8] = b"released";

/// A claim that is not renewed any more, and waits for the answer to the release of its lock.
pub(super) struct Claim {
    pub key: Arc<str>,
    pub lease: Lease,
    pub expires: Time,
    /// The lease that was last granted for the lock.
    pub lock_lease: Duration,
    /// A server has confirmed that the claim is a record, which no renewal and no exit shortens.
    /// A server without records sets this too.
    pub is_record: bool,
}

impl Claim {
    /// Returns the request for a record that outlasts the lock, and so every release of the lock.
    pub fn finish(&self) -> Command {
        let lease = self.lease.length.max(self.lock_lease) * 2;
        Command::Finish { token: self.lease.token, lease: Some(lease.min(MAX_DURATION)) }
    }

    pub fn release(self, m: &mut Machine) {
        let id = Id(m.next_number());
        let command = Command::Release { token: self.lease.token };
        let origin = Some(self.lease.conn);
        let mut delivery = Delivery::new(id, &self.key, command, origin, self.expires, m);
        delivery.is_quiet = true;
        m.start(delivery);
    }
}

impl Machine {
    /// Gives the claim of a resumed lock another lease.
    pub fn keep_claim(&mut self, call: Id, lock: Id, lease: Duration) {
        match self.check_own(lock).map(|()| self.grant(lock).claim()) {
            Ok(Some(claim)) => self.keep(call, claim, lease),
            result => self.finish(call, result.map(drop)),
        }
    }

    /// Returns when the lease of a held lock ends, or that of its claim if that is earlier.
    pub fn expires(&mut self, lock: Id) -> Result<Time> {
        self.check_own(lock)?;
        let lock = self.grant(lock);
        Ok(lock.claim().map_or(lock.expires, |claim| lock.expires.min(self.grant(claim).expires)))
    }

    /// Ends the renewal of a claim, and forgets it. Returns `None` if it is lost or gone.
    pub(super) fn take_claim(&mut self, claim: Id) -> Option<Claim> {
        self.update(claim, Grant::take_as_claim)?
    }

    pub(super) fn release_claim(&mut self, claim: Id) {
        if let Some(claim) = self.take_claim(claim) {
            claim.release(self);
        }
    }

    /// Lets other callers resume the locks that a closed client leaves held. No block can hold a
    /// resumed lock, so this applies to all of them (SPEC.md 13.31).
    pub(super) fn release_claims(&mut self) {
        for id in sorted_ids(&self.grants) {
            let Some(lock) = self.grants.get(&id) else { continue };
            let Some(claim) = lock.claim() else { continue };
            self.effects
                .push(Effect::Untie { key: Arc::clone(&lock.key), token: lock.lease.token });
            self.release_claim(claim);
        }
    }

    /// Passes the loss of a claim on to its lock. Returns whether that has ended the call of
    /// `resume`, so that no lock will ever take the claim.
    pub(super) fn claim_lost(&mut self, lock: Id, reason: &Error) -> bool {
        self.update(lock, |lock: &mut Grant, machine| lock.lose(reason.clone(), machine));
        let abort = |call: &mut Acquire, machine: &mut Self| call.fail(reason.clone(), machine);
        self.update(lock, abort).is_some()
    }
}

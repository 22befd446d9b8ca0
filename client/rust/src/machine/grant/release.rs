//! The call that releases a lock, and its result (SPEC.md 13.12).

use std::time::Duration;

use super::{Grant, released};
use crate::machine::claim::Claim;
use crate::machine::delivery::Delivery;
use crate::machine::wire::Command;
use crate::machine::{Heard, Id, Machine, NEVER, Time};

impl Machine {
    /// Starts a release that no caller waits for.
    pub fn release(&mut self, grant: Id) {
        self.update(grant, |grant: &mut Grant, machine| grant.release(None, NEVER, machine));
    }

    /// Starts a release as a call, which a closed client still serves (SPEC.md 13.31). After `wait`
    /// the call is overdue, and the release goes on.
    pub fn release_as(&mut self, call: Id, grant: Id, wait: Duration) {
        if self.can_release() {
            let until = self.now.saturating_add(wait);
            self.update(grant, |grant: &mut Grant, m| grant.release(Some(call), until, m));
        } else {
            // Nobody would read the answer, but the caller can still write the release.
            self.release(grant);
            self.finish(call, Err(self.closed_error()));
        }
    }
}

impl Grant {
    fn release(&mut self, call: Option<Id>, overdue_at: Time, m: &mut Machine) {
        let held = self.check(m);
        let closed = m.is_closed().then(|| m.closed_error().context("lock", &self.key));
        let was_observed = self.ticket.notes().heard != Heard::Nothing;
        self.report_end(m);
        self.end(m);
        if self.is_left {
            let result = closed.map_or(held, Err);
            call.into_iter().for_each(|call| m.finish(call, result.clone()));
            // The last keep goes on without the guard.
            return self.watchers.drain(..).for_each(|call| m.finish(call, Err(released())));
        }
        self.fail_calls(released, m);
        let call = call.unwrap_or_else(|| Id(m.next_number()));
        let claim = self.claim().and_then(|claim| m.take_claim(claim));
        let claim = claim.map(|claim| Claim { lock_lease: self.lease.length, ..claim });
        if self.claim().is_some() && claim.is_none() {
            // Another caller may have resumed the lock.
            return m.finish(call, held);
        }
        let (command, origin) =
            (Command::Release { token: self.lease.token }, Some(self.lease.conn));
        // The caller of a closed client waits, because its process is about to exit.
        if held.is_ok() || (closed.is_some() && m.now < self.expires) {
            let mut delivery = Delivery::new(call, &self.key, command, origin, self.expires, m);
            delivery.loss = closed;
            delivery.overdue_at = overdue_at;
            delivery.is_observed = was_observed;
            delivery.is_quiet = self.options.is_claim;
            m.start(delivery.under_claim(claim));
        } else {
            // The server may hold the lock a little longer, but the caller does not wait for that.
            m.release_lost(claim, &self.key, command, origin);
            m.finish(call, held);
        }
    }

    /// Whether the end of the guard would send a release. A claim counts as a part of its lock.
    pub(in crate::machine) fn awaits_release(&self, m: &Machine) -> bool {
        let has_claim = self.claim().is_none_or(|claim| m.grants.contains_key(&claim));
        has_claim && !self.is_left && !self.options.is_claim
    }
}

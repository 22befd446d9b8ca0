//! The call that releases a lock, and its result (SPEC.md 13.12).

use std::sync::Arc;
use std::time::Duration;

use super::{Grant, released};
use crate::error::{Error, ErrorKind};
use crate::machine::claim::Claim;
use crate::machine::delivery::Delivery;
use crate::machine::wire::Command;
use crate::machine::{Event, Heard, Id, Machine, NEVER, Owner, Purpose, Time};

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

    /// Starts the release of a lock of which the caller knows only the key and the token.
    ///
    /// If this client holds the lock, its holder must be told first. So that release waits for
    /// [`holder_was_told`](Self::holder_was_told), or for its timer if the hook hangs.
    pub fn release_by_token(&mut self, call: Id, key: &Arc<str>, token: u64) {
        let own = self.own_grant(token).filter(|grant| grant.key == *key && grant.has_claim(self));
        match own.map(|grant| grant.id) {
            Some(grant) if self.can_release() => {
                self.update(grant, |grant: &mut Grant, m| grant.release_by_token(call, m));
            }
            // A closed client keeps its connections only for its own locks (SPEC.md 13.31).
            _ if self.is_closed() => {
                self.finish(call, Err(self.closed_error().context("release", key)))
            }
            _ => self.release_token(call, key, token),
        }
    }

    pub fn holder_was_told(&mut self, call: Id) {
        self.notify(Owner::Delivery(call), Event::Resume);
    }
}

impl Grant {
    /// Takes the release over from the guard, which only reports the loss from now on.
    fn release_by_token(&mut self, call: Id, m: &mut Machine) {
        let may_stand = self.check(m).is_ok() || m.is_closed();
        let reason = "lost: it was released by its key and token";
        self.lose(Error::new(ErrorKind::LeaseLost, reason), m);
        let claim = self.take_claim(m);
        self.options.purpose = Purpose::Lock;
        self.is_left = true;
        let command = Command::Release { token: self.lease.token };
        let expires = if may_stand { self.expires } else { Time::ZERO };
        let mut delivery =
            Delivery::new(call, &self.key, command, Some(self.lease.conn), expires, m);
        delivery.plan_resend(m.now);
        m.store(delivery.under_claim(claim));
    }

    fn take_claim(&self, m: &mut Machine) -> Option<Claim> {
        let claim = m.take_claim(self.claim()?)?;
        Some(Claim { lock_lease: self.lease.length, ..claim })
    }

    fn release(&mut self, call: Option<Id>, overdue_at: Time, m: &mut Machine) {
        let held = self.check(m);
        let closed = m.is_closed().then(|| m.closed_error().context("lock", &self.key));
        let was_observed = self.ticket.notes().heard != Heard::Nothing;
        self.report_end(m);
        self.end(m);
        // The release of a lost guard would end the resumed lock (SPEC.md 13.22).
        let is_resumed_here =
            held.is_err() && m.tokens.get(&self.lease.token).is_some_and(|id| *id != self.id);
        if self.is_left || is_resumed_here {
            let result = closed.map_or(held, Err);
            call.into_iter().for_each(|call| m.finish(call, result.clone()));
            // The last keep goes on without the guard.
            return self.watchers.drain(..).for_each(|call| m.finish(call, Err(released())));
        }
        self.fail_calls(released, m);
        let call = call.unwrap_or_else(|| Id(m.next_number()));
        let claim = self.take_claim(m);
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
        self.has_claim(m) && !self.is_left && !self.options.is_claim
    }

    /// Whether the lock needs no claim, or still has it.
    fn has_claim(&self, m: &Machine) -> bool {
        self.claim().is_none_or(|claim| m.grants.contains_key(&claim))
    }
}

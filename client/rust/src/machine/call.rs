//! The wait of a caller, and its result.

use std::time::Duration;

use super::{Acquire, Id, Machine, NEVER, Owner, Ticket};
use crate::error::{Error, Result};

impl Machine {
    /// Registers a call and starts it, unless the client is closed.
    pub fn call(&mut self, ticket: Ticket, start: impl FnOnce(&mut Self, Id)) -> Id {
        let call = self.register(ticket);
        if self.is_closed() {
            self.finish(call, Err(self.closed_error()));
        } else {
            start(self, call);
        }
        call
    }

    /// From now on the call gets a result, even if the client fails.
    pub fn register(&mut self, ticket: Ticket) -> Id {
        let call = Id(self.next_number());
        ticket.notes().id = call;
        self.calls.insert(call, ticket);
        call
    }

    /// Ends a call whose caller is gone. An acquire is undone; a release or a keep goes on.
    pub fn abandon(&mut self, call: Id) {
        self.forget(call);
        self.update(call, Acquire::abort);
        self.release(call);
        self.resume_ready();
    }

    /// Whether a call has an acquire, a grant or a release under way.
    pub fn has_requests(&self, call: Id) -> bool {
        self.acquires.contains_key(&call)
            || self.grants.contains_key(&call)
            || self.deliveries.contains_key(&call)
    }

    /// Drops the result of a call, and sends nothing.
    pub fn forget(&mut self, call: Id) {
        self.calls.remove(&call);
        self.holders.remove(&call);
        self.end_sleep(call);
    }

    pub fn sleep(&mut self, call: Id, duration: Duration) {
        let until = self.now.saturating_add(duration);
        self.sleeps.insert(call, until);
        self.timers.reschedule(Owner::Sleep(call), NEVER, until);
    }

    pub(super) fn end_sleep(&mut self, call: Id) {
        if let Some(until) = self.sleeps.remove(&call) {
            self.timers.reschedule(Owner::Sleep(call), until, NEVER);
            self.finish(call, Ok(()));
        }
    }

    /// Gives a call its result, unless it has one or its caller is gone. The end of an overdue
    /// release still counts, so that a caller that has stalled hears of a lost lock.
    pub(super) fn finish(&mut self, call: Id, result: Result<()>) {
        let Some(ticket) = self.calls.get(&call) else { return };
        let mut notes = ticket.notes();
        let is_open = notes
            .result
            .as_ref()
            .is_none_or(|old| old.as_ref().is_err_and(|error| error.is_overdue));
        if !is_open {
            return;
        }
        let has_succeeded = result.is_ok();
        notes.result = Some(result.map_err(Box::new));
        self.finished.extend(notes.waker.take());
        drop(notes);
        if has_succeeded {
            self.calls.remove(&call);
        }
    }

    /// Replaces the result of an acquire. Returns `false` if its caller has taken it already.
    pub(super) fn revoke(&mut self, call: Id, error: Error) -> bool {
        let of_grant = self.grants.get(&call).map(|grant| &grant.ticket);
        let Some(ticket) = self.calls.get(&call).or(of_grant) else { return false };
        let mut notes = ticket.notes();
        let Some(result) = &mut notes.result else { return false };
        *result = Err(Box::new(error));
        true
    }
}

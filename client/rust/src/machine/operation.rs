//! How the machine stores operations and passes events to them.

use std::collections::BTreeSet;

use super::conn::Request;
use super::{Acquire, Delivery, Grant, Id, IdMap, Machine, NEVER, Time};
use crate::address::Address;
use crate::wire::Reply;

/// The owner of a request or a timer. The order is the priority when connections are full.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    Grant(Id),
    Delivery(Id),
    Acquire(Id),
    Sleep(Id),
}

impl Owner {
    fn id(self) -> Id {
        let (Self::Grant(id) | Self::Delivery(id) | Self::Acquire(id) | Self::Sleep(id)) = self;
        id
    }
}

#[derive(Clone, Copy)]
pub(super) enum Event<'a> {
    /// The operation is new, or the connection or capacity that it waited for may be there.
    Resume,
    /// The time that [`Operation::due`] returned has come.
    Timer,
    Answered(&'a Request, &'a Reply<'a>),
    /// The connection fell silent. The request is still pending there.
    Silent(&'a Request),
    /// The connection to this address ended without an answer to the request.
    Dropped(&'a Request, &'a Address),
}

/// A state machine that sends requests until it is done.
pub(super) trait Operation: Sized {
    fn table(machine: &mut Machine) -> &mut IdMap<Self>;
    fn owner(&self) -> Owner;
    fn handle(&mut self, event: Event<'_>, machine: &mut Machine);
    fn due(&self) -> Time;
    fn is_done(&self) -> bool;
}

impl Machine {
    pub(super) fn start(&mut self, mut operation: impl Operation) {
        operation.handle(Event::Resume, self);
        self.store(operation, NEVER);
    }

    /// Runs one step of an operation, if it exists. The operation leaves its table meanwhile, so
    /// that the step can change the rest of the machine.
    pub(super) fn update<O: Operation, T>(
        &mut self,
        id: Id,
        step: impl FnOnce(&mut O, &mut Self) -> T,
    ) -> Option<T> {
        let mut operation = O::table(self).remove(&id)?;
        let was_due = operation.due();
        let output = step(&mut operation, self);
        self.store(operation, was_due);
        Some(output)
    }

    fn store<O: Operation>(&mut self, operation: O, was_due: Time) {
        let owner = operation.owner();
        if operation.is_done() {
            self.timers.reschedule(owner, was_due, NEVER);
            self.stop_waiting(owner);
        } else {
            self.timers.reschedule(owner, was_due, operation.due());
            O::table(self).insert(owner.id(), operation);
        }
    }

    /// Passes an event to its owner. Returns `false` if the owner is gone.
    pub(super) fn notify(&mut self, owner: Owner, event: Event<'_>) -> bool {
        match owner {
            Owner::Grant(id) => self.notify_as::<Grant>(id, event),
            Owner::Delivery(id) => self.notify_as::<Delivery>(id, event),
            Owner::Acquire(id) => self.notify_as::<Acquire>(id, event),
            Owner::Sleep(id) => {
                self.end_sleep(id);
                true
            }
        }
    }

    fn notify_as<O: Operation>(&mut self, id: Id, event: Event<'_>) -> bool {
        self.update(id, |operation: &mut O, machine| operation.handle(event, machine)).is_some()
    }

    /// Returns whether the owner was waiting for a connection or for capacity.
    pub(super) fn stop_waiting(&mut self, owner: Owner) -> bool {
        self.awaiting_connection.remove(&owner)
            | self.awaiting_capacity.remove(&owner)
            | self.awaiting_further.remove(&owner)
    }

    pub(super) fn resume_awaiting_connection(&mut self, select: impl Fn(&Owner) -> bool) {
        let owners: Vec<_> = self.awaiting_connection.iter().copied().filter(select).collect();
        for owner in owners {
            self.stop_waiting(owner);
            self.notify(owner, Event::Resume);
        }
    }

    /// Resumes the operations that may find a place after a change of the connections.
    pub(super) fn resume_awaiting_places(&mut self) {
        self.resume_in_order(|machine| &mut machine.awaiting_capacity);
        self.resume_in_order(|machine| &mut machine.awaiting_further);
        self.resume_ready();
    }

    /// Resumes operations until one has to wait for the same thing again.
    fn resume_in_order(&mut self, waiting: impl Fn(&mut Self) -> &mut BTreeSet<Owner>) {
        while let Some(owner) = waiting(self).pop_first() {
            self.notify(owner, Event::Resume);
            if waiting(self).contains(&owner) {
                break;
            }
        }
    }

    /// Resumes the acquires that have waited for earlier calls of their keys.
    pub(super) fn resume_ready(&mut self) {
        while let Some(id) = self.order.ready.pop_first() {
            self.stop_waiting(Owner::Acquire(id));
            self.notify(Owner::Acquire(id), Event::Resume);
        }
    }
}

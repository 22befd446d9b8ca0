//! The operations that wait for a connection, or for a place on a full one (SPEC.md 13.16).

use super::conn::{Conn, ConnId};
use super::{Event, Machine, Owner};

impl Machine {
    /// Returns whether the owner was waiting for a connection or for capacity.
    pub(super) fn stop_waiting(&mut self, owner: Owner) -> bool {
        let mut was_waiting = self.awaiting_connection.remove(&owner);
        was_waiting |= self.awaiting_further.remove(&owner);
        for owners in self.awaiting_capacity.values_mut() {
            was_waiting |= owners.remove(&owner);
        }
        was_waiting
    }

    /// Queues an operation until the connection has room, falls silent or ends. It needs no timer.
    pub(super) fn await_capacity(&mut self, conn: ConnId, owner: Owner) {
        self.awaiting_capacity.entry(conn).or_default().insert(owner);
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
        while let Some(owner) = self.next_with_capacity() {
            self.notify(owner, Event::Resume);
        }
        self.resume_awaiting_further();
        self.resume_ready();
    }

    /// Takes the first operation out of the queue of a connection that is not full any more.
    fn next_with_capacity(&mut self) -> Option<Owner> {
        self.awaiting_capacity.retain(|_, owners| !owners.is_empty());
        let is_ready = |id| self.pool.usable(id).is_none_or(Conn::has_room);
        let (_, owners) = self.awaiting_capacity.iter_mut().find(|(id, _)| is_ready(**id))?;
        owners.pop_first()
    }
}

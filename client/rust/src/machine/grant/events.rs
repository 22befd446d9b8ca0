//! What the hook hears of a lock.

use std::mem;

use super::Grant;
use crate::EventKind;
use crate::machine::{Heard, Id, Machine};

impl Machine {
    /// Lets the hook hear of the end of a lock that the program has got.
    pub fn observe(&mut self, grant: Id) {
        self.update(grant, Grant::observe);
    }
}

impl Grant {
    fn observe(&mut self, m: &mut Machine) {
        self.ticket.notes().heard = Heard::Wait;
        if self.lost.is_some() {
            self.report_end(m);
        }
    }

    pub(super) fn report_end(&mut self, m: &mut Machine) {
        let heard = mem::take(&mut self.ticket.notes().heard);
        let (key, token) = (&self.key, self.lease.token);
        if heard != Heard::Nothing {
            let loss = self.lost.as_ref().filter(|error| !error.is_plain_close());
            m.events.extend(loss.map(|error| crate::Event::loss(key, token, error)));
        }
        if heard == Heard::Wait {
            let duration = m.now - self.granted_at;
            m.events.push(crate::Event::of_lock(EventKind::Hold, key, token, duration));
        }
    }
}

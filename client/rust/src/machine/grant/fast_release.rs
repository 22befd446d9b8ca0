//! A block that does not wait for the answer to its release (SPEC.md 13.24).

use std::time::Duration;

use super::Grant;
use crate::machine::{Id, Machine};

/// With less of the lease left, the end of a block waits for the answer to its release.
const LEAST_SURE_LEASE: Duration = Duration::from_secs(1);

/// After an older answer it waits too, because a node does not announce that the active role moves.
const OLDEST_SURE_ANSWER: Duration = Duration::from_secs(1);

/// A fast release that is in the machine's output, or further on its way.
pub(crate) struct Unwritten {
    call: Id,
    /// [`Machine::troubles`] when the release began.
    troubles: u64,
}

impl Machine {
    /// Whether nothing suggests that the lock could have ended at the servers (SPEC.md 13.24).
    pub fn may_skip_answer(&mut self, grant: Id) -> bool {
        self.check(grant).is_ok() && self.grant(grant).is_sure(self)
    }

    /// Makes the failures of releases a matter for the log. If none needs more than a write, that
    /// write ends their calls.
    pub fn let_go(&mut self, calls: &[Id]) {
        let (is_closed, troubles) = (self.is_closed(), self.troubles);
        let mut are_sent = true;
        for call in calls {
            are_sent &= self.deliveries.get_mut(call).map_or(!is_closed, |d| d.let_go());
        }
        if are_sent {
            self.unwritten.extend(calls.iter().map(|&call| Unwritten { call, troubles }));
        }
    }

    /// Ends the calls of fast releases that the kernel has taken. After any trouble since its start,
    /// the bytes may have been discarded instead, so a call waits for the answer (SPEC.md 13.24).
    pub fn written(&mut self, releases: &mut Vec<Unwritten>) {
        for Unwritten { call, troubles } in releases.drain(..) {
            if self.troubles == troubles {
                self.finish(call, Ok(()));
            }
        }
    }
}

impl Grant {
    fn is_sure(&self, m: &Machine) -> bool {
        let is_fresh = m.now <= self.confirmed_at + OLDEST_SURE_ANSWER;
        is_fresh && self.troubles == m.troubles && self.expires >= m.now + LEAST_SURE_LEASE
    }
}

//! The warning of work that still runs after the loss of its lock (SPEC.md 13.32).

use std::collections::VecDeque;
use std::time::Duration;

use super::{Id, Machine, NEVER, Time};

const WARN_AFTER: Duration = Duration::from_secs(5);
const TEXT: &str = "still runs after the loss of its lock, so it may run beside the next holder. \
    Let blocking work check is_held between its steps";

/// The lost locks of blocks, each with the time of its warning, earliest first.
#[derive(Default)]
pub(super) struct Overruns(VecDeque<(Time, Id)>);

impl Overruns {
    pub fn lock_was_lost(&mut self, lock: Id, now: Time) {
        self.0.push_back((now + WARN_AFTER, lock));
    }

    pub fn due(&self) -> Time {
        self.0.front().map_or(NEVER, |&(at, _)| at)
    }
}

impl Machine {
    /// Warns of the work that has had its time to stop at `until`.
    pub fn warn_of_overruns(&mut self, until: Time) {
        while let Some((_, lock)) = self.overruns.0.pop_front_if(|(at, _)| *at <= until) {
            let Some(block) = self.unwarned_block(lock) else { continue };
            self.grants.entry(block).and_modify(|first| first.has_warned_of_overrun = true);
            self.warn(format!("lock {:?}: the work {TEXT}", self.grant(lock).key));
        }
    }

    /// Whether a warning may still come.
    pub fn awaits_overrun(&self) -> bool {
        self.overruns.0.iter().any(|&(_, lock)| self.unwarned_block(lock).is_some())
    }

    /// Returns the block whose work runs under this lock, unless that block has had its warning.
    fn unwarned_block(&self, lock: Id) -> Option<Id> {
        let block = self.grants.get(&lock)?.ticket.notes().block;
        self.grants.get(&block).filter(|first| !first.has_warned_of_overrun).map(|_| block)
    }
}

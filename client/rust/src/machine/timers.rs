use std::collections::BTreeSet;
use std::time::Duration;

use super::Owner;

/// An instant, counted from the start of the client on a monotonic clock.
pub(crate) type Time = Duration;

pub(crate) const NEVER: Time = Duration::MAX;

pub(super) const MAX_BACKOFF: Duration = Duration::from_millis(250);

/// Returns the pause after so many failures in a row (SPEC.md 13.7).
pub(super) fn backoff(failures: u32) -> Duration {
    MAX_BACKOFF.min(Duration::from_millis(5) * 2u32.saturating_pow(failures))
}

/// The next deadline of each owner, in the order of time.
#[derive(Default)]
pub(super) struct Timers(BTreeSet<(Time, Owner)>);

impl Timers {
    /// Moves a deadline. [`NEVER`] stands for no deadline.
    pub fn reschedule(&mut self, owner: Owner, from: Time, to: Time) {
        if from != to && from != NEVER {
            self.0.remove(&(from, owner));
        }
        if from != to && to != NEVER {
            self.0.insert((to, owner));
        }
    }

    pub fn next(&self) -> Time {
        self.0.first().map_or(NEVER, |&(at, _)| at)
    }

    pub fn due(&self, now: Time) -> Vec<Owner> {
        self.0.iter().take_while(|&&(at, _)| at <= now).map(|&(_, owner)| owner).collect()
    }
}

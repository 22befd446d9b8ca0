//! Tells a running job from a holder that has died (SPEC.md 13.23).

use std::time::Duration;

use crate::Holder;
use crate::machine::Time;

const EXTRA_WAIT: Duration = Duration::from_secs(1);
/// The extra waits end so long after the call.
const EXTRA_WAITS_END: Duration = Duration::from_secs(60);

/// What one call of `run_once` has seen of the key's holders.
pub(crate) struct SignOfLife {
    ends: Time,
    /// The first holder's token, and the mark that its lease can pass only by a renewal.
    first: Option<(u64, Time)>,
    was_seen: bool,
}

impl SignOfLife {
    /// `rest` is what is left of the period at the call.
    pub fn new(called: Time, rest: Duration) -> Self {
        Self { ends: called + EXTRA_WAITS_END.min(rest / 2), first: None, was_seen: false }
    }

    /// Notes the answer to a `W`. Its lease was counted between `sent` and `answered`, so a slow
    /// answer is no sign of life.
    pub fn note(&mut self, holder: &Holder, sent: Time, answered: Time) {
        // A renewal adds a third of the lease, and a short outage adds less.
        let mark = answered + holder.lease + holder.lease / 4;
        let (token, mark) = *self.first.get_or_insert((holder.token, mark));
        self.was_seen |= holder.token != token || sent + holder.lease > mark;
    }

    /// Returns the end of a further wait, or `None` if the key is busy.
    pub fn extra_wait_ends(&self, now: Time) -> Option<Time> {
        let waits_on = !self.was_seen && now < self.ends;
        waits_on.then(|| self.ends.min(now + EXTRA_WAIT))
    }
}

//! The warning of a lease that a server has shortened, as after a wrong unit (SPEC.md 13.33).

use std::time::Duration;

use log::Level;

use super::{Id, Machine, Time};

/// A program may compute another lease for each call.
const MAX_WARNINGS: usize = 10;

impl Machine {
    /// An answer tells only what is left of a lease, so the time since `began` may be missing from it.
    ///
    /// `writer` is the call whose caller writes the warning. It is `None` if nothing renews the lock
    /// meanwhile, because a slow log would then use up the lease (SPEC.md 13.34).
    pub(super) fn warn_if_shortened(
        &mut self,
        writer: Option<Id>,
        key: &str,
        asked: Duration,
        granted: Duration,
        began: Time,
    ) {
        let longest = granted + self.now.saturating_sub(began) + Duration::from_millis(1);
        if longest >= asked - asked / 100 {
            return;
        }
        if self.shortened.len() >= MAX_WARNINGS || self.shortened.contains(&asked) {
            return;
        }
        self.shortened.push(asked);
        let message = format!(
            "the node has shortened the lease of {key:?} from {asked:?} to {granted:?}: \
             check its unit, the node's max-lease and the account's limits"
        );
        match writer {
            Some(call) => self.warn_caller(call, message),
            None => self.log(Level::Warn, message),
        }
    }
}

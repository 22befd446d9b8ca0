//! The warning that names the holder after a long wait (SPEC.md 13.27).

use std::sync::Arc;
use std::time::Duration;

use super::{Acquire, Options, Purpose};
use crate::machine::endpoint::Endpoint;
use crate::machine::wire::Holder;
use crate::machine::{Id, Machine, NEVER, Time};

pub(super) const LONG_WAIT: Duration = Duration::from_secs(10);
const MAX_QUESTIONS: usize = 10;
/// One timer serves all calls, so that a short wait costs nothing. This bounds its searches.
const SEARCH_EVERY: Duration = Duration::from_millis(250);

pub(in crate::machine) struct LongWaits {
    pub due: Time,
    /// The questions of the last [`LONG_WAIT`].
    asked: Vec<(Time, Arc<str>)>,
}

impl LongWaits {
    pub fn new() -> Self {
        Self { due: NEVER, asked: Vec::new() }
    }
}

impl Machine {
    pub(in crate::machine) fn ask_about_long_waits(&mut self) {
        if self.now < self.long_waits.due {
            return;
        }
        let (mut waiters, mut next) = (Vec::new(), NEVER);
        for call in self.acquires.values_mut() {
            if call.warn_at <= self.now {
                call.warn_at = NEVER;
                waiters.extend((self.now < call.deadline).then_some(call.id));
            }
            next = next.min(call.warn_at);
        }
        self.long_waits.due = next.max(self.now + SEARCH_EVERY);
        self.long_waits.asked.retain(|(at, _)| self.now < *at + LONG_WAIT);
        if self.pool.regular().filter_map(Endpoint::usable).any(|conn| conn.profiles.value) {
            waiters.sort_unstable();
            waiters.into_iter().for_each(|waiter| self.ask_about(waiter));
        }
    }

    fn ask_about(&mut self, waiter: Id) {
        let Some(call) = self.acquires.get(&waiter) else { return };
        let (key, asked) = (Arc::clone(&call.key), &mut self.long_waits.asked);
        if asked.len() >= MAX_QUESTIONS || asked.iter().any(|(_, other)| *other == key) {
            return;
        }
        asked.push((self.now, Arc::clone(&key)));
        let options = Options { purpose: Purpose::Who(None), wait: None, ..call.options };
        let mut question = Acquire::new(Id(self.next_number()), key, Arc::default(), options, self);
        question.explains = Some(waiter);
        self.start(question);
    }

    pub(super) fn warn_of_holder(&mut self, waiter: Id, holder: &Holder) {
        let (Some(call), Some(holding)) = (self.acquires.get(&waiter), &holder.holding) else {
            return;
        };
        let is_own =
            self.grants.values().any(|own| own.lease.token == holder.token && !own.is_detached);
        let remark = if is_own {
            "; the holder is this process"
        } else if holding.by() == Some(&self.settings.default_name) {
            // Another container may have the same host name and process id.
            "; the holder has the name of this process"
        } else {
            ""
        };
        let message = format!("acquire {:?}: still waiting: {holding}{remark}", call.key);
        self.log(log::Level::Warn, message);
    }
}

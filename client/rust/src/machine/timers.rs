use std::collections::BTreeSet;
use std::time::Duration;

use super::endpoint::Endpoint;
use super::{Effect, Event, Machine, Owner};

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

impl Machine {
    /// Returns when [`tick`](Self::tick) has work to do.
    pub fn next_deadline(&self) -> Time {
        let endpoints = self.pool.endpoints.iter().map(Endpoint::due).chain([self.pool.redial_at]);
        let logs = self.long_waits.due.min(self.warnings.due()).min(self.overruns.due());
        endpoints.fold(self.timers.next().min(self.grace_ends()).min(logs), Time::min)
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self) {
        self.redial_astray();
        for index in 0..self.pool.endpoints.len() {
            self.check_endpoint(index);
        }
        let is_retired = |e: &mut Endpoint| e.retire_at() <= self.now && e.id().is_none();
        for retired in self.pool.endpoints.extract_if(.., is_retired) {
            if self.settings.is_tied && !retired.further {
                self.effects.push(Effect::Retired(retired.address));
            }
        }
        for owner in self.timers.due(self.now) {
            self.notify(owner, Event::Timer);
        }
        self.ask_about_long_waits();
        self.warn_of_overruns(self.now);
        self.log_counts(self.now);
        self.resume_awaiting_places();
        for index in 0..self.pool.endpoints.len() {
            if self.pool.endpoints[index].dial_at <= self.now {
                self.dial(index);
            }
        }
    }
}

//! The end of a client that can't go on. Every holder and every call hears the cause (SPEC.md 13.34).

use std::mem;

use log::Level;

use super::{Effect, Machine, Order, Stage, Timers, sorted_ids};
use crate::error::Error;

impl Machine {
    /// Ends a client whose driver is gone, but whose guards can still write their releases.
    pub fn orphan(&mut self, cause: &str) {
        if self.stage == Stage::Open {
            self.failure = Some(Error::broken(cause));
        }
        self.stop();
    }

    /// Ends a client after a panic, which may have left any step half done. So this runs no step of
    /// an operation, and the client sends nothing more. The leases end its locks.
    pub fn fail(&mut self, cause: &str) {
        let stage = mem::replace(&mut self.stage, Stage::Broken);
        if stage == Stage::Broken {
            return;
        }
        let error = Error::broken(cause);
        if stage == Stage::Open {
            self.failure = Some(error.clone());
        }
        self.forget_requests();
        let mut grants = mem::take(&mut self.grants);
        for grant in grants.values_mut() {
            grant.fail(&error, self);
        }
        self.grants = grants;
        for id in sorted_ids(&self.calls) {
            self.finish(id, Err(error.clone().uncertain_if(true)));
        }
        self.log(Level::Error, error.to_string());
    }

    fn forget_requests(&mut self) {
        self.pool.endpoints.clear();
        self.acquires.clear();
        self.deliveries.clear();
        self.sleeps.clear();
        self.unwritten.clear();
        self.awaiting_connection.clear();
        self.awaiting_capacity.clear();
        self.awaiting_further.clear();
        self.order = Order::default();
        self.timers = Timers::default();
        self.effects.retain(Effect::is_log);
    }

    pub fn is_broken(&self) -> bool {
        self.stage == Stage::Broken
    }
}

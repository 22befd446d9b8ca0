//! Passing a lock on (SPEC.md 13.22).

use std::sync::Arc;

use super::{Grant, detached};
use crate::error::Result;
use crate::machine::{Id, Machine, Options, Purpose};

impl Machine {
    /// Sends nothing for the lock from now on (SPEC.md 13.22).
    pub fn detach(&mut self, grant: Id) -> Result<()> {
        self.check(grant)?;
        self.update(grant, Grant::detach);
        Ok(())
    }

    /// Renews the lock with this token. From now on the machine owns the grant `claim`.
    pub fn resume(&mut self, call: Id, key: Arc<str>, token: u64, claim: Id, options: Options) {
        if let Err(reason) = self.check(claim) {
            self.release_claim(claim);
            return self.finish(call, Err(reason.context("resume", &key)));
        }
        self.update(claim, |claim: &mut Grant, _| claim.claimed = Some(call));
        let options = Options { purpose: Purpose::Resume { token, claim }, wait: None, ..options };
        self.acquire(call, key, Arc::default(), options);
        if !self.acquires.contains_key(&call) {
            self.release_claim(claim);
        }
    }
}

impl Grant {
    fn detach(&mut self, m: &mut Machine) {
        if let Some(claim) = self.claim() {
            m.release_claim(claim);
        }
        (self.is_left, self.is_detached) = (true, true);
        self.report_end(m);
        self.fail_keeps(detached, m);
    }
}

//! Passing a lock on (SPEC.md 13.22).

use std::sync::Arc;

use super::{Grant, detached};
use crate::error::{Error, ErrorKind, Result};
use crate::machine::{Id, Machine, Options, Purpose};

impl Machine {
    /// Sends nothing for the lock from now on (SPEC.md 13.22).
    pub fn detach(&mut self, grant: Id) -> Result<()> {
        // A worker of this client may have been faster, and then the lock is passed on as intended.
        if !self.grants.get(&grant).is_some_and(|grant| grant.is_superseded) {
            self.check(grant)?;
        }
        self.update(grant, Grant::detach);
        Ok(())
    }

    /// Whether this client holds the lock as a resumed one. A server may have forgotten its claim.
    pub(in crate::machine) fn has_resumed(&mut self, key: &str, token: u64) -> bool {
        self.held_grant(key, token).is_some_and(|id| self.grant(id).claim().is_some())
    }

    /// Ends this client's own guard of a lock that it resumes. The keep could shorten the lease on
    /// which that guard counts (SPEC.md 13.15).
    pub(in crate::machine) fn supersede(&mut self, key: &str, token: u64) {
        let Some(id) = self.held_grant(key, token) else { return };
        let reason = Error::new(ErrorKind::LeaseLost, "lost: another call has resumed it");
        self.update(id, |grant: &mut Grant, machine| {
            grant.lose(reason, machine);
            // Its release would end the resumed lock.
            grant.is_left = true;
            grant.is_superseded = true;
        });
    }

    fn held_grant(&mut self, key: &str, token: u64) -> Option<Id> {
        let id = self.own_grant(token).filter(|grant| *grant.key == *key)?.id;
        self.check(id).is_ok().then_some(id)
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
        self.lost = None;
        self.report_end(m);
        self.fail_keeps(detached, m);
    }
}

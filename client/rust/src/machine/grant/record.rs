//! The end of a job that runs once per period (SPEC.md 13.23).

use std::time::Duration;

use super::keep::Keep;
use super::{Grant, released};
use crate::error::{Error, ErrorKind, Result};
use crate::machine::{Id, Machine, Time};

/// The settings that limit a record.
pub(crate) const RECORD_LIMITS: &str =
    "the account's max-lease or, below cluster version 5, the servers' --max-lease";
/// A record may end so much before its period, as the machines' clocks may differ by as much.
const MAY_LACK: Duration = Duration::from_secs(5);

/// What a finish leaves behind (SPEC.md 13.23).
pub(super) struct Record {
    pub value: Vec<u8>,
    pub until: Time,
}

impl Record {
    /// Fails if the lease in the answer to the finish is too short for the period.
    pub fn check_lease(&self, now: Time, lease: Duration) -> Result<()> {
        let early = self.until.saturating_sub(now + lease);
        if early <= MAY_LACK {
            return Ok(());
        }
        let problem = format!(
            "the server ends the record {early:.0?} before the period: raise {RECORD_LIMITS}"
        );
        Err(Error::new(ErrorKind::Unsupported, problem))
    }
}

impl Machine {
    /// Sets a last lease, perhaps with a record. From then on the lock is neither renewed nor
    /// released.
    pub fn leave(&mut self, call: Id, grant: Id, lease: Duration, record: Option<Vec<u8>>) {
        self.update_held(call, grant, |grant, machine| grant.leave(call, lease, record, machine));
    }
}

impl Grant {
    fn leave(&mut self, call: Id, lease: Duration, record: Option<Vec<u8>>, m: &mut Machine) {
        if record.is_some() {
            // A late keep can't hurt the record, so the finish need not wait for one.
            self.fail_keeps(released, m);
        }
        (self.options.renew, self.is_left) = (false, true);
        let Some(value) = record else { return self.keep(call, lease, m) };
        let record = Some(Record { value, until: m.now + lease });
        self.keeps.push_back(Keep { call: Some(call), record, ..Keep::default() });
        self.send_keep(m);
    }

    /// Whether the record of a job that is done is on its way.
    pub(in crate::machine) fn is_recording(&self) -> bool {
        self.keeps.front().is_some_and(|keep| keep.record.is_some())
    }

    /// A record is sent until the lease ends (SPEC.md 13.23).
    pub(super) fn give_up_record(&mut self, m: &mut Machine) {
        if self.is_recording() {
            let servers = m.pool.describe(&Default::default());
            let problem = format!("no server confirmed it before the lease ended ({servers})");
            let error = Error::new(ErrorKind::Undelivered, problem).uncertain_if(true);
            self.finish_keep(Err(error), m);
        }
    }
}

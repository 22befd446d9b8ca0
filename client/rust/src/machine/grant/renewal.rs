//! Renewal in the background, and the check after a lost connection (SPEC.md 13.18 and 13.32).

use std::time::Duration;

use super::keep::Keep;
use super::lease::count;
use super::{Grant, ended_by_server};
use crate::machine::conn::Request;
use crate::machine::delivery::RESEND_EVERY;
use crate::machine::wire::Holder;
use crate::machine::{Machine, NEVER, Time};

impl Grant {
    pub(super) fn renew_at(&self) -> Time {
        if self.options.renew {
            self.renew_not_before.max(self.lease.start + self.third_of_lease())
        } else {
            NEVER
        }
    }

    /// Under an account's `max-hold`, renewals get ever shorter leases with the same end (SPEC.md
    /// 10.5). That must neither use up a leader's notice nor end in a burst of keeps.
    pub(super) fn allow_for_shrinking(&mut self, lease: Duration, end: Time, now: Time) {
        let notice = self.notice();
        let keeps_end = end + notice / 2 >= self.expires;
        self.least_notice = if keeps_end { notice } else { Duration::ZERO };
        if keeps_end && lease < self.lease.length * 3 / 4 {
            self.renew_not_before = now + RESEND_EVERY;
        }
    }

    /// Asks whether the lock has outlasted the loss of a connection (SPEC.md 13.18).
    pub(in crate::machine) fn verify(&mut self, lost_at: Time, m: &mut Machine) {
        let is_doubtful = self.confirmed_at <= lost_at && self.keeps.is_empty() && !self.is_left;
        if is_doubtful && self.check(m).is_ok() {
            let is_check = !self.options.renew;
            let lease = self.options.renew.then_some(self.renewal_lease);
            self.keeps.push_back(Keep { lease, is_check, ..Keep::default() });
            self.send_keep(m);
        }
    }

    /// Of several holders, the answer names only the one with the lowest token (SPEC.md 13.18).
    pub(super) fn checked(&mut self, holder: &Holder, request: &Request, m: &mut Machine) {
        let may_share = holder.token < self.lease.token && holder.holders > 1;
        if holder.token == self.lease.token {
            self.expires = self.expires.min(count(request.sent, holder.lease));
        } else if !may_share {
            return self.lose(ended_by_server(), m);
        }
        self.confirmed_at = m.now;
        self.lease.conn = request.position.conn;
        if self.check(m).is_ok() {
            self.finish_keep(Ok(()), m);
        }
    }
}

//! An acquire that the client's own released lock may have refused (SPEC.md 13.24).
//!
//! The acquire follows the release on its connection, but the first copy of the release may be lost,
//! redirected or refused. After its timeout, such an acquire waits for the release and tries again.

use std::time::Duration;

use super::route::Round;
use super::several::given_back;
use super::{Acquire, Attempt, State};
use crate::error::{Error, ErrorKind};
use crate::machine::conn::Position;
use crate::machine::delivery::Delivery;
use crate::machine::order::Calls;
use crate::machine::{Id, Machine, NEVER, Operation};

pub(crate) const UNCONFIRMED_RELEASE: &str =
    "no server has confirmed this client's own release of the key";

/// How the release of a lock has ended.
#[derive(Clone, Copy)]
pub(in crate::machine) enum ReleaseEnd {
    /// Its first copy, which had this position, was answered `R` or `not-held`.
    FirstCopy(Position),
    OtherAnswer,
    /// Its 5 seconds are over, and the client still owes it.
    Owed,
    /// The client has given it up. After an outage, a server may hold the lock all the same.
    Undelivered,
}

/// What an acquire knows about the releases that were unanswered when it began.
#[derive(Default)]
pub(super) struct SecondTry {
    /// One of the releases may have taken effect after the acquire.
    is_needed: bool,
    /// One of the releases was given up, before or after the timeout of the acquire.
    is_release_undelivered: bool,
    /// Is set while the acquire has timed out, and waits for the releases.
    timeout: Option<Box<Timeout>>,
    /// The caller's wait, once the second try has replaced it.
    pub callers_wait: Option<Duration>,
}

struct Timeout {
    error: Error,
    /// The request that has timed out.
    request: Option<Position>,
    /// The cancel of the request is under way. Its grant would refuse the second try.
    is_cancelling: bool,
    has_cancel_failed: bool,
}

impl SecondTry {
    pub fn is_waiting(&self) -> bool {
        self.timeout.is_some()
    }
}

impl Machine {
    /// Returns the tokens of the key's unanswered releases that no caller waits for.
    pub fn released_tokens(&self, key: &str) -> Vec<u64> {
        let ids = self.order.keys.get(key).into_iter().flat_map(Calls::deliveries);
        let releases = ids.filter_map(|id| self.deliveries.get(&id));
        releases
            .filter(|release| release.may_refuse_acquire(self))
            .filter_map(Delivery::token)
            .collect()
    }

    /// Tells an acquire how the cancel of its nonce has ended.
    pub(in crate::machine) fn cancel_ended(&mut self, id: Id, is_confirmed: bool) {
        let Some(acquire) = self.acquires.get_mut(&id) else { return };
        let Some(timeout) = &mut acquire.second_try.timeout else { return };
        timeout.is_cancelling = false;
        timeout.has_cancel_failed = !is_confirmed;
        self.order.ready.insert(id);
    }

    /// Tells the acquires that began after a release how that has ended.
    pub(in crate::machine) fn release_ended(&mut self, key: &str, release: Id, end: ReleaseEnd) {
        let Some(calls) = self.order.keys.get(key) else { return };
        for id in calls.acquires_after(release) {
            let Some(acquire) = self.acquires.get_mut(&id) else { continue };
            acquire.release_ended(end);
            if acquire.second_try.is_waiting() {
                self.order.ready.insert(id);
            }
        }
    }
}

impl Acquire {
    fn release_ended(&mut self, end: ReleaseEnd) {
        self.second_try.is_release_undelivered |= matches!(end, ReleaseEnd::Undelivered);
        let timeout = self.second_try.timeout.as_ref();
        let request = timeout.map_or(self.pending(), |timeout| timeout.request);
        let has_followed = match (end, request) {
            (ReleaseEnd::FirstCopy(copy), Some(own)) => {
                copy.conn == own.conn && copy.index < own.index
            }
            (ReleaseEnd::FirstCopy(_), None) => !self.has_asked,
            _ => false,
        };
        self.second_try.is_needed |= !has_followed;
    }

    /// Returns the unanswered releases of the key that began before this call, and that no caller
    /// waits for.
    fn earlier_releases<'a>(&self, m: &'a Machine) -> impl Iterator<Item = &'a Delivery> + use<'a> {
        let (id, calls) = (self.id, m.order.keys.get(&self.key));
        let earlier = calls.into_iter().flat_map(move |calls| calls.releases_before(id));
        earlier
            .filter_map(|id| m.deliveries.get(&id))
            .filter(|release| release.may_refuse_acquire(m))
    }

    /// Ends a call that has timed out, unless a release of this client may be the reason.
    pub(super) fn fail_or_try_again(
        &mut self,
        error: Error,
        request: Option<Position>,
        m: &mut Machine,
    ) {
        // A dropped guard never waits, so a refusal needs this check also without the option.
        let is_promised = m.settings.fast_release || error.kind() == ErrorKind::NotGranted;
        let may_try_again = is_promised && self.is_lock() && self.second_try.callers_wait.is_none();
        let is_in_doubt = self.second_try.is_needed || self.earlier_releases(m).next().is_some();
        if !(may_try_again && is_in_doubt) {
            return self.fail(error, m);
        }
        if self.set.is_some() && !self.leave_set(m) {
            return self.fail(given_back(), m);
        }
        self.answer_lost |= self.pending().is_some();
        let is_cancelling = self.withdraw(m);
        m.stop_waiting(self.owner());
        self.state = State::Waiting;
        self.attempt = Attempt::default();
        self.round.ends = NEVER;
        let timeout = Timeout { error, request, is_cancelling, has_cancel_failed: false };
        self.second_try.timeout = Some(Box::new(timeout));
        self.go_on_after_releases(m);
    }

    /// Tries once more or fails, as soon as the earlier releases have ended or are only owed.
    /// A second try also waits for the cancel of the first.
    pub(super) fn go_on_after_releases(&mut self, m: &mut Machine) {
        if self.earlier_releases(m).any(|release| !release.is_owed()) {
            return;
        }
        let Some(timeout) = self.second_try.timeout.take() else { return };
        if self.second_try.is_release_undelivered || self.earlier_releases(m).next().is_some() {
            return self.fail(self.unserved(ErrorKind::Unanswered, UNCONFIRMED_RELEASE, m), m);
        }
        if !self.second_try.is_needed {
            return self.fail(timeout.error, m);
        }
        if timeout.is_cancelling {
            self.second_try.timeout = Some(timeout);
            return;
        }
        if timeout.has_cancel_failed {
            let problem = "no server has confirmed that its first request is cancelled";
            return self.fail(self.unserved(ErrorKind::Unanswered, problem, m), m);
        }
        self.second_try.callers_wait = self.options.wait.replace(Duration::ZERO);
        self.options.is_brief = true;
        self.deadline = m.now;
        self.grace_from = m.now;
        self.unserved_since = m.now;
        self.declined = false;
        self.rounds = 0;
        self.round = Round::new(m);
        self.route(m);
    }
}

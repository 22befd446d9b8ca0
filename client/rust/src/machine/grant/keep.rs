//! One keep on its way (SPEC.md 13.11).

use std::time::Duration;

use super::lease::count;
use super::record::Record;
use super::{Grant, Lease, ended_by_server};
use crate::error::{Error, ErrorKind, Result};
use crate::machine::conn::{Position, Request};
use crate::machine::delivery::RESEND_EVERY;
use crate::machine::pool::{Route, Unavailable};
use crate::machine::timers::backoff;
use crate::machine::wire::{Command, Profiles, Refusal, Reply};
use crate::machine::{Id, Machine, NEVER, Operation, Time};

/// One renewal. It is repeated until a server answers or the lease ends.
#[derive(Default)]
pub(super) struct Keep {
    /// `None` for an automatic renewal.
    pub call: Option<Id>,
    /// `None` for a finish, and for a check that has sent no `K`.
    pub lease: Option<Duration>,
    /// The keep only asks whether the lock is still held (SPEC.md 13.18).
    pub is_check: bool,
    /// A server has answered its `W` as one without the profile `value`, so the check is a `K`.
    pub is_who_refused: bool,
    /// The keep is a finish.
    pub record: Option<Record>,
    pub route: Route,
    /// The copies without an answer, oldest first.
    pub unanswered: Vec<Position>,
    pub not_before: Time,
    pub retry_at: Time,
    pub declines: u32,
}

impl Keep {
    /// Lets the next node have its turn soon, so that a short lease lasts for all of them.
    fn declined(&mut self, now: Time) {
        self.not_before = self.not_before.min(now + backoff(self.declines));
        self.declines = self.declines.saturating_add(1);
    }
}

impl Machine {
    pub fn keep(&mut self, call: Id, grant: Id, lease: Duration) {
        self.update_held(call, grant, |grant, machine| grant.keep(call, lease, machine));
    }
}

impl Grant {
    pub(super) fn keep(&mut self, call: Id, lease: Duration, m: &mut Machine) {
        self.keeps.push_back(Keep { call: Some(call), lease: Some(lease), ..Keep::default() });
        self.send_keep(m);
    }

    /// Sends the first keep if it needs a copy now, and plans the next attempt.
    pub(super) fn send_keep(&mut self, m: &mut Machine) {
        let owner = self.owner();
        let Some(keep) = self.keeps.front_mut() else { return };
        keep.retry_at = m.now + RESEND_EVERY;
        if keep.unanswered.last().is_some_and(|copy| m.pool.usable(copy.conn).is_some()) {
            return;
        }
        if m.now < keep.not_before {
            keep.retry_at = keep.not_before;
            return;
        }
        let (token, is_finish) = (self.lease.token, keep.record.is_some());
        let supports = |profiles: Profiles| if is_finish { profiles.value } else { profiles.keep };
        match m.pool.pick(Some(self.lease.conn), &mut keep.route, supports, m.now) {
            Ok(conn) => {
                let asks_holder =
                    keep.is_check && !keep.is_who_refused && m.pool.open(conn).profiles.value;
                if keep.is_check && !asks_holder {
                    // The wire rounds up, and has no lease below a millisecond.
                    let left = self.expires.saturating_sub(m.now).as_millis().max(1);
                    keep.lease = Some(Duration::from_millis(left as u64));
                }
                let (command, value) = match &keep.record {
                    Some(Record { value, until }) => {
                        let left = until.saturating_sub(m.now).max(Duration::from_millis(1));
                        (Command::Finish { token, lease: Some(left) }, &value[..])
                    }
                    None if asks_holder => {
                        (Command::Who { token: 0, wait: Some(Duration::ZERO) }, &[][..])
                    }
                    None => (Command::Keep { token, lease: keep.lease }, &[][..]),
                };
                let request = m.pool.open(conn).send(owner, &self.key, command, value, m.now);
                keep.unanswered.push(request.position);
                keep.not_before = keep.retry_at;
                if keep.call.is_some() {
                    self.least_notice = Duration::ZERO;
                    self.whole_lease = self.whole_lease.min(keep.lease.unwrap_or(Duration::MAX));
                }
                // The server may read the keep at any time from now on, and shorten the lease.
                if let Command::Keep { lease: Some(asked), .. } = command {
                    self.expires = self.expires.min(count(m.now, asked));
                }
            }
            Err(Unavailable::Unsupported) if !is_finish => self.finish_keep(Err(unsupported()), m),
            Err(Unavailable::Busy(conn)) => {
                keep.retry_at = NEVER;
                m.await_capacity(conn, owner);
            }
            Err(_) => {
                m.pool.demand_all(m.now);
                m.awaiting_connection.insert(owner);
            }
        }
    }

    pub(super) fn answered(&mut self, request: &Request, reply: &Reply<'_>, m: &mut Machine) {
        let Some(keep) = self.keeps.front_mut() else { return };
        let Some(index) = keep.unanswered.iter().position(|copy| *copy == request.position) else {
            return; // The answer belongs to a keep that has ended.
        };
        keep.unanswered.remove(index);
        let conn = request.position.conn;
        match *reply {
            Reply::Kept { lease, .. } if let Some(record) = &keep.record => {
                let result = record.check_lease(m.now, lease);
                self.finish_keep(result, m);
            }
            Reply::Kept { token, lease } => {
                let end = count(request.sent, lease.min(self.shortest_unanswered));
                self.confirmed_at = m.now;
                if keep.is_check {
                    (self.lease.conn, self.expires) = (conn, self.expires.min(end));
                } else {
                    self.renewal_lease = keep.lease.unwrap_or(lease);
                    if keep.call.is_none() {
                        self.allow_for_shrinking(lease, end, m.now);
                    } else if let Some(call) = keep.call
                        && !self.is_left
                        && !self.options.is_claim
                    {
                        let asked = self.renewal_lease;
                        let writer = self.options.renew.then_some(call);
                        m.warn_if_shortened(writer, &self.key, asked, lease, request.sent);
                    }
                    self.whole_lease = self.whole_lease.max(lease.min(self.shortest_unanswered));
                    self.lease = Lease { token, conn, length: lease, start: request.sent };
                    self.expires = end;
                }
                if self.check(m).is_ok() {
                    self.finish_keep(Ok(()), m);
                }
            }
            Reply::Held(ref holder) => self.checked(holder, request, m),
            _ if index < keep.unanswered.len() => {} // A later copy decides.
            Reply::Moved(ref address) => {
                keep.route.redirect = m.follow(conn, address);
                keep.declined(m.now);
            }
            Reply::Refused(Refusal { code: b"not-held", .. }) => {
                keep.unanswered.clear();
                self.lose(ended_by_server(), m);
            }
            Reply::Refused(Refusal { code: b"unknown-op", .. }) if request.command.op() == b'W' => {
                // The same connection gets the next copy at once, as a `K`.
                keep.is_who_refused = true;
                keep.route.asked.retain(|asked| *asked != conn);
                keep.not_before = m.now;
            }
            Reply::Refused(Refusal { code: b"unknown-op", .. }) if keep.record.is_some() => {
                let error = Error::new(ErrorKind::Unsupported, "the server does not keep records");
                self.finish_keep(Err(error), m);
            }
            Reply::Refused(Refusal { code: b"unknown-op", .. }) => {
                self.finish_keep(Err(unsupported()), m);
            }
            Reply::Refused(refusal) if !refusal.is_unavailable() => {
                self.finish_keep(Err(Error::refused(refusal)), m);
            }
            _ => keep.declined(m.now),
        }
    }

    pub(super) fn finish_keep(&mut self, result: Result<()>, m: &mut Machine) {
        let Some(keep) = self.keeps.pop_front() else { return };
        let is_uncertain = !keep.unanswered.is_empty();
        if is_uncertain && let Some(asked) = keep.lease {
            self.shortest_unanswered = self.shortest_unanswered.min(asked);
        }
        let operation = if keep.record.is_some() { "record the period of" } else { "renew" };
        let result = result.map_err(|e| e.context(operation, &self.key).uncertain_if(is_uncertain));
        if let Some(call) = keep.call {
            self.finish_call(call, result, m);
        } else if let Err(error) = result {
            self.options.renew &= error.kind() != ErrorKind::Unsupported;
            // Only an operator can give a right back, which takes a while.
            let pause = if error.is_forbidden() { self.third_of_lease() } else { Duration::ZERO };
            self.renew_not_before = m.now + pause.max(RESEND_EVERY);
            if !self.options.is_claim {
                m.warn(error.to_string());
            }
        }
    }

    pub(super) fn fail_keeps(&mut self, error: impl Fn() -> Error, m: &mut Machine) {
        while let Some(keep) = self.keeps.pop_front() {
            if let Some(call) = keep.call {
                self.finish_call(call, Err(error().uncertain_if(!keep.unanswered.is_empty())), m);
            }
        }
    }

    /// Gives a keep's result to its caller. After `leave`, the log stands in for one that is gone.
    fn finish_call(&self, call: Id, result: Result<()>, m: &mut Machine) {
        let is_unheard = self.is_left && !self.is_detached && !m.calls.contains_key(&call);
        match result {
            Err(error) if is_unheard && !self.options.is_claim => {
                m.warn(error.unrecorded(&self.key).to_string());
            }
            result => m.finish(call, result),
        }
    }
}

fn unsupported() -> Error {
    Error::new(ErrorKind::Unsupported, "the server does not renew leases")
}

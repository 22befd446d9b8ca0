//! A release or a cancel on its way (SPEC.md 13.12).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::acquire::ReleaseEnd;
use super::address::Address;
use super::claim::{Claim, RELEASED};
use super::conn::{ConnId, Position, Request};
use super::order::Calls;
use super::pool::{Route, Unavailable};
use super::timers::backoff;
use super::wire::{Command, Nonce, Profiles, Refusal, Reply};
use super::{Event, Id, IdMap, Machine, NEVER, Operation, Owner, Time};
use crate::error::{Error, ErrorKind, Result};

pub(super) const RESEND_EVERY: Duration = Duration::from_millis(200);
pub(crate) const DELIVER_FOR: Duration = Duration::from_secs(5);
/// The time between the copies of a release that is still owed (SPEC.md 13.12).
const RESEND_OWED_EVERY: Duration = Duration::from_secs(3);

pub(super) struct Delivery {
    /// The connection of the latest copy, or the one whose capacity the next copy waits for.
    pub conn: Option<ConnId>,
    /// The hook hears of a loss that the release reveals.
    pub is_observed: bool,
    /// Not even the log hears of a failure.
    pub is_quiet: bool,
    /// The program has lost the lock, which a server may hold all the same.
    is_lost: bool,
    /// For a release after the closing: what the caller hears, whatever the answer (SPEC.md 13.31).
    pub loss: Option<Error>,
    /// When the caller stops waiting, if it has a limit of its own.
    pub overdue_at: Time,
    /// For a resumed lock: its claim, which becomes a record before it and is released after it.
    claim: Option<Box<Claim>>,
    /// For a cancel: the acquire that hears of its end.
    acquire: Option<Id>,
    id: Id,
    key: Arc<str>,
    command: Command,
    origin: Option<ConnId>,
    route: Route,
    /// The end of the lease, if the caller held the lock.
    expires: Time,
    deadline: Time,
    resend_at: Time,
    first_copy: Option<Position>,
    /// The latest copy, while it is unanswered.
    pending: Option<Position>,
    /// The number of copies that may have had an effect. Those for the claim's record don't count.
    copies: u32,
    quick_retries: u32,
    /// The caller has got its error, but the lease still lasts.
    is_owed: bool,
    /// The caller gets no error, even if it waits.
    is_let_go: bool,
    done: bool,
}

impl Machine {
    /// Sends a release or a cancel that no caller waits for.
    pub(super) fn deliver(&mut self, key: &Arc<str>, command: Command, origin: Option<ConnId>) {
        let id = Id(self.next_number());
        let delivery = Delivery::new(id, key, command, origin, Time::ZERO, self);
        self.start(delivery);
    }

    /// Does the same for a lock that the program has lost, and that may have a claim.
    pub(super) fn release_lost(
        &mut self,
        claim: Option<Claim>,
        key: &Arc<str>,
        command: Command,
        origin: Option<ConnId>,
    ) {
        let id = Id(self.next_number());
        let delivery = Delivery::new(id, key, command, origin, Time::ZERO, self);
        self.start(Delivery { is_lost: true, ..delivery }.under_claim(claim));
    }

    /// Cancels the nonce of an acquire.
    pub(super) fn cancel_nonce(
        &mut self,
        acquire: Id,
        key: &Arc<str>,
        nonce: Nonce,
        origin: Option<ConnId>,
    ) {
        let id = Id(self.next_number());
        let cancel = Delivery::new(id, key, Command::Cancel(nonce), origin, Time::ZERO, self);
        self.start(Delivery { acquire: Some(acquire), ..cancel });
    }

    /// Releases a grant of another client.
    pub fn release_token(&mut self, call: Id, key: &Arc<str>, token: u64) {
        // On another connection it could overtake an earlier release of the same grant.
        let earlier = self.order.keys.get(key).and_then(Calls::delivery);
        let origin = earlier.and_then(|id| self.deliveries.get(&id)?.conn);
        let delivery =
            Delivery::new(call, key, Command::Release { token }, origin, Time::ZERO, self);
        self.start(delivery);
    }

    /// Releases a grant that was never handed out.
    pub(super) fn discard(&mut self, key: &Arc<str>, token: u64, origin: ConnId) {
        self.retire_token(token);
        self.deliver(key, Command::Release { token }, Some(origin));
    }

    /// Releases a grant that nobody waits for, unless it repeats one that the client knows.
    pub(super) fn discard_late(&mut self, request: &Request, reply: &Reply<'_>) {
        if let Reply::Granted { token, .. } = *reply
            && request.granted != Some(token)
            && !self.tokens.contains_key(&token)
        {
            self.tokens.insert(token, Id::default());
            self.discard(&request.key, token, request.position.conn);
        }
    }
}

impl Delivery {
    pub fn new(
        id: Id,
        key: &Arc<str>,
        command: Command,
        origin: Option<ConnId>,
        expires: Time,
        m: &mut Machine,
    ) -> Self {
        m.order.delivery_began(key, id, matches!(command, Command::Release { .. }));
        Self {
            conn: None,
            is_observed: false,
            is_quiet: false,
            is_lost: false,
            loss: None,
            overdue_at: NEVER,
            claim: None,
            acquire: None,
            id,
            key: Arc::clone(key),
            command,
            origin,
            route: Route::default(),
            expires,
            deadline: m.now + DELIVER_FOR,
            resend_at: m.now,
            first_copy: None,
            pending: None,
            copies: 0,
            quick_retries: 0,
            is_owed: false,
            is_let_go: false,
            done: false,
        }
    }

    /// Sends the release only while the claim lasts, and releases the claim after the answer.
    pub fn under_claim(mut self, claim: Option<Claim>) -> Self {
        if let Some(claim) = claim {
            self.expires = self.expires.min(claim.expires);
            self.deadline = self.deadline.min(claim.expires);
            self.claim = Some(Box::new(claim));
        }
        self
    }

    pub fn is_owed(&self) -> bool {
        self.is_owed
    }

    /// Returns the end of the lease, or zero if the caller held no lock.
    pub fn outstanding_until(&self) -> Time {
        self.expires
    }

    /// Whether this is the release of a lock that the program held, and no caller waits for it.
    pub fn is_unattended(&self, m: &Machine) -> bool {
        self.expires > Time::ZERO && !self.is_awaited(m)
    }

    /// Whether the lock of this release could refuse the program's next acquire (SPEC.md 13.24).
    pub fn may_refuse_acquire(&self, m: &Machine) -> bool {
        self.is_lost || self.is_unattended(m)
    }

    /// Returns the token of a release, and `None` for a cancel.
    pub fn token(&self) -> Option<u64> {
        if let Command::Release { token } = self.command { Some(token) } else { None }
    }

    /// Returns the connection that owes the answer to the latest copy.
    pub fn unanswered_on(&self) -> Option<ConnId> {
        self.pending.map(|copy| copy.conn)
    }

    /// Returns whether a copy is on its way, and no further step has to follow its answer.
    pub fn let_go(&mut self) -> bool {
        self.is_let_go = true;
        self.pending.is_some() && self.claim.is_none()
    }

    /// Sends a copy, unless a usable connection still owes the answer to the last one.
    fn send(&mut self, m: &mut Machine) {
        self.plan_resend(m.now);
        if self.pending.is_some_and(|copy| m.pool.usable(copy.conn).is_some()) {
            return;
        }
        m.stop_waiting(self.owner());
        let is_release = self.is_release();
        let supports = |profiles: Profiles| is_release || profiles.resume;
        match m.pool.pick(self.origin, &mut self.route, supports, m.now) {
            Ok(conn) => self.send_on(conn, m),
            Err(Unavailable::Busy(conn)) => {
                self.conn = Some(conn);
                self.resend_at = NEVER;
                m.await_capacity(conn, self.owner());
            }
            Err(_) if self.is_owed => {}
            Err(_) => {
                m.pool.demand_all(m.now);
                m.awaiting_connection.insert(self.owner());
            }
        }
    }

    pub fn plan_resend(&mut self, now: Time) {
        self.resend_at = now + if self.is_owed { RESEND_OWED_EVERY } else { RESEND_EVERY };
    }

    fn send_on(&mut self, conn: ConnId, m: &mut Machine) {
        self.conn = Some(conn);
        let conn = m.pool.open(conn);
        if let Some(claim) = &self.claim
            && !claim.is_record
            && conn.profiles.value
        {
            let request = conn.send(self.owner(), &claim.key, claim.finish(), RELEASED, m.now);
            self.pending = Some(request.position);
            return;
        }
        let request = conn.send(self.owner(), &self.key, self.command, b"", m.now);
        self.pending = Some(request.position);
        self.first_copy.get_or_insert(request.position);
        self.copies += 1;
    }

    /// Sees to it that a release is ahead of the acquire that `conn` gets next (SPEC.md 3.4).
    pub fn precede(&mut self, conn: ConnId, m: &mut Machine) {
        let is_elsewhere = self.pending.is_none_or(|copy| copy.conn != conn);
        if self.is_release() && is_elsewhere && !self.has_lost_claim(m) {
            m.stop_waiting(self.owner());
            if self.resend_at == NEVER {
                self.plan_resend(m.now);
            }
            self.send_on(conn, m);
        }
    }

    /// After a stall, an answer or a call may come before the timer that ends the release.
    fn has_lost_claim(&self, m: &Machine) -> bool {
        self.claim.as_ref().is_some_and(|claim| m.now >= claim.expires)
    }

    fn is_release(&self) -> bool {
        matches!(self.command, Command::Release { .. })
    }

    fn answered(&mut self, copy: Position, reply: &Reply<'_>, m: &mut Machine) {
        let was_repeated = self.copies > 1;
        let is_first = self.first_copy == Some(copy);
        let end = if is_first { ReleaseEnd::FirstCopy(copy) } else { ReleaseEnd::OtherAnswer };
        let is_gone = matches!(
            reply,
            Reply::Released { .. } | Reply::Refused(Refusal { code: b"not-held", .. })
        );
        if let Some(claim) = self.claim.take_if(|_| is_gone) {
            claim.release(m);
        }
        match reply {
            Reply::Moved(address) => {
                self.copies -= 1;
                self.moved(copy.conn, address, m);
            }
            Reply::Refused(refusal) if refusal.is_unavailable() => {
                self.copies -= 1;
                self.retry_soon(m.now);
            }
            // While the lease lasts, this means that an earlier copy has released the lock.
            Reply::Refused(Refusal { code: b"not-held", .. })
                if was_repeated && m.now < self.expires =>
            {
                self.finish(Ok(()), end, m);
            }
            Reply::Refused(Refusal { code: b"not-held", .. }) => {
                self.finish(Err(not_held().uncertain_if(was_repeated)), end, m);
            }
            Reply::Refused(refusal) => {
                let error = Error::refused(*refusal).uncertain_if(was_repeated);
                self.finish(Err(error), ReleaseEnd::OtherAnswer, m);
            }
            _ => self.finish(Ok(()), end, m),
        }
    }

    /// Handles an answer in the first step of the release of a resumed lock (SPEC.md 13.22).
    fn record_answered(&mut self, request: &Request, reply: &Reply<'_>, m: &mut Machine) {
        let Some(claim) = self.claim.as_mut().filter(|claim| !claim.is_record) else { return };
        let conn = request.position.conn;
        match reply {
            Reply::Moved(address) => self.moved(conn, address, m),
            Reply::Refused(refusal) if refusal.is_unavailable() => self.retry_soon(m.now),
            Reply::Refused(refusal) if refusal.code != b"unknown-op" => {
                let is_lost = refusal.code == b"not-held";
                let error = if is_lost { not_held() } else { Error::refused(*refusal) };
                self.finish(Err(error.uncertain_if(self.copies > 0)), ReleaseEnd::OtherAnswer, m);
            }
            _ => {
                claim.is_record = true;
                self.next_step(conn, m);
            }
        }
    }

    /// Goes on at once, with the connection that has just answered.
    fn next_step(&mut self, conn: ConnId, m: &mut Machine) {
        self.origin = Some(conn);
        self.route = Route::default();
        self.pending = None;
        self.handle(Event::Resume, m);
    }

    fn moved(&mut self, from: ConnId, address: &Address, m: &mut Machine) {
        self.route.redirect = m.follow(from, address);
        let target = m.pool.usable_at(address);
        if !self.is_owed {
            m.awaiting_connection.insert(self.owner());
            self.retry_soon(m.now);
        } else if target.is_some_and(|target| !self.route.asked.contains(&target.id)) {
            self.resend_at = m.now;
        }
    }

    fn retry_soon(&mut self, now: Time) {
        if !self.is_owed {
            self.resend_at = now + backoff(self.quick_retries).min(RESEND_EVERY);
            self.quick_retries += 1;
        }
    }

    fn end_wait(&mut self, m: &mut Machine) {
        self.overdue_at = NEVER;
        let problem = "no server confirmed it within a second: the client goes on sending it";
        let unconfirmed = Error::new(ErrorKind::Undelivered, problem).context("release", &self.key);
        m.finish(self.id, Err(self.loss.clone().unwrap_or(unconfirmed).overdue()));
    }

    fn time_out(&mut self, m: &mut Machine) {
        let servers = m.pool.describe(&BTreeMap::new());
        let limit = if self.claim.is_some() { "in time" } else { "within 5 seconds" };
        let message = format!("no server confirmed it {limit} ({servers})");
        self.give_up(Error::new(ErrorKind::Undelivered, message), m);
    }

    /// Ends the call. The release is still owed while the lease lasts.
    fn give_up(&mut self, error: Error, m: &mut Machine) {
        let error = error.uncertain_if(true);
        if m.now >= self.expires {
            return self.finish(Err(error), ReleaseEnd::Undelivered, m);
        }
        self.report(Err(error), m);
        m.stop_waiting(self.owner());
        self.is_owed = true;
        (self.deadline, self.resend_at) = (self.expires, m.now + RESEND_OWED_EVERY);
        if self.is_unattended(m) {
            m.release_ended(&self.key, self.id, ReleaseEnd::Owed);
        }
    }

    /// Logs a release that no caller waits for, because the process may exit next. A release that has
    /// a caller or began after the closing keeps its 5 seconds, as long as the client exists.
    pub fn end_grace(&mut self, m: &mut Machine) {
        let goes_on = self.loss.is_some() || self.is_awaited(m);
        if self.is_owed || (goes_on && !m.is_dropped) {
            return;
        }
        if self.is_unattended(m) {
            let problem = "no server confirmed it before the client closed: its lease may end it";
            self.give_up(Error::new(ErrorKind::Undelivered, problem), m);
        } else {
            self.give_up(Error::closed(), m);
        }
    }

    fn finish(&mut self, result: Result<()>, end: ReleaseEnd, m: &mut Machine) {
        self.done = true;
        if self.may_refuse_acquire(m) {
            m.release_ended(&self.key, self.id, end);
        }
        if let Some(acquire) = self.acquire {
            m.cancel_ended(acquire, result.is_ok());
        }
        m.order.delivery_ended(&self.key, self.id, self.is_release());
        if !self.is_owed {
            self.report(result, m);
        }
    }

    fn is_awaited(&self, m: &Machine) -> bool {
        !self.is_let_go && m.calls.contains_key(&self.id)
    }

    fn report(&self, result: Result<()>, m: &mut Machine) {
        let is_awaited = self.is_awaited(m);
        let result = result.map_err(|error| error.context("release", &self.key));
        if let (Err(error), Command::Release { token }) = (&result, self.command)
            && self.is_observed
            && (!is_awaited || error.kind() == ErrorKind::LeaseLost)
        {
            m.events.push(crate::Event::loss(&self.key, token, error));
        }
        match result {
            // The caller dropped a lock that it held, so only the log can report the failure.
            Err(error) if self.is_unattended(m) && !self.is_quiet => {
                let warning = error.to_string();
                if m.admits_warning(&warning) {
                    m.warn_caller(self.id, warning);
                }
                m.finish(self.id, self.loss.clone().map_or(Ok(()), Err));
            }
            result => m.finish(self.id, self.loss.clone().map_or(result, Err)),
        }
    }
}

impl Operation for Delivery {
    type Stored = Self;

    fn table(machine: &mut Machine) -> &mut IdMap<Self> {
        &mut machine.deliveries
    }

    fn owner(&self) -> Owner {
        Owner::Delivery(self.id)
    }

    fn handle(&mut self, event: Event<'_>, m: &mut Machine) {
        match event {
            Event::Timer if m.now >= self.deadline => self.time_out(m),
            Event::Timer if m.now >= self.overdue_at => self.end_wait(m),
            Event::Resume if self.has_lost_claim(m) => self.time_out(m),
            Event::Resume | Event::Timer => self.send(m),
            Event::Answered(request, reply) => {
                self.pending.take_if(|copy| *copy == request.position);
                match request.command {
                    Command::Finish { .. } => self.record_answered(request, reply, m),
                    _ => self.answered(request.position, reply, m),
                }
            }
            Event::Dropped(request, address) => {
                let mut others = m.pool.regular().filter(|e| e.address != *address);
                if self.pending == Some(request.position) && others.any(|e| e.usable().is_some()) {
                    self.retry_soon(m.now);
                }
            }
            Event::Silent(_) => {}
        }
    }

    fn due(&self) -> Time {
        self.resend_at.min(self.deadline).min(self.overdue_at)
    }

    fn is_done(&self) -> bool {
        self.done
    }
}

fn not_held() -> Error {
    Error::new(ErrorKind::LeaseLost, "the lock was not held any more")
}

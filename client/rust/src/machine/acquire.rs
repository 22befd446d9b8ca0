//! One acquire, from the call to its grant or its error (SPEC.md 13.6, 13.10 and 13.11).
//!
//! A question for the holder and the resumption of a lock find their server in the same way.

mod long_wait;
mod query;
mod route;
mod second_try;
mod several;

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use self::long_wait::LONG_WAIT;
pub(super) use self::long_wait::LongWaits;
pub(crate) use self::query::Purpose;
use self::route::Round;
pub(super) use self::second_try::ReleaseEnd;
use self::second_try::SecondTry;
pub(crate) use self::second_try::UNCONFIRMED_RELEASE;
use self::several::Set;
use super::address::Address;
use super::conn::{ConnId, Position, Request};
use super::endpoint::Endpoint;
use super::grant::{Grant, Lease};
use super::holding::Holding;
use super::order::Place;
use super::timers::MAX_BACKOFF;
use super::wire::{Command, Nonce, Refusal, Reply};
use super::{DEFAULT_RETRY_FOR, Event, Id, IdMap, Machine, NEVER, Operation, Owner, Time};
use crate::error::{Error, ErrorKind};

/// How long an answer may take after the caller's limit.
const ANSWER_GRACE: Duration = Duration::from_millis(200);
/// The least time after the limit for a call that waits for its answer (SPEC.md 13.7).
const SLOW_ANSWER_GRACE: Duration = Duration::from_secs(1);
/// How long after its start a try waits for a slow answer (SPEC.md 13.7).
const TRY_FOR: Duration = Duration::from_secs(2);
/// A server that is not active holds a request for less than this (SPEC.md 12.3).
const MAX_HELD: Duration = Duration::from_secs(3);
const MAX_RESTARTS: u32 = 10;
/// How many calls may wait at a time (SPEC.md 13.16).
const MAX_CALLS: usize = 100_000;

/// The caller's choices. The first three have the meaning that they have in [`Command::Acquire`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub wait: Option<Duration>,
    pub lease: Option<Duration>,
    pub holders: Option<u16>,
    pub renew: bool,
    pub max_hold: Option<Duration>,
    /// The lock counts as lost shortly before its lease ends, so that the holder can stop in time.
    pub leader: bool,
    /// The work stops when the lock is lost, so a closing client waits for the release.
    pub scoped: bool,
    /// The call skips work, so its 200 ms don't end it while its request is pending (SPEC.md 13.7).
    pub awaits_answer: bool,
    /// The try also waits for a node beyond its 200 ms, but still never for the key (SPEC.md 13.7).
    pub awaits_node: bool,
    /// A wait of zero has only its 200 ms, because it is not the caller's try (SPEC.md 13.7).
    pub is_brief: bool,
    /// The hook hears of the call and its lock.
    pub observed: bool,
    /// The lock is the claim of a resumed lock, so the user hears nothing of it.
    pub is_claim: bool,
    /// The lease is the client's own question for the longest one.
    pub is_probe: bool,
    pub purpose: Purpose,
}

impl Options {
    pub fn is_shared(&self) -> bool {
        self.holders != Some(1)
    }
}

#[derive(Clone, Copy)]
enum State {
    /// The acquire waits for a connection, for capacity, or for an earlier call of its key.
    Waiting,
    Asking(Position),
    /// The grant came late, so a keep confirms it before the caller gets it.
    Confirming(Position, Lease),
    Done,
}

/// What the servers may know about the current nonce.
#[derive(Default)]
struct Attempt {
    nonce: Option<Nonce>,
    /// A server may have a waiter or a grant for the nonce from an earlier request.
    known: bool,
    /// A request got no answer, so a failed call must cancel the nonce.
    dangling: bool,
    /// A request may have left a grant that no answer will tell of.
    may_have_grant: bool,
    /// The keep that was to confirm a grant got no answer.
    has_lost_keep: bool,
    moved_from: Option<Position>,
    /// Requests that are still pending on silent connections. The first grant counts.
    hedged: Vec<Position>,
}

pub(super) struct Acquire {
    id: Id,
    key: Arc<str>,
    value: Arc<[u8]>,
    options: Options,
    began: Time,
    deadline: Time,
    /// For a call that waits for its answer: when its present 200 ms began.
    grace_from: Time,
    /// When the client asks who is in the way.
    warn_at: Time,
    /// For that question: the call that waits.
    explains: Option<Id>,
    /// Is set while the acquire is a try for one of several keys.
    set: Option<Box<Set>>,
    state: State,
    /// The state as the order of the key's calls knows it.
    place: Place,
    has_asked: bool,
    /// The acquire waits to leave the connection on which an earlier call waits for the key.
    is_passing: bool,
    attempt: Attempt,
    second_try: SecondTry,
    restarts: u32,
    round: Round,
    rounds: u32,
    /// The start of the call, or the end of its last stay in a queue.
    unserved_since: Time,
    /// Since then, a server has said that it does not serve.
    declined: bool,
    answer_lost: bool,
    notes: BTreeMap<Address, String>,
}

impl Machine {
    pub fn acquire(&mut self, call: Id, key: Arc<str>, value: Arc<[u8]>, options: Options) {
        if self.acquires.len() >= MAX_CALLS {
            let problem = "100,000 calls of this client wait already: make fewer at a time";
            let error =
                Error::new(ErrorKind::TooManyCalls, problem).context(options.purpose.name(), &key);
            return self.finish(call, Err(error));
        }
        let acquire = Acquire::new(call, key, value, options, self);
        self.start(acquire);
    }
}

impl Acquire {
    pub fn new(id: Id, key: Arc<str>, value: Arc<[u8]>, options: Options, m: &mut Machine) -> Self {
        let warns = options.purpose == Purpose::Lock && !options.leader && !options.is_claim;
        let warn_at = if warns { m.now + LONG_WAIT } else { NEVER };
        m.long_waits.due = m.long_waits.due.min(warn_at);
        Self {
            id,
            key,
            value,
            options,
            began: m.now,
            deadline: options.wait.map_or(NEVER, |wait| m.now + wait),
            grace_from: Time::ZERO,
            warn_at,
            explains: None,
            set: None,
            state: State::Waiting,
            place: Place::Gone,
            has_asked: false,
            is_passing: false,
            attempt: Attempt::default(),
            second_try: SecondTry::default(),
            restarts: 0,
            round: Round::new(m),
            rounds: 0,
            unserved_since: m.now,
            declined: false,
            answer_lost: false,
            notes: BTreeMap::new(),
        }
    }

    fn pending(&self) -> Option<Position> {
        match self.state {
            State::Asking(position) | State::Confirming(position, _) => Some(position),
            State::Waiting | State::Done => None,
        }
    }

    /// Whether this is an unanswered request of the current attempt.
    fn awaits(&self, request: &Request) -> bool {
        self.pending() == Some(request.position) || self.attempt.hedged.contains(&request.position)
    }

    /// Whether a grant in answer to this request would go to the caller.
    pub fn relies_on(&self, request: &Request) -> bool {
        let is_hedged = self.attempt.hedged.contains(&request.position);
        self.pending() == Some(request.position)
            || is_hedged && !matches!(self.state, State::Confirming(..))
    }

    /// Whether the nonce has got another grant than the one that is being confirmed (SPEC.md 13.10).
    fn is_second_grant(&self, request: &Request, reply: &Reply<'_>) -> bool {
        let (State::Confirming(_, lease), Reply::Granted { token, .. }) = (self.state, reply)
        else {
            return false;
        };
        *token != lease.token && self.awaits(request)
    }

    fn answered(&mut self, request: &Request, reply: &Reply<'_>, m: &mut Machine) {
        if self.pending() != Some(request.position) {
            let decides = self.relies_on(request)
                && matches!(reply, Reply::Granted { .. } | Reply::TimedOut(_));
            if self.is_second_grant(request, reply) {
                // The grant is released below, but a request with this nonce could still get it.
                self.attempt = Attempt::default();
            }
            self.attempt.hedged.retain(|hedged| *hedged != request.position);
            if !decides {
                return m.discard_late(request, reply);
            }
            self.attempt.hedged.extend(self.pending());
            m.stop_waiting(self.owner());
        }
        if let State::Confirming(_, lease) = mem::replace(&mut self.state, State::Waiting) {
            return self.confirmed(lease, request, reply, m);
        }
        match *reply {
            Reply::Granted { token, lease } => self.granted(request, token, lease, m),
            Reply::Held(_)
            | Reply::Kept { .. }
            | Reply::Refused(Refusal { code: b"not-held", .. })
                if !self.is_lock() =>
            {
                self.query_answered(request, reply, m)
            }
            Reply::Moved(ref address) => {
                self.attempt.moved_from = Some(request.position);
                self.moved(request, address, m);
            }
            Reply::Refused(refusal) => self.refused(request, refusal, m),
            _ => {
                if request.has_nonce() {
                    self.settle_by_timeout(request);
                }
                if self.leave_set(m) && m.now < self.deadline {
                    self.attempt = Attempt::default();
                    return self.route(m);
                }
                let holding =
                    if let Reply::TimedOut(holding) = reply { holding.as_ref() } else { None };
                // A server that merely holds requests answers with a timeout, too, when a wait ends.
                // But it names no holder, and a try has no wait (SPEC.md 13.7).
                let may_be_held = self.declined && m.now <= request.sent + MAX_HELD;
                let is_from_active = self.options.wait == Some(Duration::ZERO) || holding.is_some();
                let is_contended = is_from_active || !may_be_held;
                self.time_out(is_contended, Some(request.position), holding, m);
            }
        }
    }

    /// Only the timeout of a try proves that the nonce is spent. Any other timeout may come from a
    /// node that holds requests, and knows nothing of the earlier ones (SPEC.md 13.6).
    fn settle_by_timeout(&mut self, request: &Request) {
        let is_spent =
            matches!(request.command, Command::Acquire { wait: Some(Duration::ZERO), .. });
        let is_hedged = !self.attempt.hedged.is_empty();
        self.answer_lost = !is_spent && (is_hedged || self.attempt.may_have_grant);
        self.attempt.dangling = is_hedged || self.answer_lost;
    }

    fn refused(&mut self, request: &Request, refusal: Refusal<'_>, m: &mut Machine) {
        let conn = request.position.conn;
        if refusal.code == b"spent" {
            self.queue_ended(request, m.now);
            self.restart(conn, Error::refused(refusal), m);
        } else if refusal.code == b"superseded" && self.attempt.dangling {
            // A server has read an older copy of the request after this one.
            self.attempt.may_have_grant = true;
            self.move_on(request, m);
        } else if refusal.is_unavailable() {
            self.left_server(request, m);
            self.declined = true;
            self.note(conn, format!("answered {refusal}"), m);
            self.route(m);
        } else if self.needs_value() && matches!(refusal.code, b"unknown-op" | b"bad-request") {
            self.fail(self.unsupported(), m); // Whatever its hello has listed (SPEC.md 13.20).
        } else {
            self.attempt.dangling |= !refusal.had_no_effect();
            self.fail(Error::refused(refusal), m);
        }
    }

    fn moved(&mut self, request: &Request, address: &Address, m: &mut Machine) {
        self.left_server(request, m);
        // A server that hands off its role hands off its queues, too.
        self.attempt.known = self.attempt.nonce.is_some();
        self.round.redirect = m.follow(request.position.conn, address);
        self.note(request.position.conn, format!("redirects to {address}"), m);
        self.route(m);
    }

    /// Goes on without the answer to a request.
    fn move_on(&mut self, request: &Request, m: &mut Machine) {
        self.attempt.moved_from = Some(request.position);
        if let State::Confirming(_, lease) = mem::replace(&mut self.state, State::Waiting) {
            self.attempt.has_lost_keep = self.attempt.nonce.is_some();
            self.give_up_confirming(lease, m);
        }
        self.answer_lost = true;
        self.attempt.known = self.attempt.nonce.is_some();
        self.attempt.dangling = self.attempt.known;
        if m.now > request.sent + MAX_BACKOFF {
            self.round = Round::new(m); // The answers of the other servers are out of date.
        }
        self.left_server(request, m);
        self.route(m);
    }

    fn left_server(&mut self, request: &Request, m: &mut Machine) {
        let conn = request.position.conn;
        let mut left = vec![conn];
        if m.pool.endpoint(conn).is_some_and(|endpoint| endpoint.further) {
            // A further connection speaks for its server.
            left.extend(m.pool.siblings(conn).filter_map(Endpoint::id));
        }
        left.retain(|conn| !self.round.tried.contains(conn));
        self.round.tried.append(&mut left);
        self.queue_ended(request, m.now);
    }

    /// A call that stood in a queue gets the full time to find another server.
    fn queue_ended(&mut self, request: &Request, now: Time) {
        let is_confirming = self.is_lock() && matches!(request.command, Command::Keep { .. });
        if now > request.sent + MAX_HELD && !is_confirming {
            self.unserved_since = now;
            self.declined = false;
            self.rounds = 0;
        }
    }

    /// Asks again with a new nonce, or fails with `error` if that has happened too often.
    fn restart(&mut self, conn: ConnId, error: Error, m: &mut Machine) {
        self.attempt = Attempt::default();
        self.restarts += 1;
        if self.restarts > MAX_RESTARTS { self.fail(error, m) } else { self.send(conn, m) }
    }

    fn warn_if_shortened(&self, granted: Duration, m: &mut Machine) {
        let is_users = !self.options.is_probe && !self.options.is_claim;
        if let Some(asked) = self.options.lease.filter(|_| is_users) {
            let writer = self.options.renew.then_some(self.id);
            m.warn_if_shortened(writer, &self.key, asked, granted, self.began);
        }
    }

    fn granted(&mut self, request: &Request, token: u64, length: Duration, m: &mut Machine) {
        m.tokens.insert(token, self.id);
        self.warn_if_shortened(length, m);
        let conn = m.pool.open(request.position.conn);
        let lease = Lease { token, conn: conn.id, length, start: conn.last_answered };
        let left = lease.end().saturating_sub(m.now);
        // A repeated grant reports only the rest of its lease.
        let asked = self.options.lease.filter(|_| self.attempt.known).unwrap_or_default();
        let is_short = left.is_zero() || left < length.max(asked) / 2;
        if is_short {
            self.queue_ended(request, m.now);
        }
        if is_short && conn.profiles.keep {
            let keep = Command::Keep { token, lease: self.options.lease };
            let position = conn.send(self.owner(), &self.key, keep, b"", m.now).position;
            self.state = State::Confirming(position, lease);
        } else {
            self.hand_out(lease, m);
        }
    }

    fn confirmed(&mut self, lease: Lease, request: &Request, reply: &Reply<'_>, m: &mut Machine) {
        match *reply {
            Reply::Kept { lease: length, .. } => {
                self.hand_out(Lease { length, start: request.sent, ..lease }, m);
            }
            Reply::Refused(Refusal { code: b"unknown-op", .. }) => self.hand_out(lease, m),
            Reply::Refused(Refusal { code: b"not-held", .. }) => {
                m.retire_token(lease.token);
                self.restart(lease.conn, expired_on_arrival(lease), m);
            }
            Reply::Moved(ref address) => {
                self.give_up_confirming(lease, m);
                self.round = Round::new(m);
                self.moved(request, address, m);
            }
            _ => self.discard_and_restart(lease, m),
        }
    }

    fn give_up_confirming(&mut self, lease: Lease, m: &mut Machine) {
        self.attempt.moved_from = None;
        if self.attempt.nonce.is_some() {
            // The next request with this nonce returns the same token.
            m.tokens.remove(&lease.token);
            self.attempt.may_have_grant = true;
            self.attempt.dangling = true;
        } else {
            m.discard(&self.key, lease.token, lease.conn);
        }
    }

    fn discard_and_restart(&mut self, lease: Lease, m: &mut Machine) {
        m.discard(&self.key, lease.token, lease.conn);
        self.restart(lease.conn, expired_on_arrival(lease), m);
    }

    fn hand_out(&mut self, lease: Lease, m: &mut Machine) {
        if m.now >= lease.end() && !self.is_lock() {
            // A release would end the lock that the caller wants to take over.
            return self.restart(lease.conn, expired_on_arrival(lease), m);
        }
        if m.now >= lease.end() {
            return self.discard_and_restart(lease, m);
        }
        self.state = State::Done;
        // A late answer must not release the grant, even after it was detached or became a record.
        for &old in &self.attempt.hedged {
            if let Some(request) = m.pool.conn(old.conn).and_then(|c| c.request_mut(&self.key, old))
            {
                request.granted = Some(lease.token);
            }
        }
        let mut grant = Grant::new(self.id, Arc::clone(&self.key), self.options, lease, m);
        let has_lost_keep =
            if self.is_lock() { self.attempt.has_lost_keep } else { self.answer_lost };
        if has_lost_keep {
            grant.cap_by_earlier_keep();
        }
        m.start(grant);
        m.finish(self.id, Ok(()));
    }

    /// Returns when the call ends by the client's own clock.
    fn limit(&self) -> Time {
        if self.second_try.is_waiting() {
            NEVER // The release and the cancel have limits of their own.
        } else if self.has_grace() {
            self.callers_deadline().max(self.grace_from).saturating_add(ANSWER_GRACE)
        } else {
            self.deadline
        }
    }

    fn has_grace(&self) -> bool {
        let is_try = self.options.wait == Some(Duration::ZERO);
        is_try || self.pending().is_some() || self.may_hear_from_silent()
    }

    fn callers_deadline(&self) -> Time {
        self.set.as_ref().map_or(self.deadline, |set| set.deadline)
    }

    /// Whether the call waits for a silent connection beyond its limit. A slow connection falls
    /// silent after each ping, until the answer to that ping arrives (SPEC.md 13.3).
    fn may_hear_from_silent(&self) -> bool {
        self.options.awaits_answer && !self.options.awaits_node && !self.attempt.hedged.is_empty()
    }

    fn limit_passed(&mut self, m: &mut Machine) {
        if self.pending().is_none() && self.awaits_restart(m) {
            return self.fail_unconnected(m); // As if it had not waited for the restart.
        }
        if self.is_held_up_by_restart(m) {
            return self.fail_unconnected(m);
        }
        if self.options.awaits_answer {
            return self.await_answer_or_time_out(m);
        }
        if self.try_goes_on(m) {
            self.grace_from = m.now.min(self.began + TRY_FOR - ANSWER_GRACE);
            return;
        }
        let State::Asking(position) = self.state else {
            return self.time_out(self.is_passing && !self.declined, None, None, m);
        };
        // An active server holds the answer back while an older call waits for the same key.
        let is_held_back = m.pool.open(position.conn).acquires(&self.key).any(|older| {
            older.position.index < position.index
                && matches!(older.owner, Some(Owner::Acquire(id)) if m.acquires.contains_key(&id))
        });
        self.note(position.conn, "no answer in time".into(), m);
        self.time_out(is_held_back, Some(position), None, m);
    }

    /// Whether the call is a try that waits for a slow answer after its 200 ms (SPEC.md 13.7).
    fn try_goes_on(&self, m: &Machine) -> bool {
        let is_try = self.callers_deadline() == self.began && !self.options.is_brief;
        if !is_try || m.now >= self.began + TRY_FOR {
            return false;
        }
        let Some(position) = self.pending() else { return false };
        let Some(conn) = m.pool.usable(position.conn) else { return false };
        let is_retry = self.rounds > 0 || self.answer_lost;
        let is_late = conn.requests(&self.key).any(|request| {
            request.position == position && request.sent >= self.began + ANSWER_GRACE
        });
        let is_late_retry = is_retry && is_late;
        !is_late_retry && !self.is_behind_own_wait(m)
    }

    fn await_answer_or_time_out(&mut self, m: &mut Machine) {
        let is_held_back = self.is_behind_own_wait(m);
        if !is_held_back && m.now < self.gives_up_at(m) {
            self.grace_from = m.now;
            return;
        }
        let State::Asking(position) = self.state else {
            return self.time_out(is_held_back, None, None, m);
        };
        self.note(position.conn, "no answer in time".into(), m);
        self.time_out(is_held_back, Some(position), None, m);
    }

    /// Returns when a call that skips work stops waiting for its answer. The longer limits are only
    /// for a node that answers pings, and never the request.
    fn gives_up_at(&self, m: &Machine) -> Time {
        if self.options.awaits_node {
            let limit = m.retry_for().max(DEFAULT_RETRY_FOR).saturating_add(MAX_HELD);
            return self.unserved_since.saturating_add(limit);
        }
        let grace_ends = self.callers_deadline().saturating_add(SLOW_ANSWER_GRACE);
        match self.pending().map(|request| m.pool.usable(request.conn)) {
            Some(Some(_)) => grace_ends.max(self.began.saturating_add(m.retry_for())),
            None if !self.may_hear_from_silent() => m.now,
            _ => grace_ends,
        }
    }

    /// Whether an earlier call of this client waits for the key, and so holds this one back.
    fn is_behind_own_wait(&self, m: &Machine) -> bool {
        let still_waits = |request: &Request| {
            let Some(Owner::Acquire(id)) = request.owner else { return false };
            m.acquires.get(&id).is_some_and(|call| m.now < call.deadline)
        };
        let mut conns = m.pool.endpoints.iter().filter_map(Endpoint::live);
        match self.state {
            State::Asking(own) => {
                let conn = conns.find(|conn| conn.id == own.conn);
                let requests = conn.into_iter().flat_map(|conn| conn.acquires(&self.key));
                requests.filter(|request| request.position.index < own.index).any(still_waits)
            }
            State::Waiting => {
                let mut requests = conns.flat_map(|conn| conn.acquires(&self.key));
                self.is_passing && !self.declined && requests.any(still_waits)
            }
            State::Confirming(..) | State::Done => false,
        }
    }

    fn time_out(
        &mut self,
        is_contended: bool,
        request: Option<Position>,
        holding: Option<&Holding>,
        m: &mut Machine,
    ) {
        let error = if is_contended {
            Error::not_granted(
                self.second_try.callers_wait.or(self.options.wait).unwrap_or_default(),
            )
        } else {
            self.unserved(ErrorKind::Unanswered, "no server granted or refused it in time", m)
        };
        self.fail_or_try_again(error.held(holding), request, m);
    }

    pub fn abort(&mut self, m: &mut Machine) {
        self.fail(m.closed_error(), m);
        self.report_place(m);
    }

    fn report_place(&mut self, m: &mut Machine) {
        let place = match self.state {
            State::Waiting => Place::Unsent,
            // The first try may become the acquire that waits, so later calls stay behind it.
            State::Asking(_) if self.is_first_try() => Place::Unsent,
            State::Asking(position) => Place::Sent(position),
            State::Confirming(..) | State::Done => Place::Gone,
        };
        if place != self.place && self.is_lock() {
            m.order.moved(&self.key, self.id, mem::replace(&mut self.place, place), place);
        }
    }

    /// Undoes what the requests so far may have done at the servers. Returns whether that has
    /// started a cancel.
    fn withdraw(&self, m: &mut Machine) -> bool {
        let pending = self.pending();
        if let State::Confirming(_, lease) = self.state {
            m.discard(&self.key, lease.token, lease.conn);
        } else if let Some(nonce) = self.attempt.nonce
            && (self.attempt.dangling || pending.is_some())
        {
            m.cancel_nonce(self.id, &self.key, nonce, pending.map(|request| request.conn));
            return true;
        }
        false
    }

    /// Ends the call without a lock, and leaves nothing behind at the servers.
    pub fn fail(&mut self, error: Error, m: &mut Machine) {
        let pending = self.pending();
        self.withdraw(m);
        if let Some(claim) = self.options.purpose.claim() {
            m.release_claim(claim);
        }
        self.state = State::Done;
        let has_effect = !matches!(self.options.purpose, Purpose::Who(_));
        let error = error.uncertain_if(has_effect && (self.answer_lost || pending.is_some()));
        m.finish(self.id, Err(error.context(self.options.purpose.name(), &self.key)));
    }

    fn unserved(&self, kind: ErrorKind, problem: &str, m: &Machine) -> Error {
        Error::new(kind, format!("{problem} ({})", m.pool.describe(&self.notes)))
    }

    fn note(&mut self, conn: ConnId, note: String, m: &mut Machine) {
        if let Some(endpoint) = m.pool.endpoint(conn) {
            self.notes.insert(endpoint.address.clone(), note);
        }
    }
}

impl Operation for Acquire {
    type Stored = Self;

    fn table(machine: &mut Machine) -> &mut IdMap<Self> {
        &mut machine.acquires
    }

    fn owner(&self) -> Owner {
        Owner::Acquire(self.id)
    }

    fn handle(&mut self, event: Event<'_>, m: &mut Machine) {
        match event {
            Event::Resume if self.pending().is_some() => {}
            Event::Resume if self.second_try.is_waiting() => self.go_on_after_releases(m),
            Event::Resume => self.route(m),
            Event::Timer if m.now >= self.limit() => self.limit_passed(m),
            Event::Timer => self.next_round(m),
            Event::Answered(request, reply) => self.answered(request, reply, m),
            Event::Silent(request) => {
                if self.pending() == Some(request.position) && request.has_nonce() {
                    self.attempt.hedged.push(request.position);
                    self.move_on(request, m);
                } else if self.pending() == Some(request.position) && !self.is_lock() {
                    self.move_on(request, m);
                }
            }
            Event::Dropped(request, address) => {
                self.notes.insert(address.clone(), "connection lost".into());
                self.attempt.may_have_grant |= request.has_nonce() && self.awaits(request);
                self.attempt.hedged.retain(|hedged| *hedged != request.position);
                if self.pending() == Some(request.position) {
                    self.move_on(request, m);
                }
            }
        }
        self.report_place(m);
    }

    fn due(&self) -> Time {
        self.limit().min(self.round.ends)
    }

    fn is_done(&self) -> bool {
        matches!(self.state, State::Done)
    }
}

fn expired_on_arrival(Lease { length, .. }: Lease) -> Error {
    let message = format!(
        "each lease had ended when its grant arrived: ask for a longer lease than {length:?}"
    );
    Error::new(ErrorKind::Unanswered, message)
}

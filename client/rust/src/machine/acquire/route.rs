//! Which connection an acquire asks next (SPEC.md 9.9, 13.7, 13.16 and 13.17).

use std::time::Duration;

use super::several::given_back;
use super::{ANSWER_GRACE, Acquire, Attempt, State};
use crate::error::{Error, ErrorKind};
use crate::machine::address::Address;
use crate::machine::conn::{Conn, ConnId, MAX_WAITING, Request};
use crate::machine::delivery::Delivery;
use crate::machine::endpoint::Endpoint;
use crate::machine::order::Calls;
use crate::machine::timers::{MAX_BACKOFF, backoff};
use crate::machine::wire::{Command, Nonce};
use crate::machine::{DEFAULT_RETRY_FOR, Machine, NEVER, Operation, Purpose, Time};

/// How many further connections to one address are dialled at a time.
const MAX_DIALS: usize = 16;
/// With so many connections to an address, a short wait gets no further one to pass a long wait.
const MAX_TO_PASS: usize = 8;

/// A round asks each live connection once, and dials each address that is down once.
pub(super) struct Round {
    pub tried: Vec<ConnId>,
    pub redirect: Option<Address>,
    pub ends: Time,
    /// The pool's counts of dials when the round began.
    failures: u64,
    successes: u64,
}

impl Round {
    pub fn new(m: &Machine) -> Self {
        let (failures, successes) = (m.pool.failures, m.pool.successes);
        Self { tried: Vec::new(), redirect: None, ends: NEVER, failures, successes }
    }

    fn has_dialled(&self, endpoint: &Endpoint) -> bool {
        endpoint.last_failure > self.failures || endpoint.last_success > self.successes
    }
}

/// How well a connection suits an acquire, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// No acquire of the key is pending there.
    Free,
    BehindShorterWait,
    /// The server might hold the answer back beyond the deadline.
    BehindLongerWait,
    NeedsNewNonce,
    Full,
}

enum Choice {
    Ask {
        conn: ConnId,
        by_rotation: bool,
    },
    /// A further connection beside this one, which is the fallback unless it is full.
    Extend(ConnId, Fit),
}

impl Acquire {
    /// Asks the next connection, waits for one, or fails.
    pub(super) fn route(&mut self, m: &mut Machine) {
        if self.set.is_some() && !self.leave_set(m) {
            return self.fail(given_back(), m);
        }
        // After a stall, the next round may come before the timer that ends the claim.
        if let Some(Err(reason)) = self.options.purpose.claim().map(|claim| m.check(claim)) {
            return self.fail(reason, m);
        }
        if let Purpose::Resume { token, .. } = self.options.purpose {
            if m.has_resumed(&self.key, token) {
                return self.fail(Error::already_resumed(token), m);
            }
            m.supersede(&self.key, token);
        }
        self.is_passing = false;
        let hedged = &mut self.attempt.hedged;
        if let Some(index) = hedged.iter().position(|old| m.pool.usable(old.conn).is_some()) {
            // A silent server speaks again, and the acquire has kept its place there.
            self.state = State::Asking(hedged.remove(index));
            return;
        }
        if self.may_hear_from_silent() && m.now >= self.deadline {
            // No request goes out after the limit (SPEC.md 13.7).
            m.awaiting_connection.insert(self.owner());
            return;
        }
        let calls = self.calls(m);
        if calls.is_some_and(|calls| calls.holds_back(self.id)) {
            return;
        }
        if self.redirect(m).is_some_and(|target| !self.is_supported_by(target)) {
            return self.fail(self.unsupported(), m);
        }
        if calls.is_some_and(|calls| self.is_behind_release_on_full_connection(calls, m)) {
            // The end of the release resumes the call. The timer covers a server that falls silent.
            self.round.ends = self.round.ends.min(m.now + MAX_BACKOFF);
            m.awaiting_connection.insert(self.owner());
            return;
        }
        match self.choose(calls, m) {
            Some(Choice::Ask { conn, by_rotation }) => self.ask(conn, by_rotation, m),
            Some(Choice::Extend(conn, fit)) => self.extend(conn, fit, m),
            None => self.round_exhausted(m),
        }
    }

    fn calls<'a>(&self, m: &'a Machine) -> Option<&'a Calls> {
        m.order.keys.get(&self.key).filter(|_| self.is_lock())
    }

    fn redirect<'a>(&self, m: &'a Machine) -> Option<&'a Conn> {
        m.pool.usable_at(self.round.redirect.as_ref()?)
    }

    /// Returns the connection of the key's release or cancel, if an acquire may follow it there.
    fn delivery<'a>(calls: &Calls, m: &'a Machine) -> Option<&'a Conn> {
        let conn = m.deliveries.get(&calls.delivery()?)?.conn?;
        m.pool.rotation(false).find(|other| other.id == conn).or_else(|| m.pool.further(conn))
    }

    fn is_behind_release_on_full_connection(&self, calls: &Calls, m: &Machine) -> bool {
        calls.is_releasing()
            && calls.ahead_of(self.id).is_none()
            && Self::delivery(calls, m).is_some_and(|conn| conn.is_full() && self.may_ask(conn))
    }

    fn choose(&self, calls: Option<&Calls>, m: &Machine) -> Option<Choice> {
        let usable = |id| m.pool.usable(id).filter(|conn| self.is_supported_by(conn));
        let is_untried = |conn: &&Conn| self.may_ask(conn);
        // The earlier call sets the pace, so following it never becomes a hot loop.
        let ahead = calls.and_then(|calls| usable(calls.ahead_of(self.id)?));
        let ahead =
            ahead.filter(|conn| is_untried(conn) || self.fit(conn) <= Fit::BehindShorterWait);
        let given = self.redirect(m).filter(is_untried).or(match ahead {
            Some(_) => ahead.filter(|_| self.has_asked),
            None => calls.and_then(|calls| Self::delivery(calls, m)).filter(is_untried),
        });
        let rotated = || {
            [false, true].into_iter().find_map(|spares| {
                let mut conns = m.pool.rotation(spares).filter(is_untried);
                if ahead.is_some() { conns.next() } else { self.best(conns).map(|(_, conn)| conn) }
            })
        };
        let (mut conn, mut by_rotation) = (given.or_else(rotated).or(ahead)?, given.is_none());
        let must_follow = ahead.is_some_and(|ahead| !self.can_send_barrier(ahead, m));
        if let Some(ahead) = ahead
            && (must_follow || m.pool.siblings(conn.id).any(|e| e.id() == Some(ahead.id)))
        {
            (conn, by_rotation) = (ahead, false);
        }
        let fit = self.fit(conn);
        if fit <= Fit::BehindShorterWait || (must_follow && fit < Fit::Full) {
            return Some(Choice::Ask { conn: conn.id, by_rotation });
        }
        Some(self.beside(conn, m))
    }

    /// Looks for a better connection to the same server.
    fn beside(&self, conn: &Conn, m: &Machine) -> Choice {
        let siblings = || m.pool.siblings(conn.id);
        let others = siblings().filter_map(|endpoint| {
            let other = endpoint.usable().filter(|other| self.is_supported_by(other))?;
            (endpoint.further || self.may_ask(other)).then_some(other)
        });
        match self.best([conn].into_iter().chain(others)).expect("one connection is given") {
            (Fit::Full, _) => Choice::Extend(conn.id, Fit::Full),
            (fit @ Fit::BehindLongerWait, best) if siblings().count() < MAX_TO_PASS => {
                Choice::Extend(best.id, fit)
            }
            (_, best) => Choice::Ask { conn: best.id, by_rotation: false },
        }
    }

    fn ask(&mut self, conn: ConnId, by_rotation: bool, m: &mut Machine) {
        if self.waits_for_earlier_calls(Some(conn), m) {
            return;
        }
        if !m.pool.open(conn).has_room() {
            return m.await_capacity(conn, self.owner());
        }
        if by_rotation && self.is_lock() {
            m.pool.move_cursor_past(conn);
        }
        // A release of this client must not lose the race against its next acquire.
        let calls = self.calls(m).filter(|calls| calls.ahead_of(self.id).is_none());
        if let Some(id) = calls.and_then(Calls::delivery) {
            m.update(id, |delivery: &mut Delivery, m| delivery.precede(conn, m));
        }
        self.round.redirect = None;
        self.send(conn, m);
    }

    fn extend(&mut self, conn: ConnId, fit: Fit, m: &mut Machine) {
        if self.waits_for_earlier_calls(None, m) {
            return;
        }
        self.is_passing = fit == Fit::BehindLongerWait;
        let wanted = m.order.unsent.div_ceil(MAX_WAITING).clamp(1, MAX_DIALS);
        if let Err(reason) = m.pool.extend(conn, wanted, self.round.failures, m.now) {
            if fit < Fit::Full {
                return self.ask(conn, false, m);
            }
            if !self.plan_next_round(true, false, m) {
                let problem =
                    format!("all connections are full, and no further one opens ({reason})");
                return self.fail(Error::new(ErrorKind::NoConnection, problem), m);
            }
        }
        m.awaiting_further.insert(self.owner());
    }

    /// Returns whether a request on `target` could overtake an earlier call. Sends a barrier then.
    fn waits_for_earlier_calls(&mut self, target: Option<ConnId>, m: &mut Machine) -> bool {
        let Some(id) = self.calls(m).and_then(|calls| calls.overtaken(self.id, target)) else {
            return false;
        };
        let conn = m.pool.usable(id);
        self.is_passing = conn.is_some();
        match conn {
            None => _ = m.awaiting_connection.insert(self.owner()),
            Some(conn) if !self.can_send_barrier(conn, m) => {}
            Some(conn) if conn.requests(&self.key).rev().any(Request::is_barrier) => {}
            Some(conn) if !conn.has_room() => m.await_capacity(id, self.owner()),
            Some(_) => {
                let nonce = m.new_nonce();
                m.pool.open(id).barrier(&self.key, nonce, m.now);
            }
        }
        true
    }

    fn can_send_barrier(&self, conn: &Conn, m: &Machine) -> bool {
        conn.profiles.resume && self.calls(m).is_none_or(|calls| calls.declined != Some(conn.id))
    }

    fn best<'a>(&self, conns: impl Iterator<Item = &'a Conn>) -> Option<(Fit, &'a Conn)> {
        let mut fits = conns.map(|conn| (self.fit(conn), conn));
        match fits.next()? {
            first @ (Fit::Free, _) => Some(first),
            first => std::iter::once(first).chain(fits).min_by_key(|&(fit, _)| fit),
        }
    }

    fn may_ask(&self, conn: &Conn) -> bool {
        !self.round.tried.contains(&conn.id) && self.is_supported_by(conn)
    }

    fn fit(&self, conn: &Conn) -> Fit {
        if conn.is_full() && self.query().is_none_or(|query| query.may_wait()) {
            return Fit::Full;
        }
        match conn.acquires(&self.key).next_back().filter(|_| self.is_lock()) {
            None => Fit::Free,
            // The acquire keeps its nonce while a silent server may still grant it.
            Some(last) if self.could_deadlock_behind(last) && !self.attempt.hedged.is_empty() => {
                Fit::Full
            }
            Some(last) if last.answered_by > self.deadline => Fit::BehindLongerWait,
            Some(last) if self.could_deadlock_behind(last) => Fit::NeedsNewNonce,
            Some(_) => Fit::BehindShorterWait,
        }
    }

    /// A server answers the acquires of one key in order. If this nonce holds the lock already,
    /// its answer would wait for requests that wait for this very lock. That can't happen behind
    /// requests that were also pending ahead of it on its former connection.
    fn could_deadlock_behind(&self, last: &Request) -> bool {
        let former = last.moved_from.zip(self.attempt.moved_from);
        let was_ahead = former.is_some_and(|(its, own)| {
            its.conn == own.conn && its.chain == own.chain && its.index < own.index
        });
        self.attempt.known && !was_ahead
    }

    /// Dials the addresses that are down, and plans the next round or fails.
    fn round_exhausted(&mut self, m: &mut Machine) {
        m.pool.asked_in_vain(m.now);
        let mut is_dialling = false;
        for endpoint in m.pool.regular_mut() {
            if endpoint.live().is_none() && !self.round.has_dialled(endpoint) {
                endpoint.demand(m.now);
                is_dialling = true;
            }
        }
        let live = || m.pool.regular().filter_map(Endpoint::live);
        let is_connected = live().next().is_some();
        let is_unsupported = is_connected && !live().any(|conn| self.is_supported_by(conn));
        if is_unsupported && !is_dialling {
            self.fail(self.unsupported(), m);
        } else if is_unsupported || self.plan_next_round(is_connected, is_dialling, m) {
            m.awaiting_connection.insert(self.owner());
        } else if is_connected {
            self.fail(self.unserved(ErrorKind::NoActive, "no server is active", m), m);
        } else {
            self.fail_unconnected(m);
        }
    }

    pub(super) fn fail_unconnected(&mut self, m: &mut Machine) {
        let code = m.pool.regular().find_map(|endpoint| endpoint.refusal.as_deref());
        let problem = match code {
            Some("unauthorized") => "the secret is missing or wrong",
            _ if m.pool.needs_tls() => "every address is skipped",
            _ => "cannot connect to any server",
        };
        let mut error = self.unserved(ErrorKind::NoConnection, problem, m);
        error.needs_tls = m.pool.needs_tls();
        self.fail(error.with_code(code), m);
    }

    /// Whether the call goes on by default, although no server can be reached (SPEC.md 13.7).
    pub(super) fn awaits_restart(&self, m: &Machine) -> bool {
        let is_users = self.is_lock() && !self.options.is_probe && !self.options.is_claim;
        let queues = is_users && self.options.wait != Some(Duration::ZERO);
        queues && m.awaits_restart()
    }

    /// Whether the call does not queue, and would have failed already, were it not behind a call
    /// that awaits a restart.
    pub(super) fn is_held_up_by_restart(&self, m: &Machine) -> bool {
        let fails_at_once = self.options.wait == Some(Duration::ZERO);
        let is_behind = self.calls(m).is_some_and(|calls| calls.holds_back(self.id));
        fails_at_once && is_behind && m.awaits_restart() && m.pool.is_unreachable()
    }

    /// Returns `false` if the acquire has nothing left to wait for.
    fn plan_next_round(&mut self, is_connected: bool, is_dialling: bool, m: &Machine) -> bool {
        let pause = if is_connected && is_dialling { MAX_BACKOFF } else { backoff(self.rounds) };
        if self.round.ends <= m.now + pause {
            return true;
        }
        // A dial that succeeded was not in vain, even if its connection is lost again.
        let was_reached = m.pool.regular().any(|endpoint| endpoint.failed_dials == 0);
        let dials_again = m.settings.retry_for.is_some() || was_reached || self.awaits_restart(m);
        let retries = is_connected || (dials_again && !is_dialling && !m.pool.needs_tls());
        let retry_for = m.retry_for();
        let unserved_for = m.now - self.unserved_since;
        if retries && unserved_for + pause <= retry_for {
            self.round.ends = m.now + pause;
            return true;
        }
        // Without any connection, a dial that began in time is awaited, however slow its lookup is.
        let limit = self.unserved_since.saturating_add(retry_for.max(DEFAULT_RETRY_FOR));
        let mut dials = m.pool.regular().filter_map(|endpoint| endpoint.dial.as_ref());
        is_dialling
            && (m.now <= limit || (!is_connected && dials.any(|dial| dial.started <= limit)))
    }

    pub(super) fn next_round(&mut self, m: &mut Machine) {
        self.round = Round::new(m);
        self.rounds = self.rounds.saturating_add(1);
        if m.stop_waiting(self.owner()) {
            self.route(m);
        }
    }

    pub(super) fn send(&mut self, id: ConnId, m: &mut Machine) {
        if let Some(query) = self.query() {
            let request = m.pool.open(id).send(self.owner(), &self.key, query, b"", m.now);
            self.state = State::Asking(request.position);
            return;
        }
        let wait = self.options.wait.map(|_| self.deadline.saturating_sub(m.now));
        if wait == Some(Duration::ZERO) && wait != self.options.wait {
            return self.time_out(false, None, None, m);
        }
        // A barrier or a dial may delay the first request a little. It still has the caller's limit.
        let is_prompt = !self.has_asked && m.now <= self.unserved_since + ANSWER_GRACE / 2;
        let wait = if is_prompt { self.options.wait } else { wait };
        self.has_asked = true;
        if self.options.awaits_node {
            self.grace_from = m.now;
        }
        let conn = m.pool.open(id);
        let last = conn.acquires(&self.key).next_back().cloned();
        let nonce = conn.profiles.resume.then(|| self.nonce_behind(last.as_ref(), m));
        let (lease, holders) = (self.options.lease, self.options.holders);
        let command = Command::Acquire { wait, lease, nonce, holders };
        let request = m.pool.open(id).send(self.owner(), &self.key, command, &self.value, m.now);
        request.answered_by = self.deadline;
        request.moved_from = self.attempt.moved_from;
        if let Some(last) = last {
            request.position.chain = last.position.chain;
            request.answered_by = self.deadline.max(last.answered_by);
            request
                .moved_from
                .take_if(|own| last.moved_from.is_none_or(|its| its.conn != own.conn));
        }
        self.state = State::Asking(request.position);
    }

    /// Returns the nonce to send. Cancels the old one if it can't be repeated behind `last`.
    fn nonce_behind(&mut self, last: Option<&Request>, m: &mut Machine) -> Nonce {
        if let Some((nonce, last)) = self.attempt.nonce.zip(last)
            && self.could_deadlock_behind(last)
        {
            m.deliver(&self.key, Command::Cancel(nonce), Some(last.position.conn));
            self.attempt = Attempt::default();
        }
        *self.attempt.nonce.get_or_insert_with(|| m.new_nonce())
    }
}

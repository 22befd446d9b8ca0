//! Which connection an acquire asks next (SPEC.md 9.9 and 13.7).

use std::time::Duration;

use super::{Acquire, Attempt, State};
use crate::address::Address;
use crate::error::{Error, ErrorKind};
use crate::machine::conn::{Conn, ConnId, Request};
use crate::machine::endpoint::Endpoint;
use crate::machine::timers::{MAX_BACKOFF, backoff};
use crate::machine::{DEFAULT_RETRY_FOR, Machine, NEVER, Operation, Time};
use crate::wire::{Command, Nonce};

/// Acquires leave room on a connection for the releases that they wait for.
const MAX_PENDING: usize = 900;
/// The waiters of one key must not keep its holder from a second key.
const MAX_SAME_KEY: usize = 800;

/// A round asks each live connection once.
pub(super) struct Round {
    pub tried: Vec<ConnId>,
    pub redirect: Option<Address>,
    pub ends: Time,
    /// The pool's count of failures when the round began.
    failures: u64,
}

impl Round {
    pub fn new(m: &Machine) -> Self {
        Self { tried: Vec::new(), redirect: None, ends: NEVER, failures: m.pool.failures }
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

impl Acquire {
    /// Asks the next connection, waits for one, or fails.
    pub(super) fn route(&mut self, m: &mut Machine) {
        let hedged = &mut self.attempt.hedged;
        if let Some(index) = hedged.iter().position(|old| m.pool.usable(old.conn).is_some()) {
            // A silent server speaks again, and the acquire has kept its place there.
            self.state = State::Asking(hedged.remove(index));
            return;
        }
        if let Some(target) = self.round.redirect.take().and_then(|to| m.pool.usable_at(&to)) {
            if !self.is_supported_by(target) {
                return self.fail(shares_unsupported(), m);
            }
            if self.fit(target).is_some_and(|fit| fit < Fit::Full) {
                return self.send(target.id, m);
            }
        }
        match self.best(m.pool.rotation(false)).or_else(|| self.best(m.pool.rotation(true))) {
            Some((Fit::Full, _)) => {
                if !self.round.tried.is_empty() {
                    self.round.ends = self.round.ends.min(m.now + MAX_BACKOFF);
                }
                m.awaiting_capacity.insert(self.owner());
            }
            Some((_, conn)) => {
                m.pool.move_cursor_past(conn);
                self.send(conn, m);
            }
            None => self.round_exhausted(m),
        }
    }

    fn best<'a>(&self, conns: impl Iterator<Item = &'a Conn>) -> Option<(Fit, ConnId)> {
        let mut fits = conns.filter_map(|conn| Some((self.fit(conn)?, conn.id)));
        match fits.next()? {
            first @ (Fit::Free, _) => Some(first),
            first => std::iter::once(first).chain(fits).min_by_key(|&(fit, _)| fit),
        }
    }

    /// Returns `None` if the acquire must not use the connection in this round.
    fn fit(&self, conn: &Conn) -> Option<Fit> {
        if self.round.tried.contains(&conn.id) || !self.is_supported_by(conn) {
            return None;
        }
        if conn.pending.len() >= MAX_PENDING {
            return Some(Fit::Full);
        }
        match conn.acquires(&self.key).next_back() {
            None => Some(Fit::Free),
            Some(_) if conn.pending.len() >= MAX_SAME_KEY => Some(Fit::Full),
            // The acquire keeps its nonce while a silent server may still grant it.
            Some(last) if self.could_deadlock_behind(last) => {
                self.attempt.hedged.is_empty().then_some(Fit::NeedsNewNonce)
            }
            Some(last) if last.answered_by > self.deadline => Some(Fit::BehindLongerWait),
            Some(_) => Some(Fit::BehindShorterWait),
        }
    }

    fn is_supported_by(&self, conn: &Conn) -> bool {
        conn.profiles.share || !self.options.is_shared()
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
        let mut is_dialling = false;
        for endpoint in &mut m.pool.endpoints {
            if endpoint.live().is_none() && endpoint.last_failure <= self.round.failures {
                endpoint.demand(m.now);
                is_dialling = true;
            }
        }
        let live = || m.pool.endpoints.iter().filter_map(Endpoint::live);
        let is_connected = live().next().is_some();
        if is_connected && !is_dialling && !live().any(|conn| self.is_supported_by(conn)) {
            self.fail(shares_unsupported(), m);
        } else if self.plan_next_round(is_connected, is_dialling, m) {
            m.awaiting_connection.insert(self.owner());
        } else if is_connected {
            self.fail(self.unserved(ErrorKind::NoActive, "no server is active", m), m);
        } else {
            self.fail(self.unserved(ErrorKind::NoConnection, "cannot connect to any server", m), m);
        }
    }

    /// Returns `false` if the acquire has nothing left to wait for.
    fn plan_next_round(&mut self, is_connected: bool, is_dialling: bool, m: &Machine) -> bool {
        let pause = if is_connected && is_dialling { MAX_BACKOFF } else { backoff(self.rounds) };
        if self.round.ends <= m.now + pause {
            return true;
        }
        let retries = is_connected || (m.settings.retry_for.is_some() && !is_dialling);
        let retry_for = m.retry_for();
        let unserved_for = m.now - self.unserved_since;
        if retries && unserved_for + pause <= retry_for {
            self.round.ends = m.now + pause;
            return true;
        }
        is_dialling && unserved_for <= retry_for.max(DEFAULT_RETRY_FOR)
    }

    pub(super) fn next_round(&mut self, m: &mut Machine) {
        self.round = Round::new(m);
        self.rounds = self.rounds.saturating_add(1);
        if m.stop_waiting(self.owner()) {
            self.route(m);
        }
    }

    pub(super) fn send(&mut self, id: ConnId, m: &mut Machine) {
        let wait = self.options.wait.map(|_| self.deadline.saturating_sub(m.now));
        if wait == Some(Duration::ZERO) && wait != self.options.wait {
            return self.time_out(false, m);
        }
        let conn = m.pool.open(id);
        let last = conn.acquires(&self.key).next_back().cloned();
        let nonce = conn.profiles.resume.then(|| self.nonce_behind(last.as_ref(), m));
        let (lease, holders) = (self.options.lease, self.options.holders);
        let command = Command::Acquire { wait, lease, nonce, holders };
        let request = m.pool.open(id).send(self.owner(), &self.key, command, m.now);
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
        *self.attempt.nonce.get_or_insert_with(|| {
            let counter = m.next_number();
            Nonce::new(&m.settings.random, counter)
        })
    }
}

fn shares_unsupported() -> Error {
    Error::new(ErrorKind::Unsupported, "the servers do not support shares: upgrade them")
}

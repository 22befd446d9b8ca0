//! An address, its connection, and when to dial it (SPEC.md 13.2 and 13.7).

use std::time::Duration;

use super::conn::{Conn, ConnId};
use super::timers::{NEVER, Time, backoff};
use crate::address::Address;

const RECONNECT_EVERY: Duration = Duration::from_secs(3);
const RETIRE_AFTER: Duration = Duration::from_secs(30);
pub(super) const DIAL_ON_DEMAND: Duration = Duration::from_secs(1);

/// An attempt to connect. It lasts until the hello is answered.
#[derive(Clone, Copy)]
pub(super) struct Dial {
    pub id: ConnId,
    pub deadline: Time,
    started: Time,
}

pub(super) struct Endpoint {
    pub address: Address,
    /// The user gave this address. The others come from redirects.
    pub listed: bool,
    /// The server has redirected, so calls ask it last (SPEC.md 13.5).
    pub spare: bool,
    pub conn: Option<Conn>,
    pub dial: Option<Dial>,
    pub dial_at: Time,
    pub retire_at: Time,
    /// The pool's count of failures when a dial last failed here.
    pub last_failure: u64,
    /// The redirect that was refused last. It is logged once, not with every request.
    pub refused_redirect: Option<Address>,
    dial_timeout: Duration,
    backoff_until: Time,
    failed_dials: u32,
    problem: String,
}

impl Endpoint {
    pub fn new(address: Address, listed: bool) -> Self {
        Self {
            address,
            listed,
            spare: false,
            conn: None,
            dial: None,
            dial_at: Time::ZERO,
            retire_at: NEVER,
            last_failure: 0,
            refused_redirect: None,
            dial_timeout: RECONNECT_EVERY,
            backoff_until: Time::ZERO,
            failed_dials: 0,
            problem: "still connecting".into(),
        }
    }

    pub fn id(&self) -> Option<ConnId> {
        self.conn.as_ref().map(|conn| conn.id).or(self.dial.map(|dial| dial.id))
    }

    pub fn live(&self) -> Option<&Conn> {
        self.conn.as_ref().filter(|conn| conn.live)
    }

    pub fn usable(&self) -> Option<&Conn> {
        self.conn.as_ref().filter(|conn| conn.is_usable())
    }

    pub fn due(&self) -> Time {
        let dial = self.dial.map_or(self.dial_at, |dial| dial.deadline);
        self.conn.as_ref().map_or(NEVER, Conn::due).min(dial).min(self.retire_at)
    }

    /// Asks for a connection as soon as the backoff allows, because a call waits for one.
    pub fn demand(&mut self, now: Time) {
        if let Some(dial) = &mut self.dial {
            dial.deadline = dial.deadline.min(now + DIAL_ON_DEMAND);
        } else if self.conn.is_none() {
            self.dial_at = self.dial_at.min(self.backoff_until);
            self.dial_timeout = DIAL_ON_DEMAND;
        }
    }

    pub fn start_dial(&mut self, id: ConnId, now: Time) {
        self.dial = Some(Dial { id, started: now, deadline: now + self.dial_timeout });
        self.dial_at = NEVER;
        self.dial_timeout = RECONNECT_EVERY;
    }

    pub fn connected(&mut self) {
        self.dial = None;
        self.failed_dials = 0;
        self.promote();
    }

    /// Ends the dial or the connection, and plans the next dial. `jitter` is a factor near 1.
    pub fn disconnect(&mut self, problem: &str, jitter: f64, now: Time) -> Option<Conn> {
        let mut since = now;
        if let Some(dial) = self.dial.take() {
            self.backoff_until = now + backoff(self.failed_dials);
            self.failed_dials = self.failed_dials.saturating_add(1);
            if self.conn.as_ref().is_none_or(|conn| conn.read_at.is_none()) {
                since = dial.started;
            }
        }
        self.dial_at = since + RECONNECT_EVERY.mul_f64(jitter);
        self.problem = problem.into();
        self.demote(now);
        self.conn.take()
    }

    /// Puts the endpoint into the rotation.
    pub fn promote(&mut self) {
        self.spare = false;
        if self.live().is_some() {
            self.retire_at = NEVER;
        }
    }

    /// Notes that the endpoint does not serve. An unlisted one is dropped if that lasts.
    pub fn demote(&mut self, now: Time) {
        self.spare = true;
        if !self.listed {
            self.retire_at = self.retire_at.min(now + RETIRE_AFTER);
        }
    }

    pub fn state(&self) -> &str {
        match self.live() {
            None => &self.problem,
            Some(conn) if conn.silent => "silent",
            Some(_) if self.spare => "redirects",
            Some(_) => "connected",
        }
    }
}

//! An address, its connection, and when to dial it (SPEC.md 13.2, 13.7 and 13.16).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::time::Duration;

use log::Level;

use super::address::Address;
use super::conn::{Conn, ConnId};
use super::dial::Dial;
use super::timers::backoff;
use super::{Effect, Event, Machine, NEVER, Owner, Time};

/// The time between two dials in the background (SPEC.md 13.2).
pub(super) const RECONNECT_EVERY: Duration = Duration::from_secs(3);
/// The least time for a dial that no call waits for (SPEC.md 13.2).
pub(crate) const BACKGROUND_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RETIRE_AFTER: Duration = Duration::from_secs(30);
const RETIRE_FURTHER_AFTER: Duration = Duration::from_secs(10);

pub(super) struct Endpoint {
    pub address: Address,
    /// The user gave this address. The others come from redirects.
    pub listed: bool,
    /// The server has redirected, so calls ask it last (SPEC.md 13.5).
    pub spare: bool,
    /// The connection exists only while others to its address are full.
    pub further: bool,
    pub conn: Option<Conn>,
    pub dial: Option<Dial>,
    pub dial_at: Time,
    /// When the last live connection was lost.
    pub lost_at: Option<Time>,
    /// The IP address that was connected last. It is dialled first.
    pub last_peer: Option<SocketAddr>,
    pub failed_dials: u32,
    /// The code with which the server has refused the hello of the last dial.
    pub refusal: Option<String>,
    /// The last dial has failed for lack of the secret, which an unlisted address gets only over TLS.
    pub needs_withheld_secret: bool,
    /// The pool's count of failures when a dial last failed here.
    pub last_failure: u64,
    /// The pool's count of successes when a dial last succeeded here.
    pub last_success: u64,
    /// The redirect that was refused last. It is logged once, not with every request.
    pub refused_redirect: Option<Address>,
    /// That is logged once, and not at each dial.
    pub spoke_http: bool,
    retire_at: Time,
    connect_timeout: Duration,
    /// A call waits for the next or the current dial.
    demanded: bool,
    backoff_until: Time,
    problem: String,
}

impl Endpoint {
    pub fn new(address: Address, listed: bool, connect_timeout: Duration) -> Self {
        Self {
            address,
            listed,
            spare: false,
            further: false,
            conn: None,
            dial: None,
            dial_at: Time::ZERO,
            refusal: None,
            needs_withheld_secret: false,
            lost_at: None,
            last_peer: None,
            retire_at: NEVER,
            last_failure: 0,
            last_success: 0,
            refused_redirect: None,
            spoke_http: false,
            connect_timeout,
            demanded: false,
            backoff_until: Time::ZERO,
            failed_dials: 0,
            problem: "still connecting".into(),
        }
    }

    /// Returns an endpoint for a further connection to the same server.
    pub fn sibling(&self) -> Self {
        let sibling = Self::new(self.address.clone(), self.listed, self.connect_timeout);
        Self { further: true, demanded: true, last_peer: self.last_peer, ..sibling }
    }

    pub fn id(&self) -> Option<ConnId> {
        self.conn.as_ref().map(|conn| conn.id).or(self.dial.as_ref().map(|dial| dial.id))
    }

    pub fn live(&self) -> Option<&Conn> {
        self.conn.as_ref().filter(|conn| conn.live)
    }

    pub fn usable(&self) -> Option<&Conn> {
        self.conn.as_ref().filter(|conn| conn.is_usable())
    }

    /// Whether a dial is under way or planned.
    pub fn is_coming(&self) -> bool {
        self.dial.is_some() || self.dial_at != NEVER
    }

    /// Returns when the endpoint is dropped.
    pub fn retire_at(&self) -> Time {
        match self.live() {
            Some(conn) if self.further => conn.idle_since().saturating_add(RETIRE_FURTHER_AFTER),
            None if self.further && self.is_coming() => NEVER,
            _ => self.retire_at,
        }
    }

    pub fn due(&self) -> Time {
        let dial = self.dial.as_ref().map_or(self.dial_at, |dial| dial.deadline);
        self.live().map_or(NEVER, Conn::due).min(dial).min(self.retire_at())
    }

    /// Asks for a connection as soon as the backoff allows, because a call waits for one.
    pub fn demand(&mut self, now: Time) {
        self.demanded = self.live().is_none();
        match &mut self.dial {
            Some(dial) if dial.deadline == NEVER => {}
            Some(dial) => dial.deadline = dial.deadline.min(now + self.connect_timeout),
            None if self.demanded => self.dial_at = self.dial_at.min(self.backoff_until),
            None => {}
        }
    }

    pub fn start_dial(&mut self, id: ConnId, now: Time) {
        let (plan, problems) = Default::default();
        self.dial = Some(Dial { id, deadline: NEVER, started: now, plan, problems });
        self.refusal = None;
        self.dial_at = NEVER;
    }

    /// Starts the time of the IP address whose turn it is, and returns that.
    pub fn dial_peer(&mut self, id: ConnId, now: Time) -> Option<SocketAddr> {
        let dial = self.dial.as_mut()?;
        let least = if self.demanded { Duration::ZERO } else { BACKGROUND_CONNECT_TIMEOUT };
        (dial.id, dial.deadline) = (id, now + self.connect_timeout.max(least));
        self.conn = None;
        dial.peer()
    }

    pub fn connected(&mut self) {
        self.last_peer = self.dial.take().and_then(|dial| dial.peer());
        self.demanded = false;
        self.failed_dials = 0;
        self.promote();
    }

    /// Ends the dial or the connection, and plans the next dial. `jitter` is a factor near 1.
    pub fn disconnect(&mut self, problem: &str, jitter: f64, now: Time) -> Option<Conn> {
        let mut since = now;
        self.needs_withheld_secret = !self.listed
            && self.refusal.as_deref() == Some("unauthorized")
            && self.dial.as_ref().is_some_and(|dial| dial.plan.secret.is_none());
        if let Some(dial) = self.dial.take() {
            self.backoff_until = now + backoff(self.failed_dials);
            self.failed_dials = self.failed_dials.saturating_add(1);
            self.problem = dial.describe(problem);
            if self.conn.as_ref().is_none_or(|conn| conn.read_at.is_none()) {
                since = dial.started;
            }
        } else {
            self.lost_at = Some(now);
            self.problem = problem.into();
        }
        self.demanded = false;
        self.dial_at = since + RECONNECT_EVERY.mul_f64(jitter);
        self.demote(now);
        if self.further {
            // The endpoint stays for a while, to tell calls why its dial has failed.
            self.dial_at = NEVER;
            self.retire_at = now + RETIRE_FURTHER_AFTER;
        }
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

impl Machine {
    /// Ends a dial or a connection. Its requests move on, oldest first.
    pub fn disconnected(&mut self, id: ConnId, reason: &str) {
        let jitter = self.jitter(id);
        self.pool.failures += 1;
        let failures = self.pool.failures;
        let Some(endpoint) = self.pool.endpoint(id) else { return };
        if let Some(dial) = &mut endpoint.dial
            && dial.problems.len() + 1 < dial.plan.peers.len()
        {
            dial.problems.push(reason.into());
            self.effects.push(Effect::Reset(id));
            return self.dial_peer(id);
        }
        let (level, what) = if endpoint.dial.is_some() {
            endpoint.last_failure = failures;
            (Level::Debug, "cannot connect")
        } else if endpoint.retire_at() <= self.now {
            (Level::Debug, "connection closed")
        } else {
            self.troubles += 1;
            (Level::Info, "connection lost")
        };
        let conn = endpoint.disconnect(reason, jitter, self.now);
        let address = endpoint.address.clone();
        let message = format!("{address}: {what}: {}", endpoint.state());
        self.log(level, message);
        self.effects.push(Effect::Reset(id));
        for request in conn.into_iter().flat_map(|conn| conn.pending()) {
            if let Some(owner) = request.owner {
                self.notify(owner, Event::Dropped(&request, &address));
            }
        }
        if self.pool.regular().all(|endpoint| endpoint.last_failure > 0) {
            self.finish_connecting();
        }
        // An acquire may have to fail now. The other operations retry on their timers.
        self.resume_awaiting_connection(|owner| matches!(owner, Owner::Acquire(_)));
        self.resume_awaiting_places();
    }

    /// Returns a factor between 0.9 and 1.1, so that clients don't reconnect all at once.
    fn jitter(&self, id: ConnId) -> f64 {
        let hash =
            BuildHasherDefault::<DefaultHasher>::new().hash_one((self.settings.random, id.0));
        0.9 + 0.2 * (hash as f64 / u64::MAX as f64)
    }
}

//! All endpoints, and the rotation (SPEC.md 13.1, 13.4 and 13.5).

use std::collections::BTreeMap;

use super::address::Address;
use super::conn::{Conn, ConnId};
use super::endpoint::Endpoint;
use super::redirect::Redirect;
use super::wire::Profiles;
use super::{NEVER, Settings, Time};
use crate::error::Result;

/// How long after the loss of its last connection a client expects the servers back (SPEC.md 13.7).
const RESTART_FOR: Time = Time::from_secs(10);
const FORWARD_ADVICE: &str =
    "If clients can't reach each node directly, connect them to stiled --listen-forward";

/// The reason why no connection can take a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unavailable {
    Disconnected,
    Unsupported,
    /// This connection is the one to ask, once it has answered some requests.
    Busy(ConnId),
}

/// The preferences for the next copy of a release, a cancel or a keep.
#[derive(Default)]
pub(super) struct Route {
    pub redirect: Option<Address>,
    /// These connections have had their turn.
    pub asked: Vec<ConnId>,
}

pub(super) struct Pool {
    pub endpoints: Vec<Endpoint>,
    /// Counts failed dials, so that a call can tell which of them came after its start.
    pub failures: u64,
    /// The same for dials that succeeded.
    pub successes: u64,
    cursor: usize,
    pub last_redirect: Option<Redirect>,
    /// When the connections that are astray are reset.
    pub redial_at: Time,
    pub only_listed: bool,
    pub connect_timeout: Time,
}

impl Pool {
    pub fn new(settings: &Settings) -> Self {
        let Settings { ref addresses, only_listed, connect_timeout, .. } = *settings;
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for address in addresses {
            if endpoints.iter().all(|endpoint| endpoint.address != *address) {
                endpoints.push(Endpoint::new(address.clone(), true, connect_timeout));
            }
        }
        if let [only] = &endpoints[..] {
            // A call needs somewhere to go when one connection ends.
            endpoints.push(Endpoint::new(only.address.clone(), true, connect_timeout));
        }
        Self {
            endpoints,
            failures: 0,
            successes: 0,
            cursor: 0,
            last_redirect: None,
            redial_at: NEVER,
            only_listed,
            connect_timeout,
        }
    }

    /// Returns the endpoints except the further ones.
    pub fn regular(&self) -> impl Iterator<Item = &Endpoint> {
        self.endpoints.iter().filter(|endpoint| !endpoint.further)
    }

    pub fn regular_mut(&mut self) -> impl Iterator<Item = &mut Endpoint> {
        self.endpoints.iter_mut().filter(|endpoint| !endpoint.further)
    }

    /// Returns whether every address is refused, because the secret would leave this machine in
    /// clear text (SPEC.md 13.35).
    pub fn needs_tls(&self) -> bool {
        self.regular().all(|endpoint| endpoint.state() == super::NEEDS_TLS)
    }

    /// Whether the client has just lost its last connection, and no server has refused its secret
    /// since (SPEC.md 13.7).
    pub fn may_be_restarting(&self, now: Time) -> bool {
        let lost_at = self.regular().filter_map(|endpoint| endpoint.lost_at).max();
        let answers = |endpoint: &Endpoint| {
            endpoint.live().is_some() || endpoint.refusal.as_deref() == Some("unauthorized")
        };
        lost_at.is_some_and(|at| now < at + RESTART_FOR) && !self.regular().any(answers)
    }

    /// Whether the last dial of every address has failed.
    pub fn is_unreachable(&self) -> bool {
        self.regular().all(|endpoint| endpoint.failed_dials > 0)
    }

    /// Returns the endpoints that have the address of a connection, its own included.
    pub fn siblings(&self, id: ConnId) -> impl Iterator<Item = &Endpoint> {
        let own = self.endpoints.iter().find(|endpoint| endpoint.id() == Some(id));
        self.endpoints.iter().filter(move |e| own.is_some_and(|own| own.address == e.address))
    }

    pub fn endpoint(&mut self, id: ConnId) -> Option<&mut Endpoint> {
        self.endpoints.iter_mut().find(|endpoint| endpoint.id() == Some(id))
    }

    pub fn conn(&mut self, id: ConnId) -> Option<&mut Conn> {
        self.endpoint(id)?.conn.as_mut()
    }

    /// Returns a connection that was picked, or has answered, in the current step.
    pub fn open(&mut self, id: ConnId) -> &mut Conn {
        self.conn(id).expect("connections close only between steps")
    }

    pub fn usable(&self, id: ConnId) -> Option<&Conn> {
        self.endpoints.iter().filter_map(Endpoint::usable).find(|conn| conn.id == id)
    }

    pub fn usable_at(&self, address: &Address) -> Option<&Conn> {
        self.regular().filter(|e| e.address == *address).find_map(Endpoint::usable)
    }

    /// Returns the usable connections from the cursor on: either the spares or the others.
    pub fn rotation(&self, spares: bool) -> impl Iterator<Item = &Conn> {
        let (before, after) = self.endpoints.split_at(self.start());
        let chosen = after.iter().chain(before).filter(move |e| !e.further && e.spare == spares);
        chosen.filter_map(Endpoint::usable)
    }

    /// Returns where the rotation begins. A connection keeps its turn until it is written, so the
    /// acquires of a moment share one write.
    fn start(&self) -> usize {
        let cursor = self.cursor.min(self.endpoints.len());
        let previous = self.endpoints[..cursor].last().and_then(Endpoint::usable);
        let keeps_turn = previous.is_some_and(|conn| conn.has_turn && conn.has_room_for(1));
        cursor - usize::from(keeps_turn)
    }

    /// The acquires after the next write of this connection begin behind it.
    pub fn move_cursor_past(&mut self, id: ConnId) {
        self.open(id).has_turn = true;
        self.cursor = self.endpoints.iter().take_while(|e| e.id() != Some(id)).count() + 1;
    }

    /// Picks the connection for a request that is no acquire. `origin` has granted the lock. Each
    /// connection gets its turn before any gets a second one.
    pub fn pick(
        &mut self,
        origin: Option<ConnId>,
        route: &mut Route,
        supports: impl Fn(Profiles) -> bool,
        now: Time,
    ) -> Result<ConnId, Unavailable> {
        let redirect = route.redirect.as_ref().and_then(|address| self.usable_at(address));
        let preferred = redirect.into_iter().chain(origin.and_then(|id| self.usable(id)));
        let mut conns = preferred.chain(self.rotation(false)).chain(self.rotation(true)).peekable();
        let is_connected = conns.peek().is_some();
        let next = conns.find(|conn| supports(conn.profiles) && !route.asked.contains(&conn.id));
        drop(conns);
        match next {
            Some(conn) if !conn.has_room() => Err(Unavailable::Busy(conn.id)),
            Some(conn) => {
                route.redirect = None;
                route.asked.push(conn.id);
                Ok(conn.id)
            }
            None if !route.asked.is_empty() => {
                route.asked.clear();
                self.asked_in_vain(now);
                self.demand_all(now);
                self.pick(origin, route, supports, now)
            }
            None if is_connected => Err(Unavailable::Unsupported),
            None => Err(Unavailable::Disconnected),
        }
    }

    pub fn demand_all(&mut self, now: Time) {
        for endpoint in self.regular_mut() {
            endpoint.demand(now);
        }
    }

    /// Returns the end of the message for a lease that ran out: why addresses have no connection.
    pub fn outage(&self) -> String {
        let mut reasons: BTreeMap<_, _> = self.regular().map(|e| (&e.address, e.state())).collect();
        for endpoint in self.regular().filter(|endpoint| endpoint.live().is_some()) {
            reasons.remove(&endpoint.address);
        }
        if reasons.is_empty() {
            return String::new();
        }
        let reasons = reasons.iter().map(|(address, reason)| format!("{address}: {reason}"));
        format!("; not connected ({})", reasons.collect::<Vec<_>>().join("; "))
    }

    /// Lists the state of each address for an error message. `notes` are a call's own findings.
    pub fn describe(&self, notes: &BTreeMap<Address, String>) -> String {
        let mut states = BTreeMap::new();
        for endpoint in self.regular() {
            let note = endpoint.live().and(notes.get(&endpoint.address));
            states.insert(&endpoint.address, note.map_or(endpoint.state(), String::as_str));
        }
        let explanation;
        if let Some(Redirect { sender, to, refusal }) = &self.last_redirect
            && states.get(sender).is_some_and(|state| state.starts_with("redirects"))
            && let Some(why) = refusal.or_else(|| self.why_unusable(to))
        {
            let problem = format!("the client can't use that redirect: {why}");
            explanation = format!("redirects to {to}, but {problem}. {FORWARD_ADVICE}");
            states.insert(sender, &explanation);
        }
        let states = states.iter().map(|(address, state)| format!("{address}: {state}"));
        states.collect::<Vec<_>>().join("; ")
    }
}

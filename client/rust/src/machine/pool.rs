//! All endpoints: the rotation and redirects (SPEC.md 13.1, 13.4, 13.8 and 13.9).

use std::collections::BTreeMap;

use super::Time;
use super::conn::{Conn, ConnId};
use super::endpoint::Endpoint;
use crate::address::Address;
use crate::wire::Profiles;

/// A server may close a connection that has more than 1,024 unanswered requests.
const MAX_PENDING: usize = 1000;
const MAX_UNLISTED: usize = 16;

/// The reason why no connection can take a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unavailable {
    Disconnected,
    Unsupported,
    Full,
}

/// The preferences for the next copy of a release, a cancel or a keep.
#[derive(Default)]
pub(super) struct Route {
    pub redirect: Option<Address>,
    /// This connection has just declined. It is the last choice.
    pub avoid: Option<ConnId>,
}

pub(super) struct Pool {
    pub endpoints: Vec<Endpoint>,
    /// Counts failed dials, so that a call can tell which of them came after its start.
    pub failures: u64,
    cursor: usize,
    only_listed: bool,
}

impl Pool {
    pub fn new(addresses: &[Address], only_listed: bool) -> Self {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for address in addresses {
            if endpoints.iter().all(|endpoint| endpoint.address != *address) {
                endpoints.push(Endpoint::new(address.clone(), true));
            }
        }
        if let [only] = &endpoints[..] {
            // A call needs somewhere to go when one connection ends.
            endpoints.push(Endpoint::new(only.address.clone(), true));
        }
        Self { endpoints, failures: 0, cursor: 0, only_listed }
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
        self.endpoints.iter().filter(|e| e.address == *address).find_map(Endpoint::usable)
    }

    /// Returns the usable connections from the cursor on: either the spares or the others.
    pub fn rotation(&self, spares: bool) -> impl Iterator<Item = &Conn> {
        let (before, after) = self.endpoints.split_at(self.cursor.min(self.endpoints.len()));
        after.iter().chain(before).filter(move |e| e.spare == spares).filter_map(Endpoint::usable)
    }

    pub fn move_cursor_past(&mut self, id: ConnId) {
        self.cursor = self.endpoints.iter().take_while(|e| e.id() != Some(id)).count() + 1;
    }

    /// Picks the connection for a request that is no acquire. `origin` has granted the lock.
    pub fn pick(
        &self,
        origin: Option<ConnId>,
        route: Route,
        supports: impl Fn(Profiles) -> bool,
    ) -> Result<ConnId, Unavailable> {
        let redirect = route.redirect.and_then(|address| self.usable_at(&address));
        let preferred = redirect.into_iter().chain(origin.and_then(|id| self.usable(id)));
        let mut outcome = Err(Unavailable::Disconnected);
        for conn in preferred.chain(self.rotation(false)).chain(self.rotation(true)) {
            if !supports(conn.profiles) {
                outcome = outcome.or(Err(Unavailable::Unsupported));
            } else if conn.pending.len() >= MAX_PENDING {
                return Err(Unavailable::Full);
            } else if route.avoid == Some(conn.id) {
                outcome = Ok(conn.id);
            } else {
                return Ok(conn.id);
            }
        }
        outcome
    }

    pub fn demand_all(&mut self, now: Time) {
        for endpoint in &mut self.endpoints {
            endpoint.demand(now);
        }
    }

    /// Makes the sender of a redirect a spare and dials the target, or says why it does not.
    pub fn follow(&mut self, from: ConnId, to: &Address, now: Time) -> Result<(), &'static str> {
        let peer = self.open(from).peer.clone();
        let sender = self.endpoint(from).expect("an open connection has an endpoint");
        sender.demote(now);
        if to.port == 0 || to.is_unspecified() {
            return Err("no server can have this address");
        }
        if *to == sender.address || *to == peer {
            return Err("it leads back to the same server");
        }
        if to.is_loopback() && !peer.is_loopback() {
            return Err("it is a loopback address of another machine");
        }
        if self.endpoints.iter().all(|endpoint| endpoint.address != *to) {
            if self.only_listed {
                return Err("it is not among the listed addresses");
            }
            if self.endpoints.iter().filter(|endpoint| !endpoint.listed).count() >= MAX_UNLISTED {
                return Err("too many unlisted addresses are in use");
            }
            self.endpoints.push(Endpoint::new(to.clone(), false));
        }
        for endpoint in self.endpoints.iter_mut().filter(|endpoint| endpoint.address == *to) {
            endpoint.promote();
            endpoint.demand(now);
        }
        Ok(())
    }

    /// Lists the state of each address for an error message. `notes` are a call's own findings.
    pub fn describe(&self, notes: &BTreeMap<Address, String>) -> String {
        let mut states = BTreeMap::new();
        for endpoint in &self.endpoints {
            let note = endpoint.live().and(notes.get(&endpoint.address));
            states.insert(&endpoint.address, note.map_or(endpoint.state(), String::as_str));
        }
        let states = states.iter().map(|(address, state)| format!("{address}: {state}"));
        states.collect::<Vec<_>>().join("; ")
    }
}

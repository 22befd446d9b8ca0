//! Which redirects are followed (SPEC.md 13.8 and 13.9).

use log::Level;

use super::address::Address;
use super::conn::ConnId;
use super::endpoint::Endpoint;
use super::pool::Pool;
use super::{Machine, Time};

const MAX_UNLISTED: usize = 16;

pub(super) struct Redirect {
    pub sender: Address,
    pub to: Address,
    /// Why it was not followed.
    pub refusal: Option<&'static str>,
}

impl Machine {
    /// Returns the target of a redirect, unless the client refuses to follow it.
    pub(super) fn follow(&mut self, from: ConnId, to: &Address) -> Option<Address> {
        self.troubles += 1;
        let Err(reason) = self.pool.follow(from, to, self.now) else { return Some(to.clone()) };
        let sender = self.pool.endpoint(from)?;
        if sender.refused_redirect.replace(to.clone()).as_ref() != Some(to) {
            let message = format!("{}: redirect to {to} refused: {reason}", sender.address);
            self.log(Level::Warn, message);
        }
        None
    }
}

impl Pool {
    /// Makes the sender of a redirect a spare and dials the target, or says why it does not.
    pub fn follow(&mut self, from: ConnId, to: &Address, now: Time) -> Result<(), &'static str> {
        self.mark_astray(from, to, now);
        self.recall_spares(from, to);
        let result = self.try_follow(from, to, now);
        let sender = self.endpoint(from).map(|endpoint| endpoint.address.clone());
        self.last_redirect =
            sender.map(|sender| Redirect { sender, to: to.clone(), refusal: result.err() });
        result
    }

    /// Behind a load balancer, only its hello shows that a spare leads to the node which a redirect
    /// names (SPEC.md 13.5).
    fn recall_spares(&mut self, sender: ConnId, to: &Address) {
        for endpoint in self.regular_mut().filter(|endpoint| endpoint.id() != Some(sender)) {
            if endpoint.live().is_some_and(|conn| conn.node.as_ref() == Some(to)) {
                endpoint.promote();
            }
        }
    }

    fn try_follow(&mut self, from: ConnId, to: &Address, now: Time) -> Result<(), &'static str> {
        let peer = self.open(from).peer.clone();
        let sender = self.endpoint(from).expect("an open connection has an endpoint");
        sender.demote(now);
        if to.port == 0 {
            return Err("the address is invalid");
        }
        if to.is_unspecified() {
            return Err("it is the unspecified address");
        }
        if *to == sender.address || *to == peer {
            return Err("it leads back to the server that sent it");
        }
        if to.is_loopback() && !peer.is_loopback() {
            return Err("it is a loopback address of another machine");
        }
        if self.regular().all(|endpoint| endpoint.address != *to) {
            if self.only_listed {
                return Err("it is not among the addresses that the client was given");
            }
            if self.regular().filter(|endpoint| !endpoint.listed).count() >= MAX_UNLISTED {
                return Err("16 addresses that the client was not given are in use already");
            }
            self.endpoints.push(Endpoint::new(to.clone(), false, self.connect_timeout));
        }
        for endpoint in self.regular_mut().filter(|endpoint| endpoint.address == *to) {
            endpoint.promote();
            endpoint.demand(now);
        }
        Ok(())
    }

    /// Says why a redirect that was followed leads to no server, in the words of SPEC.md 13.9.
    pub fn why_unusable(&self, to: &Address) -> Option<&'static str> {
        let targets = || self.regular().filter(|endpoint| endpoint.address == *to);
        if targets().any(|endpoint| endpoint.live().is_some()) {
            None
        } else if targets().any(|endpoint| endpoint.needs_withheld_secret) {
            Some("without TLS, the secret is sent only to addresses that the client was given")
        } else {
            Some("there is no connection to that address")
        }
    }
}

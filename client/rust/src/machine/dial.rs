//! One attempt to connect (SPEC.md 13.2).

use std::net::SocketAddr;

use super::conn::{Conn, ConnId};
use super::endpoint::Endpoint;
use super::{Effect, Id, Machine, Time};

/// The reason for an address that is refused (SPEC.md 13.35).
pub(crate) const NEEDS_TLS: &str = "the secret is not sent beyond loopback without TLS: \
    use TLS, or on a trusted network set the option plaintext (STILE_PLAINTEXT)";

/// What a dial needs: the IP addresses of the server, and the secret that the hello may carry.
#[derive(Default)]
pub(crate) struct Plan {
    pub peers: Vec<SocketAddr>,
    pub secret: Option<Vec<u8>>,
}

/// An attempt to connect. It lasts until a hello is answered, or each IP address has failed.
pub(super) struct Dial {
    /// Changes with the IP address.
    pub id: ConnId,
    /// Is [`NEVER`] until the plan is there.
    pub deadline: Time,
    pub started: Time,
    pub plan: Plan,
    /// Why the first IP addresses of the plan have failed.
    pub problems: Vec<String>,
}

impl Dial {
    /// Returns the IP address whose turn it is.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.plan.peers.get(self.problems.len()).copied()
    }

    /// Returns the reason for each IP address, given that of the last.
    pub fn describe(&self, last: &str) -> String {
        if self.problems.is_empty() {
            return last.into();
        }
        let problems = self.problems.iter().map(String::as_str).chain([last]);
        let problems = self.plan.peers.iter().zip(problems);
        problems.map(|(peer, why)| format!("{why} at {}", peer.ip())).collect::<Vec<_>>().join(", ")
    }
}

impl Machine {
    /// Finishes when a server is connected, when all dials have failed, or after the timeout.
    pub fn connect(&mut self, call: Id) {
        self.connecting = Some(call);
        self.sleep(call, self.settings.connect_timeout);
    }

    pub(super) fn finish_connecting(&mut self) {
        if let Some(call) = self.connecting.take() {
            self.end_sleep(call);
        }
    }

    pub(super) fn dial(&mut self, index: usize) {
        let conn = ConnId(self.next_number());
        let endpoint = &mut self.pool.endpoints[index];
        endpoint.start_dial(conn, self.now);
        let address = endpoint.address.clone();
        self.effects.push(Effect::Prepare { conn, address, listed: endpoint.listed });
    }

    pub fn prepared(&mut self, id: ConnId, mut plan: Plan) {
        if let Some(Endpoint { dial: Some(dial), last_peer, .. }) = self.pool.endpoint(id) {
            plan.peers.sort_by_key(|&peer| Some(peer) != *last_peer);
            dial.plan = plan;
            self.dial_peer(id);
        }
    }

    /// Connects to the next IP address of a dial. The new id keeps late events of the last apart.
    pub(super) fn dial_peer(&mut self, id: ConnId) {
        let conn = ConnId(self.next_number());
        let Some(endpoint) = self.pool.endpoint(id) else { return };
        let address = endpoint.address.clone();
        match endpoint.dial_peer(conn, self.now) {
            Some(peer) => self.effects.push(Effect::Dial { conn, address, peer }),
            None => self.disconnected(conn, "the name has no IP address"),
        }
    }

    /// Takes over a new connection and says hello.
    pub fn dialled(&mut self, id: ConnId) {
        if let Some(Endpoint { dial: Some(dial), conn, .. }) = self.pool.endpoint(id)
            && let Some(peer) = dial.peer()
        {
            let secret = dial.plan.secret.as_deref();
            *conn = Some(Conn::new(id, peer.into(), &self.settings.name, secret, self.now));
        }
    }
}

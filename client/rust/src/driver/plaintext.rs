//! Keeps a secret on this machine unless the connection has TLS (SPEC.md 13.35).

use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, OnceLock, PoisonError};

use log::Level;

use super::log::Reports;
use crate::machine::NEEDS_TLS;
use crate::machine::address::Address;

/// The rule of a client that has a secret, and neither TLS nor the option `plaintext`.
#[derive(Default)]
pub(crate) struct PlaintextRule {
    /// Is set before the first dial.
    pub reports: OnceLock<Reports>,
    /// Addresses that the user has given.
    warned_of: Mutex<HashSet<String>>,
}

impl PlaintextRule {
    /// Returns the IP addresses that may get the secret in clear text. It fails if it has refused
    /// them all.
    pub fn allowed(
        &self,
        address: &Address,
        mut peers: Vec<SocketAddr>,
    ) -> io::Result<Vec<SocketAddr>> {
        if peers.iter().all(is_local) {
            return Ok(peers);
        }
        self.warn_once(address);
        peers.retain(is_local);
        if peers.is_empty() { Err(io::Error::other(NEEDS_TLS)) } else { Ok(peers) }
    }

    fn warn_once(&self, address: &Address) {
        let mut warned_of = self.warned_of.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = warned_of.insert(address.to_string());
        if is_new && let Some(reports) = self.reports.get() {
            let warning = format!("{address}: an address beyond loopback is skipped: {NEEDS_TLS}");
            reports.queue_line(Level::Warn, warning);
        }
    }
}

/// A connection to the unspecified address leads to this machine, too.
fn is_local(peer: &SocketAddr) -> bool {
    let ip = peer.ip().to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

//! The work for the driver.

use std::net::SocketAddr;
use std::sync::Arc;

use super::Machine;
use super::address::Address;
use super::conn::ConnId;

/// Work for the driver.
pub(crate) enum Effect {
    /// Make the [`Plan`] of a dial.
    Prepare {
        conn: ConnId,
        address: Address,
        listed: bool,
    },
    Dial {
        conn: ConnId,
        address: Address,
        peer: SocketAddr,
    },
    /// Abort the dial, or close the connection and discard its unsent bytes (SPEC.md 11.3).
    Reset(ConnId),
    /// A server is back, or a redirect's address is reached for the first time (SPEC.md 13.29).
    Reached {
        address: Address,
        listed: bool,
    },
    /// The client no longer uses a redirect's address, or an address has moved.
    Retired(Address),
    /// A resumed lock that the closing has detached must outlive the process (SPEC.md 13.29).
    Untie {
        key: Arc<str>,
        token: u64,
    },
    Log(log::Level, String),
}

impl Effect {
    pub fn is_log(&self) -> bool {
        matches!(self, Self::Log(..))
    }
}

impl Machine {
    pub fn has_output(&self) -> bool {
        self.output_len() > 0
    }

    pub fn output_len(&self) -> usize {
        let conns = self.pool.endpoints.iter().filter_map(|endpoint| endpoint.conn.as_ref());
        conns.map(|conn| conn.output.len()).sum()
    }

    /// Returns the connections that have bytes to send, for the driver to take.
    pub fn outputs(&mut self) -> impl Iterator<Item = (ConnId, &mut Vec<u8>)> {
        let conns = self.pool.endpoints.iter_mut().filter_map(|endpoint| endpoint.conn.as_mut());
        conns.filter(|conn| !conn.output.is_empty()).map(|conn| {
            conn.has_turn = false;
            (conn.id, &mut conn.output)
        })
    }

    /// Whether the driver has more to do before the next deadline than to write.
    pub fn has_work(&self) -> bool {
        !self.effects.is_empty()
            || !self.events.is_empty()
            || !self.finished.is_empty()
            || self.is_closed()
    }

    pub(super) fn log(&mut self, level: log::Level, message: String) {
        self.effects.push(Effect::Log(level, message));
    }
}

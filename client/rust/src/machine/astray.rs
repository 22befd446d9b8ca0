//! Connections to a standby whose address may lead to another node now, as that of a load balancer
//! does (SPEC.md 13.9).
//!
//! Such a connection stays at the wrong node until the client dials its address again.

use std::time::Duration;

use super::address::Address;
use super::conn::ConnId;
use super::endpoint::{Endpoint, RECONNECT_EVERY};
use super::pool::Pool;
use super::{Machine, NEVER, Time};

/// How long the evidence of one redirect counts.
const ASTRAY_FOR: Duration = Duration::from_secs(3);

impl Endpoint {
    fn is_astray(&self, now: Time) -> bool {
        self.live().is_some_and(|conn| now < conn.astray_until)
    }
}

impl Pool {
    /// Marks the indirect connections that a redirect has come over, or whose address it names.
    pub fn mark_astray(&mut self, sender: ConnId, to: &Address, now: Time) {
        let mut others = self.regular().filter_map(Endpoint::live).filter(|conn| conn.id != sender);
        if others.any(|conn| conn.node.as_ref() == Some(to)) {
            return; // The client has reached that node already.
        }
        drop(others);
        for Endpoint { address, conn, .. } in &mut self.endpoints {
            let Some(conn) = conn else { continue };
            let is_old = now >= conn.opened_at + RECONNECT_EVERY;
            let is_sender = conn.id == sender;
            let is_named = address == to;
            let is_another_node = conn.node.as_ref().is_some_and(|node| node != address);
            let is_indirect = is_another_node || (is_sender && is_named);
            if is_old && is_indirect && (is_sender || is_named) {
                conn.astray_until = now + ASTRAY_FOR;
            }
        }
    }

    /// Notes that no live connection has served a call. The redial waits for the next tick, because
    /// connections close only between steps.
    pub fn asked_in_vain(&mut self, now: Time) {
        if self.endpoints.iter().any(|endpoint| endpoint.is_astray(now)) {
            self.redial_at = now;
        }
    }
}

impl Machine {
    pub(super) fn redial_astray(&mut self) {
        let now = self.now;
        if now < self.pool.redial_at {
            return;
        }
        self.pool.redial_at = NEVER;
        for index in 0..self.pool.endpoints.len() {
            let endpoint = &self.pool.endpoints[index];
            let Some(id) = endpoint.id().filter(|_| endpoint.is_astray(now)) else { continue };
            self.disconnected(id, "reset, because the address has led to another node");
            let endpoint = &mut self.pool.endpoints[index];
            if !endpoint.further {
                endpoint.last_peer = None;
                endpoint.demand(now);
            }
        }
    }
}

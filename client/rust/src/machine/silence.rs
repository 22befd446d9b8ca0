//! Pings, and dead connections (SPEC.md 13.3).

use std::time::Duration;

use super::conn::Conn;
use super::{Event, Machine, Time};

const PING_WHEN_BUSY: Duration = Duration::from_secs(1);
const PING_WHEN_IDLE: Duration = Duration::from_secs(15);
const SILENT_AFTER_PING: Duration = Duration::from_millis(200);
const RESET_AFTER_PING: Duration = Duration::from_secs(2);

impl Conn {
    /// Returns when the connection needs a ping, counts as silent, or is reset.
    pub fn due(&self) -> Time {
        let read_at = self.read_at.unwrap_or_default();
        let patience = if self.silent { RESET_AFTER_PING } else { SILENT_AFTER_PING };
        match self.pinged_at {
            Some(pinged_at) if read_at <= pinged_at => pinged_at + patience,
            // Only one ping may be in flight, so it stands in for the next one.
            Some(_) => read_at + PING_WHEN_BUSY + patience,
            None if self.pending.is_empty() => read_at + PING_WHEN_IDLE,
            None => read_at.max(self.busy_since) + PING_WHEN_BUSY,
        }
    }
}

impl Machine {
    pub(super) fn check_endpoint(&mut self, index: usize) {
        let now = self.now;
        let endpoint = &mut self.pool.endpoints[index];
        let Some(id) = endpoint.id().filter(|_| endpoint.due() <= now) else { return };
        if endpoint.retire_at() <= now {
            return self.disconnected(id, "not used any more");
        }
        let Some(conn) = &mut endpoint.conn else {
            return self.disconnected(id, "timed out while connecting");
        };
        if endpoint.dial.as_ref().is_some_and(|dial| dial.deadline <= now) {
            self.disconnected(id, "connected, but the server did not answer the hello in time");
        } else if conn.pinged_at.is_none() {
            conn.ping(now);
        } else if conn.silent {
            self.disconnected(id, "the server did not answer a ping for 2 seconds");
        } else {
            conn.silent = true;
            self.troubles += 1;
            for request in conn.pending() {
                if let Some(owner) = request.owner {
                    self.notify(owner, Event::Silent(&request));
                }
            }
        }
    }
}

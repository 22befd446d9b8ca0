//! The options of a client that concern the machine.

use std::time::Duration;

use super::Machine;
use super::address::Address;

pub(super) const DEFAULT_RETRY_FOR: Duration = Duration::from_secs(10);

pub(crate) struct Settings {
    pub addresses: Vec<Address>,
    pub name: String,
    pub default_name: String,
    pub max_hold: Option<Duration>,
    /// The nonces begin with a tie (SPEC.md 4.10).
    pub is_tied: bool,
    pub only_listed: bool,
    pub retry_for: Option<Duration>,
    pub connect_timeout: Duration,
    pub has_hook: bool,
    pub fast_release: bool,
    /// The source of nonces and jitter.
    pub random: [u8; 16],
}

impl Machine {
    /// Returns how long an acquire retries while no server is active.
    pub fn retry_for(&self) -> Duration {
        self.settings.retry_for.unwrap_or(DEFAULT_RETRY_FOR)
    }

    /// Whether the calls that queue now go on by default, although no server can be reached.
    pub fn awaits_restart(&self) -> bool {
        self.settings.retry_for.is_none() && self.pool.may_be_restarting(self.now)
    }

    /// Returns `retry_for` if the program has set it.
    pub fn chosen_retry_for(&self) -> Option<Duration> {
        self.settings.retry_for
    }

    pub fn name(&self) -> &str {
        &self.settings.name
    }
}

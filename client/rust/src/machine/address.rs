//! Addresses of servers (SPEC.md 2.7).

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use super::wire;

pub(crate) const DEFAULT_PORT: u16 = 5625;
const MAX_LEN: usize = 261;

/// A host and a port. All spellings of one IP address are equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    /// Parses `host:port` or `[v6]:port`.
    pub fn parse(field: &[u8]) -> Option<Self> {
        if !wire::is_field(field, MAX_LEN) {
            return None;
        }
        let text = String::from_utf8_lossy(field);
        let (host, port) = text.rsplit_once(':')?;
        let port = wire::parse_number(port.as_bytes())?.try_into().ok()?;
        if let Some(v6) = host.strip_prefix('[') {
            let ip = IpAddr::V6(v6.strip_suffix(']')?.parse().ok()?);
            return Some(SocketAddr::new(ip, port).into());
        }
        let is_name = !host.is_empty() && !host.contains([':', '[', ']']);
        is_name.then(|| Self { host: host.to_ascii_lowercase(), port })
    }

    pub fn is_loopback(&self) -> bool {
        self.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
            || self.host.trim_end_matches('.').rsplit('.').next() == Some("localhost")
    }

    pub fn is_unspecified(&self) -> bool {
        self.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
    }
}

impl From<SocketAddr> for Address {
    fn from(socket: SocketAddr) -> Self {
        Self { host: socket.ip().to_canonical().to_string(), port: socket.port() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host.escape_debug(), self.port)
        }
    }
}

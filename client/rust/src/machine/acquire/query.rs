//! The calls that are routed like an acquire, but join no queue (SPEC.md 13.20 and 13.22).

use std::time::Duration;

use super::{Acquire, State};
use crate::error::{Error, ErrorKind};
use crate::machine::conn::{Conn, Request};
use crate::machine::grant::Lease;
use crate::machine::wire::{Command, Reply};
use crate::machine::{Id, Machine};

/// Ends a request at the server after its caller has given it up.
const WATCH_WAIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Purpose {
    Lock,
    /// Ask for the holder: at once, or when it is another than this token, where 0 is nobody.
    Who(Option<u64>),
    /// Take over the grant with this token. `claim` is the grant that allows that.
    Resume {
        token: u64,
        claim: Id,
    },
}

impl Purpose {
    pub fn claim(self) -> Option<Id> {
        match self {
            Self::Resume { claim, .. } => Some(claim),
            Self::Lock | Self::Who(_) => None,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Lock => "acquire",
            Self::Who(_) => "ask for the holder of",
            Self::Resume { .. } => "resume",
        }
    }
}

impl Acquire {
    pub(super) fn is_lock(&self) -> bool {
        self.options.purpose == Purpose::Lock
    }

    pub(super) fn needs_value(&self) -> bool {
        !self.value.is_empty() || matches!(self.options.purpose, Purpose::Who(_))
    }

    pub(super) fn is_supported_by(&self, Conn { profiles, .. }: &Conn) -> bool {
        if let Purpose::Resume { .. } = self.options.purpose {
            return profiles.keep;
        }
        (profiles.share || !self.options.is_shared()) && (profiles.value || !self.needs_value())
    }

    pub(super) fn unsupported(&self) -> Error {
        let feature = match self.options.purpose {
            Purpose::Resume { .. } => "renewals",
            _ if self.needs_value() => "values and holders",
            _ => "shares",
        };
        Error::new(
            ErrorKind::Unsupported,
            format!("the servers do not support {feature}: upgrade them"),
        )
    }

    /// Returns the request, unless the call is an acquire.
    pub(super) fn query(&self) -> Option<Command> {
        match self.options.purpose {
            Purpose::Lock => None,
            Purpose::Who(None) => Some(Command::Who { token: 0, wait: Some(Duration::ZERO) }),
            Purpose::Who(Some(token)) => Some(Command::Who { token, wait: Some(WATCH_WAIT) }),
            Purpose::Resume { token, .. } => {
                Some(Command::Keep { token, lease: self.options.lease })
            }
        }
    }

    pub(super) fn query_answered(&mut self, request: &Request, reply: &Reply<'_>, m: &mut Machine) {
        match *reply {
            Reply::Kept { token, lease: length } => {
                // An acquire of this client may have got the lock while the keep was on its way.
                m.supersede(&self.key, token);
                m.tokens.insert(token, self.id);
                self.warn_if_shortened(length, m);
                let conn = request.position.conn;
                return self.hand_out(Lease { token, conn, length, start: request.sent }, m);
            }
            Reply::Held(ref holder) => match self.explains {
                Some(waiter) => m.warn_of_holder(waiter, holder),
                None => _ = m.holders.insert(self.id, holder.clone()),
            },
            _ if self.needs_value() => {}
            _ => return self.fail(Error::new(ErrorKind::LeaseLost, "the lock is not held"), m),
        }
        self.state = State::Done;
        m.finish(self.id, Ok(()));
    }
}

//! One connection: its unanswered requests and its health (SPEC.md 3.2 and 13.3).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::{NEVER, Owner, Time};
use crate::address::Address;
use crate::wire::{Answer, Command, Lines, Profiles, Reply};

const PING_WHEN_BUSY: Duration = Duration::from_secs(1);
const PING_WHEN_IDLE: Duration = Duration::from_secs(15);
const SILENT_AFTER_PING: Duration = Duration::from_millis(200);
const RESET_AFTER_PING: Duration = Duration::from_secs(2);

/// Names one dial, and the connection that results from it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnId(pub(super) u64);

/// Names a request by its position among all requests of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub conn: ConnId,
    pub index: u64,
    /// Shared by acquires of a key that were pending behind each other: the index of the first.
    pub chain: u64,
}

/// A request that was sent and is not answered yet.
#[derive(Clone)]
pub(super) struct Request {
    /// `None` for a hello or a ping.
    pub owner: Option<Owner>,
    pub key: Arc<str>,
    pub command: Command,
    pub position: Position,
    pub sent: Time,
    /// For an acquire: the latest deadline among it and the older acquires of its key.
    pub answered_by: Time,
    /// For a repeated acquire: its former position, if all before it came from that connection.
    pub moved_from: Option<Position>,
}

impl Request {
    pub fn has_nonce(&self) -> bool {
        matches!(self.command, Command::Acquire { nonce: Some(_), .. })
    }

    fn is_echoed_by(&self, reply: &Reply<'_>) -> bool {
        match (&self.command, reply) {
            (Command::Release { token }, Reply::Released { token: echo })
            | (Command::Keep { token, .. }, Reply::Kept { token: echo, .. }) => token == echo,
            (Command::Cancel(nonce), Reply::Cancelled(echo)) => nonce == echo,
            _ => true,
        }
    }
}

pub(super) struct Conn {
    pub id: ConnId,
    pub peer: Address,
    /// The server has answered the hello.
    pub live: bool,
    pub silent: bool,
    pub profiles: Profiles,
    pub input: Lines,
    pub output: Vec<u8>,
    /// Oldest first. The length is bounded and most answers are for the front, so it has no index.
    pub pending: VecDeque<Request>,
    /// When the latest request was sent that has an answer. Later grants began after it.
    pub last_answered: Time,
    pub read_at: Option<Time>,
    pub pinged_at: Option<Time>,
    busy_since: Time,
    requests: u64,
}

impl Conn {
    /// Starts a connection with its hello.
    pub fn new(id: ConnId, peer: Address, name: &str, secret: Option<&str>, now: Time) -> Self {
        let mut conn = Self {
            id,
            peer,
            live: false,
            silent: false,
            profiles: Profiles::default(),
            input: Lines::default(),
            output: Vec::new(),
            pending: VecDeque::new(),
            last_answered: now,
            read_at: None,
            pinged_at: None,
            busy_since: now,
            requests: 0,
        };
        let fields: Vec<_> = ["1", name].into_iter().chain(secret).map(str::as_bytes).collect();
        Command::Hello.encode(&fields, &mut conn.output);
        conn.track(None, "1".into(), Command::Hello, now);
        conn
    }

    pub fn is_usable(&self) -> bool {
        self.live && !self.silent
    }

    pub fn send(
        &mut self,
        owner: Owner,
        key: &Arc<str>,
        command: Command,
        now: Time,
    ) -> &mut Request {
        command.encode(&[key.as_bytes()], &mut self.output);
        self.track(Some(owner), Arc::clone(key), command, now)
    }

    pub fn ping(&mut self, now: Time) {
        let word = self.requests.to_string();
        Command::Ping.encode(&[word.as_bytes()], &mut self.output);
        self.track(None, word.into(), Command::Ping, now);
        self.pinged_at = Some(now);
    }

    fn track(
        &mut self,
        owner: Option<Owner>,
        key: Arc<str>,
        command: Command,
        now: Time,
    ) -> &mut Request {
        let older = self.pending.len();
        if older == 0 {
            self.busy_since = now;
        }
        self.requests += 1;
        self.pending.push_back(Request {
            owner,
            key,
            command,
            position: Position { conn: self.id, index: self.requests, chain: self.requests },
            sent: now,
            answered_by: NEVER,
            moved_from: None,
        });
        &mut self.pending[older]
    }

    /// Returns the unanswered acquires of a key, oldest first.
    pub fn acquires(&self, key: &str) -> impl DoubleEndedIterator<Item = &Request> {
        self.pending.iter().filter(move |r| r.command.op() == b'A' && *r.key == *key)
    }

    /// Removes the request that an answer belongs to, unless the answer is out of step.
    pub fn take(
        &mut self,
        answer: &Answer<'_>,
        is_plausible: impl Fn(&Request) -> bool,
    ) -> Option<Request> {
        let matches = |r: &Request| r.command.op() == answer.op && r.key.as_bytes() == answer.key;
        let index = self.pending.iter().position(matches)?;
        let oldest = &self.pending[index];
        if !oldest.is_echoed_by(&answer.reply) || !is_plausible(oldest) {
            return None;
        }
        self.last_answered = self.last_answered.max(oldest.sent);
        if let Command::Ping = oldest.command {
            self.pinged_at = None;
        }
        self.pending.remove(index)
    }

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

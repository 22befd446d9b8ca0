//! One connection: its unanswered requests, and their answers (SPEC.md 3.2 and 13.13).

use std::collections::{HashMap, VecDeque};
use std::mem;
use std::sync::Arc;

use log::Level;

use super::address::Address;
use super::endpoint::Endpoint;
use super::wire::{Answer, Command, Lines, Nonce, Profiles, Reply};
use super::{Event, Machine, NEVER, Owner, Time};

/// A server may close a connection that has more than 1,024 unanswered requests.
const MAX_PENDING: usize = 1000;
/// Requests that may wait leave room for the releases that they wait for.
pub(super) const MAX_WAITING: usize = 900;

/// Names one dial, and the connection that results from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
    /// `None` for a hello, a ping or a barrier.
    pub owner: Option<Owner>,
    pub key: Arc<str>,
    pub command: Command,
    pub position: Position,
    pub sent: Time,
    /// For an acquire: the latest deadline among it and the older acquires of its key.
    pub answered_by: Time,
    /// For a repeated acquire: its former position, if all before it came from that connection.
    pub moved_from: Option<Position>,
    /// For an acquire that was granted elsewhere: the token, which its answer may repeat.
    pub granted: Option<u64>,
}

impl Request {
    pub fn has_nonce(&self) -> bool {
        matches!(self.command, Command::Acquire { nonce: Some(_), .. })
    }

    pub fn is_barrier(&self) -> bool {
        self.owner.is_none() && matches!(self.command, Command::Cancel(_))
    }

    fn is_echoed_by(&self, reply: &Reply<'_>) -> bool {
        match (&self.command, reply) {
            (Command::Release { token }, Reply::Released { token: echo })
            | (
                Command::Keep { token, .. } | Command::Finish { token, .. },
                Reply::Kept { token: echo, .. },
            ) => token == echo,
            (Command::Cancel(nonce), Reply::Cancelled(echo)) => nonce == echo,
            _ => true,
        }
    }
}

pub(super) struct Conn {
    pub id: ConnId,
    pub peer: Address,
    /// The address that the server gives as its own, if it has the profile `hello`.
    pub node: Option<Address>,
    pub opened_at: Time,
    /// Until then a new connection to the same address may lead to a better node (SPEC.md 13.9).
    pub astray_until: Time,
    /// The server has answered the hello.
    pub live: bool,
    pub silent: bool,
    pub profiles: Profiles,
    pub input: Lines,
    pub output: Vec<u8>,
    /// The rotation has chosen it since its last write (SPEC.md 13.4).
    pub has_turn: bool,
    /// When the latest request was sent that has an answer. Later grants began after it.
    pub last_answered: Time,
    pub read_at: Option<Time>,
    pub pinged_at: Option<Time>,
    /// When a request other than a ping was last answered.
    used_at: Time,
    /// The requests of each key, oldest first.
    pub pending: HashMap<Arc<str>, VecDeque<Request>>,
    unanswered: usize,
    /// How many of the unanswered requests may wait at the server.
    waiting: usize,
    pub busy_since: Time,
    requests: u64,
}

impl Conn {
    /// Starts a connection with its hello.
    pub fn new(id: ConnId, peer: Address, name: &str, secret: Option<&[u8]>, now: Time) -> Self {
        let mut conn = Self {
            id,
            peer,
            node: None,
            opened_at: now,
            astray_until: Time::ZERO,
            live: false,
            silent: false,
            profiles: Profiles::default(),
            input: Lines::default(),
            output: Vec::new(),
            has_turn: false,
            last_answered: now,
            read_at: None,
            pinged_at: None,
            used_at: now,
            pending: HashMap::new(),
            unanswered: 0,
            waiting: 0,
            busy_since: now,
            requests: 0,
        };
        let fields: Vec<_> = ["1", name].map(str::as_bytes).into_iter().chain(secret).collect();
        Command::Hello.encode(&fields, b"", &mut conn.output);
        conn.track(None, "1".into(), Command::Hello, now);
        conn
    }

    pub fn is_usable(&self) -> bool {
        self.live && !self.silent
    }

    /// Whether a request that is answered at once finds a place.
    pub fn has_room(&self) -> bool {
        self.unanswered < MAX_PENDING
    }

    /// Whether so many acquires find a place.
    pub fn has_room_for(&self, acquires: usize) -> bool {
        self.waiting + acquires <= MAX_WAITING && self.unanswered + acquires <= MAX_PENDING
    }

    /// Whether all places are taken by requests that may wait for ever (SPEC.md 13.16).
    pub fn is_full(&self) -> bool {
        self.waiting >= MAX_WAITING
    }

    /// Returns since when the connection has carried nothing but pings.
    pub fn idle_since(&self) -> Time {
        if self.unanswered > self.pinged_at.iter().len() { NEVER } else { self.used_at }
    }

    pub fn send(
        &mut self,
        owner: Owner,
        key: &Arc<str>,
        command: Command,
        value: &[u8],
        now: Time,
    ) -> &mut Request {
        command.encode(&[key.as_bytes()], value, &mut self.output);
        self.track(Some(owner), Arc::clone(key), command, now)
    }

    /// Sends a cancel of an unused nonce, whose answer proves that the key's earlier requests have
    /// taken effect (SPEC.md 13.17).
    pub fn barrier(&mut self, key: &Arc<str>, nonce: Nonce, now: Time) {
        Command::Cancel(nonce).encode(&[key.as_bytes()], b"", &mut self.output);
        self.track(None, Arc::clone(key), Command::Cancel(nonce), now);
    }

    pub fn ping(&mut self, now: Time) {
        let word = self.requests.to_string();
        Command::Ping.encode(&[word.as_bytes()], b"", &mut self.output);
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
        if self.unanswered == 0 {
            self.busy_since = now;
        }
        self.requests += 1;
        self.unanswered += 1;
        self.waiting += usize::from(command.may_wait());
        // Most keys have one request, and the first push would reserve four.
        let requests =
            self.pending.entry(Arc::clone(&key)).or_insert_with(|| VecDeque::with_capacity(1));
        let older = requests.len();
        requests.push_back(Request {
            owner,
            key,
            command,
            position: Position { conn: self.id, index: self.requests, chain: self.requests },
            sent: now,
            answered_by: NEVER,
            moved_from: None,
            granted: None,
        });
        &mut requests[older]
    }

    /// Returns all unanswered requests, oldest first.
    pub fn pending(&self) -> Vec<Request> {
        let mut requests: Vec<_> = self.pending.values().flatten().cloned().collect();
        requests.sort_unstable_by_key(|request| request.position.index);
        requests
    }

    /// Returns the unanswered requests of a key, oldest first.
    pub fn requests(&self, key: &str) -> impl DoubleEndedIterator<Item = &Request> {
        self.pending.get(key).into_iter().flatten()
    }

    pub fn acquires(&self, key: &str) -> impl DoubleEndedIterator<Item = &Request> {
        self.requests(key).filter(|request| request.command.op() == b'A')
    }

    pub fn request_mut(&mut self, key: &str, position: Position) -> Option<&mut Request> {
        self.pending.get_mut(key)?.iter_mut().find(|request| request.position == position)
    }

    /// Removes the request that an answer belongs to, unless the answer is out of step.
    pub fn take(
        &mut self,
        answer: &Answer<'_>,
        is_plausible: impl Fn(&Request) -> bool,
        now: Time,
    ) -> Option<Request> {
        let requests = self.pending.get_mut(str::from_utf8(answer.key).ok()?)?;
        let index = requests.iter().position(|request| request.command.op() == answer.op)?;
        if !requests[index].is_echoed_by(&answer.reply) || !is_plausible(&requests[index]) {
            return None;
        }
        let request = requests.remove(index)?;
        if requests.is_empty() {
            self.pending.remove(&request.key);
        }
        self.unanswered -= 1;
        self.waiting -= usize::from(request.command.may_wait());
        self.last_answered = self.last_answered.max(request.sent);
        match request.command {
            Command::Ping => self.pinged_at = None,
            _ => self.used_at = now,
        }
        Some(request)
    }
}

impl Machine {
    pub fn received(&mut self, id: ConnId, data: &[u8]) {
        let Some(conn) = self.pool.conn(id) else { return };
        conn.read_at = Some(self.now);
        if mem::take(&mut conn.silent) {
            self.resume_awaiting_connection(|_| true);
        }
        if let Err(reason) = self.read_lines(id, data) {
            let peer = &self.pool.open(id).peer;
            let message = format!("{peer}: resetting the connection: {reason}");
            let spoke_http = |endpoint: &mut Endpoint| mem::replace(&mut endpoint.spoke_http, true);
            let is_repeat = reason == SPEAKS_HTTP && self.pool.endpoint(id).is_some_and(spoke_http);
            if !is_repeat {
                self.log(Level::Warn, message);
            }
            self.disconnected(id, &reason);
        }
        self.resume_awaiting_places();
    }

    /// Fails with the reason if the connection is out of step (SPEC.md 13.13).
    fn read_lines(&mut self, id: ConnId, data: &[u8]) -> Result<(), String> {
        let mut lines = mem::take(&mut self.pool.open(id).input);
        lines.feed(data);
        while let Some(line) = lines.next() {
            self.dispatch(id, &Answer::parse(line).ok_or_else(|| why_malformed(line))?)?;
        }
        if lines.overflowed() {
            return Err("the server sent a line of more than 1,024 bytes".into());
        }
        self.pool.open(id).input = lines;
        Ok(())
    }

    fn dispatch(&mut self, id: ConnId, answer: &Answer<'_>) -> Result<(), String> {
        let reply = &answer.reply;
        // A known token is harmless only in the answer to a request that nobody relies on.
        let is_plausible = |request: &Request| match (reply, request.owner) {
            (Reply::Granted { token, .. }, Some(Owner::Acquire(call))) => {
                !self.tokens.contains_key(token)
                    || self.acquires.get(&call).is_none_or(|acquire| !acquire.relies_on(request))
            }
            _ => true,
        };
        let Some(request) = self.pool.open(id).take(answer, is_plausible, self.now) else {
            return Err(match reply {
                Reply::Refused(refusal) => format!("the server answered {refusal}"),
                _ => "the server sent an answer that matches no request".into(),
            });
        };
        if let Command::Hello = request.command {
            return self.welcomed(id, reply);
        }
        if request.is_barrier() {
            let is_served = matches!(reply, Reply::Cancelled(_));
            self.order.barrier_answered(&request.key, request.position, is_served);
        }
        if let Some(owner) = request.owner
            && !self.notify(owner, Event::Answered(&request, reply))
        {
            self.discard_late(&request, reply);
        }
        Ok(())
    }
}

const SPEAKS_HTTP: &str = "the server speaks HTTP, like a node's admin port: \
                           use the node's client port, which is 5625 by default";

/// The usual cause is the wrong port (SPEC.md 13.33).
fn why_malformed(line: &[u8]) -> String {
    if line.starts_with(b"HTTP/") {
        return SPEAKS_HTTP.into();
    }
    format!("not an answer of a Stile server: {}", line.escape_ascii())
}

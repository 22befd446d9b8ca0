//! The machine's side of the sockets and the clock.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem;

use log::Level;

use super::conn::{Conn, ConnId, Request};
use super::endpoint::Endpoint;
use super::{Effect, Event, Machine, Owner, Time};
use crate::address::Address;
use crate::wire::{Answer, Command, Profiles, Refusal, Reply};

impl Machine {
    /// Returns when [`tick`](Self::tick) has work to do.
    pub fn next_deadline(&self) -> Time {
        let endpoints = self.pool.endpoints.iter().map(Endpoint::due);
        endpoints.fold(self.timers.next().min(self.stop_at), Time::min)
    }

    /// Whether the driver has something to do before the next deadline.
    pub fn has_work(&self) -> bool {
        let mut conns = self.pool.endpoints.iter().filter_map(|endpoint| endpoint.conn.as_ref());
        conns.any(|conn| !conn.output.is_empty())
            || !self.effects.is_empty()
            || !self.finished.is_empty()
            || self.is_closed()
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self) {
        for index in 0..self.pool.endpoints.len() {
            self.check_endpoint(index);
        }
        self.pool.endpoints.retain(|e| e.retire_at > self.now || e.id().is_some());
        for owner in self.timers.due(self.now) {
            self.notify(owner, Event::Timer);
        }
        for index in 0..self.pool.endpoints.len() {
            if self.pool.endpoints[index].dial_at <= self.now {
                self.dial(index);
            }
        }
    }

    fn dial(&mut self, index: usize) {
        let conn = ConnId(self.next_number());
        let endpoint = &mut self.pool.endpoints[index];
        endpoint.start_dial(conn, self.now);
        let address = endpoint.address.clone();
        self.effects.push(Effect::Dial { conn, address, listed: endpoint.listed });
    }

    fn check_endpoint(&mut self, index: usize) {
        let now = self.now;
        let endpoint = &mut self.pool.endpoints[index];
        let Some(id) = endpoint.id().filter(|_| endpoint.due() <= now) else { return };
        if endpoint.retire_at <= now {
            return self.disconnected(id, "not used for 30 seconds");
        }
        let Some(conn) = &mut endpoint.conn else {
            return self.disconnected(id, "timed out while connecting");
        };
        if endpoint.dial.is_some_and(|dial| dial.deadline <= now) {
            self.disconnected(id, "connected, but the server did not answer the hello in time");
        } else if conn.pinged_at.is_none() {
            conn.ping(now);
        } else if conn.silent {
            self.disconnected(id, "the server did not answer a ping for 2 seconds");
        } else {
            conn.silent = true;
            for request in conn.pending.clone() {
                if let Some(owner) = request.owner {
                    self.notify(owner, Event::Silent(&request));
                }
            }
            self.resume_awaiting_capacity();
        }
    }

    /// Takes over a new connection and says hello.
    pub fn dialled(&mut self, id: ConnId, peer: Address, secret: Option<&str>) {
        if let Some(endpoint) = self.pool.endpoint(id) {
            endpoint.conn = Some(Conn::new(id, peer, &self.settings.name, secret, self.now));
        }
    }

    /// Moves the bytes that a connection has to send to the end of `out`.
    pub fn take_output(&mut self, id: ConnId, out: &mut Vec<u8>) {
        if let Some(conn) = self.pool.conn(id) {
            out.append(&mut conn.output);
        }
    }

    /// Ends a dial or a connection. Its requests move on, oldest first.
    pub fn disconnected(&mut self, id: ConnId, reason: &str) {
        let jitter = self.jitter(id);
        self.pool.failures += 1;
        let failures = self.pool.failures;
        let Some(endpoint) = self.pool.endpoint(id) else { return };
        let (level, what) = if endpoint.dial.is_some() {
            endpoint.last_failure = failures;
            (Level::Debug, "cannot connect")
        } else {
            (Level::Info, "connection lost")
        };
        let conn = endpoint.disconnect(reason, jitter, self.now);
        let address = endpoint.address.clone();
        self.log(level, format!("{address}: {what}: {reason}"));
        self.effects.push(Effect::Reset(id));
        for request in conn.into_iter().flat_map(|conn| conn.pending) {
            if let Some(owner) = request.owner {
                self.notify(owner, Event::Dropped(&request, &address));
            }
        }
        if self.pool.endpoints.iter().all(|endpoint| endpoint.last_failure > 0) {
            self.finish_connecting();
        }
        // An acquire may have to fail now. The other operations retry on their timers.
        self.resume_awaiting_connection(|owner| matches!(owner, Owner::Acquire(_)));
        self.resume_awaiting_capacity();
    }

    /// Returns a factor between 0.9 and 1.1, so that clients don't reconnect all at once.
    fn jitter(&self, id: ConnId) -> f64 {
        let hash =
            BuildHasherDefault::<DefaultHasher>::new().hash_one((self.settings.random, id.0));
        0.9 + 0.2 * (hash as f64 / u64::MAX as f64)
    }

    fn finish_connecting(&mut self) {
        if let Some(call) = self.connecting.take() {
            self.end_sleep(call);
        }
    }

    pub fn received(&mut self, id: ConnId, data: &[u8]) {
        let Some(conn) = self.pool.conn(id) else { return };
        conn.read_at = Some(self.now);
        if mem::take(&mut conn.silent) {
            self.resume_awaiting_connection(|_| true);
        }
        if let Err(reason) = self.read_lines(id, data) {
            let peer = &self.pool.open(id).peer;
            let message = format!("{peer}: resetting the connection: {reason}");
            self.log(Level::Warn, message);
            self.disconnected(id, &reason);
        }
        self.resume_awaiting_capacity();
    }

    /// Fails with the reason if the connection is out of step (SPEC.md 13.13).
    fn read_lines(&mut self, id: ConnId, data: &[u8]) -> Result<(), String> {
        let mut lines = mem::take(&mut self.pool.open(id).input);
        lines.feed(data);
        while let Some(line) = lines.next() {
            let malformed = || format!("not an answer of a Stile server: {}", line.escape_ascii());
            self.dispatch(id, &Answer::parse(line).ok_or_else(malformed)?)?;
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
                !self.tokens.contains(token)
                    || self.acquires.get(&call).is_none_or(|acquire| !acquire.relies_on(request))
            }
            _ => true,
        };
        let Some(request) = self.pool.open(id).take(answer, is_plausible) else {
            return Err(match reply {
                Reply::Refused(refusal) => format!("the server answered {refusal}"),
                _ => "the server sent an answer that matches no request".into(),
            });
        };
        if let Command::Hello = request.command {
            return self.welcomed(id, reply);
        }
        if let Some(owner) = request.owner
            && !self.notify(owner, Event::Answered(&request, reply))
        {
            self.discard_late(&request, reply);
        }
        Ok(())
    }

    fn welcomed(&mut self, id: ConnId, reply: &Reply<'_>) -> Result<(), String> {
        let conn = self.pool.open(id);
        conn.profiles = match reply {
            Reply::Welcome(profiles) => *profiles,
            Reply::Refused(Refusal { code: b"unknown-op", .. }) => Profiles::default(),
            Reply::Refused(refusal) => return Err(format!("hello refused: {refusal}")),
            _ => return Err("the server redirected a hello".into()),
        };
        conn.live = true;
        if let Some(endpoint) = self.pool.endpoint(id) {
            endpoint.connected();
        }
        self.finish_connecting();
        self.resume_awaiting_connection(|_| true);
        Ok(())
    }

    /// Returns the target of a redirect, unless the client refuses to follow it.
    pub(super) fn follow(&mut self, from: ConnId, to: &Address) -> Option<Address> {
        let Err(reason) = self.pool.follow(from, to, self.now) else { return Some(to.clone()) };
        let sender = self.pool.endpoint(from)?;
        if sender.refused_redirect.replace(to.clone()).as_ref() != Some(to) {
            let message = format!("{}: redirect to {to} refused: {reason}", sender.address);
            self.log(Level::Warn, message);
        }
        None
    }
}

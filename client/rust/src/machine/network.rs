//! The machine's side of the sockets and the clock.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem;

use log::Level;

use super::address::Address;
use super::conn::{Conn, ConnId, Request};
use super::endpoint::{Endpoint, Plan};
use super::wire::{Answer, Command, Profiles, Refusal, Reply};
use super::{Effect, Event, Grant, Machine, Owner, Time, sorted_ids};
use crate::EventKind;

impl Machine {
    /// Returns when [`tick`](Self::tick) has work to do.
    pub fn next_deadline(&self) -> Time {
        let endpoints = self.pool.endpoints.iter().map(Endpoint::due);
        let logs = self.long_waits.due.min(self.warnings.due());
        endpoints.fold(self.timers.next().min(self.grace_ends()).min(logs), Time::min)
    }

    pub fn has_output(&self) -> bool {
        self.output_len() > 0
    }

    pub fn output_len(&self) -> usize {
        let conns = self.pool.endpoints.iter().filter_map(|endpoint| endpoint.conn.as_ref());
        conns.map(|conn| conn.output.len()).sum()
    }

    /// Whether the driver has more to do before the next deadline than to write.
    pub fn has_work(&self) -> bool {
        !self.effects.is_empty()
            || !self.events.is_empty()
            || !self.finished.is_empty()
            || self.is_closed()
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self) {
        for index in 0..self.pool.endpoints.len() {
            self.check_endpoint(index);
        }
        let is_retired = |e: &mut Endpoint| e.retire_at() <= self.now && e.id().is_none();
        for retired in self.pool.endpoints.extract_if(.., is_retired) {
            if self.settings.is_tied && !retired.further {
                self.effects.push(Effect::Retired(retired.address));
            }
        }
        for owner in self.timers.due(self.now) {
            self.notify(owner, Event::Timer);
        }
        self.ask_about_long_waits();
        self.log_counts(self.now);
        self.resume_awaiting_places();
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
        self.effects.push(Effect::Prepare { conn, address, listed: endpoint.listed });
    }

    pub fn prepared(&mut self, id: ConnId, mut plan: Plan) {
        if let Some(Endpoint { dial: Some(dial), last_peer, .. }) = self.pool.endpoint(id) {
            plan.peers.sort_by_key(|&peer| Some(peer) != *last_peer);
            dial.plan = plan;
            self.dial_peer(id);
        }
    }

    /// Connects to the next IP address of a dial. The new id keeps late events of the last apart.
    fn dial_peer(&mut self, id: ConnId) {
        let conn = ConnId(self.next_number());
        let Some(endpoint) = self.pool.endpoint(id) else { return };
        let address = endpoint.address.clone();
        match endpoint.dial_peer(conn, self.now) {
            Some(peer) => self.effects.push(Effect::Dial { conn, address, peer }),
            None => self.disconnected(conn, "the name has no IP address"),
        }
    }

    fn check_endpoint(&mut self, index: usize) {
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

    /// Takes over a new connection and says hello.
    pub fn dialled(&mut self, id: ConnId) {
        if let Some(Endpoint { dial: Some(dial), conn, .. }) = self.pool.endpoint(id)
            && let Some(peer) = dial.peer()
        {
            let secret = dial.plan.secret.as_deref();
            *conn = Some(Conn::new(id, peer.into(), &self.settings.name, secret, self.now));
        }
    }

    /// Returns the connections that have bytes to send, for the driver to take.
    pub fn outputs(&mut self) -> impl Iterator<Item = (ConnId, &mut Vec<u8>)> {
        let conns = self.pool.endpoints.iter_mut().filter_map(|endpoint| endpoint.conn.as_mut());
        conns.filter(|conn| !conn.output.is_empty()).map(|conn| (conn.id, &mut conn.output))
    }

    /// Ends a dial or a connection. Its requests move on, oldest first.
    pub fn disconnected(&mut self, id: ConnId, reason: &str) {
        let jitter = self.jitter(id);
        self.pool.failures += 1;
        let failures = self.pool.failures;
        let Some(endpoint) = self.pool.endpoint(id) else { return };
        if let Some(dial) = &mut endpoint.dial
            && dial.problems.len() + 1 < dial.plan.peers.len()
        {
            dial.problems.push(reason.into());
            self.effects.push(Effect::Reset(id));
            return self.dial_peer(id);
        }
        let (level, what) = if endpoint.dial.is_some() {
            endpoint.last_failure = failures;
            (Level::Debug, "cannot connect")
        } else if endpoint.retire_at() <= self.now {
            (Level::Debug, "connection closed")
        } else {
            self.troubles += 1;
            (Level::Info, "connection lost")
        };
        let conn = endpoint.disconnect(reason, jitter, self.now);
        let address = endpoint.address.clone();
        let message = format!("{address}: {what}: {}", endpoint.state());
        self.log(level, message);
        self.effects.push(Effect::Reset(id));
        for request in conn.into_iter().flat_map(|conn| conn.pending()) {
            if let Some(owner) = request.owner {
                self.notify(owner, Event::Dropped(&request, &address));
            }
        }
        if self.pool.regular().all(|endpoint| endpoint.last_failure > 0) {
            self.finish_connecting();
        }
        // An acquire may have to fail now. The other operations retry on their timers.
        self.resume_awaiting_connection(|owner| matches!(owner, Owner::Acquire(_)));
        self.resume_awaiting_places();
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
                !self.tokens.contains(token)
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

    fn welcomed(&mut self, id: ConnId, reply: &Reply<'_>) -> Result<(), String> {
        let conn = self.pool.open(id);
        conn.profiles = match reply {
            Reply::Welcome(profiles) => *profiles,
            _ if conn.live => conn.profiles, // The earlier hello stays in force (SPEC.md 10.4).
            Reply::Refused(Refusal { code: b"unknown-op", .. }) => Profiles::default(),
            Reply::Refused(refusal) => {
                if let Some(endpoint) = self.pool.endpoint(id) {
                    endpoint.refusal = Some(refusal.code.escape_ascii().to_string());
                }
                return Err(format!("hello refused: {refusal}"));
            }
            _ => return Err("the server redirected a hello".into()),
        };
        if mem::replace(&mut conn.live, true) {
            self.resume_awaiting_connection(|_| true);
            return Ok(());
        }
        let can_keep = conn.profiles.keep;
        self.pool.successes += 1;
        let successes = self.pool.successes;
        let endpoint = self.pool.endpoint(id).expect("an open connection has an endpoint");
        let (was_down, lost_at) = (endpoint.failed_dials > 0, endpoint.lost_at.take());
        endpoint.connected();
        endpoint.last_success = successes;
        if endpoint.further {
            return Ok(());
        }
        if self.settings.is_tied && (was_down || lost_at.is_some() || !endpoint.listed) {
            let (address, listed) = (endpoint.address.clone(), endpoint.listed);
            self.effects.push(Effect::Reached { address, listed });
        }
        if let Some(lost_at) = lost_at.filter(|_| self.settings.has_hook) {
            let event = crate::Event::new(EventKind::Reconnect, self.now - lost_at);
            self.events.push(crate::Event { address: Some(endpoint.address.to_string()), ..event });
        }
        self.finish_connecting();
        if was_down {
            let owed = self.deliveries.iter().filter(|(_, delivery)| delivery.is_owed());
            self.awaiting_connection.extend(owed.map(|(&id, _)| Owner::Delivery(id)));
        }
        self.resume_awaiting_connection(|_| true);
        // A single address has two connections, and either may be the first to come back.
        let regular = self.pool.siblings(id).filter(|sibling| !sibling.further);
        let last_loss = regular.filter_map(|sibling| sibling.lost_at).chain(lost_at).max();
        if let Some(lost_at) = last_loss.filter(|_| can_keep) {
            for id in sorted_ids(&self.grants) {
                self.update(id, |grant: &mut Grant, machine| grant.verify(lost_at, machine));
            }
        }
        Ok(())
    }

    /// Returns the target of a redirect, unless the client refuses to follow it.
    pub(super) fn follow(&mut self, from: ConnId, to: &Address) -> Option<Address> {
        self.troubles += 1;
        let Err(reason) = self.pool.follow(from, to, self.now) else { return Some(to.clone()) };
        let sender = self.pool.endpoint(from)?;
        if sender.refused_redirect.replace(to.clone()).as_ref() != Some(to) {
            let message = format!("{}: redirect to {to} refused: {reason}", sender.address);
            self.log(Level::Warn, message);
        }
        None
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

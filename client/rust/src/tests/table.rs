//! A model of a server's lock table: queues, leases, nonces and the order of answers, values,
//! records and watchers. A key that has no plain holder grants any number of permits.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use tokio::time::Instant;

use super::HOUR;

struct Holder {
    nonce: String,
    token: u64,
    until: Instant,
    /// As on the wire, with the space before it.
    value: String,
    is_record: bool,
}

enum Outcome {
    Granted { token: u64, until: Instant },
    TimedOut,
    Moved(u16),
    Refused(&'static str),
}

/// An acquire that is not answered yet.
struct Waiter {
    conn: usize,
    nonce: String,
    value: String,
    lease: Duration,
    limit: Option<Instant>,
    outcome: Option<Outcome>,
}

#[derive(Default)]
struct Key {
    holder: Option<Holder>,
    waiters: Vec<Waiter>,
    /// The connection, the token and the limit of each `W`.
    watchers: Vec<(usize, u64, Instant)>,
    spent: HashSet<String>,
}

#[derive(Default)]
pub struct Table {
    keys: BTreeMap<String, Key>,
    /// The tokens of permits, which never expire.
    permits: HashSet<String>,
    last_token: u64,
    last_nonce: u64,
    /// No renewal reaches beyond this, as under an account's `max-hold`.
    pub keeps_until: Option<Instant>,
    pub max_lease: Option<Duration>,
    pub max_record: Option<Duration>,
    /// Lines to send, each with its connection.
    pub answers: Vec<(usize, String)>,
}

impl Table {
    pub fn holder(&self, key: &str) -> Option<u64> {
        let holder = self.keys.get(key)?.holder.as_ref()?;
        (Instant::now() < holder.until).then_some(holder.token)
    }

    pub fn is_empty(&self) -> bool {
        self.keys.values().all(|key| key.holder.is_none() && key.waiters.is_empty())
    }

    pub fn break_lock(&mut self, key: &str) {
        self.keys.get_mut(key).unwrap().end_grant_if(|_| true);
        self.tick();
    }

    /// Extends all leases, as an outage does.
    pub fn stretch(&mut self, by: Duration) {
        self.keys
            .values_mut()
            .flat_map(|key| &mut key.holder)
            .for_each(|holder| holder.until += by);
    }

    pub fn redirect_waiters(&mut self, server: u16) {
        for (name, key) in &mut self.keys {
            let moved = |(conn, _, _)| (conn, format!("M W {name} server:{server}"));
            self.answers.extend(key.watchers.drain(..).map(moved));
        }
        for waiter in self.keys.values_mut().flat_map(|key| &mut key.waiters) {
            waiter.outcome.get_or_insert(Outcome::Moved(server));
        }
        self.tick();
    }

    pub fn disconnect(&mut self, conn: usize) {
        for key in self.keys.values_mut() {
            key.waiters.retain(|waiter| waiter.conn != conn);
            key.watchers.retain(|watcher| watcher.0 != conn);
        }
    }

    pub fn request(&mut self, conn: usize, fields: &[&str]) {
        let (op, name) = (fields[0], fields[1]);
        let is_holder =
            self.holder(name).is_some_and(|token| fields.get(2) == Some(&&*token.to_string()));
        let key = self.keys.entry(name.into()).or_default();
        let (value, fields) = match fields.split_last() {
            Some((last, rest)) if last.starts_with('=') => (format!(" {last}"), rest),
            _ => (String::new(), fields),
        };
        let max_lease = self.max_lease.unwrap_or(Duration::MAX);
        let granted = |lease| parse_lease(lease).min(max_lease);
        match *fields {
            ["A", _, _, lease, _, _share] if key.holder.is_none() => {
                self.last_token += 1;
                self.permits.insert(self.last_token.to_string());
                let lease = granted(lease).as_secs();
                self.answers.push((conn, format!("A {name} {} {lease}", self.last_token)));
            }
            ["R" | "K", _, token, ..] if self.permits.contains(token) => {
                self.answers.push((conn, fields.join(" ")));
            }
            ["A", _, wait, lease, nonce, ..] => {
                key.acquire(conn, wait, granted(lease), nonce, value)
            }
            ["A", _, wait, lease] => {
                self.last_nonce += 1;
                key.acquire(conn, wait, granted(lease), &self.last_nonce.to_string(), value);
            }
            ["W", _] => key.watchers.push((conn, 0, Instant::now())),
            ["W", _, token, wait] => {
                key.watchers.push((
                    conn,
                    token.parse().unwrap(),
                    Instant::now() + parse_seconds(wait),
                ));
            }
            ["C", _, nonce] => {
                key.end_grant_if(|holder| holder.nonce == nonce && !holder.is_record);
                key.end_wait(nonce, Outcome::TimedOut);
                key.spent.insert(nonce.into());
                self.answers.push((conn, fields.join(" ")));
            }
            _ if !is_holder => self.answers.push((conn, format!("E {op} {name} not-held"))),
            ["R", _, _] => {
                key.end_grant_if(|_| true);
                self.answers.push((conn, fields.join(" ")));
            }
            ["F", _, token, lease] => {
                let holder = key.holder.as_mut().unwrap();
                (holder.value, holder.is_record) = (value, true);
                let lease = parse_lease(lease).min(self.max_record.unwrap_or(Duration::MAX));
                holder.until = Instant::now() + lease;
                self.answers.push((conn, format!("F {name} {token} {:.3}", lease.as_secs_f64())));
            }
            ["K", ..] if key.holder.as_ref().unwrap().is_record => {
                self.answers.push((conn, format!("E K {name} not-held")));
            }
            ["K", _, token, lease] => {
                let lease = granted(lease);
                let lease = self.keeps_until.map_or(lease, |end| lease.min(end - Instant::now()));
                key.holder.as_mut().unwrap().until = Instant::now() + lease;
                self.answers.push((conn, format!("K {name} {token} {:.3}", lease.as_secs_f64())));
            }
            _ => panic!("malformed request: {fields:?}"),
        }
        key.advance(&mut self.last_token);
        key.answer(name, &mut self.answers);
    }

    /// Returns when the next lease or wait ends.
    pub fn due(&self) -> Option<Instant> {
        let leases = self.keys.values().filter_map(|key| key.holder.as_ref()).map(|h| h.until);
        let waiters = self.keys.values().flat_map(|key| &key.waiters);
        let watchers = self.keys.values().flat_map(|key| &key.watchers).map(|watcher| watcher.2);
        leases.chain(watchers).chain(waiters.filter_map(|waiter| waiter.limit)).min()
    }

    pub fn tick(&mut self) {
        for (name, key) in &mut self.keys {
            key.advance(&mut self.last_token);
            key.answer(name, &mut self.answers);
        }
    }
}

impl Key {
    fn acquire(&mut self, conn: usize, wait: &str, lease: Duration, nonce: &str, value: String) {
        self.end_wait(nonce, Outcome::Refused("superseded"));
        let outcome = match self.holder.as_ref().filter(|holder| holder.nonce == nonce) {
            Some(&Holder { token, until, .. }) => Some(Outcome::Granted { token, until }),
            None => self.spent.contains(nonce).then_some(Outcome::Refused("spent")),
        };
        let limit = (wait != "0").then(|| Instant::now() + parse_seconds(wait));
        self.waiters.push(Waiter { conn, nonce: nonce.into(), value, lease, limit, outcome });
    }

    fn end_wait(&mut self, nonce: &str, outcome: Outcome) {
        if let Some(old) = self.waiters.iter_mut().find(|w| w.outcome.is_none() && w.nonce == nonce)
        {
            old.outcome = Some(outcome);
        }
    }

    fn end_grant_if(&mut self, ends: impl FnOnce(&mut Holder) -> bool) {
        self.spent.extend(self.holder.take_if(ends).map(|holder| holder.nonce));
    }

    fn advance(&mut self, last_token: &mut u64) {
        let now = Instant::now();
        self.end_grant_if(|holder| holder.until <= now);
        for waiter in self.waiters.iter_mut().filter(|waiter| waiter.outcome.is_none()) {
            if self.holder.is_none() {
                *last_token += 1;
                let (token, until) = (*last_token, now + waiter.lease);
                let (nonce, value) = (waiter.nonce.clone(), waiter.value.clone());
                self.holder = Some(Holder { nonce, token, until, value, is_record: false });
                waiter.outcome = Some(Outcome::Granted { token, until });
            } else if waiter.limit.is_some_and(|limit| limit <= now) {
                self.spent.insert(waiter.nonce.clone());
                waiter.outcome = Some(Outcome::TimedOut);
            }
        }
    }

    /// Answers in the order of each connection's requests (SPEC.md 3.3).
    fn answer(&mut self, name: &str, answers: &mut Vec<(usize, String)>) {
        let (now, token) = (Instant::now(), self.holder.as_ref().map_or(0, |holder| holder.token));
        let due = self.watchers.iter().filter(|watcher| watcher.1 != token || watcher.2 <= now);
        let due: Vec<_> = due.map(|watcher| watcher.0).collect();
        for (conn, ..) in self.watchers.extract_if(.., |watcher| due.contains(&watcher.0)) {
            let line = self.holder.as_ref().map(|Holder { until, value, .. }| {
                format!("W {name} {token} {:.3} 1{value}", (*until - now).as_secs_f64())
            });
            answers.push((conn, line.unwrap_or(format!("E W {name} not-held"))));
        }
        let mut blocked = Vec::new();
        self.waiters.retain(|waiter| {
            let line = match waiter.outcome {
                _ if blocked.contains(&waiter.conn) => return true,
                None => {
                    blocked.push(waiter.conn);
                    return true;
                }
                Some(Outcome::Granted { token, until }) => {
                    format!("A {name} {token} {:.3}", (until - Instant::now()).as_secs_f64())
                }
                Some(Outcome::Moved(server)) => format!("M A {name} server:{server}"),
                Some(Outcome::TimedOut) => format!("T {name}"),
                Some(Outcome::Refused(code)) => format!("E A {name} {code}"),
            };
            answers.push((waiter.conn, line));
            false
        });
    }
}

fn parse_seconds(field: &str) -> Duration {
    Duration::from_millis((field.parse::<f64>().unwrap().max(0.0) * 1000.0).round() as u64)
}

fn parse_lease(field: &str) -> Duration {
    parse_seconds(if field == "0" { "30" } else { field }).min(HOUR)
}

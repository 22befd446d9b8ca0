//! The order of this client's calls for each key (SPEC.md 13.17).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::Id;
use super::conn::{ConnId, Position};

const MAX_SPARE: usize = 64;

/// Where an acquire is.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    Unsent,
    Sent(Position),
    /// The acquire does not wait for the key any more.
    Gone,
}

/// The calls for one key. Ids grow, so a smaller one is an earlier call.
#[derive(Default)]
pub(super) struct Calls {
    unsent: BTreeSet<Id>,
    sent: BTreeMap<Id, Position>,
    /// The sent acquires that are not known to have reached the queue.
    unproven: BTreeSet<(ConnId, Id)>,
    /// This connection has declined a barrier, and no acquire was sent since.
    pub declined: Option<ConnId>,
    /// The deliveries under way: the cancels, and then the releases.
    deliveries: BTreeSet<(bool, Id)>,
}

impl Calls {
    /// Whether an earlier call has no request out.
    pub fn holds_back(&self, id: Id) -> bool {
        self.unsent.first().is_some_and(|&first| first < id)
    }

    /// Returns the connection of the youngest earlier acquire.
    pub fn ahead_of(&self, id: Id) -> Option<ConnId> {
        self.sent.range(..id).next_back().map(|(_, position)| position.conn)
    }

    /// Returns a connection on which an earlier acquire could be overtaken by one on `target`.
    pub fn overtaken(&self, id: Id, target: Option<ConnId>) -> Option<ConnId> {
        let mut next = self.unproven.first();
        while let Some(&(conn, oldest)) = next {
            if oldest < id && Some(conn) != target {
                return Some(conn);
            }
            next = self.unproven.range((conn, Id(u64::MAX))..).next();
        }
        None
    }

    /// Returns the youngest release that is under way, or else the youngest cancel.
    pub fn delivery(&self) -> Option<Id> {
        self.deliveries.last().map(|&(_, id)| id)
    }

    pub fn is_releasing(&self) -> bool {
        self.deliveries.last().is_some_and(|&(is_release, _)| is_release)
    }

    pub fn deliveries(&self) -> impl Iterator<Item = Id> {
        self.deliveries.iter().map(|&(_, id)| id)
    }

    pub fn releases_before(&self, id: Id) -> impl Iterator<Item = Id> {
        self.deliveries.range((true, Id(0))..(true, id)).map(|&(_, id)| id)
    }

    pub fn acquires_after(&self, id: Id) -> impl Iterator<Item = Id> {
        self.unsent.range(id..).chain(self.sent.range(id..).map(|(id, _)| id)).copied()
    }

    pub fn has_acquires(&self) -> bool {
        !self.unsent.is_empty() || !self.sent.is_empty()
    }

    fn is_empty(&self) -> bool {
        !self.has_acquires() && self.deliveries.is_empty()
    }
}

#[derive(Default)]
pub(super) struct Order {
    pub keys: HashMap<Arc<str>, Calls>,
    /// How many acquires have no request out.
    pub unsent: usize,
    /// Acquires whose turn may have come.
    pub ready: BTreeSet<Id>,
    /// Empty entries, whose sets keep their memory for the next key.
    spare: Vec<Calls>,
}

impl Order {
    pub fn moved(&mut self, key: &Arc<str>, id: Id, from: Place, to: Place) {
        let calls = self
            .keys
            .entry(Arc::clone(key))
            .or_insert_with(|| self.spare.pop().unwrap_or_default());
        match from {
            Place::Unsent => self.unsent -= usize::from(calls.unsent.remove(&id)),
            Place::Sent(position) => {
                calls.sent.remove(&id);
                calls.unproven.remove(&(position.conn, id));
            }
            Place::Gone => {}
        }
        match to {
            Place::Unsent => self.unsent += usize::from(calls.unsent.insert(id)),
            Place::Sent(position) => {
                calls.sent.insert(id, position);
                calls.unproven.insert((position.conn, id));
                calls.declined = None;
            }
            Place::Gone => {}
        }
        self.ready.extend(calls.unsent.first().filter(|&&first| first > id));
        if calls.is_empty() {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: &str) {
        let calls = self.keys.remove(key);
        if self.spare.len() < MAX_SPARE {
            self.spare.extend(calls.map(|calls| Calls { declined: None, ..calls }));
        }
    }

    pub fn barrier_answered(&mut self, key: &str, barrier: Position, is_served: bool) {
        let Some(Calls { unsent, sent, unproven, declined, .. }) = self.keys.get_mut(key) else {
            return;
        };
        if is_served {
            unproven.retain(|(conn, id)| *conn != barrier.conn || sent[id].index > barrier.index);
        } else {
            *declined = Some(barrier.conn);
        }
        self.ready.extend(unsent.first());
    }

    pub fn delivery_began(&mut self, key: &Arc<str>, id: Id, is_release: bool) {
        self.keys
            .entry(Arc::clone(key))
            .or_insert_with(|| self.spare.pop().unwrap_or_default())
            .deliveries
            .insert((is_release, id));
    }

    pub fn delivery_ended(&mut self, key: &str, id: Id, is_release: bool) {
        let Some(calls) = self.keys.get_mut(key) else { return };
        calls.deliveries.remove(&(is_release, id));
        self.ready.extend(calls.unsent.first());
        if calls.is_empty() {
            self.remove(key);
        }
    }
}

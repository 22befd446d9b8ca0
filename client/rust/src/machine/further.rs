//! Further connections to an address whose own is full (SPEC.md 13.16).

use super::conn::{Conn, ConnId};
use super::endpoint::Endpoint;
use super::pool::Pool;
use super::{Event, Machine, Time};

impl Pool {
    /// Sees to it that `wanted` further connections to the server of `id` are on their way. Fails
    /// with the reason if the last has failed after the count of failures was `since`.
    pub fn extend(
        &mut self,
        id: ConnId,
        wanted: usize,
        since: u64,
        now: Time,
    ) -> Result<(), String> {
        let further = || self.siblings(id).filter(|endpoint| endpoint.further);
        let coming = further().filter(|endpoint| endpoint.is_coming()).count();
        if let Some(failed) = further().find(|e| e.failed_dials > 0 && e.last_failure > since) {
            let reason = || format!("{}: {}", failed.address, failed.state());
            return if coming > 0 { Ok(()) } else { Err(reason()) };
        }
        for _ in coming..wanted {
            let new = self.endpoint(id).expect("an open connection has an endpoint").sibling();
            let is_down = |e: &&mut Endpoint| e.further && e.id().is_none() && !e.is_coming();
            match self.endpoints.iter_mut().filter(is_down).find(|e| e.address == new.address) {
                Some(down) => down.demand(now),
                None => self.endpoints.push(new),
            }
        }
        Ok(())
    }

    /// Returns a further connection, if it is usable and has not redirected.
    pub fn further(&self, id: ConnId) -> Option<&Conn> {
        let further = self.endpoints.iter().filter(|e| e.further && !e.spare);
        further.filter_map(Endpoint::usable).find(|conn| conn.id == id)
    }
}

impl Machine {
    /// Resumes operations until one has to wait for a further connection again.
    pub(super) fn resume_awaiting_further(&mut self) {
        while let Some(owner) = self.awaiting_further.pop_first() {
            self.notify(owner, Event::Resume);
            if self.awaiting_further.contains(&owner) {
                break;
            }
        }
    }
}

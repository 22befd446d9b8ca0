//! The answer to a hello, which makes a connection live (SPEC.md 13.2).

use super::conn::ConnId;
use super::grant::Grant;
use super::wire::{Profiles, Refusal, Reply};
use super::{Effect, Machine, Owner, sorted_ids};
use crate::EventKind;

impl Machine {
    pub(super) fn welcomed(&mut self, id: ConnId, reply: &Reply<'_>) -> Result<(), String> {
        let conn = self.pool.open(id);
        if let Reply::Welcome(node, _) = reply {
            conn.node = Some(node.clone());
        }
        conn.profiles = match reply {
            Reply::Welcome(_, profiles) => *profiles,
            Reply::Refused(Refusal { code: b"unknown-op", .. }) => Profiles::default(),
            Reply::Refused(refusal) => {
                if let Some(endpoint) = self.pool.endpoint(id) {
                    endpoint.refusal = Some(refusal.code.escape_ascii().to_string());
                }
                return Err(format!("hello refused: {refusal}"));
            }
            _ => return Err("the server redirected a hello".into()),
        };
        conn.live = true;
        let can_keep = conn.profiles.keep;
        self.pool.successes += 1;
        let successes = self.pool.successes;
        let endpoint = self.pool.endpoint(id).expect("an open connection has an endpoint");
        let (was_down, lost_at) = (endpoint.failed_dials > 0, endpoint.lost_at.take());
        let former_peer = endpoint.last_peer;
        endpoint.connected();
        endpoint.last_success = successes;
        if endpoint.further {
            return Ok(());
        }
        if self.settings.is_tied && (was_down || lost_at.is_some() || !endpoint.listed) {
            let (address, listed) = (endpoint.address.clone(), endpoint.listed);
            if lost_at.is_some() && former_peer != endpoint.last_peer {
                // Its lifeline may lead to another node now.
                self.effects.push(Effect::Retired(address.clone()));
            }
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
}

//! Deletes allocations whose credentials have been revoked and closes their TCP or TLS connections.

use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::PresenceId;

use crate::credentials::{Secret, Secrets};
use crate::holder::Holder;
use crate::relay::allocation::Allocation;
use crate::relay::table::{AllocationTable, Order};
use crate::server::StunServer;
use crate::users::Users;

/// The presences of removed nodes that are remembered. Each Allocate of a node searches them.
const MAX_REMOVED: usize = 1_024;

impl StunServer {
    /// Replaces the secrets of applications that generate their own credentials, and deletes the
    /// allocations that depend on a removed one. These secrets cannot authenticate a node.
    pub fn set_application_secrets(&mut self, secrets: Vec<Secret>) {
        self.auth.set_application_secrets(secrets);
        self.revoke_removed_secrets();
    }

    /// Replaces the server's own secrets.
    pub(crate) fn set_secrets(&mut self, secrets: Secrets) {
        self.auth.set_secrets(secrets);
        self.revoke_removed_secrets();
    }

    fn revoke_removed_secrets(&mut self) {
        let secrets = self.auth.all_secrets();
        self.revoke(|allocation| allocation.credential.secret().is_some_and(|secret| !secrets.holds(secret)));
        self.guests.0.retain(|guest, _| secrets.holds(*guest));
        self.refusals.retain_guests(|guest| secrets.holds(guest));
        if let Some(relay) = &mut self.relay {
            relay.drops.retain_guests(|guest| secrets.holds(guest));
            relay.ledger.0.retain(|guest, _| guest.is_none_or(|guest| secrets.holds(guest)));
        }
    }

    /// Accepts only these static users, with these passwords, from now on.
    pub(crate) fn set_users(&mut self, users: &Users) {
        let former = self.auth.replace_users(users.clone());
        self.revoke(|Allocation { credential, .. }| {
            let key = |users: &Users| users.by_name(credential.user()).map(|user| user.keys().sha256);
            credential.secret().is_none() && key(users) != key(&former)
        });
    }

    /// Ends the allocations whose credentials are revoked, or whose users have used up their quota.
    pub(crate) fn enforce_restrictions(&mut self, now: Instant) {
        let Some(unix_s) = self.unix_s(now) else { return };
        let restrictions = Arc::clone(&self.restrictions);
        let guests = self.guests.clone();
        self.revoke(|Allocation { credential, .. }| {
            restrictions.refusal(credential, unix_s).or(guests.refusal(credential, unix_s)).is_some()
        });
    }

    /// Relays nothing for this presence from now on.
    pub(crate) fn remove_node(&mut self, node: PresenceId) {
        let Some(relay) = &mut self.relay else { return };
        if relay.removed.len() >= MAX_REMOVED {
            relay.removed.pop_front();
        }
        relay.removed.push_back(node);
        self.revoke(|allocation| allocation.holder == Holder::Node(node));
    }

    fn revoke(&mut self, is_revoked: impl Fn(&Allocation) -> bool) {
        let Some(relay) = &mut self.relay else { return };
        let keys: Vec<_> =
            relay.slab.iter().filter(|(_, allocation)| is_revoked(allocation)).map(|(key, _)| key).collect();
        for key in keys {
            let Some(allocation) = relay.remove(key) else { continue };
            self.counters.relay.ended += 1;
            if allocation.transport.is_stream() {
                relay.order(Order::CloseStream(allocation.tuple));
            }
        }
    }
}

impl AllocationTable {
    pub(super) fn is_removed(&self, holder: Holder) -> bool {
        matches!(holder, Holder::Node(node) if self.removed.contains(&node))
    }
}

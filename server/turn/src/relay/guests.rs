//! Multi-tenancy support, which lets other services (*guests*) share this relay.
//!
//! Each guest has its own secret ([`crate::Secret::for_guest`]). Its allocations, byte counts and
//! restrictions are tracked separately from those of other guests and of the service that owns the
//! relay.

use std::sync::Arc;
use std::time::Instant;

use crate::credentials::SecretId;
use crate::relay::AllocationId;
use crate::restrictions::Restrictions;
use crate::server::StunServer;

/// How much a relay is used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// The current allocations.
    pub allocations: u32,
    /// Those of them that are idle. The relay evicts these for new ones, once they are old enough.
    pub idle_allocations: u32,
    /// In a guest's load: the allocations of all others that are not idle.
    pub other_allocations: u32,
    /// The limit of allocations for all shards together, by the quota and the ports; 0 if the relay is off or drains.
    pub limit: u32,
    /// Payload bytes in both directions since the start.
    pub relayed_bytes: u64,
}

impl StunServer {
    /// The guest whose credential an allocation has.
    #[must_use]
    pub fn guest_of(&self, id: AllocationId) -> Option<SecretId> {
        self.relay.as_ref()?.slab.get(id.key())?.credential.guest()
    }

    /// Replaces the restrictions of a guest's users, which name a user by the part before its first slash. Before the first call only
    /// the guest's nodes are served, so a restart brings no revoked credential back.
    pub fn restrict_guest(&mut self, now: Instant, guest: SecretId, restrictions: Arc<Restrictions>) {
        self.guests.0.insert(guest, restrictions);
        self.enforce_restrictions(now);
    }

    /// The load of this shard: all of it, or that of one guest.
    #[must_use]
    pub fn load(&self, guest: Option<SecretId>) -> Load {
        let Some(relay) = &self.relay else { return Load::default() };
        let limit = relay.limits.allocations.min(relay.ports.range_len());
        let mut load = Load { limit, ..Load::default() };
        load.relayed_bytes = relay.ledger.0.get(&guest).map_or(0, |sums| sums.total);
        for (_, allocation) in relay.slab.iter() {
            if guest.is_none() || allocation.credential.guest() == guest {
                load.allocations += 1;
                load.idle_allocations += u32::from(allocation.is_evictable());
                load.relayed_bytes += allocation.unreported_bytes().iter().sum::<u64>();
            } else {
                load.other_allocations += u32::from(!allocation.is_evictable());
            }
        }
        if guest.is_none() {
            load.relayed_bytes = self.counters.relay.to_peer.bytes + self.counters.relay.to_client.bytes;
        }
        load
    }
}

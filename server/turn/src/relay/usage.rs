//! Totals the relayed bytes per user.
//!
//! The totals are read from each allocation's existing counters, so they add no per-packet cost.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::credentials::SecretId;
use crate::relay::allocation::Allocation;
use crate::server::StunServer;

/// The most users whose ended allocations are remembered until the shell asks.
const MAX_USERS: usize = 1 << 16;

/// Payload bytes by user: those to peers, then those to the client.
pub type Usage = BTreeMap<String, [u64; 2]>;

/// The reported bytes of each guest, and under `None` those of the relay's own service.
#[derive(Default)]
pub(super) struct Ledger(pub(super) BTreeMap<Option<SecretId>, Sums>);

#[derive(Default)]
pub(super) struct Sums {
    /// The bytes that the shell has not taken yet.
    by_user: Usage,
    /// All bytes since the start.
    pub(super) total: u64,
}

impl StunServer {
    /// Returns the bytes that were relayed since the last call, except for guests and usernames
    /// without a user. A node is reported as its [`crate::node_user`].
    #[must_use = "the returned byte counts are not reported again"]
    pub fn take_usage(&mut self, now: Instant) -> Usage {
        self.take_usage_of(now, None)
    }

    /// Like [`Self::take_usage`], for the users of a guest if one is given.
    #[must_use = "the returned byte counts are not reported again"]
    pub fn take_usage_of(&mut self, now: Instant, guest: Option<SecretId>) -> Usage {
        // An allocation misses new restrictions while it moves between shards.
        self.enforce_restrictions(now);
        let Some(relay) = &mut self.relay else { return Usage::new() };
        let sums = relay.ledger.0.entry(guest).or_default();
        let keys: Vec<_> = relay.slab.iter().map(|(key, _)| key).collect();
        for key in keys {
            if let Some(allocation) = relay.slab.get_mut(key)
                && allocation.credential.guest() == guest
            {
                allocation.report(sums);
            }
        }
        std::mem::take(&mut sums.by_user)
    }
}

impl Allocation {
    pub(super) const fn unreported_bytes(&self) -> [u64; 2] {
        [self.to_peer.bytes - self.reported_bytes[0], self.to_client.bytes - self.reported_bytes[1]]
    }

    /// Adds the bytes that are not reported yet to the sums.
    fn report(&mut self, sums: &mut Sums) {
        let [to_peer, to_client] = self.unreported_bytes();
        self.reported_bytes = [self.to_peer.bytes, self.to_client.bytes];
        sums.total += to_peer + to_client;
        if to_peer + to_client > 0
            && let Some(user) = self.credential.named_user()
        {
            let of_user = sums.by_user.entry(user.to_owned()).or_default();
            of_user[0] += to_peer;
            of_user[1] += to_client;
        }
    }

    /// Reports the last bytes of an allocation that leaves its shard, if there is room.
    pub(super) fn report_last(&mut self, ledger: &mut Ledger) {
        let sums = ledger.0.entry(self.credential.guest()).or_default();
        if sums.by_user.len() < MAX_USERS {
            self.report(sums);
        }
    }
}

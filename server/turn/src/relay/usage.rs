//! Sums relayed bytes by user. The sums are read from the counters that each allocation has anyway, so a packet costs nothing more.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::relay::allocation::Allocation;
use crate::server::StunServer;

/// The most users whose ended allocations are remembered until the shell asks.
const MAX_USERS: usize = 1 << 16;

/// Payload bytes by user: those to peers, then those to the client.
pub type Usage = BTreeMap<String, [u64; 2]>;

impl StunServer {
    /// Returns the bytes that were relayed since the last call, except for nodes and for usernames without a user.
    #[must_use = "the bytes are reported only once"]
    pub fn take_usage(&mut self, now: Instant) -> Usage {
        // An allocation misses new restrictions while it moves between shards.
        self.enforce_restrictions(now);
        let Some(relay) = &mut self.relay else { return Usage::new() };
        let mut usage = std::mem::take(&mut relay.usage_of_ended);
        let keys: Vec<_> = relay.slab.iter().map(|(key, _)| key).collect();
        for key in keys {
            if let Some(allocation) = relay.slab.get_mut(key) {
                allocation.report(&mut usage);
            }
        }
        usage
    }
}

impl Allocation {
    /// Adds the bytes that are not reported yet to the user's sums.
    fn report(&mut self, usage: &mut Usage) {
        let bytes = [self.to_peer.bytes, self.to_client.bytes];
        let before = std::mem::replace(&mut self.reported_bytes, bytes);
        if bytes != before
            && let Some(user) = self.credential.account()
        {
            let sums = usage.entry(user.to_owned()).or_default();
            sums[0] += bytes[0] - before[0];
            sums[1] += bytes[1] - before[1];
        }
    }

    /// Reports the last bytes of an allocation that leaves its shard, if there is room.
    pub(super) fn report_last(&mut self, usage: &mut Usage) {
        if usage.len() < MAX_USERS {
            self.report(usage);
        }
    }
}

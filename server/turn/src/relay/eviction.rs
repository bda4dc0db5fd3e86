//! Evicts idle node allocations when the server runs out of ports, file descriptors or allocation
//! quota.
//!
//! Evicting them is safe: a node creates its allocation ahead of time, before it has any peers, and
//! simply creates a new one if the old one is gone. Other clients keep their allocations for the
//! granted lifetime, as RFC 8656 requires.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::holder::Holder;
use crate::relay::allocation::Allocation;
use crate::relay::quota::{Quota, QuotaShare};
use crate::relay::shard_messages::{Message, ShardMessage};
use crate::relay::slab::Key;
use crate::relay::table::{AllocationTable, Order};
use crate::relay::{AllocationId, Family, RelayLimits};
use crate::response::Request;
use crate::shared::ShardId;

/// A younger allocation may belong to a connect that has not installed its permission yet.
const MIN_AGE: Duration = Duration::from_secs(10);
/// The most idle allocations that are searched for a port of one address family.
const MAX_SEARCHED: usize = 256;
/// The most allocations beyond the server's quota, while other shards have yet to end the evicted ones.
const MAX_OVERDRAFT: u32 = 64;
/// A port is free only after the shell has closed its socket, so the next attempt must not be due in the same call.
const RETRY_DELAY: Duration = Duration::from_nanos(1);

/// The idle allocations of all shards, the oldest first, with the address families that they have ports of.
#[derive(Default)]
pub(super) struct IdleAllocations(Mutex<BTreeMap<(Instant, AllocationId), [bool; 2]>>);

impl IdleAllocations {
    fn pop_oldest(&self, now: Instant, family: Option<Family>) -> Option<AllocationId> {
        let mut idle = self.0.lock();
        let (&(created, id), _) = idle
            .iter()
            .take(MAX_SEARCHED)
            .take_while(|((created, _), _)| *created + MIN_AGE < now)
            .find(|(_, families)| family.is_none_or(|family| families[family.index()]))?;
        idle.remove(&(created, id));
        Some(id)
    }
}

impl AllocationTable {
    /// Records whether an allocation may be evicted.
    pub(super) fn update_idle(&self, key: Key) {
        let Some(allocation) = self.slab.get(key) else { return };
        if allocation.is_evictable() {
            let entry = (allocation.created, AllocationId::of(self.shard, key));
            self.idle.0.lock().insert(entry, allocation.sockets.map(|socket| socket.is_some()));
        } else {
            self.remove_idle(key, allocation);
        }
    }

    pub(super) fn remove_idle(&self, key: Key, allocation: &Allocation) {
        if allocation.holder != Holder::Other {
            self.idle.0.lock().remove(&(allocation.created, AllocationId::of(self.shard, key)));
        }
    }

    /// Counts a new allocation in the quotas. In a full server it replaces an idle one.
    pub(super) fn take_share(
        &mut self,
        request: &Request<'_>,
        holder: Holder,
        user: Option<&str>,
    ) -> Result<QuotaShare, Quota> {
        let mut limits = self.limits;
        if let (Holder::Node(_), Some(limit)) = (holder, self.node_limit) {
            limits.allocations = limit;
        }

        let now_ns = self.shared.nanos(request.now);
        match self.quotas.take(user, request.source, now_ns, &limits) {
            Err(Quota::Server) if self.evict_oldest(request.now, None, None) => {
                let allocations = limits.allocations.saturating_add(MAX_OVERDRAFT);
                self.quotas.take(user, request.source, now_ns, &RelayLimits { allocations, ..limits })
            }
            share => share,
        }
    }

    /// Evicts the oldest idle allocation with a port of `family`, and then resumes `waiting`. False if there is none.
    pub(super) fn evict_oldest(
        &mut self,
        now: Instant,
        family: Option<Family>,
        waiting: Option<Key>,
    ) -> bool {
        let Some(victim) = self.idle.pop_oldest(now, family) else { return false };
        if victim.shard() == self.shard {
            self.evict(now, victim.key(), self.shard, waiting);
        } else {
            let message = ShardMessage(Message::Evict { victim: victim.key(), by: self.shard, waiting });
            self.order(Order::ToShard { shard: victim.shard(), message });
        }
        true
    }

    /// Ends an allocation if it is still idle, and resumes the one that waits at the shard `by`.
    pub(super) fn evict(&mut self, now: Instant, victim: Key, by: ShardId, waiting: Option<Key>) {
        if self.slab.get(victim).is_some_and(Allocation::is_evictable) {
            self.remove(victim);
            self.uncounted_evictions += 1;
        }
        let Some(waiting) = waiting else { return };
        if by == self.shard {
            self.resume_opening(now, waiting);
        } else {
            self.order(Order::ToShard { shard: by, message: ShardMessage(Message::Evicted { waiting }) });
        }
    }

    pub(super) fn resume_opening(&mut self, now: Instant, key: Key) {
        self.set_due(key, now + RETRY_DELAY);
    }
}

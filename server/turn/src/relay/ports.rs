//! Maps the relay ports of one shard to their allocations.
//!
//! Each of these ports identifies one allocation. With [shared ports](super::shared_ports), they
//! are only used inside the server.

use std::net::SocketAddr;
use std::sync::Arc;

use rand_chacha::ChaCha20Rng;

use crate::relay::port_pool::{Parity, PortLease, PortPool};
use crate::relay::slab::{Key, Slab};
use crate::relay::{Family, RelayId, RelayIp};
use crate::shared::ShardId;

/// A relay port.
pub(crate) struct Port {
    pub(crate) lease: PortLease,
    /// The allocation that it belongs to. A reserved port belongs to none.
    pub(crate) owner: Option<Key>,
    /// The shell has opened its socket.
    pub(crate) is_open: bool,
}

/// Marks a port that this shard does not own. It is never a valid index: the slab has fewer than twice 65,536
/// slots.
const NOT_HERE: u32 = u32::MAX;

/// The relay ports of a shard.
pub(crate) struct Ports {
    shard: ShardId,
    pool: Arc<PortPool>,
    /// Maps each port of the range to its slab index, for each address family.
    by_port: [Box<[u32]>; 2],
    slab: Slab<Port>,
}

impl Ports {
    pub(crate) fn new(shard: ShardId, pool: Arc<PortPool>) -> Self {
        let by_port = Family::BOTH.map(|family| vec![NOT_HERE; pool.count(family)].into_boxed_slice());
        Self { shard, pool, by_port, slab: Slab::default() }
    }

    /// True if there are relayed addresses of this family.
    pub(crate) fn has(&self, family: Family) -> bool {
        !self.by_port[family.index()].is_empty()
    }

    /// The number of ports in the range. Both families have the same range.
    pub(crate) fn range_len(&self) -> u32 {
        self.by_port.iter().map(|ports| ports.len() as u32).max().unwrap_or(0)
    }

    /// Takes a free port of an address for an allocation, and the next one too if that is asked.
    pub(crate) fn take(
        &mut self,
        ip: RelayIp,
        parity: Parity,
        owner: Key,
        random: &mut ChaCha20Rng,
        now_ns: u64,
    ) -> Option<(RelayId, Option<RelayId>)> {
        let (first, next) = self.pool.take(ip, parity, self.shard, random, now_ns)?;
        let mut insert = |lease| self.insert(Port { lease, owner: Some(owner), is_open: false });
        Some((insert(first), next.map(insert)))
    }

    /// Adds a port that this shard has already.
    pub(crate) fn insert(&mut self, port: Port) -> RelayId {
        let (family, at) = (port.lease.family(), port.lease.index());
        let key = self.slab.insert(port);
        self.by_port[family.index()][at] = key.index;
        RelayId(key)
    }

    /// Removes a port. The shard has it as long as the lease is kept.
    pub(crate) fn remove(&mut self, id: RelayId) -> Option<PortLease> {
        let lease = self.slab.remove(id.0)?.lease;
        self.by_port[lease.family().index()][lease.index()] = NOT_HERE;
        Some(lease)
    }

    #[inline]
    pub(crate) fn get(&self, id: RelayId) -> Option<&Port> {
        self.slab.get(id.0)
    }

    pub(crate) fn get_mut(&mut self, id: RelayId) -> Option<&mut Port> {
        self.slab.get_mut(id.0)
    }

    /// The allocation of this shard that has this relayed address.
    pub(crate) fn owner_of(&self, relayed: SocketAddr) -> Option<Key> {
        let by_port = &self.by_port[Family::of(relayed.ip()).index()];
        let index = by_port.get(self.pool.index(relayed)?)?;
        self.slab.at(*index)?.owner
    }

    pub(crate) fn len(&self) -> usize {
        self.slab.len()
    }
}

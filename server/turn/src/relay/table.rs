//! The allocation table of one shard, with its timers and its queue of socket operations for the
//! I/O layer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashTable;
use meetpoint_proto::PresenceId;
use meetpoint_stun::Payload;

use crate::auth::Credential;
use crate::five_tuple::FiveTuple;
use crate::io::Output;
use crate::listeners::ListenerInfo;
use crate::refusals::RefusalRecorder;
use crate::relay::allocation::Allocation;
use crate::relay::eviction::IdleAllocations;
use crate::relay::hash::{self, ClientHasher};
use crate::relay::introductions::Introductions;
use crate::relay::offload::{Offload, OffloadId, Offloads};
use crate::relay::opening::Opening;
use crate::relay::peers::PeerRules;
use crate::relay::port_pool::PortLease;
use crate::relay::ports::Ports;
use crate::relay::quota::Quotas;
use crate::relay::rate::{Meters, Prepaid};
use crate::relay::shard_messages::ShardMessage;
use crate::relay::shared_ports::Router;
use crate::relay::slab::{Key, Slab};
use crate::relay::usage::Ledger;
use crate::relay::{
    Addresses, AllocationId, AllocationInfo, Draining, RelayConfig, RelayId, RelayLimits, RelayPolicy,
    SharedRelay,
};
use crate::shared::{ShardId, Shared};

/// A reserved port that waits for its client (RFC 8656, section 18.10).
pub(super) struct Reservation {
    pub(super) socket: RelayId,
    pub(super) user: Box<str>,
    pub(super) expires: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Allocation(Key),
    Reservation([u8; 8]),
}

/// The result of handling a timer.
pub(crate) enum Due {
    /// A permission, a channel or a reservation expired.
    Pruned,
    /// An allocation ended.
    Ended,
    /// An allocation ended before the Allocate got its response, so the client has to be told.
    Refused(Box<Allocation>),
    /// The next attempt to open sockets for this allocation is due.
    Open(Key),
}

/// A command for the shell about a relay socket, an offload or a client.
pub(super) enum Order {
    Open { id: RelayId, bind: SocketAddr },
    Close { id: RelayId, lease: PortLease },
    HandOver { id: RelayId, shard: ShardId, message: ShardMessage },
    StartOffload { id: OffloadId, offload: Box<Offload> },
    StopOffload { id: OffloadId },
    CloseStream(FiveTuple),
    Transmit { to: FiveTuple, payload: Box<Payload> },
    ToShard { shard: ShardId, message: ShardMessage },
}

/// The allocations of a shard.
pub(crate) struct AllocationTable {
    pub(super) shard: ShardId,
    pub(super) shared: Shared,
    pub(super) quotas: Arc<Quotas>,
    pub(super) idle: Arc<IdleAllocations>,
    /// Evictions that the counters do not include yet.
    pub(super) uncounted_evictions: u64,
    /// Can be changed while the server runs.
    pub(super) limits: RelayLimits,
    /// The limit on allocations that still applies to nodes while the server drains, if any.
    pub(super) node_limit: Option<u32>,
    pub(super) meters: Meters,
    pub(super) ports: Ports,
    pub(super) rules: PeerRules,
    /// Set if allocations share ports.
    pub(super) router: Option<Arc<Router>>,
    pub(super) main_listeners: [Option<ListenerInfo>; 2],
    pub(super) slab: Slab<Allocation>,
    pub(super) reservations: BTreeMap<[u8; 8], Reservation>,
    pub(super) supports_dont_fragment: bool,
    pub(super) introductions: Introductions,
    /// The presences of removed nodes, the oldest first.
    pub(super) removed: VecDeque<PresenceId>,
    pub(super) ledger: Ledger,
    pub(super) offloads: Offloads,
    /// Number of the last indication, from which its transaction id is made. Indications get no response, so their ids only
    /// have to differ.
    pub(super) indications: u64,
    /// The packets that were dropped because of a peer rule or a limit.
    pub(crate) drops: RefusalRecorder,
    /// The allocations' keys, hashed by 5-tuple. The 5-tuples themselves are stored only in the allocations.
    by_client: HashTable<Key>,
    hasher: ClientHasher,
    timers: BTreeSet<(Instant, Timer)>,
    /// Commands for the shell, in this order.
    orders: VecDeque<Order>,
    /// The port of the last order to close a socket. It becomes free when the shell asks for the next output: until then
    /// the socket can still be open, and the shell of another shard could not open its own.
    closing: Option<PortLease>,
}

impl AllocationTable {
    pub(crate) fn new(config: &RelayConfig, shared: &Shared, relay: &SharedRelay, shard: ShardId) -> Self {
        Self {
            shard,
            shared: shared.clone(),
            quotas: Arc::clone(&relay.quotas),
            idle: Arc::clone(&relay.idle),
            uncounted_evictions: 0,
            limits: *relay.quotas.limits(),
            node_limit: None,
            meters: Meters::new(relay.quotas.limits(), Prepaid::default()),
            ports: Ports::new(shard, Arc::clone(&relay.ports)),
            rules: relay.rules.clone(),
            router: relay.router.clone(),
            main_listeners: relay.main_listeners,
            slab: Slab::default(),
            reservations: BTreeMap::new(),
            supports_dont_fragment: config.dont_fragment,
            introductions: Introductions::default(),
            removed: VecDeque::new(),
            ledger: Ledger::default(),
            offloads: Offloads::new(config.max_offloads),
            indications: 0,
            drops: RefusalRecorder::default(),
            by_client: HashTable::new(),
            hasher: shared.client_hasher(),
            timers: BTreeSet::new(),
            orders: VecDeque::new(),
            closing: None,
        }
    }

    /// Uses this policy from now on. Nothing that was granted is taken back: a permission for a peer that is denied now is
    /// not renewed, and so ends within five minutes.
    pub(crate) fn set_policy(&mut self, policy: RelayPolicy) {
        let RelayPolicy { mut limits, allow, deny, draining } = policy;
        self.node_limit = (draining == Some(Draining::ExceptNodes)).then_some(limits.allocations);
        if draining.is_some() {
            // A limit of 0 means draining, and can't be configured: see `Quota::Draining`.
            limits.allocations = 0;
        }
        self.limits = limits;
        self.meters = Meters::new(&limits, self.meters.prepaid);
        self.rules.set_lists(allow, deny);
    }

    /// Makes new allocations at these addresses. Existing ones stay where they are.
    pub(crate) fn set_addresses(&mut self, addresses: &Addresses) {
        self.rules.set_addresses(addresses);
    }

    /// The shell's next command. The shell has carried out all earlier ones. Adds evicted allocations to `ended`.
    pub(crate) fn poll_order(&mut self, ended: &mut u64) -> Option<Output> {
        *ended += std::mem::take(&mut self.uncounted_evictions);
        self.closing = None;
        Some(match self.orders.pop_front()? {
            Order::Open { id, bind } => Output::OpenRelay { id, bind },
            Order::Close { id, lease } => {
                self.closing = Some(lease);
                Output::CloseRelay { id }
            }
            Order::HandOver { id, shard, message } => Output::HandOver { id, shard, message },
            Order::ToShard { shard, message } => Output::ToShard { shard, message },
            Order::StartOffload { id, offload } => Output::StartOffload { id, offload },
            Order::StopOffload { id } => Output::StopOffload { id },
            Order::Transmit { to: FiveTuple { listener, local, client }, payload } => {
                Output::Transmit { listener, local, to: client, payload: *payload }
            }
            Order::CloseStream(FiveTuple { listener, client, .. }) => {
                Output::CloseStream { listener, client }
            }
        })
    }

    pub(super) fn order(&mut self, order: Order) {
        self.orders.push_back(order);
    }

    pub(super) fn order_open(&mut self, id: RelayId) {
        if let Some(port) = self.ports.get(id) {
            self.orders.push_back(Order::Open { id, bind: port.lease.bind() });
        }
    }

    pub(super) fn close(&mut self, id: RelayId) {
        if let Some(lease) = self.ports.remove(id) {
            self.orders.push_back(Order::Close { id, lease });
        }
    }

    /// Gives a socket to the shard that has its port now.
    pub(super) fn hand_over(&mut self, id: RelayId, shard: ShardId, message: ShardMessage) {
        self.orders.push_back(Order::HandOver { id, shard, message });
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// The credential of the allocation at a 5-tuple, if there is one.
    pub(crate) fn credential_at(&self, tuple: &FiveTuple) -> Option<&Credential> {
        self.slab.get(self.find(tuple)?).map(|allocation| &allocation.credential)
    }

    /// An allocation's relayed addresses as peers know them, IPv4 first.
    pub(super) fn relayed_addresses(&self, allocation: &Allocation) -> [Option<SocketAddr>; 2] {
        allocation.sockets.map(|id| Some(self.ports.get(id?)?.lease.seen()))
    }

    /// True if the user has an allocation at any shard.
    pub(crate) fn has_allocation(&self, user: &str) -> bool {
        self.quotas.has_allocation(user)
    }

    #[inline]
    pub(super) fn find(&self, tuple: &FiveTuple) -> Option<Key> {
        let is_it = |key: &Key| self.slab.get(*key).is_some_and(|allocation| allocation.tuple == *tuple);
        self.by_client.find(self.hasher.hash(tuple), is_it).copied()
    }

    pub(super) fn insert(&mut self, allocation: Allocation) -> Key {
        let hash = self.hasher.hash(&allocation.tuple);
        let due = allocation.due;
        let key = self.slab.insert(allocation);
        self.by_client.insert_unique(hash, key, rehash(&self.slab, self.hasher));
        self.timers.insert((due, Timer::Allocation(key)));
        key
    }

    /// Moves an allocation to another 5-tuple.
    pub(super) fn relocate(&mut self, key: Key, tuple: FiveTuple) {
        self.stop_offloads(key);
        let Some(allocation) = self.slab.get(key) else { return };
        let hash = self.hasher.hash(&allocation.tuple);
        hash::remove(&mut self.by_client, hash, |known| *known == key, rehash(&self.slab, self.hasher));
        if let Some(allocation) = self.slab.get_mut(key) {
            allocation.tuple = tuple;
        }
        let hash = self.hasher.hash(&tuple);
        self.by_client.insert_unique(hash, key, rehash(&self.slab, self.hasher));
    }

    /// Removes an allocation, but none of its ports.
    fn take(&mut self, key: Key) -> Option<Allocation> {
        let mut allocation = self.slab.remove(key)?;
        self.remove_idle(key, &allocation);
        allocation.report_last(&mut self.ledger);
        self.stop_offloads(key);
        let hash = self.hasher.hash(&allocation.tuple);
        let rehash = rehash(&self.slab, self.hasher);
        hash::remove(&mut self.by_client, hash, |known| *known == key, rehash);
        self.timers.remove(&(allocation.due, Timer::Allocation(key)));
        Some(allocation)
    }

    /// Removes an allocation with its ports, whose sockets stay open.
    pub(super) fn detach(&mut self, key: Key) -> Option<(Allocation, Vec<(RelayId, PortLease)>)> {
        let mut allocation = self.take(key)?;
        let ids = std::mem::take(&mut allocation.sockets).into_iter().flatten();
        let ports = ids.filter_map(|id| Some((id, self.ports.remove(id)?))).collect();
        Some((allocation, ports))
    }

    /// Ends an allocation and gives back everything that it had, except a port that it reserved.
    pub(super) fn remove(&mut self, key: Key) -> Option<Allocation> {
        let allocation = self.take(key)?;
        let spare = match allocation.opening {
            Some(Opening::Sockets(opening)) => opening.spare,
            Some(Opening::Claim) | None => None,
        };
        for id in allocation.sockets.into_iter().chain([spare]).flatten() {
            self.close(id);
        }
        Some(allocation)
    }

    /// Sets the allocation's timer to when something of it expires next, and records whether it is idle.
    pub(super) fn reschedule(&mut self, key: Key) {
        self.update_idle(key);
        if let Some(due) = self.slab.get(key).map(Allocation::next_due) {
            self.set_due(key, due);
        }
    }

    /// Sets the allocation's timer.
    pub(super) fn set_due(&mut self, key: Key, due: Instant) {
        let Some(allocation) = self.slab.get_mut(key) else { return };
        if due != allocation.due {
            self.timers.remove(&(allocation.due, Timer::Allocation(key)));
            self.timers.insert((due, Timer::Allocation(key)));
            allocation.due = due;
        }
    }

    pub(super) fn add_reservation(&mut self, token: [u8; 8], reservation: Reservation) {
        self.timers.insert((reservation.expires, Timer::Reservation(token)));
        self.reservations.insert(token, reservation);
    }

    /// Ends a reservation, but leaves its port.
    pub(super) fn remove_reservation(&mut self, token: [u8; 8]) {
        if let Some(reservation) = self.reservations.remove(&token) {
            self.timers.remove(&(reservation.expires, Timer::Reservation(token)));
        }
    }

    /// Handles one timer that is due; `None` if none is.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> Option<Due> {
        let (at, timer) = *self.timers.first()?;
        if at > now {
            return None;
        }
        match timer {
            Timer::Reservation(token) => {
                self.timers.remove(&(at, timer));
                if let Some(reservation) = self.reservations.remove(&token) {
                    self.close(reservation.socket);
                }
            }
            Timer::Allocation(key) => {
                let Some(allocation) = self.slab.get_mut(key) else {
                    self.timers.remove(&(at, timer));
                    return Some(Due::Pruned);
                };
                if allocation.expires <= now {
                    let allocation = self.remove(key)?;
                    let is_claim = matches!(allocation.opening, Some(Opening::Claim));
                    return Some(if is_claim { Due::Refused(Box::new(allocation)) } else { Due::Ended });
                }
                allocation.prune(now);
                let must_open = Self::waits_for_attempt(allocation);
                self.reschedule(key);
                if must_open {
                    return Some(Due::Open(key));
                }
            }
        }
        Some(Due::Pruned)
    }

    pub(crate) fn end(&mut self, id: AllocationId) -> bool {
        id.shard() == self.shard && self.remove(id.key()).is_some()
    }

    /// A connection has ended, and with it its allocation, if it had one.
    pub(crate) fn disconnected(&mut self, tuple: FiveTuple) -> bool {
        self.find(&tuple).is_some_and(|key| self.remove(key).is_some())
    }

    /// Returns the number of introductions that were evicted.
    pub(crate) fn introduce(&mut self, now: Instant, a: PresenceId, b: PresenceId, until: Instant) -> u64 {
        self.introductions.introduce(now, a, b, until, self.limits.introductions)
    }

    pub(crate) fn part(&mut self, node: PresenceId) {
        self.introductions.end(node);
    }

    pub(crate) fn introduced_pairs(&self) -> usize {
        self.introductions.len()
    }

    pub(crate) fn allocations(&self, now: Instant) -> impl Iterator<Item = AllocationInfo<'_>> {
        let is_active = |(_, allocation): &(Key, &Allocation)| allocation.opening.is_none();
        self.slab.iter().filter(is_active).map(move |(key, allocation)| AllocationInfo {
            id: AllocationId::of(self.shard, key),
            user: allocation.credential.user(),
            client: allocation.tuple.client,
            listener: allocation.tuple.listener,
            transport: allocation.transport,
            relayed: self.relayed_addresses(allocation),
            lifetime_left: allocation.expires.saturating_duration_since(now),
            to_peer: allocation.to_peer,
            to_client: allocation.to_client,
        })
    }

    /// How many allocations, relay sockets, reservations and timers there are.
    pub(crate) fn sizes(&self) -> [usize; 4] {
        [self.slab.len(), self.ports.len(), self.reservations.len(), self.timers.len()]
    }
}

/// The hash of an allocation that is in the table.
fn rehash(slab: &Slab<Allocation>, hasher: ClientHasher) -> impl Fn(&Key) -> u64 {
    move |key| slab.get(*key).map_or(0, |allocation| hasher.hash(&allocation.tuple))
}

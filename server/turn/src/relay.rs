//! The TURN relay (RFC 8656), which manages allocations, permissions and channels and forwards UDP
//! packets.
//!
//! * `allocate` handles Allocate requests, and `request` handles Refresh, CreatePermission and
//!   ChannelBind.
//! * `table` holds a shard's allocations and their timers. `allocation` represents a single
//!   allocation with its permissions and channels, which it stores in `expiring_map`s.
//! * `opening` asks the I/O layer to open sockets for new allocations and reserves ports.
//! * `eviction` deletes idle node allocations when the relay is full.
//! * `quota` counts allocations, permissions and channels across all shards, and `rate` does the
//!   same for bytes.
//! * `port_pool` tracks which ports are free and which shard owns each port in use. `ports` tracks
//!   the relay sockets of one shard.
//! * `shared_ports` finds the allocation for a packet if all allocations share a few ports.
//!   `trunk` then carries the packets of nodes between relays.
//! * `peers` decides which addresses are allowed as peers.
//! * `introductions` tracks which nodes may exchange packets between their relayed addresses.
//! * `data` relays packets. It searches one hash table and two of those maps, without locking or
//!   allocating.
//! * `offload` lets the I/O layer relay busy channels directly.
//! * `usage` totals the relayed bytes per user, and `guests` isolates other services that share the
//!   relay.
//! * `icmp` forwards ICMP errors to clients.
//! * `shard_messages` defines the messages between shards, such as the handover of a reserved port.
//! * `mobility` moves an allocation to its client's new address (RFC 8016).
//!
//! # When a packet is relayed
//!
//! A packet is relayed if the client has a permission for the peer's IP address, the peer rules
//! allow the peer, and no rate limit is exceeded.
//!
//! If the peer is one of this server's own relayed addresses, the packet is delivered directly to
//! that allocation's client without passing through a relay socket. The receiving client must also
//! have a permission for the server's relay address. Nodes are further restricted: they can only
//! exchange packets with other nodes that the broker has introduced them to. If the clients are on
//! different shards, each shard performs the checks for its own client ([`Relay::ToShard`]).
//!
//! This implementation is stricter than the RFC in one respect: sending data to a peer over a
//! channel requires a current permission for that peer. Section 12 only requires a permission for
//! traffic from the peer to the client.
//!
//! TCP allocations (RFC 6062) are not supported.

mod allocate;
mod allocation;
mod cidr;
mod config;
mod data;
mod eviction;
mod expiring_map;
mod guests;
mod hash;
mod icmp;
mod introductions;
mod mobility;
mod offload;
mod opening;
mod peers;
mod port_pool;
mod ports;
mod quota;
mod rate;
mod rate_notice;
mod request;
mod revocation;
mod shard_messages;
mod shared_ports;
mod slab;
mod table;
mod trunk;
mod usage;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use meetpoint_stun::Family;
use siphasher::sip::SipHasher13;

pub use cidr::{Cidr, ParseCidrError};
pub use config::{
    Addresses, DEFAULT_PORTS, Draining, MAX_PEER_BLOCKS, RelayConfig, RelayIp, RelayLimits, RelayPolicy,
};
pub use guests::Load;
pub(crate) use hash::ClientHasher;
pub(crate) use icmp::Icmp;
pub use offload::{Allowance, InsidePair, Offload, OffloadId, OffloadTraffic, RENEWAL_INTERVAL};
pub use quota::Quota;
pub use rate::ByteRate;
pub(crate) use request::is_turn_request;
pub use shard_messages::ShardMessage;
pub use shared_ports::SharedSocket;
pub(crate) use table::{AllocationTable, Due};
pub use usage::Usage;

use crate::config::{ListenerId, Transport};
use crate::counters::Traffic;
use crate::holder::Holder;
use crate::listeners::{ListenerInfo, Listeners};
use crate::shared::ShardId;
use peers::PeerRules;
use port_pool::PortPool;
use quota::Quotas;
use shared_ports::Router;
use slab::Key;

/// The lifetime of an allocation if the client names none, and the shortest that it gets (RFC 8656, section 7.2).
pub(crate) const DEFAULT_LIFETIME: Duration = Duration::from_secs(600);
/// The longest lifetime of an allocation (RFC 8656, section 7.2 recommends it).
pub const MAX_LIFETIME: Duration = Duration::from_secs(3600);
/// How long a permission lasts (RFC 8656, section 9).
pub(crate) const PERMISSION_LIFETIME: Duration = Duration::from_secs(300);
/// How long a channel stays bound (RFC 8656, section 12).
pub(crate) const CHANNEL_LIFETIME: Duration = Duration::from_secs(600);
/// The part of an [`AllocationId`] that numbers the allocations of a shard. There are fewer than 2^17 relay ports; the
/// rest is for allocations that wait for theirs.
const INDEX_BITS: u32 = 24;
/// The hard cap on allocations, regardless of the configured limits.
const MAX_ALLOCATIONS: u32 = 1 << INDEX_BITS;

/// The relay state that all shards share.
pub(crate) struct SharedRelay {
    pub(crate) ports: Arc<PortPool>,
    quotas: Arc<Quotas>,
    idle: Arc<eviction::IdleAllocations>,
    rules: PeerRules,
    router: Option<Arc<Router>>,
    main_listeners: [Option<ListenerInfo>; 2],
}

impl SharedRelay {
    pub(crate) fn new(
        config: &RelayConfig,
        limits: RelayLimits,
        listeners: &Listeners,
        hasher: SipHasher13,
        shards: u8,
    ) -> Self {
        let ports = Arc::new(PortPool::new(config));
        let rules = PeerRules::new(config, listeners, Arc::clone(&ports));
        let shared_ports = config.shared_ports.clone().into_iter().flatten();
        rules.listening_ports().chain(shared_ports).for_each(|port| ports.withhold(port));

        let router = config.shared_ports.clone().map(|ports| Arc::new(Router::new(ports, shards, hasher)));
        Self {
            ports,
            quotas: Arc::new(Quotas::new(limits, hasher)),
            idle: Arc::default(),
            rules,
            router,
            main_listeners: listeners.main(),
        }
    }
}

/// Names a relay socket of the shell, from the order to open it until it is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelayId(pub(crate) Key);

impl RelayId {
    /// An index for the shell's own table. It is smaller than the highest number of sockets that were open at once.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0.index as usize
    }
}

/// Names an allocation while it lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AllocationId(u64);

impl AllocationId {
    /// The allocation with this number, if there is one.
    #[must_use]
    pub const fn from_number(number: u64) -> Self {
        Self(number)
    }

    /// The number that others know it by.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// The shard that has it, which is the one that can end it.
    #[must_use]
    pub const fn shard(self) -> ShardId {
        ShardId((self.0 >> INDEX_BITS) as u8)
    }

    const fn of(shard: ShardId, key: Key) -> Self {
        Self((key.generation as u64) << 32 | (shard.0 as u64) << INDEX_BITS | key.index as u64)
    }

    const fn key(self) -> Key {
        Key { index: self.0 as u32 & (MAX_ALLOCATIONS - 1), generation: (self.0 >> 32) as u32 }
    }
}

/// An allocation, as an operator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllocationInfo<'a> {
    /// The allocation's id, for [`crate::Input::EndAllocation`].
    pub id: AllocationId,
    /// The user, without the expiry. If the username is a bare timestamp, this is the username.
    pub user: &'a str,
    /// The client's address.
    pub client: SocketAddr,
    /// The listener that the client uses.
    pub listener: ListenerId,
    /// The transport between client and server.
    pub transport: Transport,
    /// The relayed addresses, IPv4 first.
    pub relayed: [Option<SocketAddr>; 2],
    /// The remaining lifetime, if the client does not refresh the allocation.
    pub lifetime_left: Duration,
    /// Traffic from the client to peers.
    pub to_peer: Traffic,
    /// Traffic from peers to the client.
    pub to_client: Traffic,
}

/// Where a packet goes next. It borrows the packet, which is therefore copied only into the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relay<'a> {
    /// From a relayed address to a peer.
    ToPeer {
        /// The socket it leaves from.
        from: RelayId,
        /// The peer.
        to: SocketAddr,
        /// The whole datagram.
        payload: &'a [u8],
        /// The client does not want it fragmented (RFC 8656, section 18.9).
        dont_fragment: bool,
    },
    /// From a listener to a client: `head`, `payload` and `tail` as one datagram, or one after the other in the client's
    /// stream. Packets for another relay that shares ports are sent in the same way.
    ToClient {
        /// The listener it leaves from.
        listener: ListenerId,
        /// The machine's address it leaves from, if the listener is bound to all of them.
        local: Option<IpAddr>,
        /// The client.
        to: SocketAddr,
        /// The header in front of the payload.
        head: Head,
        /// The data that the peer sent.
        payload: &'a [u8],
        /// The padding of the last attribute, or of a stream's ChannelData.
        tail: &'static [u8],
    },
    /// From a relayed address of this shard to one of another shard, which takes it by
    /// [`crate::StunServer::from_shard`]. It may be lost, like any packet.
    ToShard {
        /// The shard of the receiving address.
        shard: ShardId,
        /// The sender's relayed address, or the address of a peer that has sent to a shared port.
        from: SocketAddr,
        /// The holder of the sender's allocation.
        holder: Holder,
        /// The receiving address.
        to: SocketAddr,
        /// The whole datagram.
        payload: &'a [u8],
    },
}

/// The longest [`Head`]: a STUN header, XOR-PEER-ADDRESS with an IPv6 address, and the header of DATA.
const MAX_HEAD_LEN: usize = 20 + 24 + 4;

/// The header in front of a relayed payload: a ChannelData header, or a Data indication up to the value of its DATA.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    bytes: [u8; MAX_HEAD_LEN],
    len: u8,
}

impl std::ops::Deref for Head {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }
}

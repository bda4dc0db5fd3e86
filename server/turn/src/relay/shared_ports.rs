//! Lets all allocations share a few UDP ports.
//!
//! Each allocation still takes a unique *internal address* from the port pool, but no socket is
//! opened for it. The shards use this address to pass packets to each other.
//!
//! A Meetpoint node is given its internal address as its relayed address. It can therefore talk to
//! any number of nodes on this relay or [on similar ones](super::trunk), but to no other peer.
//!
//! Any other client becomes a *tenant* of a shared port, and has the same relayed address as that
//! port's other tenants. The [`Router`] decides which tenant a packet is meant for, and drops the
//! packet instead of guessing:
//!
//! * [`flows`] routes packets between a tenant and a peer outside the server.
//! * [`pairs`] routes packets between two tenants.
//! * [`ice`] recognizes connectivity checks, which identify the call that a tenant takes part in.
//!
//! All shards use one router, and lock it once for each packet. Every shard can send from every
//! port, but only one shard reads each port.

mod flows;
mod ice;
mod pairs;
mod tenants;

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use siphasher::sip::SipHasher13;

use crate::relay::port_pool::Parity;
use crate::relay::slab::Key;
use crate::relay::{Family, Quota, RelayId};
use crate::shared::ShardId;
use flows::Flows;
use ice::PacketKind;
use tenants::Tenants;

/// The socket of one shared port in one address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedSocket {
    /// The ID that [`crate::StunServer::relayed`] and [`crate::Relay::ToPeer`] use on all shards.
    pub id: RelayId,
    /// The shard that must read the socket.
    pub reader: ShardId,
}

impl SharedSocket {
    /// Describes the port at `offset` in [`crate::RelayConfig::shared_ports`].
    #[must_use]
    pub const fn new(family: Family, offset: u16, shards: u8) -> Self {
        // The generation distinguishes this ID from those of internal addresses.
        let key = Key { index: 2 * offset as u32 + family.index() as u32, generation: u32::MAX };
        Self { id: RelayId(key), reader: ShardId((offset % shards as u16) as u8) }
    }
}

/// The next hop of a client's packet.
pub(crate) enum Route {
    /// The packet leaves the server through this socket.
    Socket(RelayId),
    /// The packet goes to the allocation that has this internal address.
    Client(SocketAddr),
    /// The packet is from a node, and can only go to another relay.
    Trunk,
}

/// Why a tenant cannot use a peer address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteError {
    /// There is no route at the moment, which is normal while a call is being set up.
    NoRoute,
    /// Another tenant has just requested the same route. The outcome is known at this time.
    Contested(Instant),
    /// A limit has been reached.
    Limit(Quota),
}

/// Routes the packets of all shared ports.
pub(crate) struct Router {
    ports: RangeInclusive<u16>,
    shards: u8,
    hasher: SipHasher13,
    tables: Mutex<Tables>,
}

struct Tables {
    tenants: Tenants,
    flows: Flows,
}

/// An allocation's use of a shared port, which lasts until this value is dropped.
pub(crate) struct Tenancy {
    router: Arc<Router>,
    key: Key,
    port: u16,
}

impl Router {
    pub(crate) fn new(ports: RangeInclusive<u16>, shards: u8, hasher: SipHasher13) -> Self {
        let tables = Tables { tenants: Tenants::default(), flows: Flows::new(ports.clone()) };
        Self { ports, shards, hasher, tables: Mutex::new(tables) }
    }

    /// Selects the port for a new allocation, or returns `None` if no port has this parity.
    ///
    /// Unused ports come first, because they are unambiguous. Next come the ports that `shard`
    /// reads, because their packets do not have to be passed to another thread.
    pub(crate) fn select_port(&self, family: Family, parity: Parity, shard: ShardId) -> Option<u16> {
        let is_suitable = |port: &u16| match parity {
            Parity::Any => true,
            Parity::Even => port.is_multiple_of(2),
            Parity::EvenWithNext => port.is_multiple_of(2) && port < self.ports.end(),
        };

        let tables = self.tables.lock();
        self.ports.clone().filter(is_suitable).min_by_key(|port| {
            let load = tables.tenants.load(family, *port);
            let is_remote = self.socket(family, *port).reader != shard;
            (load.tenants > 0, is_remote, load.tenants, load.last_added)
        })
    }

    /// Makes the allocation that has the address `internal` a tenant of `port`.
    pub(crate) fn add_tenant(self: &Arc<Self>, internal: SocketAddr, port: u16) -> Tenancy {
        let key = self.tables.lock().tenants.insert(internal, port);
        Tenancy { router: Arc::clone(self), key, port }
    }

    /// Returns the internal address of the tenant that an outside peer's packet is meant for.
    pub(crate) fn recipient(
        &self,
        now: Instant,
        socket: RelayId,
        peer: SocketAddr,
        payload: &[u8],
    ) -> Option<SocketAddr> {
        let port = self.ports.clone().nth(socket.index() / 2)?;
        let kind = PacketKind::of(payload, &self.hasher);

        let Tables { tenants, flows } = &mut *self.tables.lock();
        let key = flows.receive(now, tenants, peer, port, kind)?;
        Some(tenants.get(key)?.internal)
    }

    fn socket(&self, family: Family, port: u16) -> SharedSocket {
        SharedSocket::new(family, port - self.ports.start(), self.shards)
    }
}

impl Tenancy {
    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    /// Returns `true` if the client has sent an ICE connectivity check.
    pub(crate) fn uses_ice(&self) -> bool {
        self.router.tables.lock().tenants.uses_ice(self.key)
    }

    /// Records that the client has requested a permission or a channel for `peer`. `is_inside` is
    /// set if that is the address of a shared port.
    pub(crate) fn request(&self, now: Instant, peer: SocketAddr, is_inside: bool) -> Result<(), RouteError> {
        let Tables { tenants, flows } = &mut *self.router.tables.lock();
        if is_inside {
            pairs::request(tenants, self.key, peer.port())
        } else {
            flows.request(now, tenants, self.key, peer)
        }
    }

    /// Routes a packet from the client to `peer`.
    pub(crate) fn route(
        &self,
        now: Instant,
        peer: SocketAddr,
        is_inside: bool,
        payload: &[u8],
    ) -> Result<Route, RouteError> {
        let kind = PacketKind::of(payload, &self.router.hasher);

        let Tables { tenants, flows } = &mut *self.router.tables.lock();
        if let PacketKind::Check(session) = kind {
            tenants.add_session(self.key, session);
        }

        if is_inside {
            let partner = pairs::partner(tenants, self.key, peer.port(), kind)?;
            return Ok(Route::Client(tenants.get(partner).ok_or(RouteError::NoRoute)?.internal));
        }

        let port = flows.send(now, tenants, self.key, peer, kind)?;
        Ok(Route::Socket(self.router.socket(Family::of(peer.ip()), port).id))
    }
}

impl Drop for Tenancy {
    fn drop(&mut self) {
        self.router.tables.lock().tenants.remove(self.key);
    }
}

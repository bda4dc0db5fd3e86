//! Read-only access to the agent's state, for the driver.

use std::net::SocketAddr;

use meetpoint_proto::explain::BlackHole;
use meetpoint_proto::wire::StunAccess;
use meetpoint_proto::{Capability, NodeId, NodeName};
use web_time::Instant;

use super::Agent;
use crate::api::StreamId;
use crate::counters::Counters;
use crate::relay::Relays;

impl Agent {
    /// The peer's name in its certificate, if this node was introduced to the peer and may still have a path to it.
    #[must_use]
    pub fn peer_name(&self, peer: &NodeId) -> Option<&NodeName> {
        self.peers.get(peer).map(|peer| &peer.name)
    }

    /// The capabilities in that certificate.
    #[must_use]
    pub fn peer_capabilities(&self, peer: &NodeId) -> &[Capability] {
        self.peers.get(peer).map_or(&[], |peer| &peer.capabilities)
    }

    /// The addresses at which a server has last observed this node, one for each family at most. They outlast the loss of the server.
    #[must_use]
    pub fn observed_addrs(&self) -> Vec<SocketAddr> {
        self.nat.observed().values().copied().collect()
    }

    /// The relay to which a stream is being opened.
    #[must_use]
    pub fn relay_access(&self, stream: StreamId) -> Option<&StunAccess> {
        let allocating = self.relays.all().find(|relays| relays.is_opening(stream));
        let server = allocating.and_then(Relays::server).or_else(|| self.survey.relay_of(stream))?;
        Some(&server.access)
    }

    /// The packets that some path to the peer drops although it passes checks.
    #[must_use]
    pub fn black_hole(&self, peer: &NodeId) -> Option<BlackHole> {
        self.peers.get(peer)?.path.black_hole()
    }

    /// The port of the relay's STUN server, if it does not answer over UDP.
    #[must_use]
    pub fn blocked_udp_port(&self) -> Option<u16> {
        if self.env.is_page { None } else { self.relays.home.blocked_udp_port() }
    }

    /// Whether the server has listed a relay that this node can use.
    #[must_use]
    pub fn has_relay(&self) -> bool {
        self.relays.home.server().is_some()
    }

    /// When the peer last asked for a path to this node, if there still is one or may soon be.
    #[must_use]
    pub fn last_connect_request(&self, peer: &NodeId) -> Option<Instant> {
        self.peers.get(peer)?.last_request
    }

    /// Whether the node is present at its cluster's home server.
    #[must_use]
    pub fn is_at_home(&self) -> bool {
        self.control.is_at_home()
    }

    /// The time by the server's clock, in milliseconds since 1970.
    #[must_use]
    pub fn server_unix_ms(&self, now: Instant) -> Option<u64> {
        self.membership.as_ref().map(|membership| membership.clock.unix_ms(now))
    }

    /// The counters since the start.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.env.counters
    }
}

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
    /// Returns the peer's name, if this node was introduced to the peer and may still have a path
    /// to it.
    #[must_use]
    pub fn peer_name(&self, peer: &NodeId) -> Option<&NodeName> {
        self.peers.get(peer).map(|peer| &peer.name)
    }

    /// Returns the capabilities in the peer's certificate.
    #[must_use]
    pub fn peer_capabilities(&self, peer: &NodeId) -> &[Capability] {
        self.peers.get(peer).map_or(&[], |peer| &peer.capabilities)
    }

    /// Returns the addresses at which a server last observed this node, at most one for each
    /// address family. They are kept while the node is disconnected.
    #[must_use]
    pub fn observed_addrs(&self) -> Vec<SocketAddr> {
        let is_private = self.network.reach().is_none_or(|reach| reach.private_only);
        if is_private || self.nat.is_udp_blocked() {
            return Vec::new();
        }

        self.nat.observed().values().copied().collect()
    }

    /// Returns the relay to which a stream is being opened.
    #[must_use]
    pub fn relay_access(&self, stream: StreamId) -> Option<&StunAccess> {
        let allocating = self.relays.all().find(|relays| relays.is_opening(stream));
        let server = allocating.and_then(Relays::server).or_else(|| self.survey.relay_of(stream))?;
        Some(&server.access)
    }

    /// Returns which packets a path to the peer drops, although its checks succeed.
    #[must_use]
    pub fn black_hole(&self, peer: &NodeId) -> Option<BlackHole> {
        self.peers.get(peer)?.path.black_hole()
    }

    /// Returns the port of the node's STUN server or relay, if it does not respond over UDP.
    #[must_use]
    pub fn blocked_udp_port(&self) -> Option<u16> {
        if self.env.is_page {
            return None;
        }

        let silent_server = self.nat.server().filter(|_| self.nat.is_udp_blocked());
        self.relays.home.blocked_udp_port().or(silent_server.map(|server| server.port()))
    }

    /// Returns the alternate port of the STUN server that observes this node.
    #[must_use]
    pub fn alternate_stun_port(&self) -> Option<u16> {
        let primary = self.nat.server()?;
        self.sites.endpoints.iter().find(|endpoint| endpoint.server.primary == primary)?.server.alternate_port
    }

    /// Returns whether the server has listed a relay that this node can use.
    #[must_use]
    pub fn has_relay(&self) -> bool {
        self.relays.home.server().is_some()
    }

    /// Returns when the peer last requested a path to this node, if that path exists or is being
    /// set up.
    #[must_use]
    pub fn last_connect_request(&self, peer: &NodeId) -> Option<Instant> {
        self.peers.get(peer)?.last_request
    }

    /// Returns whether the node has a session, but the server has stopped responding.
    #[must_use]
    pub fn is_server_overdue(&self) -> bool {
        self.control.is_overdue()
    }

    /// Returns whether the node is connected to its cluster's home server.
    #[must_use]
    pub fn is_at_home(&self) -> bool {
        self.control.is_at_home()
    }

    /// Returns the time on the server's clock, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn server_unix_ms(&self, now: Instant) -> Option<u64> {
        self.membership.as_ref().map(|membership| membership.clock.unix_ms(now))
    }

    /// Returns the counters, which start at zero when the agent is created.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.env.counters
    }
}

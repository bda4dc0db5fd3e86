//! Gathers the node's candidates: the addresses where peers may be able to reach it.
//!
//! | Kind | Source | Gathered by |
//! |---|---|---|
//! | host | the machine's interfaces, and its host's | [`Agent::host_candidates`] |
//! | mapped | a port that the router forwards | [`Agent::mapped_candidates`] |
//! | relayed | allocations on relays | [`crate::relay::RelaySet::candidates`] |
//!
//! The node does not report server-reflexive candidates. The server adds the addresses that it has
//! observed itself.
//!
//! To add a source, include its addresses in the list of their kind, and call
//! [`Agent::send_candidates`] whenever they change. Introductions through a peer use a separate,
//! shorter list (`half_candidates` in `rendezvous`).

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::{ClientMessage, MAX_HOST_CANDIDATES};

use super::Agent;
use crate::control::WelcomeInfo;

/// The candidates that the node reports to the server, by kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidates {
    host: Vec<SocketAddr>,
    relay: Vec<SocketAddr>,
    mapped: Vec<SocketAddr>,
}

impl Agent {
    /// Sends this node's candidates to the server if they have changed.
    pub(super) fn send_candidates(&mut self) {
        if !self.control.is_member() {
            return;
        }
        let Some(reach) = self.network.reach() else { return };

        let candidates = Candidates {
            host: self.host_candidates(),
            relay: self.relays.candidates(),
            mapped: if reach.private_only { Vec::new() } else { self.mapped_candidates() },
        };
        if self.reported_candidates.as_ref() != Some(&candidates) {
            let Candidates { host, relay, mapped } = candidates.clone();
            self.env.send(ClientMessage::Candidates { host, relay, mapped });
            self.reported_candidates = Some(candidates);
        }
    }

    /// Tells the server if a NAT separates the node from the server's private network.
    pub(super) fn report_local_nat(&mut self) {
        if self.outer_ip().is_some() && self.server_accepts_new_types() {
            self.env.send(ClientMessage::LocalNat);
        }
    }

    /// Returns the external addresses that may lead to the main socket, other than the observed
    /// one.
    fn mapped_candidates(&self) -> Vec<SocketAddr> {
        self.nat.forwarded().chain(self.nat.moved_mapping()).collect()
    }

    /// Returns the local addresses to advertise to peers.
    ///
    /// Private addresses on tunnel interfaces are normally excluded. The tunnel might itself run
    /// over the peer connection, so moving that connection into the tunnel would create a loop.
    /// There are two exceptions: when the node is restricted to the private network, and when the
    /// tunnel leads to the server.
    pub(super) fn host_candidates(&self) -> Vec<SocketAddr> {
        let is_needed =
            |ip: IpAddr| self.network.reach().is_some_and(|reach| reach.private_only || reach.local == ip);

        let mut hosts = self.network.candidates();
        hosts.retain(|host| {
            !self.tunnels.contains(&host.ip()) || addr::is_public(host.ip()) || is_needed(host.ip())
        });

        if let Some(published) = self.published_addr() {
            hosts.insert(hosts.len().min(1), published);
            hosts.truncate(MAX_HOST_CANDIDATES);
        }
        hosts
    }

    /// Returns the address that a NAT on the server's private network may forward to the node.
    ///
    /// Only a port that the user has chosen can be forwarded. A peer's checks to any other port
    /// would be dropped, and would make a Linux host move the node's mapping.
    fn published_addr(&self) -> Option<SocketAddr> {
        let ip = self.outer_ip()?;
        let configured = self.env.config.node_addr.filter(|addr| addr.ip() == ip);

        configured.or(self.nat.fixed_port.map(|port| SocketAddr::new(ip, port)))
    }

    /// Returns the node's address on the server's private network, if a NAT separates it from that
    /// network. For a node in a container, this is an address of the host.
    fn outer_ip(&self) -> Option<IpAddr> {
        let WelcomeInfo { observed, server, local, .. } = *self.membership.as_ref()?;
        let is_translated = observed != local && !self.network.has_ip(observed);

        // If the server has a public address, a private source belongs to a proxy in front of it.
        let is_private = addr::classify(observed) == AddressClass::Private && !addr::is_public(server);
        (is_translated && is_private && self.network.has_family(observed.is_ipv6())).then_some(observed)
    }
}

//! Gathers the node's candidates: the addresses where peers may be able to reach it.
//!
//! | Kind | Source | Gathered by |
//! |---|---|---|
//! | host | the machine's interfaces | [`Agent::host_candidates`] |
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

use meetpoint_proto::addr;
use meetpoint_proto::wire::ClientMessage;

use super::Agent;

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
        hosts
    }
}

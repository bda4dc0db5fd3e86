//! Gathers the node's candidates: the addresses where peers may be able to reach it.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr;
use meetpoint_proto::wire::ClientMessage;

use super::Agent;

/// The host, relayed and port-mapped candidates that were last sent to the server, in that order.
pub(super) type ReportedCandidates = [Vec<SocketAddr>; 3];

impl Agent {
    /// Sends this node's candidates to the server if they have changed.
    pub(super) fn send_candidates(&mut self) {
        if !self.control.is_member() {
            return;
        }
        let Some(reach) = self.network.reach() else { return };

        let mapped = if reach.private_only {
            Vec::new()
        } else {
            self.nat.forwarded().chain(self.nat.moved_mapping()).collect()
        };
        let candidates = [self.host_candidates(), self.relays.candidates(), mapped];
        if self.reported_candidates.as_ref() != Some(&candidates) {
            let [host, relay, mapped] = candidates.clone();
            self.env.send(ClientMessage::Candidates { host, relay, mapped });
            self.reported_candidates = Some(candidates);
        }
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

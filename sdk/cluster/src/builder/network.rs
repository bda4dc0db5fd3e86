//! The settings that declare the network of a member and of its cluster.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::{ClusterNetwork, NetworkType};

use super::Builder;

/// The declarations that were made.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Network {
    pub(super) cluster_type: Option<ClusterNetwork>,
    pub(super) node_type: Option<NetworkType>,
    pub(super) node_addr: Option<SocketAddr>,
}

impl Builder {
    /// The cluster's network type. The founder creates the cluster with it, `Dynamic` if it is not set; other members insist on it. With
    /// `Private` the member sends nothing to a public address.
    pub fn cluster_network_type(mut self, kind: ClusterNetwork) -> Self {
        self.network.cluster_type = Some(kind);
        #[cfg(feature = "seed")]
        {
            self.server.network_type = Some(kind);
        }
        self.node(|node| node.expect_network(kind))
    }

    /// This member's network type. The member is refused if its address contradicts it.
    pub fn node_network_type(mut self, kind: NetworkType) -> Self {
        self.network.node_type = Some(kind);
        self.node(|node| node.network_type(kind))
    }

    /// This member's public address, at whose port it listens. A seed is known by that IP address too.
    pub fn node_addr(mut self, addr: SocketAddr) -> Self {
        self.network.node_addr = Some(addr);
        #[cfg(feature = "seed")]
        self.server.external_ip.get_or_insert(addr.ip());
        self.node(|node| node.node_addr(addr))
    }

    /// The node's settings, with its UDP socket. `port` is the member's, which a seed leaves to its server.
    pub(super) fn bound_node(&self, ip: IpAddr, port: Option<u16>, is_seed: bool) -> meetpoint::Builder {
        let declared = self.network.node_addr.map(|addr| addr.port());
        let own = if is_seed {
            declared.map(|own| if Some(own) == port { 0 } else { own })
        } else {
            port.or(declared)
        };
        if self.host.is_none() && own.is_none() {
            return self.node.clone();
        }
        self.node.clone().udp_addr(SocketAddr::new(ip, own.unwrap_or(0)))
    }
}

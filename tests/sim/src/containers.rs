//! Nodes in containers, and a server that shares a NAT with its nodes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use meetpoint_lab::rng::SeededRng;
use meetpoint_proto::{Filtering, Mapping};

use super::middlebox::{Middlebox, MiddleboxKind, Ports};
use super::transport::{LAN_ONE_WAY, SERVER, SERVER_SITE, STUN_PORTS};
use super::world::{Arrival, ServerLocation, World};

/// The address that Docker gives to the first container on every host.
pub const CONTAINER_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(172, 17, 0, 2));

/// The NAT of a Docker host. The host accepts packets for itself, so an early one moves a mapping.
pub const DOCKER_NAT: MiddleboxKind = MiddleboxKind {
    early_moves: true,
    hairpin: false,
    ..MiddleboxKind::new(Mapping::EndpointIndependent, Filtering::AddressAndPortDependent, Ports::Preserved)
};

/// The machine that runs a node's container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ContainerHost {
    /// The machine's address on its site. This may be the server's own address.
    pub ip: IpAddr,
    /// Whether the machine forwards the node's main port.
    pub is_published: bool,
}

/// A container's host, with the state of its NAT.
#[derive(Debug)]
pub(super) struct Container {
    pub(super) host: ContainerHost,
    nat: Middlebox,
}

impl Container {
    pub(super) fn new(host: ContainerHost) -> Self {
        Self { host, nat: Middlebox::new(DOCKER_NAT, host.ip, 1024) }
    }

    /// Passes an outgoing datagram through the host, and returns its source and time to live on the
    /// site. Returns `None` if the datagram gets no further.
    pub(super) fn outbound(
        &mut self,
        now: Duration,
        rng: &mut SeededRng,
        from: SocketAddr,
        to: SocketAddr,
        ttl: Option<u8>,
    ) -> Option<(SocketAddr, Option<u8>)> {
        if to.ip() == self.host.ip {
            return Some((from, ttl));
        }
        if to.ip() == CONTAINER_IP || ttl == Some(1) {
            return None;
        }

        let from = self.nat.outbound(now, rng, from, to)?;
        Some((from, ttl.map(|ttl| ttl - 1)))
    }

    /// Returns the port in the container to which the host forwards a datagram.
    pub(super) fn inbound(
        &mut self,
        now: Duration,
        from: SocketAddr,
        to: SocketAddr,
        main_port: u16,
    ) -> Option<u16> {
        let is_from_host = from.ip() == self.host.ip && to.ip() == CONTAINER_IP;
        let is_published = self.host.is_published && to == (self.host.ip, main_port).into();
        if is_from_host || is_published {
            return Some(to.port());
        }

        let inside = (to.ip() == self.host.ip).then(|| self.nat.inbound(now, from, to))??;
        Some(inside.port())
    }
}

impl World {
    /// Returns the server's address on its own site, if it shares that site's NAT.
    pub(super) fn server_on_lan(&self) -> Option<IpAddr> {
        match self.server_location {
            ServerLocation::BehindNat(ip) => Some(ip),
            ServerLocation::Internet | ServerLocation::Inside(_) | ServerLocation::Both(_) => None,
        }
    }

    /// Returns the address from which a node's packets to `to` appear on its site.
    pub(super) fn site_ip(&self, node: usize, to: IpAddr) -> IpAddr {
        let node = &self.nodes[node];
        let host = node.container.as_ref().map(|container| container.host.ip);
        host.filter(|host| *host != to).unwrap_or(node.ip)
    }

    /// Applies [`Container::outbound`] if the node runs in a container.
    pub(super) fn leave_container(
        &mut self,
        node: usize,
        from: SocketAddr,
        to: SocketAddr,
        ttl: Option<u8>,
    ) -> Option<(SocketAddr, Option<u8>)> {
        let Some(container) = &mut self.nodes[node].container else { return Some((from, ttl)) };
        container.outbound(self.now, &mut self.rng, from, to, ttl)
    }

    /// Returns the node in the container to which a host forwards a datagram, and its local port.
    pub(super) fn enter_container(
        &mut self,
        site: usize,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<(usize, u16)> {
        let mut on_site = self.nodes.iter_mut().enumerate().filter(|(_, node)| node.site == site);

        on_site.find_map(|(index, node)| {
            Some((index, node.container.as_mut()?.inbound(self.now, from, to, node.main_port)?))
        })
    }

    /// Delivers a datagram from the server's site to a STUN port, unless it is for something else.
    /// Returns whether it was for such a port.
    pub(super) fn send_to_server_on_lan(
        &mut self,
        site: usize,
        from: SocketAddr,
        to: SocketAddr,
        payload: &[u8],
    ) -> bool {
        let Some(lan_ip) = self.server_on_lan().filter(|_| site == SERVER_SITE) else { return false };
        let Some(listener) = STUN_PORTS.iter().position(|port| *port == to.port()) else { return false };
        if to.ip() != lan_ip && to.ip() != SERVER[0] {
            return false;
        }

        if to.ip() == lan_ip || self.sites[site].middleboxes.iter().all(Middlebox::has_hairpin) {
            let arrival = Arrival::AtServerFromLan {
                listener: listener as u8,
                from,
                local: to.ip(),
                payload: payload.to_vec(),
            };
            self.push(LAN_ONE_WAY, arrival);
        }
        true
    }
}

//! Nodes that carry datagrams of others, and slow routes between two sites.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_agent::{Base, CandidatePair, Input, Path, Socket, SyntheticAddr};
use meetpoint_proto::NodeId;

use super::world::{Arrival, DATA, World};

/// The changes that a test has made to the routes between nodes.
#[derive(Debug, Default)]
pub(super) struct Routes {
    /// The extra delay between pairs of sites.
    slow: Vec<([usize; 2], Duration)>,
    /// This node carries nothing any more.
    idle: Option<usize>,
}

/// The site with this external address.
fn site_of(addr: SocketAddr) -> Option<usize> {
    match addr {
        SocketAddr::V4(addr) => usize::from(addr.ip().octets()[2]).checked_sub(10),
        SocketAddr::V6(_) => None,
    }
}

impl World {
    /// Adds a delay to datagrams between two sites from now on.
    pub fn slow_down(&mut self, sites: [usize; 2], by: Duration) {
        self.routes.slow.push((sites, by));
    }

    /// Makes this node silently stop carrying datagrams.
    pub fn stop_carrying(&mut self, node: usize) {
        self.routes.idle = Some(node);
    }

    pub(super) fn extra_delay(&self, from: SocketAddr, to: SocketAddr) -> Duration {
        let ends = [site_of(from), site_of(to)];
        let is_between =
            |sites: &[usize; 2]| ends == sites.map(Some) || ends == [Some(sites[1]), Some(sites[0])];
        self.routes.slow.iter().filter(|(sites, _)| is_between(sites)).map(|(_, by)| *by).sum()
    }

    /// A node has another one carry a datagram, which takes as long as both legs do.
    pub(super) fn carry(&mut self, sender: usize, carrier: NodeId, to: SocketAddr, payload: Vec<u8>) {
        let find = |is_it: &dyn Fn(NodeId) -> bool| self.nodes.iter().position(|node| is_it(node.id));
        let middle = find(&|id| id == carrier).filter(|node| self.routes.idle != Some(*node));
        let end = find(&|id| SyntheticAddr::of(&id).socket_addr() == to);
        let (Some(middle), Some(end)) = (middle, end) else { return };
        let legs = [(sender, middle), (middle, end)];
        let leg = |(from, to): (usize, usize)| self.nodes[from].paths.get(&self.nodes[to].id);
        let is_direct = |path: &&Path| path.pair.base == Base::Main;
        let [Some(first), Some(second)] = legs.map(|ends| leg(ends).filter(is_direct)) else { return };
        let delay = (first.rtt + second.rtt) / 2;
        let from = SyntheticAddr::of(&self.nodes[sender].id).socket_addr();
        self.push(delay, Arrival::Carried { node: end, carrier, from, payload });
    }

    pub(super) fn carried(&mut self, node: usize, carrier: NodeId, from: SocketAddr, payload: &[u8]) {
        if payload == DATA {
            return self.quic_packet(
                node,
                CandidatePair { base: Base::Carrier(carrier), remote: from },
                payload,
            );
        }
        self.input(node, Input::Datagram { socket: Socket::Carrier(carrier), source: from, payload });
    }
}

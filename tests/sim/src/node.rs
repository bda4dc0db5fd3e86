//! One node of the world: the machine under test, its reported state, and its traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_agent::{Agent, CandidatePair, Channel, Ended, Path, Socket};
use meetpoint_broker::ConnId;
use meetpoint_proto::wire::{PortWindow, Refusal};
use meetpoint_proto::{EffectiveNetwork, Evidence, NatBehavior, NetworkClass, NodeId};

use super::containers::Container;
use super::reported::Reported;
use super::world::Arrival;

/// Bytes of one node on the wire of its uplink: sent, and received.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// UDP datagrams, with the headers of IPv4 and UDP.
    pub udp: [u64; 2],
    /// Bytes over TCP: each frame of a stream and, if control messages travel as JSON, each of these. Each counts with its own
    /// TCP, TLS and WebSocket headers and its own acknowledgement.
    pub tcp: [u64; 2],
}

/// IPv4's header without options, and UDP's.
const UDP_HEADERS: u64 = 20 + 8;
/// IPv4's header, and TCP's with timestamps (RFC 7323).
const TCP_HEADERS: u64 = 20 + 32;
/// A record of TLS 1.3 (RFC 8446, section 5.2), and a WebSocket frame from a client that is not long (RFC 6455, section
/// 5.2).
const FRAMING: u64 = 5 + 1 + 16 + 8;

impl Traffic {
    pub(super) fn note_udp(&mut self, direction: usize, payload: &[u8]) {
        self.udp[direction] += UDP_HEADERS + payload.len() as u64;
    }

    pub(super) fn note_tcp(&mut self, direction: usize, len: usize) {
        self.tcp[direction] += TCP_HEADERS + FRAMING + len as u64;
        self.tcp[1 - direction] += TCP_HEADERS;
    }
}

/// A node, and the state that its agent has reported.
#[derive(Debug)]
pub struct Node {
    /// The machine under test.
    pub agent: Agent,
    pub id: NodeId,
    pub name: String,
    /// The node's latest class.
    pub class: Option<(NetworkClass, Evidence)>,
    /// The node can only be relayed.
    pub relayed: bool,
    /// The cluster's effective network, as the node was told.
    pub effective: Option<EffectiveNetwork>,
    pub classes: Vec<NetworkClass>,
    pub behavior: Option<NatBehavior>,
    /// The paths to the node's peers.
    pub paths: BTreeMap<NodeId, Path>,
    /// The candidate pairs on which the node accepts its peers' data.
    pub heard: BTreeSet<(NodeId, CandidatePair)>,
    /// The TURN channel of each relayed candidate pair.
    pub(super) channels: BTreeMap<CandidatePair, Channel>,
    /// The results of the node's connect requests.
    pub ended: BTreeMap<u32, Result<NodeId, Refusal>>,
    pub over: Option<Ended>,
    pub reported: Reported,
    /// Datagrams sent by the main socket, the probe socket, and extra sockets.
    pub sent: [u64; 3],
    /// Bytes on the wire, sent and received.
    pub traffic: Traffic,
    pub(super) site: usize,
    pub(super) ip: IpAddr,
    pub(super) container: Option<Container>,
    /// The node's link is down.
    pub(super) is_unplugged: bool,
    /// What has arrived since the process was frozen. `None` while it is running.
    pub(super) backlog: Option<Vec<Arrival>>,
    /// The node's address on a second network of its site, if it is on two.
    pub(super) second_ip: Option<IpAddr>,
    /// The node has received its peer's data.
    pub has_data: bool,
    /// The packets of data that the node has received.
    pub received: u64,
    pub(super) main_port: u16,
    pub(super) probe: Option<u16>,
    pub(super) survey: Option<u16>,
    /// How often the node has measured the relays by UDP.
    pub surveys: u32,
    /// Extra sockets' ports by their numbers.
    pub(super) extras: BTreeMap<u16, u16>,
    pub(super) next_probe: u16,
    pub(super) conn: Option<ConnId>,
    /// The addresses that the main socket may send to: candidates that it was given, and sources that it heard from since.
    pub(super) may_send: BTreeSet<SocketAddr>,
    /// The port windows that the node may guess in.
    pub(super) windows: Vec<PortWindow>,
}

impl Node {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.agent.poll_timeout().filter(|_| self.backlog.is_none())
    }

    pub(super) fn open_survey(&mut self) {
        self.survey = Some(self.next_probe);
        self.next_probe += 1;
        self.surveys += 1;
    }

    /// The node's socket with this port.
    pub(super) fn socket_at(&self, port: u16) -> Option<Socket> {
        if self.main_port == port {
            return Some(Socket::Main);
        }
        if self.survey == Some(port) {
            return Some(Socket::Survey);
        }
        let mut extras = self.extras.iter();
        let mut extra = || extras.find(|(_, at)| **at == port).map(|(number, _)| Socket::Extra(*number));
        if self.probe == Some(port) { Some(Socket::Probe) } else { extra() }
    }

    /// Whether the address is in a port window of one of the node's tickets.
    pub(super) fn may_guess(&self, to: SocketAddr) -> bool {
        let fits =
            |window: &PortWindow| window.ip == to.ip() && (window.first..=window.last).contains(&to.port());
        self.windows.iter().any(fits)
    }

    /// The shell takes data from where the agent told it to, and drops all other.
    pub(super) fn hears(&self, pair: CandidatePair) -> bool {
        self.heard.iter().any(|(_, heard)| *heard == pair)
            || self.paths.values().any(|path| path.pair == pair)
    }

    /// Whether the node's site delivers packets for this address to the node, or to its host.
    pub(super) fn has_ip(&self, ip: IpAddr) -> bool {
        self.container.as_ref().map_or(self.ip, |container| container.host.ip) == ip
            || self.second_ip == Some(ip)
    }

    /// The source address towards a destination: the one on the destination's network.
    pub(super) fn source_ip(&self, to: IpAddr) -> IpAddr {
        let network = |ip: IpAddr| match ip {
            IpAddr::V4(v4) => v4.octets()[..3].to_vec(),
            IpAddr::V6(_) => Vec::new(),
        };
        self.second_ip.filter(|second| network(*second) == network(to)).unwrap_or(self.ip)
    }
}

//! Relaying in the simulator: the server's relay sockets, streams to it, and the nodes' channels.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint_agent::{Base, CandidatePair, Channel, Input, Output, Socket, StreamId, StreamTransport};
use meetpoint_broker::RelayAccess;
use meetpoint_proto::stun::is_stun;
use meetpoint_proto::wire::StunServer;
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork};
use meetpoint_turn::{ListenerId, RelayConfig, RelayId, RelayIp, StreamListener, Transport};

use super::seeds::Fault;
use super::shells::stun_machine;
use super::transport::{SERVER, SERVER_V6, STUN_PORTS};
use super::world::{Arrival, World};

/// The ids of the TCP and TLS listeners, which follow those for datagrams.
pub(super) const STREAM_LISTENERS: [ListenerId; 2] = [ListenerId(5), ListenerId(6)];
/// The ports of the TCP and TLS listeners.
const STREAM_PORTS: [u16; 2] = [STUN_PORTS[0], 5349];
/// The first source port of streams; each has its own.
const FIRST_STREAM_PORT: u16 = 20_000;
/// Relayed addresses have ports from here on.
const FIRST_RELAY_PORT: u16 = 49_152;

/// A stream between a node and the server. Each direction keeps its order.
#[derive(Debug)]
pub(super) struct Stream {
    node: usize,
    stream: StreamId,
    tls: bool,
    /// The relay's address, as the node knows it.
    to: SocketAddr,
    /// The seed at the other end, if it is not the server.
    seed: Option<usize>,
    to_server: Duration,
    to_node: Duration,
    /// How long the node's frames wait in a queue.
    backlog: Duration,
}

/// The server's relay sockets and the streams.
#[derive(Debug, Default)]
pub(super) struct Relaying {
    sockets: BTreeMap<RelayId, SocketAddr>,
    streams: BTreeMap<SocketAddr, Stream>,
    next_port: u16,
    /// TCP passes to the port for TLS alone, and the server offers no other.
    is_tls_only: bool,
    /// Streams that were opened.
    opened: u32,
    /// Direct datagrams do not arrive.
    is_apart: bool,
}

pub(super) fn relay_config(ip: IpAddr) -> RelayConfig {
    RelayConfig { ipv4: Some(RelayIp { bind: ip, seen: ip }), ..RelayConfig::default() }
}

pub(super) fn stream_listeners(ip: IpAddr) -> Vec<StreamListener> {
    let listener = |(index, transport): (usize, Transport)| StreamListener {
        id: STREAM_LISTENERS[index],
        transport,
        addr: SocketAddr::new(ip, STREAM_PORTS[index]),
    };
    [Transport::Tcp, Transport::Tls].into_iter().enumerate().map(listener).collect()
}

/// Whether this is one of the server's relayed addresses.
pub(super) fn is_relayed(addr: SocketAddr) -> bool {
    addr.ip() == IpAddr::V4(SERVER[0]) && addr.port() >= FIRST_RELAY_PORT
}

impl World {
    /// Carries out an output of the STUN server about its relay sockets.
    pub(super) fn relay_output(&mut self, output: meetpoint_turn::Output) {
        use meetpoint_turn::Output as Out;
        match output {
            Out::OpenRelay { id, bind } => {
                self.relaying.sockets.insert(id, bind);
                self.stun.handle(self.start + self.now, meetpoint_turn::Input::RelayOpened { id });
            }
            Out::CloseRelay { id } => {
                self.relaying.sockets.remove(&id);
            }
            Out::TransmitRelayed { from, to, payload, .. } => {
                if let Some(from) = self.relaying.sockets.get(&from).copied() {
                    self.cross(self.server_one_way, from, to, payload.to_vec());
                }
            }
            other => self.violations.push(format!("a lone shard says {other:?}")),
        }
    }

    /// A datagram for a relayed address.
    pub(super) fn at_relay(&mut self, from: SocketAddr, to: SocketAddr, payload: &[u8]) {
        let found = self.relaying.sockets.iter().find(|(_, addr)| **addr == to).map(|(id, _)| *id);
        let Some(at) = found else { return };
        let input = meetpoint_turn::Input::Relayed { at, peer: from, payload };
        self.stun.handle(self.start + self.now, input);
        self.drain_stun();
    }

    pub(super) fn relay_access(&self) -> RelayAccess {
        let [tcp, tls] = STREAM_PORTS;
        let is_tls = self.relaying.is_tls_only;
        let tcp = (!is_tls).then_some(tcp);
        let tls = is_tls.then_some(tls);
        RelayAccess { ips: vec![IpAddr::V4(SERVER[0])], tcp, tls }
    }

    /// A node wants a stream to the server: TCP passes everywhere here. TLS 1.3 takes a round trip more.
    pub(super) fn open_stream(&mut self, node: usize, stream: StreamId, tls: bool, to: SocketAddr) {
        let seed = self.seed_at(to);
        let port = FIRST_STREAM_PORT + self.relaying.next_port;
        self.relaying.next_port += 1;
        let source = SocketAddr::new(self.control_source(node), port);
        self.relaying.opened += 1;
        if seed.is_some_and(|seed| self.seeds[seed].fault == Some(Fault::Silent)) {
            // TCP's own retransmissions are left out, which is the worst case.
            return;
        }

        let opened = self.now + self.stream_one_way(node, seed) * if tls { 4 } else { 2 };
        let entry = Stream {
            node,
            stream,
            tls,
            to,
            seed,
            to_server: opened,
            to_node: opened,
            backlog: Duration::ZERO,
        };
        self.relaying.streams.insert(source, entry);
        self.push_at(opened, Arrival::StreamOpened { node, stream });
    }

    pub(super) fn close_stream(&mut self, node: usize, stream: StreamId) {
        let Some(source) = self.stream_of(node, stream) else { return };
        let Some(Stream { tls, .. }) = self.relaying.streams.remove(&source) else { return };
        let listener = STREAM_LISTENERS[usize::from(tls)];
        self.feed_seeds(|| meetpoint_turn::Input::Disconnected { listener, source });
        let input = meetpoint_turn::Input::Disconnected { listener, source };
        self.stun.handle(self.start + self.now, input);
        self.drain_stun();
    }

    fn stream_one_way(&self, node: usize, seed: Option<usize>) -> Duration {
        seed.map_or_else(
            || self.control_one_way(node),
            |seed| self.seeds[seed].one_way[self.nodes[node].site],
        )
    }

    fn stream_of(&self, node: usize, stream: StreamId) -> Option<SocketAddr> {
        let is_its = |entry: &Stream| entry.node == node && entry.stream == stream;
        self.relaying.streams.iter().find(|(_, entry)| is_its(entry)).map(|(source, _)| *source)
    }

    /// A frame on a stream: late, but neither lost nor overtaken.
    pub(super) fn send_frame(&mut self, node: usize, stream: StreamId, payload: Vec<u8>) {
        self.nodes[node].traffic.note_tcp(0, payload.len());
        let seed = self.stream_of(node, stream).and_then(|source| self.relaying.streams[&source].seed);
        let delay = self.stream_one_way(node, seed) + self.jitter();
        let Some(source) = self.stream_of(node, stream) else { return };
        let Some(entry) = self.relaying.streams.get_mut(&source) else { return };
        entry.to_server = entry.to_server.max(self.now + entry.backlog + delay);
        let (at, listener) = (entry.to_server, STREAM_LISTENERS[usize::from(entry.tls)].0);
        let arrival = match seed {
            Some(seed) => Arrival::AtSeed { seed, listener, from: source, port: STREAM_PORTS[0], payload },
            None => Arrival::AtServer { listener, from: source, payload },
        };
        self.push_at(at, arrival);
    }

    /// Sends a frame from the server over a stream. False if the listener is not for streams.
    pub(super) fn frame_to_node(&mut self, listener: ListenerId, to: SocketAddr, payload: &[u8]) -> bool {
        if !STREAM_LISTENERS.contains(&listener) {
            return false;
        }
        self.live.send_frame(to, payload);
        let Some(node) = self.relaying.streams.get(&to).map(|entry| entry.node) else { return true };
        let delay = self.stream_one_way(node, self.relaying.streams[&to].seed) + self.jitter();
        if let Some(entry) = self.relaying.streams.get_mut(&to) {
            entry.to_node = entry.to_node.max(self.now + delay);
            let (at, stream) = (entry.to_node, entry.stream);
            self.push_at(at, Arrival::Frame { node, stream, payload: payload.to_vec() });
        }
        true
    }

    pub(super) fn frame(&mut self, node: usize, stream: StreamId, payload: &[u8]) {
        let Some(source) = self.stream_of(node, stream) else { return };
        self.nodes[node].traffic.note_tcp(1, payload.len());
        let source = self.relaying.streams[&source].to;
        let socket = Socket::Stream(stream);
        if !self.channel_data(node, socket, source, payload) {
            self.input(node, Input::Datagram { socket, source, payload });
        }
    }

    pub(super) fn set_channel(&mut self, node: usize, pair: CandidatePair, channel: Option<Channel>) {
        let channels = &mut self.nodes[node].channels;
        match channel {
            Some(channel) => channels.insert(pair, channel),
            None => channels.remove(&pair),
        };
    }

    /// Handles ChannelData as a shell does: data goes to the application if it comes by a known pair, checks go to the agent.
    pub(super) fn channel_data(
        &mut self,
        index: usize,
        socket: Socket,
        from: SocketAddr,
        frame: &[u8],
    ) -> bool {
        let node = &mut self.nodes[index];
        let Some((number, data)) = meetpoint_stun::read_channel_data(frame) else { return false };
        let wanted = Channel { socket, server: from, number };
        let Some((&pair, _)) = node.channels.iter().find(|(_, channel)| **channel == wanted) else {
            return false;
        };
        if is_stun(data) {
            return false;
        }
        let data = data.to_vec();
        self.quic_packet(index, pair, &data);
        true
    }

    /// Sends a packet from a node over a candidate pair, as QUIC would.
    pub(super) fn send_by(&mut self, node: usize, pair: CandidatePair, packet: &[u8]) {
        let direct = match pair.base {
            Base::Main => Some(Socket::Main),
            Base::Extra(number) => Some(Socket::Extra(number)),
            Base::DataChannel(_) => unreachable!("simulated nodes have no data channels"),
            Base::Carrier(carrier) => return self.carry(node, carrier, pair.remote, packet.to_vec()),
            Base::Relay(_) => None,
        };
        if let Some(socket) = direct {
            return self.transmit(node, socket, pair.remote, packet.to_vec(), None);
        }
        let Some(Channel { socket, server, number }) = self.nodes[node].channels.get(&pair).copied() else {
            return self.violations.push(format!("node {node} has a path by {pair:?} and no channel"));
        };
        let header = meetpoint_stun::channel_header(number, packet.len() as u16);
        let mut frame = [&header[..], packet].concat();
        if matches!(socket, Socket::Stream(_)) {
            frame.resize(frame.len().next_multiple_of(4), 0);
        }
        self.transmit(node, socket, server, frame, None);
    }

    /// Carries out a node's output that concerns relaying.
    pub(super) fn relay_command(&mut self, node: usize, output: Output) {
        match output {
            Output::OpenStream { stream, to, transport } => {
                self.open_stream(node, stream, transport != StreamTransport::Tcp, to);
            }
            Output::CloseStream { stream } => self.close_stream(node, stream),
            Output::Channel { pair, channel } => self.set_channel(node, pair, channel),
            other => self.violations.push(format!("no relaying: {other:?}")),
        }
    }
}

impl World {
    /// The server answers STUN by IPv6 too, and says so.
    pub fn serve_ipv6(&mut self) {
        self.cluster.stun.push(StunServer {
            primary: SocketAddr::new(IpAddr::V6(SERVER_V6), STUN_PORTS[0]),
            alternate: None,
            alternate_port: None,
        });
        self.set_cluster_admitting_relayed();
    }

    /// Blocks or unblocks direct datagrams between the nodes. Relayed ones still arrive.
    pub fn block_between(&mut self, is_blocked: bool) {
        self.relaying.is_apart = is_blocked;
    }

    /// The server's relay ends all allocations and tells nobody, as when its ports run out.
    pub fn drop_allocations(&mut self) {
        self.stun = stun_machine(self.secrets.clone(), self.rng.seed(), self.relays);
        self.stun
            .handle(self.start + self.now, meetpoint_turn::Input::Wall { unix_ms: self.unix_s() * 1000 });
        self.relaying.sockets.clear();
    }

    /// Ends all streams without notifying the nodes, as when a firewall loses its state.
    pub fn forget_streams(&mut self) {
        let streams = self.relaying.streams.values().map(|entry| (entry.node, entry.stream));
        for (node, stream) in streams.collect::<Vec<(usize, StreamId)>>() {
            self.close_stream(node, stream);
        }
    }

    /// Holds back what a node sends on its open streams until `duration` has passed.
    pub fn stall_streams(&mut self, node: usize, duration: Duration) {
        for entry in self.relaying.streams.values_mut().filter(|entry| entry.node == node) {
            entry.to_server = entry.to_server.max(self.now + duration);
        }
    }

    /// Delays each frame that a node sends on its open streams from now on.
    pub fn congest_streams(&mut self, node: usize, backlog: Duration) {
        for entry in self.relaying.streams.values_mut().filter(|entry| entry.node == node) {
            entry.backlog = backlog;
        }
    }

    /// The number of relayed addresses that are allocated now.
    pub fn relayed_addresses(&self) -> usize {
        self.relaying.sockets.len()
    }

    /// Makes the relay reachable by TLS but not by plain TCP. Call it before any node joins.
    pub fn set_tls_only(&mut self) {
        self.relaying.is_tls_only = true;
        self.offer_relay_anew();
    }

    /// How many streams to the relay there are, and how many were ever opened.
    pub fn stream_count(&self) -> [u32; 2] {
        [self.relaying.streams.len() as u32, self.relaying.opened]
    }

    /// The cluster keeps nodes that can only be relayed.
    pub fn set_cluster_admitting_relayed(&mut self) {
        self.set_cluster(ClusterNetwork::Dynamic, EffectiveNetwork::Public, true);
    }

    pub(super) fn is_apart(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let is_server = |addr: SocketAddr| SERVER.iter().any(|ip| addr.ip() == IpAddr::V4(*ip));
        self.relaying.is_apart && !is_server(from) && !is_server(to)
    }
}

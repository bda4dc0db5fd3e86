//! The simulated internet, and the shells around the machines.
//!
//! The world does what the real shells do: it carries bytes and messages, answers the broker's requests to the registry, and
//! wakes each machine at its own deadline. It also records a violation when a node sends where it must not, or too much.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use ed25519_dalek::SigningKey;
use meetpoint_agent::{Agent, BackoffConfig, CandidatePair, Config, Input, Interface, Socket, StreamId};
use meetpoint_broker::{Broker, ClusterConfig, ConnId, Limits, PresenceView};
use meetpoint_proto::wire::{ClientMessage, ServerMessage};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, JoinToken, NetworkType, NodeId};
use meetpoint_turn::credentials::MAX_SECRETS;
use meetpoint_turn::{Secret, Secrets, StunServer as StunMachine};

use super::containers::{Container, ContainerHost};
use super::detours::Routes;
use super::introducers::{Introducers, PeerEvent};
use super::line::Line;
use super::live::Attached;
use super::middlebox::{Middlebox, MiddleboxKind};
pub use super::node::{Node, Traffic};
use super::relays::Relaying;
use super::reported::Reported;
use super::seeds::Seed;
use super::shells::{CERTIFICATE_LIFE_S, MAX_TOKENS, cluster, join_token, stun_machine};
use super::transport::{SERVER, SERVER_ONE_WAY, SERVER_SITE};
use meetpoint_lab::rng::SeededRng;

pub(super) const CONTROL_PORT: u16 = 8080;
const MAIN_PORT: u16 = 40_000;
pub(super) const FIRST_PROBE_PORT: u16 = 50_000;
/// Seconds since 1970 when the world begins.
pub(super) const START_UNIX_S: u64 = 1_790_000_000;
/// A case that takes more steps counts as a packet storm.
const MAX_STEPS: u64 = 200_000;

/// The network on which the server is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerLocation {
    /// On a public address; the cluster is effectively PUBLIC.
    Internet,
    /// On this address of site 0; the cluster is effectively PRIVATE.
    Inside(IpAddr),
    /// On both, and on its own machine's loopback; see [`World::set_cluster`].
    Both(IpAddr),
    /// On this address of site 0, whose NAT has the server's public address and forwards its ports.
    /// This is an office, or the Docker bridge of the server's own machine.
    BehindNat(IpAddr),
}

/// The settings that differ between nodes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Claims {
    /// The network type that the node declares.
    pub declared: Option<NetworkType>,
    /// The address that the node's user configured.
    pub node_addr: Option<SocketAddr>,
    /// The machine whose container the node runs in.
    pub container: Option<ContainerHost>,
}

/// The network conditions: latency, jitter and loss.
#[derive(Debug, Clone, Copy)]
pub struct Conditions {
    /// From each site to the middle of the internet.
    pub one_way: [Duration; 2],
    /// Added to each packet, evenly from nothing up to this: it also reorders.
    pub jitter: Duration,
    /// UDP packets lost on the internet.
    pub loss_permille: u64,
    /// Control messages travel as their JSON.
    pub json: bool,
}

/// A datagram or message in flight, by its destination.
#[derive(Debug)]
pub(super) enum Arrival {
    AtMiddlebox { site: usize, from: SocketAddr, to: SocketAddr, payload: Vec<u8> },
    AtHost { site: usize, from: SocketAddr, to: SocketAddr, payload: Vec<u8> },
    AtServer { listener: u8, from: SocketAddr, payload: Vec<u8> },
    AtServerFromLan { listener: u8, from: SocketAddr, local: IpAddr, payload: Vec<u8> },
    AtSeed { seed: usize, listener: u8, from: SocketAddr, port: u16, payload: Vec<u8> },
    ControlAccepted { conn: ConnId, source: SocketAddr },
    ControlOpened { node: usize, conn: ConnId },
    ToServer { conn: ConnId, message: ClientMessage },
    ToNode { conn: ConnId, message: ServerMessage },
    ClosedAtServer { conn: ConnId },
    ClosedAtNode { conn: ConnId },
    ProbeOpened { node: usize },
    RouteTold { node: usize, number: u32, hops: Vec<Option<IpAddr>> },
    SocketsOpened { node: usize, first: u16, count: u16 },
    AtRelay { from: SocketAddr, to: SocketAddr, payload: Vec<u8> },
    StreamOpened { node: usize, stream: StreamId },
    Frame { node: usize, stream: StreamId, payload: Vec<u8> },
    Carried { node: usize, carrier: NodeId, from: SocketAddr, payload: Vec<u8> },
    PeerEvent(PeerEvent),
}

/// A local network, and its access to the internet.
#[derive(Debug)]
pub(super) struct Site {
    /// The middleboxes on the way out, in this order.
    pub(super) middleboxes: Vec<Middlebox>,
    pub(super) one_way: Duration,
    /// UDP by IPv4 does not pass.
    pub(super) is_blocked: bool,
    /// The longest UDP payload that the uplink passes by IPv4.
    pub(super) max_payload: usize,
    pub(super) uplink: Line,
    pub(super) downlink: Line,
    /// Whether the site is cut off from the internet.
    pub(super) is_offline: bool,
    /// How often its NAT has lost its state, which breaks TCP connections.
    pub(super) resets: u32,
}

impl Site {
    pub(super) fn passes(&self, payload: &[u8]) -> bool {
        !self.is_blocked && !self.is_offline && payload.len() <= self.max_payload
    }
}

/// A control connection in flight: each direction keeps its order.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) node: usize,
    pub(super) to_server: Duration,
    pub(super) to_node: Duration,
}

/// A captured datagram: the receiving node (`None` for the server), its source, and its payload.
pub type Tapped = (Option<usize>, SocketAddr, Vec<u8>);

/// The payload that stands for application data: it is not STUN, and not for the agent.
pub(super) const DATA: &[u8] = b"\x40 data";

/// The simulated internet with one server, its sites and their nodes, in virtual time.
pub struct World {
    pub(super) start: Instant,
    pub(super) now: Duration,
    pub(super) rng: SeededRng,
    pub conditions: Conditions,
    pub(super) server_location: ServerLocation,
    /// From the server to the middle of the internet.
    pub server_one_way: Duration,
    pub(super) broker: Broker,
    pub(super) stun: StunMachine,
    pub(super) secrets: Secrets,
    rotations: u32,
    /// The join token that is valid now.
    pub(super) token: JoinToken,
    pub(super) token_number: usize,
    pub(super) cluster: ClusterConfig,
    pub(super) sites: Vec<Site>,
    pub nodes: Vec<Node>,
    pub seeds: Vec<Seed>,
    pub(super) conns: BTreeMap<ConnId, Connection>,
    pub(super) next_conn: u64,
    queue: BTreeMap<(Duration, u64), Arrival>,
    sequence: u64,
    steps: u64,
    trace: u64,
    /// The invariants that were violated.
    pub violations: Vec<String>,
    pub(super) relaying: Relaying,
    pub(super) relays: bool,
    /// How far the server's clock has been set, in seconds.
    clock_set_s: i64,
    /// How long a membership lasts from when it was made or renewed, in seconds.
    pub membership_s: u64,
    /// Nodes that introduce others.
    pub introducers: Introducers,
    /// If set, every arriving datagram is captured here.
    pub tap: Option<Vec<Tapped>>,
    pub(super) routes: Routes,
    /// The server's firewall drops STUN requests.
    pub is_stun_blocked: bool,
    /// While the server handles a request from its own site, the address that it was sent to.
    pub(super) addressed_on_lan: Option<IpAddr>,
    /// Whether the server is cut off from the internet.
    pub is_server_offline: bool,
    /// Whether the server ignores all control messages, while STUN and the relay keep working.
    pub is_broker_stalled: bool,
    /// The number of introductions that the server has made.
    pub introductions: u64,
    /// The nodes that the server's registry would contain.
    pub(super) registered: BTreeSet<NodeId>,
    /// The machines of whole nodes, and their connections to the server.
    pub(super) live: Attached,
    /// When the latest pass of each node expires, in seconds since 1970.
    pub(super) passes: BTreeMap<NodeId, u64>,
}

fn secret(number: u32) -> Secret {
    Secret::new(format!("the simulator's secret {number}").as_bytes()).expect("long enough")
}

impl World {
    /// A world with a server and no nodes.
    pub fn new(seed: u64, server_location: ServerLocation, conditions: Conditions) -> Self {
        Self::build(seed, server_location, conditions, false)
    }

    /// A world whose server also relays, over UDP and TCP.
    pub fn with_relay(seed: u64, server_location: ServerLocation, conditions: Conditions) -> Self {
        Self::build(seed, server_location, conditions, true)
    }

    /// Gives the server a second public address, which most real servers lack. Only then can it
    /// send dial-backs and run all RFC 5780 tests. Call this before adding nodes.
    pub fn add_second_address(&mut self) {
        self.cluster.stun[0].alternate = Some(SERVER[1].into());
        self.offer_relay_anew();
    }

    fn build(seed: u64, server_location: ServerLocation, conditions: Conditions, relays: bool) -> Self {
        let mut rng = SeededRng::new(seed);
        let secrets = Secrets::new(vec![secret(0)]).expect("one secret");
        let mut world = Self {
            start: tokio::time::Instant::now().into_std(),
            now: Duration::ZERO,
            conditions,
            server_location,
            server_one_way: SERVER_ONE_WAY,
            broker: Broker::new(Limits::default(), rng.seed()),
            stun: stun_machine(secrets.clone(), rng.seed(), relays),
            secrets,
            rotations: 0,
            token: join_token(0),
            token_number: 0,
            cluster: cluster(server_location),
            rng,
            sites: Vec::new(),
            nodes: Vec::new(),
            seeds: Vec::new(),
            conns: BTreeMap::new(),
            next_conn: 0,
            queue: BTreeMap::new(),
            sequence: 0,
            steps: 0,
            trace: 0xcbf2_9ce4_8422_2325,
            violations: Vec::new(),
            relaying: Relaying::default(),
            relays,
            clock_set_s: 0,
            membership_s: CERTIFICATE_LIFE_S,
            introducers: Introducers::default(),
            tap: None,
            routes: Routes::default(),
            is_stun_blocked: false,
            addressed_on_lan: None,
            is_server_offline: false,
            is_broker_stalled: false,
            introductions: 0,
            registered: BTreeSet::new(),
            live: Attached::default(),
            passes: BTreeMap::new(),
        };
        let unix_ms = START_UNIX_S * 1000;
        let at = world.start;
        world.broker.handle(at, meetpoint_broker::Input::Wall { unix_ms });
        world.stun.handle(at, meetpoint_turn::Input::Wall { unix_ms });
        world.tell_relay();
        let cluster = world.cluster.clone();
        world.broker.handle(at, meetpoint_broker::Input::Cluster(cluster));
        world
    }

    /// Configures the server's cluster again, so that members are offered the relay in its current state.
    pub(super) fn offer_relay_anew(&mut self) {
        let (at, cluster) = (self.start + self.now, self.cluster.clone());
        let gone = meetpoint_broker::Input::ClusterGone { cluster: cluster.name.clone() };
        self.broker.handle(at, gone);
        self.tell_relay();
        self.broker.handle(at, meetpoint_broker::Input::Cluster(cluster));
    }

    fn tell_relay(&mut self) {
        if self.relays {
            let input = meetpoint_broker::Input::Relay(self.relay_access());
            self.broker.handle(self.start + self.now, input);
        }
    }

    /// Changes the cluster's network type and settings.
    pub fn set_cluster(&mut self, kind: ClusterNetwork, effective: EffectiveNetwork, admit_relayed: bool) {
        self.cluster = ClusterConfig { kind, effective, admit_relayed, ..self.cluster.clone() };
        let input = meetpoint_broker::Input::Cluster(self.cluster.clone());
        self.broker.handle(self.start + self.now, input);
        self.tell_seeds();
    }

    /// The cluster's effective network.
    pub fn effective(&self) -> EffectiveNetwork {
        self.cluster.effective
    }

    /// The source address of a node's control connection, as the server sees it.
    pub fn source(&self, node: usize) -> IpAddr {
        self.control_source(node)
    }

    /// A member, as the server sees it.
    pub fn session(&self, node: usize) -> Option<PresenceView> {
        self.broker.presence_of(&self.cluster.name, &self.nodes[node].id)
    }

    /// Restarts the server: it loses all presences, and all its connections break.
    pub fn restart_server(&mut self) {
        self.broker = Broker::new(Limits::default(), self.rng.seed());
        let at = self.start + self.now;
        let unix_ms = self.unix_s() * 1000;
        self.broker.handle(at, meetpoint_broker::Input::Wall { unix_ms });
        self.tell_relay();
        self.broker.handle(at, meetpoint_broker::Input::Cluster(self.cluster.clone()));
        let nodes = Some(self.registered.iter().copied().collect());
        self.broker
            .handle(at, meetpoint_broker::Input::EarlierNodes { cluster: self.cluster.name.clone(), nodes });
        self.tell_seeds();
        let conns: Vec<ConnId> = self.conns.keys().copied().collect();
        for conn in conns {
            self.push(Duration::ZERO, Arrival::ClosedAtNode { conn });
        }
    }

    /// Moves the server's clock by this many seconds.
    pub fn set_clock(&mut self, by_s: i64) {
        self.clock_set_s += by_s;
        let (at, unix_ms) = (self.start + self.now, self.unix_s() * 1000);
        self.stun.handle(at, meetpoint_turn::Input::Wall { unix_ms });
        self.broker.handle(at, meetpoint_broker::Input::Wall { unix_ms });
        self.drain_broker();
    }

    /// The server's wall time, in seconds since 1970.
    pub(super) fn unix_s(&self) -> u64 {
        (START_UNIX_S + self.now.as_secs()).saturating_add_signed(self.clock_set_s)
    }

    /// Replaces the join token; earlier ones no longer admit. False if there have been too many.
    pub fn rotate_token(&mut self) -> bool {
        if self.token_number + 1 == MAX_TOKENS {
            return false;
        }
        self.token_number += 1;
        self.token = join_token(self.token_number);
        true
    }

    /// Mints credentials with another secret from now on. Those of earlier secrets stay valid.
    pub fn rotate_secret(&mut self) {
        if self.rotations as usize + 1 == MAX_SECRETS {
            return;
        }
        self.rotations += 1;
        let all = (0..=self.rotations).rev().map(secret).collect();
        self.secrets = Secrets::new(all).expect("few secrets");
        let input = meetpoint_turn::Input::Secrets(self.secrets.clone());
        self.stun.handle(self.start + self.now, input);
    }

    /// Blocks or unblocks UDP over IPv4 at a site.
    pub fn block_udp(&mut self, site: usize, is_blocked: bool) {
        self.sites[site].is_blocked = is_blocked;
    }

    /// Sets a site's delay to the middle of the internet, and the lines of its access link.
    pub fn set_link(&mut self, site: usize, one_way: Duration, uplink: Line, downlink: Line) {
        let site = &mut self.sites[site];
        site.one_way = one_way;
        site.uplink = uplink;
        site.downlink = downlink;
    }

    /// Changes the rate of both lines of a site's access link.
    pub fn set_rate(&mut self, site: usize, bits_per_second: u64) {
        self.sites[site].uplink.set_rate(bits_per_second);
        self.sites[site].downlink.set_rate(bits_per_second);
    }

    /// Cuts a site off from the internet, or connects it again.
    pub fn set_offline(&mut self, site: usize, is_offline: bool) {
        self.sites[site].is_offline = is_offline;
    }

    /// Makes a site's uplink drop datagrams with a longer payload.
    pub fn limit_payload(&mut self, site: usize, max_payload: usize) {
        self.sites[site].max_payload = max_payload;
    }

    /// Sets the mapping lifetime of a site's middleboxes from now on.
    pub fn remember_for(&mut self, site: usize, lifetime: Duration) {
        self.sites[site].middleboxes.iter_mut().for_each(|middlebox| middlebox.remember_for(lifetime));
    }

    /// Another middlebox of this kind takes the place of a site's only one, at the same address.
    pub fn replace_middlebox(&mut self, site: usize, kind: MiddleboxKind) {
        let Some(public) = self.external(site) else { return };
        let next_port = 1024 + self.rng.below(60_000) as u16;
        self.sites[site].middleboxes = vec![Middlebox::new(kind, public, next_port)];
    }

    /// A site's middleboxes forget all mappings, and give other ports from now on.
    pub fn rebind_middlebox(&mut self, site: usize) {
        self.sites[site].resets += u32::from(self.external(site).is_some());
        self.sites[site].middleboxes.iter_mut().for_each(Middlebox::rebind);
    }

    /// Returns the number of flows that a site's first middlebox has seen recently.
    pub fn flow_count(&self, site: usize) -> usize {
        self.sites[site].middleboxes.first().map_or(0, |middlebox| middlebox.flow_count(self.now))
    }

    /// A site gets another external address, number `host` of its network.
    pub fn move_middlebox(&mut self, site: usize, host: u8) {
        self.sites[site].resets += u32::from(self.external(site).is_some());
        if let Some(middlebox) = self.sites[site].middleboxes.last_mut() {
            middlebox.move_to([20, 0, 10 + site as u8, host].into());
        }
    }

    /// A site's external address, if it has a NAT.
    pub fn external(&self, site: usize) -> Option<IpAddr> {
        self.sites[site].middleboxes.last().and_then(Middlebox::public)
    }

    /// A node goes to another network, and its control connection breaks.
    pub fn move_node(&mut self, node: usize, site: usize, ip: IpAddr) {
        self.cut_control(node);
        self.nodes[node].site = site;
        self.nodes[node].ip = ip;
        self.tell_addresses(node, &[(ip, 24)]);
    }

    /// Adds a site; gives its number.
    pub fn add_site(&mut self, middlebox: Option<MiddleboxKind>) -> usize {
        self.add_site_behind(middlebox.as_slice())
    }

    /// Adds a site behind several middleboxes in a row, the outermost last.
    pub fn add_site_behind(&mut self, kinds: &[MiddleboxKind]) -> usize {
        let site = self.sites.len();
        let next_port = 1024 + self.rng.below(60_000) as u16;
        let is_shared = site == SERVER_SITE && self.server_on_lan().is_some();
        let public = if is_shared { SERVER[0].into() } else { IpAddr::from([20, 0, 10 + site as u8, 1]) };
        let middlebox = |(at, kind): (usize, &MiddleboxKind)| {
            // Between a home and its carrier addresses are the carrier's own (RFC 6598).
            let carriers = IpAddr::from([100, 64, site as u8, 2 + at as u8]);
            let is_last = at + 1 == kinds.len();
            Middlebox::new(*kind, if is_last { public } else { carriers }, next_port)
        };
        let middleboxes = kinds.iter().enumerate().map(middlebox).collect();
        self.sites.push(Site {
            middleboxes,
            one_way: self.conditions.one_way[site % 2],
            is_blocked: false,
            max_payload: usize::MAX,
            uplink: Line::default(),
            downlink: Line::default(),
            is_offline: false,
            resets: 0,
        });
        site
    }

    /// Adds a node to a site and starts it.
    pub fn add_node(&mut self, site: usize, ip: IpAddr, prefix_len: u8, key: SigningKey) -> usize {
        self.add_node_as(site, ip, prefix_len, key, Claims::default())
    }

    /// Adds and starts a node that declares a network type or an address.
    pub fn add_node_as(
        &mut self,
        site: usize,
        ip: IpAddr,
        prefix_len: u8,
        key: SigningKey,
        claims: Claims,
    ) -> usize {
        let node = self.nodes.len();
        let id = NodeId::from(&key);
        let name = format!("node-{node}");
        let config = Config {
            key,
            cluster: "default".parse().expect("a name"),
            name: name.parse().expect("a name"),
            token: Some(self.token.clone()),
            secrets: Vec::new(),
            membership: None,
            profile: Default::default(),
            declared: claims.declared,
            node_addr: claims.node_addr,
            expect: None,
            ephemeral: true,
            renamable: false,
            version: "sim".to_owned(),
            backoff: BackoffConfig::default(),
        };
        // On one machine two sockets have two ports. Behind the server's NAT, ports must not clash
        // either, just as random ones rarely do.
        let has_own_port = ip.is_loopback() || self.server_on_lan().is_some();
        let main_port = MAIN_PORT + if has_own_port { node as u16 } else { 0 };
        let fixed_port = claims.container.is_some_and(|host| host.is_published).then_some(main_port);
        let agent = Agent::new(config, self.rng.seed()).with_fixed_port(fixed_port);
        self.nodes.push(Node {
            agent,
            id,
            name,
            class: None,
            relayed: false,
            effective: None,
            classes: Vec::new(),
            behavior: None,
            paths: BTreeMap::new(),
            heard: BTreeSet::new(),
            channels: BTreeMap::new(),
            ended: BTreeMap::new(),
            over: None,
            reported: Reported::default(),
            sent: [0; 3],
            traffic: Traffic::default(),
            site,
            ip,
            container: claims.container.map(Container::new),
            is_unplugged: false,
            backlog: None,
            second_ip: None,
            has_data: false,
            main_port,
            probe: None,
            survey: None,
            surveys: 0,
            received: 0,
            extras: BTreeMap::new(),
            next_probe: FIRST_PROBE_PORT + 100 * node as u16,
            conn: None,
            may_send: BTreeSet::new(),
            windows: Vec::new(),
        });
        self.tell_addresses(node, &[(ip, prefix_len)]);
        node
    }

    /// Puts a node on a second network of its site, by IPv4 or IPv6.
    pub fn join_second_network(&mut self, node: usize, second_ip: IpAddr) {
        self.nodes[node].second_ip = Some(second_ip);
        let ip = self.nodes[node].ip;
        self.tell_addresses(node, &[(ip, 24), (second_ip, if second_ip.is_ipv6() { 64 } else { 24 })]);
    }

    fn tell_addresses(&mut self, node: usize, addresses: &[(IpAddr, u8)]) {
        let loopback = (IpAddr::V4(Ipv4Addr::LOCALHOST), 8);
        let all = std::iter::once(&loopback).chain(addresses);
        let list: Vec<Interface> = all.map(|&(ip, prefix_len)| Interface { ip, prefix_len }).collect();
        let port = self.nodes[node].main_port;
        let port_v6 = list.iter().any(|interface| interface.ip.is_ipv6()).then_some(port);
        self.input(node, Input::Interfaces { list, port_v4: Some(port), port_v6 });
    }

    /// A node sends data by its only path, as QUIC would.
    pub fn send_data(&mut self, node: usize) {
        self.send_padded(node, DATA.len());
    }

    /// [`Self::send_data`] in a packet of this length.
    pub fn send_padded(&mut self, node: usize, len: usize) {
        let Some(pair) = self.nodes[node].paths.values().next().map(|path| path.pair) else { return };
        self.send_by(node, pair, &[DATA, &vec![0; len - DATA.len()]].concat());
    }

    /// Sends data from a node to one of several peers.
    pub fn send_data_to(&mut self, node: usize, peer: usize) {
        let peer = self.nodes[peer].id;
        let Some(pair) = self.nodes[node].paths.get(&peer).map(|path| path.pair) else { return };
        self.send_by(node, pair, DATA);
    }

    /// How many sockets a node has besides its main one and the one for tests.
    pub fn extra_sockets(&self, node: usize) -> usize {
        self.nodes[node].extras.len()
    }

    /// Virtual time since the world began.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// A hash over all that happened.
    pub fn trace(&self) -> u64 {
        self.trace
    }

    /// Gives a node an input and carries out its outputs.
    pub fn input(&mut self, node: usize, input: Input<'_>) {
        let at = self.start + self.now;
        self.nodes[node].agent.handle(at, input);
        self.drain_node(node);
    }

    /// Runs until the condition holds. False if the time ran out first.
    pub fn run_until(&mut self, end: Duration, mut done: impl FnMut(&Self) -> bool) -> bool {
        loop {
            if done(self) {
                return true;
            }
            if self.steps >= MAX_STEPS {
                self.violations.push("an endless storm".to_owned());
                return false;
            }
            let Some(next) = self.next_at().filter(|next| *next <= end) else {
                self.now = end;
                return false;
            };
            self.now = self.now.max(next);
            self.steps += 1;
            self.step();
        }
    }

    /// Handles everything that is due by `end`, however many steps that takes.
    pub(super) fn advance(&mut self, end: Duration) {
        while let Some(next) = self.next_at().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            self.step();
        }
        self.now = self.now.max(end);
    }

    /// Cuts a node's control connection, as a proxy or a router that restarts does.
    pub fn cut_control(&mut self, node: usize) {
        if let Some(conn) = self.nodes[node].conn {
            self.push(Duration::ZERO, Arrival::ClosedAtServer { conn });
            self.push(Duration::ZERO, Arrival::ClosedAtNode { conn });
        }
    }

    /// Takes a node's link down or brings it back.
    pub fn unplug(&mut self, node: usize, is_unplugged: bool) {
        self.nodes[node].is_unplugged = is_unplugged;
        if is_unplugged {
            self.cut_control(node);
        }
    }

    /// Injects a datagram with any source into a node or the server.
    pub fn inject(&mut self, node: Option<usize>, source: SocketAddr, payload: &[u8]) {
        match node {
            Some(node) => self.input(node, Input::Datagram { socket: Socket::Main, source, payload }),
            None => {
                let arrival = Arrival::AtServer { listener: 0, from: source, payload: payload.to_vec() };
                self.push(Duration::ZERO, arrival);
            }
        }
    }

    /// The number of datagrams that the relay dropped because their source has no allocation.
    pub fn without_allocation(&self) -> u64 {
        self.stun.counters().relay.dropped.no_allocation
    }

    /// A site's middleboxes restart: they forget all their mappings.
    pub fn restart_middlebox(&mut self, site: usize) {
        self.sites[site].middleboxes.iter_mut().for_each(Middlebox::restart);
    }

    pub(super) fn next_at(&self) -> Option<Duration> {
        let deadlines = self.nodes.iter().map(Node::deadline);
        let introducers = self.introducers.machines.values().map(meetpoint_broker::Introducer::poll_timeout);
        let deadlines = deadlines.chain(introducers).chain(self.server_deadlines());
        let deadline = deadlines.flatten().min().map(|at| at.saturating_duration_since(self.start));
        let arrival = self.queue.first_key_value().map(|((at, _), _)| *at);
        [deadline, arrival].into_iter().flatten().min()
    }

    fn step(&mut self) {
        let at = self.start + self.now;
        let arrival = self.queue.first_entry().filter(|entry| entry.key().0 <= self.now);
        if let Some(arrival) = arrival.map(|entry| entry.remove()) {
            return self.arrive(arrival);
        }
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|deadline| deadline <= at);
        let [broker_deadline, stun_deadline] = self.server_deadlines();
        if is_due(broker_deadline) {
            self.broker.handle_timeout(at);
            self.drain_broker();
        }
        if is_due(stun_deadline) {
            self.stun.handle_timeout(at);
            self.drain_stun();
        }
        self.introducers_due(at);
        for node in 0..self.nodes.len() {
            if is_due(self.nodes[node].deadline()) {
                self.nodes[node].agent.handle_timeout(at);
                self.drain_node(node);
            }
        }
    }

    pub(super) fn quic_packet(&mut self, index: usize, pair: CandidatePair, payload: &[u8]) {
        let node = &mut self.nodes[index];
        let is_data = payload.starts_with(DATA) && node.hears(pair);
        node.has_data |= is_data;
        node.received += u64::from(is_data);
    }

    pub(super) fn push(&mut self, delay: Duration, arrival: Arrival) {
        self.push_at(self.now + delay, arrival);
    }

    pub(super) fn push_at(&mut self, at: Duration, arrival: Arrival) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), arrival);
    }

    /// Adds an event's time, destination, source and payload to the FNV-1a trace.
    pub(super) fn note(&mut self, place: u64, from: SocketAddr, payload: &[u8]) {
        let mut hash = self.trace;
        let mut eat = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01B3);
        let when = self.now.as_nanos() as u64;
        for number in [when, place, u64::from(from.port())] {
            number.to_le_bytes().into_iter().for_each(&mut eat);
        }
        payload.iter().copied().for_each(&mut eat);
        self.trace = hash;
    }
}

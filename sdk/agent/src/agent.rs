//! Coordinates the node's state machines by routing inputs to them and acting on their outputs.
//!
//! The logic lives in independent state machines that know nothing about each other:
//! [`crate::control`] (the connection to the server), [`crate::nat`] (NAT behavior),
//! [`crate::relay`] (relay allocations), [`crate::leases`], and one [`crate::path`] per peer. The
//! submodules connect them:
//!
//! * `membership` applies the server's welcome message and gathers the node's candidates.
//! * `access` tracks each peer's permissions and how passes (JWTs) and rooms affect them.
//! * `verification` checks the identity of peers without trusting the server.
//! * `sites` orders the STUN servers and relays by preference.
//! * `peers` handles introductions (the server's instructions for reaching a peer) and the outputs
//!   of the path state machines.
//! * `capacity` limits the number of peers and attempts, and handles overload.
//! * `requests` handles connect requests from the application and from the agent itself.
//! * `relays` reacts to changes in relay allocations.
//! * `relay_choice` helps the server choose between several relays.
//! * `rendezvous` obtains introductions from peers while the server is offline.
//! * `data_channels` decides which peers get a WebRTC data channel.
//! * `detours` selects the peers that may forward traffic to other peers.
//! * `offers` tells the server which services the node provides.
//! * `pages` supports nodes in web browsers.
//! * `recovery` restores paths after an outage.
//! * `stale_socket` decides when to replace the main socket.
//! * `power` saves power while the node is idle, dormant or suspended.

mod access;
mod capacity;
mod data_channels;
mod detours;
mod head_start;
mod membership;
mod offers;
mod pages;
mod peers;
mod power;
mod rate_limits;
mod recovery;
mod relay_choice;
mod relay_quota;
mod relays;
mod rendezvous;
mod requests;
mod sites;
mod stale_socket;
mod verification;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::explain::BlackHole;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    ClientMessage, EarlyJoin, MAX_TEXT_LEN, MemberReport, PeerInfo, RoomUpdate, ServerMessage, StunAccess,
    TAKES_ONE_ADDRESS,
};
use meetpoint_proto::{Capability, ClusterNetwork, NodeId, NodeName, Timers, addr};
use meetpoint_stun::is_channel_data;
use web_time::{Duration, Instant};

use crate::api::{Base, CandidatePair, Config, Event, Input, Output, ServerRank, Socket, StreamId};
use crate::backoff::Backoff;
use crate::control::{Control, Step, WelcomeInfo};
use crate::counters::Counters;
use crate::data_channel::DataChannelEnd;
use crate::env::Env;
use crate::leases::Leases;
use crate::nat::{self, Nat};
use crate::network::Network;
use crate::path;
use crate::relay::{RelaySet, Relays, Survey};
use crate::requests::Requests;
use crate::rooms::Rooms;
use crate::stun::{Class, Datagram, Method};
use capacity::Tickets;
use membership::ReportedCandidates;
use offers::Offers;
use peers::Peer;
use power::PowerState;
use rendezvous::Rendezvous;
pub use rendezvous::Serving;
use sites::{RelayList, Sites};
use stale_socket::StaleSocket;

/// Announced peers whose arrival is noticed, unless `max_peers` is higher.
const MAX_PRESENT_PEERS: usize = 1_024;

/// The agent's timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Control,
    Nat,
    Path(NodeId),
    /// Extra sockets that nothing needs are closed.
    Sockets,
    Request(u32),
    RequestQueue,
    Repair(NodeId),
    NewAddress,
    Relay,
    Survey,
    StaleSocket,
    Introducers,
    Leases,
    Detours,
    Offers,
    Pass,
    PeerPasses,
    Rooms,
    Power,
}

/// The state machine of one node. The [crate] documentation describes how to drive it.
pub struct Agent {
    env: Env,
    id: NodeId,
    control: Control,
    network: Network,
    /// The machine's addresses on tunnels.
    tunnels: Vec<IpAddr>,
    /// The membership of the newest welcome; kept while the connection is lost, since tickets and paths go on.
    membership: Option<WelcomeInfo>,
    sites: Sites,
    nat: Nat,
    relays: RelaySet,
    /// When this node last reported a rate limit to the server.
    rate_limit_reported_at: Option<Instant>,
    relay_list: RelayList,
    survey: Survey,
    stale_socket: Box<StaleSocket>,
    /// The candidates that were last sent to the server.
    reported_candidates: Option<ReportedCandidates>,
    /// The application's latest report on its cluster layer, if it has one.
    member_report: Option<MemberReport>,
    offers: Offers,
    requests: Requests,
    leases: Leases,
    rooms: Rooms,
    /// The node has seen rules or a permit. Until then every peer may do everything.
    uses_permits: bool,
    /// Peers that the server has announced.
    present: BTreeSet<NodeId>,
    /// When the pass of each listed peer expires, if this node verifies its peers.
    listed_until: BTreeMap<NodeId, u64>,
    /// Peers that this node was introduced to, with their paths.
    peers: BTreeMap<NodeId, Peer>,
    /// The folded name of each entry in `peers`.
    peer_names: BTreeSet<(String, NodeId)>,
    tickets: Tickets,
    /// Limits the packets of all paths together.
    budget: path::Budget,
    /// Peers whose path was lost while the application used it.
    repairs: BTreeMap<NodeId, Backoff>,
    /// Peers that have connections but no path, as reported by the shell.
    stranded: BTreeSet<NodeId>,
    /// The address that the machine sends to the server from.
    source: Option<IpAddr>,
    /// Removed peers, and when the last certificate of each ends, in seconds since 1970.
    revoked: BTreeMap<NodeId, u64>,
    revoked_by_expiry: BTreeSet<(u64, NodeId)>,
    rendezvous: Rendezvous,
    /// How long a detour has to be quicker before it is taken. `None`: detours are off.
    detours: Option<Duration>,
    /// The driver's implementation of data channels, if it has one.
    data_channel_end: Option<DataChannelEnd>,
    power: PowerState,
    timers: Timers<Timer>,
}

impl std::fmt::Debug for Agent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Agent").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Agent {
    /// An agent that wants to join: its first output asks for the control connection. `seed` is
    /// the source of all its nonces and jitter, and must be unpredictable.
    #[must_use]
    pub fn new(config: Config, seed: [u8; 32]) -> Self {
        Self::with_servers(config, vec![ServerRank::default()], seed)
    }

    /// An agent with several servers of the cluster to choose from; one, if none is given.
    #[must_use]
    pub fn with_servers(mut config: Config, mut servers: Vec<ServerRank>, seed: [u8; 32]) -> Self {
        if servers.is_empty() {
            servers.push(ServerRank::default());
        }
        config.version = printable(&config.version);
        let id = NodeId::from(&config.key);
        let mut env = Env::new(config, seed);
        let control = Control::new(&mut env, servers);
        Self {
            env,
            id,
            control,
            network: Network::default(),
            tunnels: Vec::new(),
            membership: None,
            sites: Sites::default(),
            nat: Nat::default(),
            relays: RelaySet::default(),
            rate_limit_reported_at: None,
            relay_list: RelayList::default(),
            survey: Survey::default(),
            stale_socket: Box::default(),
            reported_candidates: None,
            member_report: None,
            offers: Offers::default(),
            requests: Requests::default(),
            leases: Leases::default(),
            rooms: Rooms::default(),
            uses_permits: false,
            present: BTreeSet::new(),
            listed_until: BTreeMap::new(),
            peers: BTreeMap::new(),
            peer_names: BTreeSet::new(),
            tickets: Tickets::default(),
            budget: path::Budget::default(),
            repairs: BTreeMap::new(),
            stranded: BTreeSet::new(),
            source: None,
            revoked: BTreeMap::new(),
            revoked_by_expiry: BTreeSet::new(),
            rendezvous: Rendezvous::default(),
            detours: None,
            data_channel_end: None,
            power: PowerState::default(),
            timers: Timers::new(),
        }
    }

    /// Sets the local port that the user has chosen. Peers also try it at the node's observed IP
    /// address, in case the router forwards it.
    #[must_use]
    pub fn with_fixed_port(mut self, port: Option<u16>) -> Self {
        self.nat.fixed_port = port;
        self
    }

    /// Sets the maximum number of peers.
    #[must_use]
    pub fn with_max_peers(mut self, max_peers: usize) -> Self {
        self.env.max_peers = max_peers;
        self
    }

    /// The peer's name in its certificate, if this node was introduced to the peer and may still have a path to it.
    #[must_use]
    pub fn peer_name(&self, peer: &NodeId) -> Option<&NodeName> {
        self.peers.get(peer).map(|peer| &peer.name)
    }

    /// The capabilities in that certificate.
    #[must_use]
    pub fn peer_capabilities(&self, peer: &NodeId) -> &[Capability] {
        self.peers.get(peer).map_or(&[], |peer| &peer.capabilities)
    }

    /// The addresses at which a server has last observed this node, one for each family at most. They outlast the loss of the server.
    #[must_use]
    pub fn observed_addrs(&self) -> Vec<SocketAddr> {
        self.nat.observed().values().copied().collect()
    }

    /// The relay to which a stream is being opened.
    #[must_use]
    pub fn relay_access(&self, stream: StreamId) -> Option<&StunAccess> {
        let allocating = self.relays.all().find(|relays| relays.is_opening(stream));
        let server = allocating.and_then(Relays::server).or_else(|| self.survey.relay_of(stream))?;
        Some(&server.access)
    }

    /// The packets that some path to the peer drops although it passes checks.
    #[must_use]
    pub fn black_hole(&self, peer: &NodeId) -> Option<BlackHole> {
        self.peers.get(peer)?.path.black_hole()
    }

    /// The port of the relay's STUN server, if it does not answer over UDP.
    #[must_use]
    pub fn blocked_udp_port(&self) -> Option<u16> {
        if self.env.is_page { None } else { self.relays.home.blocked_udp_port() }
    }

    /// Whether the server has listed a relay that this node can use.
    #[must_use]
    pub fn has_relay(&self) -> bool {
        self.relays.home.server().is_some()
    }

    /// When the peer last asked for a path to this node, if there still is one or may soon be.
    #[must_use]
    pub fn last_connect_request(&self, peer: &NodeId) -> Option<Instant> {
        self.peers.get(peer)?.last_request
    }

    /// Whether the node is present at its cluster's home server.
    #[must_use]
    pub fn is_at_home(&self) -> bool {
        self.control.is_at_home()
    }

    /// The time by the server's clock, in milliseconds since 1970.
    #[must_use]
    pub fn server_unix_ms(&self, now: Instant) -> Option<u64> {
        self.membership.as_ref().map(|membership| membership.clock.unix_ms(now))
    }

    /// Returns the handshake messages to send with the request that opens the control connection.
    ///
    /// Calling this is optional, and saves up to two round trips. The server must already be
    /// authenticated. `local` and `binding` describe the TLS connection that carries the request.
    #[must_use]
    pub fn early_join(
        &mut self,
        now: Instant,
        local: SocketAddr,
        binding: Option<ChannelBinding>,
    ) -> Option<EarlyJoin> {
        self.control.early_join(&mut self.env, now, local, binding)
    }

    /// Discards the result of [`Agent::early_join`]. Call this before [`Input::ControlOpened`] if
    /// the connection was opened by a request without those messages.
    pub fn cancel_early_join(&mut self) {
        self.control.cancel_early_join();
    }

    /// Takes an input; then poll the outputs.
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        if self.control.has_ended() {
            return;
        }
        self.control.start_clock(now);
        self.detect_overload(now);
        match input {
            Input::Interfaces { list, port_v4, port_v6 } => {
                self.on_interfaces(now, Network::new(list, port_v4, port_v6));
            }
            Input::Mapped { addrs } => {
                self.nat.set_mapped(&mut self.env, addrs);
                self.send_candidates();
            }
            Input::Route { number, hops } => self.nat.route_told(&mut self.env, number, &hops),
            Input::Rerouted { source } => self.on_route_changed(now, source.map(|ip| ip.to_canonical())),
            Input::ClockSet => {
                self.control.check_clock(&mut self.env, now);
                self.on_route_changed(now, self.source);
            }
            Input::ControlOpened { local, remote } => {
                self.source = Some(addr::unmap(local).ip());
                self.control.on_opened(&mut self.env, now, local, remote);
            }
            Input::ControlClosed => self.control(now, |control, env| control.on_closed(env, now)),
            Input::ControlIntercepted => self.control(now, |control, env| control.on_intercepted(env, now)),
            Input::ControlShed => self.control(now, |control, env| control.on_shed(env, now)),
            Input::Server { server, rank } => self.control.set_server(&mut self.env, now, server, rank),
            Input::ServerTried { server, trial } => {
                self.control(now, |control, env| control.server_tried(env, now, server, trial));
            }
            Input::ControlMessage(message) => {
                self.control(now, |control, env| control.handle_message(env, now, message));
            }
            Input::Datagram { socket, source, payload } => self.datagram(now, socket, source, payload),
            Input::Stream { stream, open } => self.on_stream_changed(now, stream, open),
            Input::DataChannel { peer, id, event } => {
                self.feed_path(now, peer, path::Input::DataChannel { id, event });
            }
            Input::ProbeOpened { port } => self.nat.probe_opened(&mut self.env, now, port),
            Input::SocketsOpened { first, count } => self.on_sockets_opened(now, first, count),
            Input::Connect { request, peer, wait } => self.connect(now, request, peer, wait),
            Input::CancelConnect { request } => self.cancel_connect(request),
            Input::Busy { peer } => self.feed_path(now, peer, path::Input::Busy),
            Input::Stranded { peer, is_stranded } => self.set_stranded(now, peer, is_stranded),
            Input::Unheard { peer } => self.feed_path(now, peer, path::Input::Unheard),
            Input::Paused { peer } => self.feed_path(now, peer, path::Input::Paused),
            Input::ProbeSize { peer, is_doubted } => {
                self.feed_path(now, peer, path::Input::ProbeSize { is_doubted });
            }
            Input::DataLost { peer, loss } => self.feed_path(now, peer, path::Input::DataLost(loss)),
            Input::Tunnels(tunnels) => self.tunnels = tunnels,
            Input::Release { peer } => self.release(now, peer),
            Input::Introducer { peer, open } => self.introducer_opened(now, peer, open),
            Input::FromIntroducer { peer, message } => self.introducer_said(now, peer, message),
            Input::Secrets(secrets) => self.env.config.secrets = secrets,
            Input::ProbeServer => self.control.probe(&mut self.env, now),
            Input::ForgetCluster => self.control.forget_cluster(now),
            Input::Members(mut report) => {
                report.truncate();
                self.member_report = Some(report);
                self.send_member_report();
            }
            Input::Offers(offers) => self.set_offers(now, offers),
            Input::Lease { lease, wish } => self.leases.wish(&mut self.env, now, lease, wish),
            Input::Detours(after) => self.set_detours(now, after),
            Input::Pass(pass) => self.control(now, |control, env| control.pass_fetched(env, now, pass)),
            Input::EnterRoom { room, metadata } => self.rooms.enter(&mut self.env, room, metadata),
            Input::LeaveRoom(room) => self.rooms.leave(&mut self.env, room),
            Input::Power(input) => self.power_input(now, input),
            Input::Leave => {
                self.end_relays(now);
                self.control(now, |control, env| control.leave(env, now));
            }
        }
        self.settle(now);
    }

    fn on_interfaces(&mut self, now: Instant, network: Network) {
        let reach = self.network.reach().cloned();
        self.set_network(now, network.with_reach(reach));
    }

    /// Handles expired timers. Call it when the time from [`Agent::poll_timeout`] has come; early or late is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.detect_overload(now);

        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Control => self.control(now, |control, env| control.handle_timeout(env, now)),
                Timer::Nat => self.nat.handle_timeout(&mut self.env, &self.network, now),
                Timer::Path(peer) => self.run_path(now, peer),
                Timer::Sockets => self.close_sockets(now),
                Timer::Request(number) => self.send_request(now, number),
                Timer::RequestQueue => self.send_queued_requests(now),
                Timer::Repair(peer) => self.repair(now, peer),
                Timer::NewAddress => self.review_paths(now),
                Timer::Relay => self.run_relays(now),
                Timer::Survey => self.run_survey(now),
                Timer::StaleSocket => self.test_socket(now),
                Timer::Introducers => self.look_for_introducers(now),
                Timer::Leases => self.leases.handle_timeout(&mut self.env, now),
                Timer::Detours => self.look_for_detours(now),
                Timer::Offers => self.send_offers(now),
                Timer::Pass => self.control.renew_pass(&mut self.env, now),
                Timer::PeerPasses => self.expire_passes(now),
                Timer::Power => self.power_timeout(now),
                Timer::Rooms => self.rooms.handle_timeout(&mut self.env, now),
            }
            self.settle(now);
        }
    }

    /// When [`Agent::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// The next output, oldest first.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.env.pop()
    }

    /// The counters since the start.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.env.counters
    }

    /// Updates the timers.
    fn settle(&mut self, now: Instant) {
        if self.tickets.has_active() {
            self.nat.query_new_flow(&mut self.env, now);
        }
        self.nat.review_assumption(&mut self.env, &self.network, now);
        self.drain_nat(now);
        self.survey_relays(now);
        if self.control.has_ended() {
            self.timers = Timers::new();
            return;
        }
        self.send_queued_requests(now);
        self.review_power(now);
        self.review_socket(now);
        self.review_urgency(now);
        self.timers.set(Timer::Control, self.control.poll_timeout());
        self.timers.set(Timer::Nat, self.nat.poll_timeout());
        self.timers.set(Timer::Relay, self.relays.poll_timeout(now));
        self.timers.set(Timer::Survey, self.survey.poll_timeout());
        self.timers.set(Timer::Leases, self.leases.poll_timeout());
        self.timers.set(Timer::Pass, self.control.pass_due());
        self.timers.set(Timer::Rooms, self.rooms.poll_timeout());
        if let Some(verifier) = &self.env.verifier {
            self.timers.set(Timer::PeerPasses, verifier.poll_timeout(now));
        }
    }

    /// Acts on the outputs of the NAT machine.
    fn drain_nat(&mut self, now: Instant) {
        while let Some(event) = self.nat.poll_event() {
            match event {
                nat::NatEvent::Asked => {
                    self.choose_relay();
                    self.relays.await_udp(now);
                }
                nat::NatEvent::Switched => {
                    self.choose_relay();
                    self.replace_relays(now);
                }
                nat::NatEvent::Answered => {
                    self.on_udp_response(now);
                    if self.nat.fixed_port.is_some() {
                        self.send_candidates();
                    }
                }
                nat::NatEvent::Unblocked => self.feed_paths(now, || path::Input::NewNetwork),
                nat::NatEvent::Rebound => self.on_nat_rebinding(now),
                nat::NatEvent::Mapping(mapping) => {
                    self.on_mapping_discovered(now, mapping);
                    self.send_candidates();
                }
                nat::NatEvent::Behavior(behavior) if self.control.is_member() => {
                    self.env.send(ClientMessage::Behavior { behavior });
                    self.env.event(Event::Behavior(behavior));
                }
                nat::NatEvent::Behavior(_) => {}
            }
        }
    }

    /// Runs `act` on the control machine, and acts on the resulting step.
    fn control(&mut self, now: Instant, act: impl FnOnce(&mut Control, &mut Env) -> Step) {
        match act(&mut self.control, &mut self.env) {
            Step::None => {}
            Step::Joined(membership) => self.on_joined(now, *membership),
            Step::Renewed(renewal) => self.on_renewed(now, *renewal),
            Step::Resumed(resumption) => self.on_resumed(now, *resumption),
            Step::PassFailed => self.rooms.pass_settled(&mut self.env),
            Step::Lost => self.on_session_ended(now),
            Step::Deliver(message) => self.deliver(now, *message),
        }
    }

    fn deliver(&mut self, now: Instant, message: ServerMessage) {
        self.power_message(now, &message);
        match message {
            ServerMessage::Classified { class, evidence, observed, relayed } => {
                self.rendezvous.classified(class, evidence, observed);
                self.env.event(Event::Classified { class, evidence, observed, relayed });
            }
            ServerMessage::Cluster { effective, stun } => self.on_cluster_changed(now, effective, stun),
            // The shell keeps the list of servers.
            ServerMessage::Seeds { .. } => {}
            ServerMessage::Witness { to, nonce }
                if addr::is_public(to.ip()) && self.network.may_probe(to) =>
            {
                self.survey
                    .with_socket(&mut self.env, to.is_ipv6(), |env| self.nat.witness(env, now, to, nonce));
            }
            ServerMessage::Peers { peers } => {
                for peer in peers {
                    self.peer(now, peer);
                }
            }
            ServerMessage::PeerLeft { id, silent } => {
                self.present.remove(&id);
                self.listed_until.remove(&id);
                if let Some(peer) = self.peers.get_mut(&id) {
                    peer.is_present = false;
                }
                self.env.event(Event::PeerLeft { id, silent });
                if silent {
                    self.repeat_requests_for(now, id);
                }
            }
            ServerMessage::Revoked(revocation) => self.on_peer_revoked(now, &revocation),
            ServerMessage::Wanted => self.relays.home.wanted(now, &mut self.env),
            ServerMessage::Introduction(introduction) => self.on_introduction(now, *introduction),
            ServerMessage::Candidates { ticket, candidates } => {
                self.on_late_candidates(now, ticket, &candidates);
            }
            ServerMessage::Relays { servers, closed } => self.relays_listed(now, servers, closed),
            ServerMessage::MemberRelay(access) => self.on_member_relay(now, *access),
            ServerMessage::RelayChoice { peer, relays } => {
                self.feed_path(now, peer, path::Input::RelayChoice(relays));
            }
            ServerMessage::RelayQuota { exhausted } => self.set_relay_quota(now, exhausted),
            ServerMessage::RateLimited { peer, limit } => self.on_peer_rate_limited(peer, limit),
            ServerMessage::Lease { request, answer } => {
                self.leases.answered(&mut self.env, now, request, answer);
            }
            ServerMessage::LeaseEnded { name, token } => {
                self.leases.ended(&mut self.env, now, &name, token);
            }
            ServerMessage::ConnectFailed { request, refusal } => self.connect_failed(now, request, refusal),
            ServerMessage::Rules { has_rules } if self.is_at_home() => {
                self.set_has_rules(now, has_rules);
                self.watch_all_permits();
            }
            ServerMessage::Permit { peer, permit } if self.is_at_home() => {
                self.on_permit(now, peer, *permit);
            }
            ServerMessage::Room { room, update: RoomUpdate::Left(id), is_final: true, .. } => {
                self.rooms.on_final_departure(&mut self.env, &room, id);
            }
            ServerMessage::Room { room, update, receipt, .. } => {
                self.rooms.update(&mut self.env, now, &room, update, receipt.as_deref(), |env| {
                    self.control.fetch_pass(env)
                });
            }
            // The control machine handles all other messages itself.
            _ => self.env.counters.control_refused += 1,
        }
    }

    /// Passes a peer on to the application, unless it is not trusted or has an invalid name.
    fn peer(&mut self, now: Instant, peer: PeerInfo) {
        let Some(peer) = self.verified_entry(now, peer) else { return };
        let Ok(name) = peer.name.parse::<NodeName>() else {
            self.env.counters.control_refused += 1;
            return;
        };
        if peer.id != self.id {
            if self.present.len() < MAX_PRESENT_PEERS.max(self.env.max_peers) && self.present.insert(peer.id)
            {
                self.requests.arrived(now, &peer.id, &name);
            }
            self.rendezvous.peer_classified(peer.id, peer.class);
            if let Some(known) = self.peers.get_mut(&peer.id) {
                known.is_present = peer.name == known.name.as_str();
            }
            self.env.event(Event::Peer(peer));
        }
    }

    fn datagram(&mut self, now: Instant, socket: Socket, source: SocketAddr, payload: &[u8]) {
        let source = addr::unmap(source);
        if socket == Socket::Main {
            self.on_main_datagram(source);
        }
        if payload.first().is_some_and(|first| is_channel_data(*first)) {
            return match self.relays.at(socket, source).read_channel(socket, source, payload) {
                Some((pair, data)) => self.on_relayed_data(now, pair, data),
                None => self.env.counters.unsolicited += 1,
            };
        }
        let datagram = Datagram::parse(payload);
        let Some((method, datagram)) = datagram.and_then(|datagram| Some((datagram.method()?, datagram)))
        else {
            self.env.counters.malformed += 1;
            return;
        };
        if method != Method::Binding {
            return self.on_turn_message(now, (socket, source), &datagram);
        }
        let pair = |base| CandidatePair { base, remote: source };
        let (env, network) = (&mut self.env, &self.network);
        match (socket, datagram.class()) {
            (Socket::Survey | Socket::Stream(_), _) => {
                self.stale_socket.on_response(now, datagram.id(), source);
                if let Some(observations) = self.survey.answered(now, env, source, &datagram) {
                    self.nat.compare(now, observations);
                }
            }
            (Socket::Probe, _) => self.nat.probe_heard(env, network, now, source, &datagram),
            (Socket::Extra(number), Class::Request) if self.budget.sockets.is_open(number) => {
                self.handle_check(now, pair(Base::Extra(number)), &datagram);
            }
            (Socket::Extra(number), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::Extra(number)), &datagram);
            }
            (Socket::Main, Class::Request) => self.handle_check(now, pair(Base::Main), &datagram),
            (Socket::Main, _) if datagram.is_signal() => self.handle_signal(now, pair(Base::Main), &datagram),
            (Socket::Main, Class::Indication) => {
                // Only a PUBLIC cluster rejects a node for a missing proof.
                let reports_inconclusive = self.membership.as_ref().is_some_and(|server| {
                    server.kind == ClusterNetwork::Public && server.revision >= TAKES_ONE_ADDRESS
                });
                self.nat.dialled_back(env, now, source.ip(), &datagram, reports_inconclusive);
            }
            (Socket::Main, Class::Success) if self.nat.is_new_flow_response(&datagram) => {
                if datagram.mapped().is_some_and(|mapped| self.nat.record_new_flow(mapped)) {
                    self.send_candidates();
                }
            }
            (Socket::Main, Class::Success | Class::Error) => {
                if !self.nat.heard(env, network, now, source, &datagram) {
                    self.handle_check_response(now, pair(Base::Main), &datagram);
                } else if self.membership.as_ref().is_some_and(|joined| joined.server == source.ip()) {
                    self.control.machine_responded();
                }
            }
            (Socket::Carrier(carrier), Class::Request) => {
                self.handle_check(now, pair(Base::Carrier(carrier)), &datagram);
            }
            (Socket::Carrier(carrier), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::Carrier(carrier)), &datagram);
            }
            (Socket::DataChannel(id), Class::Request) => {
                self.handle_check(now, pair(Base::DataChannel(id)), &datagram);
            }
            (Socket::DataChannel(id), Class::Success | Class::Error) => {
                self.handle_check_response(now, pair(Base::DataChannel(id)), &datagram);
            }
            (Socket::Extra(_) | Socket::Carrier(_) | Socket::DataChannel(_), _) => {
                self.env.counters.unsolicited += 1;
            }
        }
    }
}

/// The server refuses a version that is long or has control characters.
fn printable(version: &str) -> String {
    version.chars().filter(char::is_ascii_graphic).take(MAX_TEXT_LEN).collect()
}

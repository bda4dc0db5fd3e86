//! Coordinates the node's state machines by routing inputs to them and acting on their outputs.
//!
//! The logic lives in independent state machines that know nothing about each other:
//! [`crate::control`] (the connection to the server), [`crate::nat`] (NAT behavior),
//! [`crate::relay`] (relay allocations), [`crate::leases`], and one [`crate::path`] per peer. The
//! submodules connect them:
//!
//! * `messages` and `datagrams` route the server's messages and incoming datagrams.
//! * `queries` gives the driver read-only access to the agent's state.
//! * `membership` applies the server's welcome message.
//! * `peer_list` reports which peers are online.
//! * `local_network` reacts to changes in the machine's addresses, routes and NAT mappings.
//! * `candidates` gathers the addresses where peers may be able to reach the node.
//! * `access` tracks each peer's permissions and how passes (JWTs) and rooms affect them.
//! * `verification` checks the identity of peers without trusting the server.
//! * `revocations` remembers the peers that have been removed from the cluster.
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
mod candidates;
mod capacity;
mod data_channels;
mod datagrams;
mod detours;
mod head_start;
mod local_network;
mod membership;
mod messages;
mod offers;
mod pages;
mod peer_list;
mod peers;
mod power;
mod queries;
mod rate_limits;
mod recovery;
mod relay_choice;
mod relay_quota;
mod relays;
mod rendezvous;
mod requests;
mod revocations;
mod sites;
mod stale_socket;
mod verification;

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{EarlyJoin, MAX_TEXT_LEN, MemberReport};
use meetpoint_proto::{NodeId, SortedMap, SortedSet, Timers, addr};
use web_time::{Duration, Instant};

use crate::api::{Config, Input, Output, ServerRank};
use crate::backoff::Backoff;
use crate::control::{Control, Step, WelcomeInfo};
use crate::data_channel::DataChannelEnd;
use crate::env::Env;
use crate::leases::Leases;
use crate::nat::Nat;
use crate::network::Network;
use crate::path;
use crate::relay::{RelaySet, Survey};
use crate::requests::Requests;
use crate::rooms::Rooms;
use candidates::Candidates;
use capacity::Tickets;
use offers::Offers;
use peer_list::PeerList;
use peers::Peer;
use power::PowerState;
use rendezvous::Rendezvous;
pub use rendezvous::Serving;
use revocations::Revocations;
use sites::{RelayList, Sites};
use stale_socket::StaleSocket;

/// The agent's timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Control,
    Nat,
    Path(NodeId),
    /// Closes the extra sockets that are no longer needed.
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
    PeerList,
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
    /// The membership from the latest welcome. It is kept while the node is disconnected, because
    /// tickets and paths remain valid.
    membership: Option<WelcomeInfo>,
    sites: Sites,
    nat: Nat,
    /// Whether the node's latest class rests on a dial-back, or `None` before the first.
    is_proven: Option<bool>,
    relays: RelaySet,
    /// When this node last reported a rate limit to the server.
    rate_limit_reported_at: Option<Instant>,
    relay_list: RelayList,
    survey: Survey,
    stale_socket: Box<StaleSocket>,
    /// The candidates that were last sent to the server.
    reported_candidates: Option<Candidates>,
    /// The application's latest report on its cluster layer, if it has one.
    member_report: Option<MemberReport>,
    offers: Offers,
    requests: Requests,
    leases: Leases,
    rooms: Rooms,
    /// Whether the node has seen access rules or a permit. Until then, peers are unrestricted.
    uses_permits: bool,
    peer_list: PeerList,
    /// When the pass of each listed peer expires, if this node verifies its peers.
    listed_until: SortedMap<NodeId, u64>,
    /// Peers that this node was introduced to, with their paths.
    peers: SortedMap<NodeId, Peer>,
    /// The folded name of each entry in `peers`.
    peer_names: SortedSet<(String, NodeId)>,
    tickets: Tickets,
    /// Limits the packets of all paths together.
    budget: path::Budget,
    /// Peers whose path was lost while the application used it.
    repairs: SortedMap<NodeId, Backoff>,
    /// Peers that have connections but no path, as reported by the driver.
    stranded: SortedSet<NodeId>,
    /// The peers whose paths have finished, and are only kept because they may revive.
    lost: SortedSet<NodeId>,
    /// The address that the machine sends to the server from.
    source: Option<IpAddr>,
    revocations: Revocations,
    rendezvous: Rendezvous,
    /// How long a detour must be faster before it is used. `None` disables detours.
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
    /// Creates an agent, whose first output opens the control connection. `seed` is the source of
    /// all its nonces and jitter, and must be unpredictable.
    #[must_use]
    pub fn new(config: Config, seed: [u8; 32]) -> Self {
        Self::with_servers(config, vec![ServerRank::default()], seed)
    }

    /// Creates an agent that chooses between several servers of the cluster. An empty list counts
    /// as one server.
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
            is_proven: None,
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
            peer_list: PeerList::default(),
            listed_until: SortedMap::new(),
            peers: SortedMap::new(),
            peer_names: SortedSet::new(),
            tickets: Tickets::default(),
            budget: path::Budget::default(),
            repairs: SortedMap::new(),
            stranded: SortedSet::new(),
            lost: SortedSet::new(),
            source: None,
            revocations: Revocations::default(),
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

    /// Handles an input. Call [`Agent::poll_output`] afterwards.
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        if self.control.has_ended() {
            return;
        }

        self.control.start_clock(now);
        self.handle_timer_lag(now);

        self.dispatch(now, input);
        self.settle(now);
    }

    fn dispatch(&mut self, now: Instant, input: Input<'_>) {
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
            Input::Datagram { socket, source, payload } => self.on_datagram(now, socket, source, payload),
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
            Input::Heard { peer } => self.on_peer_data(now, peer),
            Input::Unheard { peer } => self.feed_path(now, peer, path::Input::Unheard),
            Input::Paused { peer } => self.feed_path(now, peer, path::Input::Paused),
            Input::ProbeSize { peer, is_doubted } => {
                // After a NAT restart, checks via the relay succeed while the peer's data is lost.
                if is_doubted && self.peers.get(&peer).is_some_and(|peer| peer.path.is_relayed()) {
                    self.nat.refresh_if_older_than(now, now);
                }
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
            Input::Lease { lease, wish } => self.leases.request(&mut self.env, now, lease, wish),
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
    }

    /// Handles expired timers. Call this at the time returned by [`Agent::poll_timeout`]. Calling
    /// it earlier or later is harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.handle_timer_lag(now);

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
                Timer::PeerList => self.complete_peer_list(),
                Timer::Power => self.power_timeout(now),
                Timer::Rooms => self.rooms.handle_timeout(&mut self.env, now),
            }
            self.settle(now);
        }
    }

    /// Returns when [`Agent::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Returns the oldest pending output.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.env.pop()
    }

    /// Lets the components react to each other's changes, and then updates the timers.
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
        self.review_server_delay(now);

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

    /// Runs `act` on the control machine, and acts on the resulting step.
    fn control(&mut self, now: Instant, act: impl FnOnce(&mut Control, &mut Env) -> Step) {
        match act(&mut self.control, &mut self.env) {
            Step::None => {}
            Step::Joined(membership) => self.on_joined(now, *membership),
            Step::Renewed(renewal) => self.on_renewed(now, *renewal),
            Step::Resumed(resumption) => self.on_resumed(now, *resumption),
            Step::PassFailed => self.rooms.pass_settled(&mut self.env),
            Step::Lost => self.on_session_ended(now),
            Step::Deliver(message) => self.on_server_message(now, *message),
        }
    }
}

/// Sanitizes a version, because the server rejects one that is too long or contains control
/// characters.
fn printable(version: &str) -> String {
    version.chars().filter(char::is_ascii_graphic).take(MAX_TEXT_LEN).collect()
}

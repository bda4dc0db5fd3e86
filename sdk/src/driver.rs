//! The task that performs I/O for the agent, the node's sans-I/O state machine.
//!
//! The driver owns the agent (`meetpoint-agent`), feeds it input from the sockets and the
//! application, and carries out the actions it requests. The driver makes no decisions of its own.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_agent::{Agent, DataLoss, Ended, Input, Power, Socket, Trial};
use meetpoint_io::time::{MissedTickBehavior, interval, sleep_until};
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::{Pass, ServerMessage};
use meetpoint_proto::{NodeId, Timers, addr};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use web_time::{Duration, Instant};

mod access;
mod connects;
mod data_channels;
mod departures;
mod head_start;
mod idle;
mod leases;
mod meet;
mod outputs;
mod pathless;
mod power;
mod probe;
mod relay_stream;
mod reopen;
mod routes;
mod servers;
mod usage;

use crate::api::command::{Command, ConnectReply, HeadStart};
use crate::api::event::Event;
use crate::api::lifetime::Connections;
use crate::api::pass::Backend;
use crate::api::room::RoomWriter;
use crate::api::shared::{Shared, Unused};
use crate::clock::Clocks;
use crate::network::egress::Egress;
use crate::network::interfaces::{self, Gateway};
use crate::portmap::PortMap;
use crate::quic::allowlist::PeerAllowlist;
use crate::quic::{Acceptor, Quic, phrases};
use crate::server::control::{Channel, ControlEvent};
use crate::server::stream::ClosesConnections;
use crate::socket::demux::StunDatagram;
use crate::socket::mux::Mux;
use crate::socket::mux::data_channels::Report;
use crate::sources::pool::{ConnectFailure, ConnectFailures, Pool};
use crate::sources::{SourceEvent, Sources};
use crate::tasks::{TaskFailure, Tasks};
use connects::{Connects, Target};
use idle::{Idle, IdlePaths};
use leases::Leases;
use meet::Meet;
use probe::{Probe, ProbeDatagram};
use relay_stream::StreamEvent;
use reopen::Reopening;
use routes::Routes;
use usage::{PathActivity, Usage};

/// Control events waiting for the driver; each is at most 64 KiB.
const CONTROL_QUEUE: usize = 64;

/// Capacity of the queue for [`probe_server`](crate::server::control::probe_server) results. The
/// agent tries one server at a time.
const TRIAL_QUEUE: usize = 4;

/// The maximum number of `connect` calls that wait for a head start. Further calls get none.
const MAX_HEAD_START_CALLERS: usize = 64;

/// Further rejections of untrusted peers are logged at the debug level.
const REJECTION_WARNINGS_PER_MINUTE: u32 = 20;

/// Datagrams handled in one turn, before other inputs have theirs.
const STUN_BATCH: usize = 32;

/// The stage of the node's life.
#[derive(Debug, Clone)]
pub(crate) enum Stage {
    /// The node has not been a member yet, for these reasons.
    Starting(ConnectFailures),
    /// The node is, or has been, a member.
    Joined,
    /// The node has ended.
    Ended(Ended),
    /// The node has ended because no server admitted it, for these reasons.
    GivenUp(ConnectFailures),
}

/// Everything the driver is made of.
pub(crate) struct Parts {
    pub(crate) agent: Agent,
    pub(crate) mux: Arc<Mux>,
    pub(crate) stun: mpsc::Receiver<StunDatagram>,
    pub(crate) allowlist: Arc<PeerAllowlist>,
    /// The servers, as the agent numbers them.
    pub(crate) servers: Pool,
    pub(crate) sources: Sources,
    pub(crate) failures: ConnectFailures,
    pub(crate) egress: Arc<Egress>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) unused: mpsc::UnboundedReceiver<Unused>,
    pub(crate) commands: mpsc::Receiver<Command>,
    pub(crate) stage: watch::Sender<Stage>,
    pub(crate) cancel: CancellationToken,
    /// This node and its cluster, for events.
    pub(crate) id: NodeId,
    pub(crate) cluster: String,
    pub(crate) quic: Quic,
    pub(crate) connections: Arc<Connections>,
    /// How long the router is asked to keep a mapping.
    pub(crate) port_lease: Duration,
    /// Whether the router is asked at all.
    pub(crate) maps_port: bool,
    /// The node sends no UDP, and offers no address.
    pub(crate) is_relay_only: bool,
    pub(crate) allows_dormancy: bool,
    /// Paths may lead through other nodes, once that has been quicker for so long.
    pub(crate) detours: Option<Duration>,
    /// The application's backend, and its first pass.
    pub(crate) pass: Option<(Backend, Pass)>,
}

/// The source address towards the server, and the machine's default router.
type Route = (Option<IpAddr>, Option<Gateway>);

pub(crate) struct Driver {
    parts: Parts,
    tasks: Tasks,
    channel: Option<Channel>,
    channel_number: u64,
    /// The server that the channel goes to.
    server: usize,
    /// The newest channel is a WebSocket on which nothing has arrived: some proxies let one open and then drop its frames.
    is_websocket_mute: bool,
    closes_connections: ClosesConnections,
    /// The seeds in the newest welcome, until the agent has verified it.
    welcome_seeds: Vec<String>,
    /// Where the newest channel went.
    server_addr: Option<SocketAddr>,
    /// The route to it, when last read.
    route: Route,
    tried: mpsc::Receiver<(usize, Trial)>,
    trials: mpsc::Sender<(usize, Trial)>,
    control_events: mpsc::Sender<(u64, ControlEvent)>,
    control: mpsc::Receiver<(u64, ControlEvent)>,
    stream_events: mpsc::Sender<StreamEvent>,
    streamed: mpsc::Receiver<StreamEvent>,
    data_channel_reporter: mpsc::Sender<Report>,
    data_channel_reports: mpsc::Receiver<Report>,
    probe: Option<Probe>,
    survey: Option<Probe>,
    probe_datagrams: mpsc::Sender<ProbeDatagram>,
    probed: mpsc::Receiver<ProbeDatagram>,
    routes: Routes,
    connects: Connects,
    /// The `connect` calls that could use a head start, with the name or ID of their peer.
    head_starts: Vec<(String, oneshot::Sender<HeadStart>)>,
    idle: IdlePaths,
    /// When each peer without a path is forgotten.
    pathless: Timers<NodeId>,
    /// The peers that shut down while they had a path, by name.
    departed: BTreeMap<Arc<str>, NodeId>,
    leases: Leases,
    rooms: Vec<RoomWriter>,
    /// The next check of dropped rooms that wait for connections.
    rooms_due: Option<Instant>,
    passes: mpsc::Sender<Result<Pass, String>>,
    fetched: mpsc::Receiver<Result<Pass, String>>,
    /// The error of the latest attempt to fetch a pass, if it failed.
    pass_error: Option<String>,
    rejection_warnings: FixedWindow,
    /// `None` once the router's mapping is being removed.
    portmap: Option<PortMap>,
    wants_port_mapping: bool,
    reopening: Reopening,
    meet: Meet,
    ended: bool,
}

impl Driver {
    pub(crate) fn new(parts: Parts, acceptor: Acceptor, tasks: Tasks) -> Self {
        let (control_events, control) = mpsc::channel(CONTROL_QUEUE);
        let (probe_datagrams, probed) = mpsc::channel(STUN_BATCH);
        let (trials, tried) = mpsc::channel(TRIAL_QUEUE);
        let (stream_events, streamed) = mpsc::channel(parts.stun.max_capacity());
        let (data_channel_reporter, data_channel_reports) = mpsc::channel(STUN_BATCH);
        let (passes, fetched) = mpsc::channel(1);
        let portmap = reopen::start_portmap(&parts, &tasks);
        let meet = Meet::new(&parts.quic, acceptor, parts.cancel.child_token(), &tasks);
        Self {
            parts,
            tasks,
            channel: None,
            channel_number: 0,
            server: 0,
            is_websocket_mute: false,
            closes_connections: Arc::default(),
            welcome_seeds: Vec::new(),
            server_addr: None,
            route: (None, None),
            tried,
            trials,
            control_events,
            control,
            stream_events,
            streamed,
            data_channel_reporter,
            data_channel_reports,
            probe: None,
            survey: None,
            probe_datagrams,
            probed,
            routes: Routes::new(),
            connects: Connects::new(),
            head_starts: Vec::new(),
            idle: IdlePaths::new(),
            pathless: Timers::new(),
            departed: BTreeMap::new(),
            leases: Leases::new(),
            rooms: Vec::new(),
            rooms_due: None,
            passes,
            pass_error: None,
            rejection_warnings: FixedWindow::new(REJECTION_WARNINGS_PER_MINUTE, Duration::from_secs(60)),
            fetched,
            portmap: Some(portmap),
            wants_port_mapping: false,
            reopening: Reopening::default(),
            meet,
            ended: false,
        }
    }

    /// Runs until the node has ended.
    pub(crate) fn run(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let tasks = self.tasks.clone();
            if let Err(failure) = tasks.supervise("driver", self.event_loop()).await {
                self.fail(failure);
            }
            self.shut_down().await;
        })
    }

    fn configure_agent(&mut self) {
        self.enable_data_channels();
        if cfg!(target_family = "wasm") {
            self.parts.agent.set_page();
        }
        if self.parts.detours.is_some() {
            self.parts.mux.set_forwarding(true);
            self.feed(Input::Detours(self.parts.detours));
        }
        if let Some((_, first)) = self.parts.pass.clone() {
            self.feed(Input::Pass(Some(first)));
        }
        if self.parts.allows_dormancy {
            self.feed(Input::Power(Power::AllowDormancy));
        }
    }

    async fn event_loop(&mut self) {
        let mut watch = interfaces::Watch::new();
        let mut usage = Usage::default();
        let mut readings = interval(usage::READ_INTERVAL);
        readings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut stun = Vec::with_capacity(STUN_BATCH);
        let mut clocks = Clocks::now();
        self.configure_agent();
        // The agent opens the control channel as its first act.
        self.parts.agent.handle_timeout(Instant::now());
        self.perform();
        while !self.ended {
            let due = self.poll_timeout();
            let alarm = async {
                match due {
                    Some(at) => sleep_until(at.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.parts.cancel.cancelled() => break,
                // Packets first, because a check that waits makes the path look slow.
                count = self.parts.stun.recv_many(&mut stun, STUN_BATCH) => {
                    if count == 0 {
                        break;
                    }
                    for datagram in stun.drain(..) {
                        self.datagram(datagram.socket, datagram.received, datagram.source, &datagram.bytes);
                    }
                }
                Some(datagram) = self.probed.recv() => self.probe_datagram(&datagram),
                (number, hops) = self.routes.traced() => self.feed(Input::Route { number, hops }),
                Some(event) = self.streamed.recv() => self.stream_event(event),
                Some((peer, id, event)) = self.data_channel_reports.recv() => {
                    self.feed(Input::DataChannel { peer, id, event });
                }
                Some((number, event)) = self.control.recv() => self.control_event(number, event),
                Some((server, trial)) = self.tried.recv() => self.feed(Input::ServerTried { server, trial }),
                Some(event) = self.parts.sources.next() => self.heard_of(&event),
                // The driver outlives the node's last handle while connections linger.
                Some(command) = self.parts.commands.recv() => self.command(command),
                Some(unused) = self.parts.unused.recv() => self.add_idle_path(Instant::now(), &unused),
                lease = self.leases.dropped() => self.end_lease(lease),
                () = self.parts.shared.room_dropped.notified() => self.leave_dropped_rooms(),
                Some(pass) = self.fetched.recv() => self.pass_fetched(pass),
                mapped = mapped(&mut self.portmap) => {
                    self.feed(Input::Mapped { addrs: mapped.into_iter().collect() });
                }
                event = self.meet.next() => self.met(event),
                () = self.parts.mux.retired() => self.reopening.schedule(Instant::now()),
                () = watch.changed() => self.refresh_interfaces(),
                () = self.parts.mux.paths().wait_for_activity(), if !usage.is_watching() => {
                    readings.reset();
                    self.report_path_activity(&mut usage);
                }
                _ = readings.tick(), if usage.is_watching() => self.report_path_activity(&mut usage),
                () = alarm => self.handle_timeout(Instant::now()),
            }
            if clocks.have_parted(Clocks::now()) {
                self.clock_set();
            }
            self.perform();
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let due = [
            self.parts.agent.poll_timeout(),
            self.meet.poll_timeout(),
            self.idle.poll_timeout(),
            self.pathless.next(),
            self.connects.poll_timeout(),
            self.rooms_due,
            self.reopening.due,
        ];
        due.into_iter().flatten().min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.reopen_sockets(now);
        self.parts.agent.handle_timeout(now);
        self.meet.handle_timeout(now);
        if self.rooms_due.is_some_and(|due| due <= now) {
            self.leave_dropped_rooms();
        }
        self.collect_idle_paths(now);
        while let Some(idle) = self.idle.pop_due(now) {
            self.release(idle);
        }
        self.forget_pathless_peers(now);
        while let Some(request) = self.connects.pop_abandoned(now) {
            self.feed(Input::CancelConnect { request });
        }
    }

    /// Ends the node because a task has failed. The agent is not asked: the panic may have been its own.
    fn fail(&mut self, failure: TaskFailure) {
        tracing::error!(%failure, "shutting down after a task failure");
        self.parts.shared.publish(Event::TaskFailed(failure));
        self.parts.cancel.cancel();
        self.abort_connections(phrases::NODE_FAILED);
    }

    /// Closes all connections without lingering, and tells the peers why.
    fn abort_connections(&self, reason: &str) {
        self.parts.quic.stop_accepting();
        self.parts.connections.abort(reason);
    }

    async fn shut_down(mut self) {
        self.channel = None;
        self.probe = None;
        self.survey = None;
        self.portmap = None;
        self.meet.end();
        self.parts.shared.end();
        // Tells the holders of leases that these are lost.
        self.leases = Leases::new();
        self.rooms.clear();
        self.fetched.close();
        // Messages that are queued on the control channel are still sent. Whatever arrives is dropped.
        self.control.close();
        // A channel that is still opening waits for the reply to one of these events.
        while self.control.try_recv().is_ok() {}
        self.probed.close();
        self.tried.close();
        self.data_channel_reports.close();

        let Parts { connections, quic, .. } = &self.parts;
        if connections.aborting.is_cancelled() {
            // Closing the endpoint would overwrite the reason in the errors of the streams.
            connections.closed().await;
        }
        quic.drained().await;

        self.streamed.close();
        self.parts.mux.close();
        self.tasks.wait().await;
        self.parts.cancel.cancel();
    }

    /// Gives up a path, unless it is in use again or the peer is about to use it.
    fn release(&mut self, Idle { peer, since }: Idle) {
        let is_sought = self.parts.agent.last_connect_request(&peer).is_some_and(|sought| sought > since);
        if !self.parts.shared.unused(&peer) {
            return;
        }

        self.feed(Input::Stranded { peer, is_stranded: false });
        if !is_sought {
            self.feed(Input::Release { peer });
        }
    }

    fn connect(&mut self, name_or_id: String, wait: bool, callers: Vec<ConnectReply>) {
        let now = Instant::now();
        self.collect_idle_paths(now);
        let shared = Arc::clone(&self.parts.shared);
        while let Some(idle) = self.idle.pop_outdated(now, &name_or_id) {
            self.release(idle);
        }
        let target = Target { id: shared.find_peer(&name_or_id).map(|peer| peer.id), name_or_id, wait };
        if let Some(request) = self.connects.add(now, &target, callers) {
            self.feed(Input::Connect { request, peer: target.name_or_id, wait });
        }
    }

    fn add_idle_path(&mut self, now: Instant, unused: &Unused) {
        let name = self.parts.shared.peer_name(&unused.peer);
        self.idle.add(now, unused, name.as_deref());
    }

    fn collect_idle_paths(&mut self, now: Instant) {
        while let Ok(unused) = self.parts.unused.try_recv() {
            self.add_idle_path(now, &unused);
        }
    }

    /// Makes the next connect to a peer that has left or restarted ask for a new introduction.
    fn outdate(&mut self, peer: &NodeId) {
        self.collect_idle_paths(Instant::now());
        self.idle.outdate(peer);
        self.connects.mark_outdated(peer);
    }

    fn feed(&mut self, input: Input<'_>) {
        self.parts.agent.handle(Instant::now(), input);
    }

    fn datagram(&mut self, socket: Socket, received: Instant, source: SocketAddr, payload: &[u8]) {
        let source = self.parts.egress.nat64.incoming(addr::unmap(source));
        self.parts.agent.handle(received, Input::Datagram { socket, source, payload });
    }

    fn stream_event(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Opened(stream) => self.feed(Input::Stream { stream, open: true }),
            StreamEvent::Closed(stream) => {
                self.parts.mux.streams().close(stream);
                self.feed(Input::Stream { stream, open: false });
            }
            StreamEvent::Frame { stream, server, bytes, received } => {
                self.datagram(Socket::Stream(stream), received, server, &bytes);
            }
        }
    }

    /// Handles the packets that arrived before a ping. The server uses the delay of the response to
    /// pace this node's introductions.
    fn handle_queued_packets(&mut self) {
        for _ in 0..self.parts.stun.len().max(self.streamed.len()) {
            if let Ok(datagram) = self.parts.stun.try_recv() {
                self.datagram(datagram.socket, datagram.received, datagram.source, &datagram.bytes);
            }
            if let Ok(event) = self.streamed.try_recv() {
                self.stream_event(event);
            }
            self.perform();
        }
    }

    fn control_event(&mut self, number: u64, event: ControlEvent) {
        if matches!(event, ControlEvent::Message(ServerMessage::Ping { .. })) {
            self.handle_queued_packets();
        }
        if number != self.channel_number {
            return;
        }
        match event {
            ControlEvent::Connected { local, binding, reply } => {
                // A new network restarts the attempt, which should happen before the node joins.
                self.report_interfaces();
                self.perform();
                if number == self.channel_number {
                    // The channel may have been cancelled.
                    let _ = reply.send(self.parts.agent.early_join(Instant::now(), local, binding));
                }
            }
            ControlEvent::Opened { local, remote, seeds, is_polling, has_early_join } => {
                if !has_early_join {
                    self.parts.agent.cancel_early_join();
                }
                self.parts.shared.set_polls(is_polling);
                // Add the seeds before the server can tell this node to join elsewhere.
                seeds.into_iter().for_each(|seed| self.heard_of(&SourceEvent::of_seed(seed)));
                self.report_interfaces();
                self.perform();
                if number != self.channel_number {
                    // The agent has started anew because of a new network, such as NAT64.
                    return;
                }
                self.is_websocket_mute = !is_polling;
                let (local, remote) = (addr::unmap(local), addr::unmap(remote));
                self.server_addr = Some(remote);
                self.route = (Some(local.ip()), interfaces::default_gateway());
                self.feed(Input::ControlOpened { local, remote: self.parts.egress.nat64.incoming(remote) });
            }
            ControlEvent::Message(message) => {
                self.is_websocket_mute = false;
                self.note(&message);
                self.feed(Input::ControlMessage(message));
            }
            ControlEvent::Closed(error) => {
                self.channel = None;
                let input = match &error {
                    Some(error) if error.is_overload() => Input::ControlShed,
                    Some(error) if error.is_foreign() => Input::ControlIntercepted,
                    _ => Input::ControlClosed,
                };

                self.set_failure(Some(match error {
                    Some(error) => {
                        tracing::debug!(%error, "failed to open control channel");
                        ConnectFailure::Open(Arc::new(error))
                    }
                    None => ConnectFailure::Broke,
                }));
                self.report_interfaces();
                self.feed(input);
            }
        }
    }

    /// Keeps the parts of a server's message that are for the shell.
    fn note(&mut self, message: &ServerMessage) {
        match message {
            ServerMessage::Welcome(welcome) => self.welcome_seeds.clone_from(&welcome.seeds),
            ServerMessage::Seeds { seeds } if self.parts.agent.is_at_home() => self.replace_servers(seeds),
            ServerMessage::Redirect { seeds } => self.follow_redirect(seeds),
            ServerMessage::PassRefused(refusal) => {
                tracing::warn!(
                    refusal = %refusal.code,
                    hint = refusal.hint.as_str(),
                    detail = refusal.detail.as_deref(),
                    "server rejected the renewed pass"
                );
            }
            ServerMessage::Introduction(introduction) => {
                let peer = introduction.certificate.node_id;
                self.note_arrival(peer, &introduction.certificate.name);
                if let Some(behavior) = introduction.peer {
                    self.parts.shared.set_peer_behavior(peer, behavior);
                }
                if let Some(traceparent) = &introduction.traceparent {
                    self.parts.shared.traced_introductions.note(peer, traceparent);
                }
            }
            _ => {}
        }
    }

    /// Notes why the present server has not admitted the node, for [`Builder::start`](crate::Builder::start) and
    /// [`Node::server_error`](crate::Node::server_error).
    fn set_failure(&mut self, failure: Option<ConnectFailure>) {
        let is_away = failure.is_some();
        self.parts.failures.set(self.server, failure);
        let failures = &self.parts.failures;
        self.parts.shared.set_server_error(is_away.then(|| failures.to_string()));
        self.parts.stage.send_if_modified(|stage| match stage {
            Stage::Starting(newest) => {
                newest.clone_from(failures);
                true
            }
            Stage::Joined | Stage::Ended(_) | Stage::GivenUp(_) => false,
        });
    }

    fn command(&mut self, command: Command) {
        match command {
            Command::Connect { peer, wait, reply, head_start } => {
                self.head_starts.retain(|(_, caller)| !caller.is_closed());
                if self.head_starts.len() < MAX_HEAD_START_CALLERS {
                    self.head_starts.push((peer.clone(), head_start));
                }
                self.connect(peer, wait, vec![reply]);
            }
            Command::Secrets(secrets) => {
                self.parts.servers.set_secrets(&secrets);
                self.feed(Input::Secrets(secrets));
            }
            Command::ProbeServer => self.feed(Input::ProbeServer),
            Command::ForgetCluster => self.feed(Input::ForgetCluster),
            Command::Server(url) => self.heard_of(&SourceEvent::of_seed(url)),
            Command::Members(report) => self.feed(Input::Members(report)),
            Command::Offers(offers) => self.feed(Input::Offers(offers)),
            // An error means that the application no longer waits.
            Command::ObservedAddrs(reply) => drop(reply.send(self.parts.agent.observed_addrs())),
            Command::IsDormant(reply) => _ = reply.send(self.parts.agent.is_dormant()),
            Command::Power(power) => self.power(power),
            Command::TakeLease { lease, wish, reply } => self.take_lease(lease, wish, reply),
            Command::Decide { lease, wish, reply } => self.decide(lease, wish, reply),
            Command::WriteLease { lease, state, reply } => self.write_lease(lease, state, reply),
            Command::EndLease { lease } => self.end_lease(lease),
            Command::EnterRoom { writer, metadata } => self.enter_room(writer, metadata),
            Command::Leave => {
                self.end_dropped_leases();
                self.feed(Input::Leave);
            }
        }
    }

    fn report_interfaces(&mut self) {
        let mut list = match interfaces::list() {
            Ok(list) => list,
            Err(error) => return tracing::warn!(%error, "failed to list local addresses"),
        };
        let nat64 = &self.parts.egress.nat64;
        if nat64.is_active() {
            nat64.review(Instant::now(), interfaces::ipv6_only_source());
            list.extend(nat64.interface());
        }
        let ports: Vec<SocketAddr> =
            self.parts.mux.local_addrs().filter(|_| !self.parts.is_relay_only).collect();
        // The system lists one of its many loopback addresses, and the socket may be bound to another.
        if let Some(bound) = ports.iter().find(|addr| addr.is_ipv4() && addr.ip().is_loopback()) {
            for interface in list.iter_mut().filter(|own| own.ip.is_ipv4() && own.ip.is_loopback()) {
                interface.ip = bound.ip();
            }
        }
        let port = |v4: bool| ports.iter().find(|addr| addr.is_ipv4() == v4).map(SocketAddr::port);
        let (port_v4, port_v6) = (port(true), port(false));
        self.feed(Input::Tunnels(interfaces::tunnels()));
        self.feed(Input::Interfaces { list, port_v4, port_v6 });
    }

    /// The machine's addresses or routes may have changed.
    fn refresh_interfaces(&mut self) {
        self.report_interfaces();
        let Some(server) = self.server_addr else { return };
        let route = (interfaces::source_towards(server), interfaces::default_gateway());
        if route != self.route {
            let source = route.0;
            self.route = route;
            self.is_websocket_mute = false;
            tracing::info!(source = source.map(tracing::field::display), "route to server changed");
            if let Some(portmap) = &self.portmap {
                portmap.recheck_gateway();
            }
            self.feed(Input::Rerouted { source });
        }
    }

    /// The machine has slept, or its clock was set.
    fn clock_set(&mut self) {
        tracing::info!("detected system sleep or a clock change; requesting server time");
        self.refresh_interfaces();
        self.parts.agent.set_local_time(Instant::now(), crate::clock::unix_ms());
        self.feed(Input::ClockSet);
    }

    /// Tells the agent to which peers data flows.
    fn report_path_activity(&mut self, usage: &mut Usage) {
        for peer in self.parts.mux.paths().take_lossy() {
            self.feed(Input::DataLost { peer, loss: DataLoss::Heavy });
        }
        for (peer, activity) in usage.read(&self.parts.mux.paths().packet_counts()) {
            tracing::trace!(%peer, ?activity, "path activity changed");
            match activity {
                PathActivity::Busy => self.feed(Input::Busy { peer }),
                PathActivity::Unheard => self.feed(Input::Unheard { peer }),
                PathActivity::StillUnheard => self.feed(Input::DataLost { peer, loss: DataLoss::Silence }),
                PathActivity::Paused => self.feed(Input::Paused { peer }),
                PathActivity::Quiet => self.parts.mux.paths().unwatch(&peer),
            }
            if matches!(activity, PathActivity::Busy | PathActivity::Unheard) {
                self.feed(Input::ProbeSize { peer, is_doubted: activity == PathActivity::Unheard });
            }
        }
    }

    /// Takes the seeds of a verified welcome in place of the earlier ones. Foreign servers and earlier releases name none.
    fn learn_servers(&mut self) {
        let seeds = std::mem::take(&mut self.welcome_seeds);
        if !seeds.is_empty() {
            self.replace_servers(&seeds);
        }
    }

    /// Starts a task that is cancelled with the node. The agent waits for its results, so its panic ends the node.
    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.parts.cancel.clone();
        let task = task.boxed();
        self.tasks.spawn(name, async move {
            tokio::select! {
                () = task => {}
                () = cancel.cancelled() => {}
            }
        });
    }
}

/// The address that the router has mapped, whenever that changes.
async fn mapped(portmap: &mut Option<PortMap>) -> Option<SocketAddr> {
    match portmap {
        Some(portmap) => portmap.changed().await,
        None => std::future::pending().await,
    }
}

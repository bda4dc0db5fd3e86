//! The task that performs I/O for the agent, the node's sans-I/O state machine.
//!
//! The driver owns the agent (`meetpoint-agent`), feeds it input from the sockets and the
//! application, and carries out the actions it requests. The driver makes no decisions of its own.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_agent::{Agent, Ended, Input, Power, Trial};
use meetpoint_io::time::{MissedTickBehavior, interval, sleep_until};
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::Pass;
use meetpoint_proto::{NodeId, Timers};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use web_time::{Duration, Instant};

mod access;
mod activity;
mod application;
mod connects;
mod control;
mod data_channels;
mod departures;
mod events;
mod head_start;
mod idle;
mod leases;
mod local_network;
mod meet;
mod outputs;
mod pathless;
mod peers;
mod power;
mod probe;
mod relay_stream;
mod reopen;
mod routes;
mod servers;
mod shutdown;
mod transports;
mod usage;

use crate::api::command::{Command, HeadStart};
use crate::api::lifetime::Connections;
use crate::api::pass::Backend;
use crate::api::room::RoomWriter;
use crate::api::shared::{Shared, Unused};
use crate::clock::Clocks;
use crate::network::egress::Egress;
use crate::network::interfaces::{self, Gateway};
use crate::portmap::PortMap;
use crate::quic::allowlist::PeerAllowlist;
use crate::quic::{Acceptor, Quic};
use crate::server::control::{Channel, ControlEvent};
use crate::server::stream::ClosesConnections;
use crate::socket::demux::StunDatagram;
use crate::socket::mux::Mux;
use crate::socket::mux::data_channels::Report;
use crate::sources::Sources;
use crate::sources::pool::{ConnectFailures, Pool};
use crate::tasks::Tasks;
use connects::Connects;
use idle::IdlePaths;
use leases::Leases;
use meet::Meet;
use probe::{Probe, ProbeDatagram};
use relay_stream::StreamEvent;
use reopen::Reopening;
use routes::Routes;
use usage::Usage;

/// Control events waiting for the driver; each is at most 64 KiB.
const CONTROL_QUEUE: usize = 64;

/// Capacity of the queue for [`probe_server`](crate::server::control::probe_server) results. The
/// agent tries one server at a time.
const TRIAL_QUEUE: usize = 4;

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

    fn feed(&mut self, input: Input<'_>) {
        self.parts.agent.handle(Instant::now(), input);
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

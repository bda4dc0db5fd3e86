//! The task that performs I/O for the agent, the node's sans-I/O state machine.
//!
//! The driver owns the agent (`meetpoint-agent`), feeds it input from the sockets and the
//! application, and carries out the actions it requests. The driver makes no decisions of its own.
//!
//! Start with `Driver::event_loop`. Each turn handles one event, and then performs the agent's
//! outputs (`outputs`). Most events come from these modules:
//!
//! * `transports`: probe sockets, route traces, relay streams and data channels.
//! * `control`: the control channel, and probes of other servers.
//! * `application`: commands from the node's handles, dropped handles and fetched passes (JWTs).
//! * `local_network`: changed interfaces, port mappings and failed sockets.
//! * `meet`: introductions through peers while the server is offline.
//! * `activity`: the flow of application data on each path.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_agent::{Agent, Ended, Input, Power};
use meetpoint_io::time::sleep_until;
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::Pass;
use meetpoint_proto::{NodeId, SortedMap, Timers};
use tokio::sync::{mpsc, watch};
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
mod port_mapping;
mod power;
mod probe;
mod relay_stream;
mod reopen;
mod routes;
mod server_probes;
mod servers;
mod shutdown;
mod transports;
mod unclaimed;
mod usage;

use crate::api::lifetime::Connections;
use crate::api::pass::Backend;
use crate::api::shared::Shared;
use crate::clock::{self, Clocks};
use crate::network::egress::Egress;
use crate::quic::allowlist::PeerAllowlist;
use crate::quic::{Acceptor, Quic};
use crate::socket::demux::StunDatagram;
use crate::socket::mux::Mux;
use crate::sources::Sources;
use crate::sources::pool::{ConnectFailures, Pool};
use crate::tasks::Tasks;
use access::Rooms;
use activity::ActivityMonitor;
pub(crate) use application::Application;
use connects::Connects;
use control::ServerLink;
use head_start::HeadStartCallers;
use idle::IdlePaths;
use leases::Leases;
use local_network::NetworkMonitor;
use meet::Meet;
use port_mapping::PortMapping;
use reopen::Reopening;
use transports::Transports;

/// Further rejections of untrusted peers are logged at the debug level.
const REJECTION_WARNINGS_PER_MINUTE: u32 = 20;

/// The maximum number of datagrams that one turn of the event loop handles.
const STUN_BATCH: usize = 32;

/// The stage of the node's life.
#[derive(Debug, Clone)]
pub(crate) enum Stage {
    /// The node has not been a member yet, for these reasons.
    Starting(ConnectFailures),
    /// The node is, or has been, a member.
    Joined,
    /// The node has stopped.
    Ended(Ended),
    /// The node has stopped because no server admitted it, for these reasons.
    GivenUp(ConnectFailures),
}

/// The components and settings that the builder passes to the driver.
pub(crate) struct Parts {
    pub(crate) agent: Agent,
    pub(crate) mux: Arc<Mux>,
    pub(crate) stun: mpsc::Receiver<StunDatagram>,
    pub(crate) allowlist: Arc<PeerAllowlist>,
    /// The known servers, indexed by the agent's server numbers.
    pub(crate) servers: Pool,
    pub(crate) sources: Sources,
    pub(crate) failures: ConnectFailures,
    pub(crate) egress: Arc<Egress>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) application: Application,
    pub(crate) stage: watch::Sender<Stage>,
    pub(crate) cancel: CancellationToken,
    /// This node and its cluster, for events.
    pub(crate) id: NodeId,
    pub(crate) cluster: String,
    pub(crate) quic: Quic,
    pub(crate) connections: Arc<Connections>,
    /// The lifetime to request for a port mapping.
    pub(crate) port_lease: Duration,
    /// Whether the node may request a port mapping from the router.
    pub(crate) maps_port: bool,
    /// Whether the node sends no UDP and advertises no addresses.
    pub(crate) is_relay_only: bool,
    pub(crate) allows_dormancy: bool,
    /// How long a detour through another node must be faster before it is used. `None` disables
    /// detours.
    pub(crate) detours: Option<Duration>,
    /// The application's backend, and its first pass.
    pub(crate) pass: Option<(Backend, Pass)>,
}

/// The owner of the agent, and of the state that its I/O requires.
pub(crate) struct Driver {
    parts: Parts,
    tasks: Tasks,
    has_ended: bool,

    // The network.
    link: ServerLink,
    transports: Transports,
    port_mapping: PortMapping,
    reopening: Reopening,
    meet: Meet,

    // The peers.
    connects: Connects,
    head_starts: HeadStartCallers,
    idle: IdlePaths,
    /// When each peer without a path is forgotten.
    pathless: Timers<NodeId>,
    /// When each new path is released unless a connection uses it.
    unclaimed: Timers<NodeId>,
    /// The peers that shut down while they had a path, by name.
    departed: SortedMap<Arc<str>, NodeId>,
    rejection_warnings: FixedWindow,

    // The application.
    leases: Leases,
    rooms: Rooms,
    /// The error of the latest attempt to fetch a pass, if it failed.
    pass_error: Option<String>,
}

impl Driver {
    pub(crate) fn new(parts: Parts, acceptor: Acceptor, tasks: Tasks) -> Self {
        let transports = Transports::new();
        let port_mapping = PortMapping::start(&parts, &tasks);
        let meet = Meet::new(&parts.quic, acceptor, parts.cancel.child_token(), &tasks);

        Self {
            parts,
            tasks,
            has_ended: false,
            link: ServerLink::new(),
            transports,
            port_mapping,
            reopening: Reopening::default(),
            meet,
            connects: Connects::new(),
            head_starts: HeadStartCallers::default(),
            idle: IdlePaths::new(),
            pathless: Timers::new(),
            unclaimed: Timers::new(),
            departed: SortedMap::new(),
            rejection_warnings: FixedWindow::new(REJECTION_WARNINGS_PER_MINUTE, Duration::from_secs(60)),
            leases: Leases::new(),
            rooms: Rooms::default(),
            pass_error: None,
        }
    }

    /// Runs until the node has stopped.
    pub(crate) fn run(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let tasks = self.tasks.clone();
            if let Err(failure) = tasks.supervise("driver", self.event_loop()).await {
                self.fail(failure);
            }
            self.shut_down().await;
        })
    }

    /// Applies the node's settings to the agent.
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
        let mut network = NetworkMonitor::new();
        let mut activity = ActivityMonitor::new();
        let mut datagrams = Vec::with_capacity(STUN_BATCH);
        let mut clocks = Clocks::now();

        self.configure_agent();
        // The agent's first timeout opens the control channel.
        self.parts.agent.handle_timeout(clock::now());
        self.perform();

        while !self.has_ended {
            let deadline = self.poll_timeout();
            let Parts { cancel, stun, sources, application, shared, mux, .. } = &mut self.parts;

            // No arm has priority: this `select!` and the nested ones start polling at a random
            // arm, so a busy source cannot starve the others. Every future must be cancel safe.
            tokio::select! {
                () = cancel.cancelled() => break,
                count = stun.recv_many(&mut datagrams, STUN_BATCH) => {
                    if count == 0 {
                        break;
                    }
                    self.on_stun_datagrams(&mut datagrams);
                }
                event = self.transports.next() => self.on_transport_event(event),
                event = self.link.next() => self.on_link_event(event),
                Some(event) = sources.next() => self.on_source_event(&event),
                event = application.next(shared) => self.on_application_event(event),
                lease = self.leases.dropped() => self.end_lease(lease),
                event = self.meet.next() => self.met(event),
                event = network.next(mux, &mut self.port_mapping) => self.on_network_event(event),
                () = activity.reading_due(mux.paths()) => self.report_path_activity(&mut activity),
                () = wait_until(deadline) => self.handle_timeout(clock::now()),
            }

            if clocks.have_parted(Clocks::now()) {
                self.on_clock_change();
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
            self.unclaimed.next(),
            self.connects.poll_timeout(),
            self.rooms.poll_timeout(),
            self.reopening.poll_timeout(),
        ];
        due.into_iter().flatten().min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.reopen_sockets(now);
        self.parts.agent.handle_timeout(now);
        self.meet.handle_timeout(now);

        if self.rooms.poll_timeout().is_some_and(|due| due <= now) {
            self.leave_dropped_rooms();
        }

        self.collect_idle_paths(now);
        while let Some(idle) = self.idle.pop_due(now) {
            self.release(idle);
        }
        self.release_unclaimed_paths(now);
        self.forget_pathless_peers(now);

        while let Some(request) = self.connects.pop_abandoned(now) {
            self.feed(Input::CancelConnect { request });
        }
    }

    fn feed(&mut self, input: Input<'_>) {
        self.parts.agent.handle(clock::now(), input);
    }

    /// Spawns a task that is cancelled with the node. The agent waits for its results, so a panic
    /// in the task stops the node.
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

/// Waits until `deadline`, or forever if there is none.
async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

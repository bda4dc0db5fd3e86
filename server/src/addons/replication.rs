//! Runs this server as one of several that share a registry, on the consensus of [`meetpoint_raft`].
//!
//! The leader is an ordinary [`Server`](crate::Server) whose registry commits a transaction only after a majority has stored it. When the
//! leader is gone, the others elect a new one, which starts as a `Server` on its own registry: that has every acknowledged change. A server
//! that does not lead passes its clients on to the leader, so clients may connect to any. It holds the control connections of
//! its nodes itself, and they outlast a change of the leader.
//!
//! * `lead`: serving as the leader. `no_leader`: serving read-only while no server leads.
//! * `registry`: the registry as the consensus uses it. `replicas`: the consensus as the leader's store uses it.
//! * `leader_proxy`, `client_header`, `visitors`, `mux`: passing clients and visitors on to the leader. `control_link`: the same for the
//!   messages of control connections.
//! * `accept`: the accept loops for clients and for other servers.
//! * `handler`: the requests of other servers, and of operators about them.
//! * `relay`, `stun_router`: each server's STUN and TURN server, and its connection to the leader's broker.
//! * `stores`: the logs and the block directory, with a Raft group each. `log_reads`: reading logs at a follower.
//! * `certificates`: automatic certificates on a follower.
//! * `disk`: hung disks and diverged copies.
//! * `upgrade`: servers of different releases. `recover`: continuing without a majority.

mod accept;
mod certificates;
mod client_header;
mod control_link;
mod disk;
mod handler;
mod lead;
mod leader_proxy;
mod log_reads;
mod no_leader;
mod recover;
mod registry;
mod relay;
mod replicas;
mod stores;
mod stun_router;
mod upgrade;
mod visitors;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::seed::Host;
use meetpoint_raft::{ALPN, Address, Consensus, Discovery, Ended, RETRY_INTERVAL, Settings};
use meetpoint_raft_types::MoveAside;
use sqlx::Connection as _;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{error, info, warn};

use crate::addons;
use crate::config::data_dir::files::{self, RAFT_FOLDER, RAFT_LOG};
use crate::config::token_history::TokenHistory;
use crate::config::{ConfigError, RaftSettings, ServeConfig};
use crate::http::api::health::process::{self, Process};
use crate::http::api::status::StunPorts;
use crate::http::control::link::HeldConnections;
use crate::http::listener::serve::PROTOCOLS;
use crate::http::listener::tls::TlsTerminator;
use crate::http::state::raft_group::RaftGroup;
use crate::lifecycle::controls::Controls;
use crate::net::addresses::AddressWatch;
use crate::net::identity::Identity;
use crate::net::listen::{bind_http_of, bind_metrics, shown};
use crate::net::unverified_tls::unverified_connector;
use crate::relay::RunningTurn;
use crate::relay::fleet::Responder;
use crate::run::server::{LeaderContext, Listening, RunError, StartError, prepare_files, probe_address};
use crate::store::{OpenError, check_at_start, older_schema, replica};
use crate::types::warning::Troubles;
use crate::util::clock::UnixMs;
use control_link::ControlLinker;
use handler::PeerHandler;
use leader_proxy::{Front, LeaderProxy};
pub use recover::{RecoverError, Survivor};
use registry::RegistryFile;
use relay::Relay;
use replicas::RaftReplicas;
use stores::Stores;

/// The advice for an operator whose registry or log is damaged.
static DAMAGE_REMEDY: LazyLock<String> = LazyLock::new(|| {
    format!(
        "if this is the only remaining server, restore a backup with `meetpoint restore --force`. \
         Otherwise, rejoin the other servers with an empty data directory: {}",
        MoveAside("the current data directory")
    )
});

/// One of several servers that share a registry.
pub struct RaftServer {
    /// The configuration of the start. `controls` has the reloaded one.
    config: ServeConfig,
    controls: Controls,
    consensus: Consensus,
    registry: Arc<RegistryFile>,
    replicas: Arc<RaftReplicas>,
    leader_context: LeaderContext,
    relay: Relay,
    process: Process,
    front: Arc<Front>,
    held: HeldConnections,
    stores: Stores,
    tasks: Tasks,
    /// Aborts the tasks if this server is dropped without a shutdown.
    _abort_tasks: DropGuard,
}

impl RaftServer {
    /// Binds the sockets, opens the data directory, and starts the consensus.
    ///
    /// # Errors
    /// [`StartError`], as of [`Server::bind`](crate::Server::bind).
    pub fn start(
        config: ServeConfig,
        settings: RaftSettings,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_with_discovery(config, settings, None)
    }

    /// Like [`Self::start`], but can resolve sources such as `mdns` in the list of servers to join.
    pub fn start_with_discovery(
        config: ServeConfig,
        settings: RaftSettings,
        discovery: Option<Discovery>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_unboxed(config, settings, discovery).boxed()
    }

    async fn start_unboxed(
        mut config: ServeConfig,
        settings: RaftSettings,
        discovery: Option<Discovery>,
    ) -> Result<Self, StartError> {
        let addr = settings.addr;
        let (http, missing) = bind_http_of(&config)?;
        config.http = http.local_addr()?;
        let metrics = bind_metrics(&config)?;
        let addons = addons::Sockets::open(&config, None)?;
        let in_use = |source| ConfigError::Bind { flag: "--raft-addr", addr, source };
        let listener = TcpListener::bind(addr).await.map_err(in_use)?;
        let addresses = AddressWatch::start(&config).await?;
        let addr = listener.local_addr()?;
        let identity = prepare(&config.data, !settings.join.is_empty()).await?;
        let tasks = Tasks::default();
        let abort_tasks = tasks.abort_on_drop();
        let registry = Arc::new(RegistryFile::new(&config.data));
        let stores = Stores::new(&config.data);
        let settings = Settings { discovery, ..consensus_settings(&config, settings, addr, &stores)? };
        let consensus = match Consensus::start(settings, registry.clone(), tasks.clone()).await {
            Ok(consensus) => consensus,
            Err(meetpoint_raft::StartError::Data(source)) => return Err(unusable_data(&config.data, source)),
            Err(meetpoint_raft::StartError::Other(error)) => return Err(error.into()),
        };
        let relay = Relay::start(&config, &identity, &tasks, addresses)?;
        for warning in relay.running.listen_addrs.missing.iter().chain(&missing) {
            warn!(code = warning.code(), "{warning}");
        }
        let controls =
            Controls::new(&config, relay.identity(), &relay.running.handle, &relay.running.addresses);
        let (tls, held) = (relay.identity().server_config(&PROTOCOLS)?, HeldConnections::default());
        relay.stun_router.filter_by(&held);
        let troubles = disk::watch(config.data.clone(), tasks.stop())?;
        let process =
            process_of(&config, &relay.running, consensus.clone(), tls.clone(), &troubles, &controls);
        let logs = stores.following_logs(&consensus)?;
        let front = Arc::new(Front::new(&config, &controls, tls, held.clone(), tasks.clone(), logs));
        let raft_group = RaftGroup { troubles, ..stores.raft_group(&consensus)? };
        let RunningTurn { handle, listen_addrs, addresses, .. } = &relay.running;
        let handler = PeerHandler {
            raft_group: raft_group.clone(),
            stun_router: relay.stun_router.clone(),
            process: process.clone(),
            challenges: certificates::start(&config, &addons, relay.identity(), &tasks)?,
            responder: Responder::new(&config, relay.identity(), handle, listen_addrs, addresses),
            tasks: tasks.clone(),
        };
        let peer_tls = TlsAcceptor::from(identity.server_config(&[ALPN])?);
        accept::spawn_for_servers(listener, consensus.clone(), peer_tls, Arc::new(handler), &tasks);
        let replicas = Arc::new(RaftReplicas::new(consensus.proposer()?, config.data.clone()));
        let leader_context = LeaderContext {
            replicas: Some(replicas.clone()),
            raft_group,
            http: Arc::new(http),
            metrics: metrics.map(Arc::new),
            addons,
            turn: relay.running.clone(),
            controls: controls.clone(),
            token_history: Arc::new(TokenHistory::open(&config)?),
        };
        Ok(Self {
            config,
            controls,
            consensus,
            registry,
            replicas,
            leader_context,
            relay,
            process,
            front,
            held,
            stores,
            tasks,
            _abort_tasks: abort_tasks,
        })
    }

    /// The address for clients.
    #[must_use]
    pub fn http(&self) -> SocketAddr {
        shown(self.config.http, self.config.listens_by_default.http)
    }

    /// All bound addresses.
    #[must_use]
    pub fn listening(&self) -> Listening {
        let RunningTurn { listen_addrs, addresses, .. } = &self.relay.running;
        let [public_https, public_http] = self.leader_context.addons.public_addrs();
        let raft = Some(self.addr().to_owned());
        Listening { raft, public_https, public_http, ..Listening::new(self.http(), listen_addrs, addresses) }
    }

    /// The handles for reloading and draining the running server.
    #[must_use]
    pub fn controls(&self) -> &Controls {
        &self.controls
    }

    /// The address for other servers.
    #[must_use]
    pub fn addr(&self) -> &str {
        &self.consensus.own_address().raft
    }

    /// The token that is cancelled when an operator requests a restart of this server. The process then has to end, with an exit code after
    /// which its supervisor starts it again.
    #[must_use]
    pub fn restart_requested(&self) -> CancellationToken {
        self.consensus.restart_requested()
    }

    /// Returns a token that is cancelled once this server has the shared certificate. Until then,
    /// a new server uses a temporary one.
    #[must_use]
    pub fn joined(&self) -> CancellationToken {
        self.relay.joined.child_token()
    }

    /// Serves until `shutdown`, or until drained.
    ///
    /// # Errors
    /// [`RunError`] if a part of the server ended by itself.
    pub fn run(self, shutdown: CancellationToken) -> LocalBoxFuture<'static, Result<(), RunError>> {
        self.run_unboxed(shutdown).boxed_local()
    }

    async fn run_unboxed(self, shutdown: CancellationToken) -> Result<(), RunError> {
        let linker = ControlLinker {
            held: self.held.clone(),
            joins: Arc::clone(&self.controls.gate().joins),
            consensus: self.consensus.clone(),
            turn: self.relay.running.clone(),
            own: self.leader_context.raft_group.control_links.clone(),
        };
        let (stop, registry) = (self.tasks.stop(), Arc::clone(&self.registry));
        self.tasks
            .spawn_essential("control link", stop.clone().run_until_cancelled_owned(linker.run()).map(drop));
        let apply = async move { registry.apply_deferred().await };
        self.tasks.spawn_essential("deferred join writer", stop.run_until_cancelled_owned(apply).map(drop));
        let stopping = CancellationToken::new();
        let outcome = tokio::select! {
            outcome = self.serve(&stopping) => outcome,
            never = self.follow_controls(&shutdown, &stopping) => match never {},
            ended = self.consensus.run() => Err(match ended {
                Ended::Failed => RunError::TaskEnded("Raft consensus"),
                Ended::Diverged => RunError::Diverged,
                Ended::Removed => RunError::Removed,
                Ended::SecondService => RunError::SecondService,
            }),
            task = self.tasks.ended() => Err(RunError::TaskEnded(task)),
        };

        self.held.shut_down();
        self.consensus.shutdown().await;
        self.tasks.shutdown().await;
        self.stores.close().await;
        if let Err(error) = self.consensus.give_up_registry(files::REGISTRY).await {
            error!(%error, "failed to save a copy of the registry");
            return Err(RunError::TaskEnded("Raft consensus"));
        }
        outcome
    }

    /// Reloads and drains on request, and cancels `stopping` when the server must stop.
    async fn follow_controls(
        &self,
        shutdown: &CancellationToken,
        stopping: &CancellationToken,
    ) -> Infallible {
        let announce_drain = async { self.held.announce_drain(self.controls.drain().started().await.at) };
        let run = async {
            self.controls.run(shutdown, || self.held.count()).await;
            stopping.cancel();
        };
        tokio::join!(announce_drain, run);
        std::future::pending().await
    }

    async fn serve(&self, shutdown: &CancellationToken) -> Result<(), RunError> {
        let Some(()) = shutdown.run_until_cancelled(self.wait_for_service()).await else { return Ok(()) };
        loop {
            let Some(has_no_leader) = shutdown.run_until_cancelled(self.follow()).await else {
                return Ok(());
            };
            if has_no_leader {
                let read_only = Box::pin(self.serve_read_only(shutdown));
                if let Err(error) = self.watch_disks_during(read_only, shutdown).await {
                    warn!(%error, "no leader available; failed to serve in read-only mode");
                }
                continue;
            }
            match self.watch_disks_during(Box::pin(self.lead(shutdown)), shutdown).await {
                Ok(()) if shutdown.is_cancelled() => return Ok(()),
                Ok(()) => info!("no longer the leader"),
                Err(error) => {
                    error!(%error, "failed to run as leader");
                    return Err(RunError::TaskEnded("leader service"));
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Passes clients on until this server is to lead, or until none leads. True in the latter case.
    async fn follow(&self) -> bool {
        // A server that has just joined has got the certificate of the others.
        self.relay.renew_certificate();

        let listener = listen(&self.leader_context.http).await;
        let handoff = self.leader_context.raft_group.handoff.clone();
        let (consensus, tasks, turn) =
            (self.consensus.clone(), self.tasks.clone(), self.relay.running.clone());
        let leader_proxy =
            LeaderProxy::new(consensus, tasks, turn, self.process.clone(), handoff, self.front.clone());
        let public = &self.leader_context.addons.publish.sockets;
        let for_visitors = leader_proxy.with_own_link();
        // On a worker thread, an accepted connection needs no other thread to be woken.
        let following = CancellationToken::new();
        let accept = following.clone().run_until_cancelled_owned(leader_proxy.run(listener));
        self.tasks.spawn("client listener", accept.map(drop));
        let _stop_accepting = following.drop_guard();
        tokio::select! {
            () = visitors::pass_on(&self.config, public, for_visitors, &self.tasks) => false,
            () = self.serve_metrics() => false,
            () = self.consensus.leadership_gained() => false,
            () = self.relay.follow(&self.registry) => false,
            () = self.anew_after_moves(|| self.relay.stun_router.follow(&self.consensus)) => false,
            () = self.consensus.leader_lost() => true,
        }
    }

    /// Keeps a connection to the leader, and opens it anew when this server's addresses change. One from a former address would stay dead
    /// until TCP gives up.
    async fn anew_after_moves<F: Future<Output = ()>>(&self, connection: impl Fn() -> F) {
        let mut moved = self.relay.running.addresses.subscribe();
        loop {
            tokio::select! {
                () = connection() => return,
                Ok(()) = moved.changed() => {}
            }
        }
    }

    /// Founds or joins the service, and meanwhile answers requests about this process.
    async fn wait_for_service(&self) {
        tokio::select! {
            () = self.consensus.join() => {}
            () = self.serve_process() => {}
        }
    }

    /// Answers requests about this process, and refuses all others.
    async fn serve_process(&self) {
        let http = listen(&self.leader_context.http).await;
        let process = self.process.clone();
        let serve = move |stream, client, permit| async move {
            process.serve(stream, client).await;
            drop(permit);
        };
        tokio::select! {
            () = accept::clients(http, self.controls.gate(), &self.tasks, serve) => {}
            () = self.serve_metrics() => {}
        }
    }

    /// Serves the listener of `--metrics` while this server does not lead.
    async fn serve_metrics(&self) {
        let Some(listener) = &self.leader_context.metrics else { return std::future::pending().await };
        let process = self.process.clone();
        let serve = move |stream, client, permit| async move {
            process.serve_metrics(stream, client).await;
            drop(permit);
        };
        accept::clients(listen(listener).await, self.controls.gate(), &self.tasks, serve).await;
    }
}

fn unusable_data(data: &Path, source: io::Error) -> StartError {
    StartError::Several { path: data.into(), source }
}

/// Checks the data directory, and creates the log's folder, the registry and the certificate.
async fn prepare(data: &Path, joins: bool) -> Result<Arc<Identity>, StartError> {
    prepare_files(data)?;
    let has_log = data.join(RAFT_FOLDER).join(RAFT_LOG).exists();
    check_joinable(data, joins)?;
    check_at_start(&data.join(files::REGISTRY), &DAMAGE_REMEDY).await?;
    check_at_start(&data.join(RAFT_FOLDER).join(RAFT_LOG), &DAMAGE_REMEDY).await?;
    let data = crate::config::data_dir::DataDir::open(data)?;
    data.make_dir(RAFT_FOLDER)?;
    // The registry may be that of a newer release. Opening it here gives a clearer error than the consensus would.
    let mut registry = replica::open(&data.file(files::REGISTRY)).await?;
    if !has_log {
        older_schema::init_common_schema(&mut registry).await.map_err(io::Error::other)?;
    }
    registry.close().await.map_err(OpenError::from)?;
    // A server that joins others gets their certificate in place of this one.
    Ok(Arc::new(Identity::load_or_make(&data)?))
}

/// Checks that joining other servers would not overwrite a registry that was never part of a group.
pub(super) fn check_joinable(data: &Path, joins: bool) -> Result<(), StartError> {
    let has_log = data.join(RAFT_FOLDER).join(RAFT_LOG).exists();
    if joins && data.join(files::REGISTRY).exists() && !has_log {
        let why = format!(
            "this directory contains a registry from a restored backup or a standalone server, and \
             joining would overwrite it. To keep this data, start exactly one server without \
             --join and have the other servers join it. To join an existing Raft group instead, \
             start with an empty directory: {}",
            MoveAside("the directory")
        );
        return Err(unusable_data(data, io::Error::new(io::ErrorKind::InvalidInput, why)));
    }
    Ok(())
}

/// `addr` is the bound address for other servers.
fn consensus_settings(
    config: &ServeConfig,
    RaftSettings { join, edge, secret, .. }: RaftSettings,
    addr: SocketAddr,
    stores: &Stores,
) -> Result<Settings, StartError> {
    Ok(Settings {
        diverged: config.data.join(files::DIVERGED_FOLDER),
        stores: stores.settings(),
        folder: config.data.join(RAFT_FOLDER),
        address: entry(config, addr, edge),
        advertise: config.raft_advertise.clone(),
        join,
        discovery: None,
        election_timeout: config.election_timeout,
        secret,
        tls: unverified_connector()?,
        started_ms: UnixMs::now().0,
    })
}

/// This server's entry in the membership. Its name is that of its seed, if it has one.
fn entry(config: &ServeConfig, addr: SocketAddr, is_edge: bool) -> Address {
    let seed = config.seeds.iter().find(|seed| seed.host == Host::Ip(addr.ip()));
    let name = seed.map_or_else(|| addr.to_string(), |seed| seed.name.to_string());
    Address { name, raft: addr.to_string(), is_edge }
}

fn process_of(
    config: &ServeConfig,
    turn: &RunningTurn,
    consensus: Consensus,
    tls: Arc<rustls::ServerConfig>,
    troubles: &Arc<Troubles>,
    controls: &Controls,
) -> Process {
    Process::new(process::Parts {
        machines: turn.handle.clone(),
        stun_probe: probe_address(&turn.listen_addrs),
        data: config.data.clone(),
        troubles: Arc::clone(troubles),
        servers: Arc::new(consensus),
        tls: TlsTerminator::new(tls, &controls.gate().joins, true),
        controls: controls.clone(),
        http_port: config.http.port(),
        stun_ports: StunPorts::of(&turn.listen_addrs),
    })
}

/// Duplicates a listening socket that this server also uses while it leads.
async fn listen(socket: &std::net::TcpListener) -> TcpListener {
    loop {
        match socket.try_clone().and_then(TcpListener::from_std) {
            Ok(listener) => return listener,
            Err(error) => warn!(%error, "failed to set up client listener; retrying"),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

//! The top-level server, which builds its components, runs them and shuts them down in order.

mod address_notifier;
mod background;
pub(crate) mod certificates;
mod check;
mod error;
mod info;
mod leader_context;
mod links;
mod listening;
mod proxy_check;
mod relay_usage;
mod relays;
mod sockets;
mod start;
pub(crate) mod tasks;
pub(crate) mod upkeep;

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_broker::{Input, RelayAccess};
use meetpoint_proto::seed::Host;
use serde_json::json;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::addons::{self, Addons};
use crate::broker::{BrokerTask, StunServers};
use crate::config::data_dir::DataDir;
use crate::config::data_dir::files;
use crate::config::{AccessLimits, ServeConfig};
use crate::http::App;
use crate::http::api::status::StunPorts;
use crate::http::listener::serve::{Listener, PROTOCOLS};
use crate::http::state::member::Member;
use crate::http::state::missing_relay;
use crate::http::state::{Access, AppState, Diagnostics, Stun};
use crate::lifecycle::config_reload::{ConfigSource, ServiceTargets};
use crate::lifecycle::controls::Controls;
use crate::lifecycle::drain::Drain;
use crate::lifecycle::reload_handle::ReloadHandle;
use crate::net::identity::Identity;
use crate::relay::{self, TurnEnds, TurnServer};
use crate::service::broker_channel::{self, BrokerEnd};
use crate::service::programs::Programs;
use crate::service::{self, Action, Actor, DEFAULT_CLUSTER, Service, ServiceError};
use crate::store::{self, Store, StoreError};
use crate::telemetry::metrics::Metrics;
use crate::util::clock::UnixMs;
use crate::util::random;

use background::Background;
pub use error::{RunError, StartError};
pub use info::Info;
pub(crate) use info::probe_address;
pub(crate) use leader_context::LeaderContext;
pub use listening::Listening;
use sockets::{Sockets, start_turn};
#[cfg(feature = "replication")]
pub(crate) use start::prepare_files;
use start::{
    check_data, decide, establish, establish_keys, note_start, open_service, own_seed, seed_identity,
    service_context,
};
use tasks::ServerTasks;

/// How long connections and running requests may take to end by themselves.
const GRACEFUL_STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the registry may take to write the audit log's last entry.
const NOTE_STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the tasks may take to end after that, the registry's last commit included.
const HALT_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the listeners for the socket of `--http` and the optional one of `--metrics`.
type Listen = fn(&App, TcpListener, Option<TcpListener>, &AccessLimits) -> Result<Vec<Listener>, StartError>;

/// A server that has its sockets and its data directory, and does not serve yet.
pub struct Server {
    info: Info,
    app: App,
    store: Store,
    writer_ended: store::Ended,
    /// `None` if the STUN and TURN server runs already, because this server is one of several.
    turn: Option<TurnServer>,
    broker: BrokerTask,
    listeners: Vec<Listener>,
    background: Background,
    tasks: ServerTasks,
    data: Arc<DataDir>,
}

impl Server {
    /// Takes the sockets, checks the seeds against them, and opens the data directory, in this order:
    /// a configuration that is refused leaves nothing behind.
    ///
    /// # Errors
    /// [`StartError`]; its exit code is [`StartError::exit_code`].
    pub fn bind(config: ServeConfig) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            check_data(&config.data).await?;
            Self::bind_as(config, None, listeners).await
        })
    }

    /// Like [`Self::bind`], but without HTTP, so that unit tests need not compile all the routes.
    #[cfg(all(test, feature = "replication"))]
    pub(crate) async fn bind_without_listeners(config: ServeConfig) -> Result<Self, StartError> {
        Self::bind_as(config, None, |_, _, _, _| Ok(Vec::new())).await
    }

    /// Like [`Self::bind`], for one of several servers, whose sockets are open already.
    pub(crate) async fn bind_leading(
        config: ServeConfig,
        leader_context: LeaderContext,
    ) -> Result<Self, StartError> {
        Self::bind_as(config, Some(leader_context), listeners).await
    }

    async fn bind_as(
        config: ServeConfig,
        leader_context: Option<LeaderContext>,
        listen: Listen,
    ) -> Result<Self, StartError> {
        let sockets = Sockets::open(&config, leader_context.as_ref()).await?;
        let controls = leader_context.as_ref().map(|context| context.controls.clone());
        let history = leader_context.as_ref().map(|context| Arc::clone(&context.token_history));
        let (replicas, raft_group) =
            leader_context.map(|context| (context.replicas, context.raft_group)).unwrap_or_default();
        let given_identity = config.tls.as_ref().map(Identity::load).transpose()?;
        let decision = decide(&config, sockets.http_addr, sockets.external()).await?;

        let host = own_seed(&config, &decision.verdict).map(|seed| &seed.host);
        let (data, identity) = open_data(&config, given_identity, host, controls.as_ref())?;
        let tasks = ServerTasks::default();
        let (store, writer_ended) = Store::open(&data.file(files::REGISTRY), &tasks.core, replicas).await?;
        let started = UnixMs::now();
        let cluster = establish(&config, &store, started, &decision).await?;
        note_start(&store, started, &config, &decision, cluster.effective).await?;
        let (handle, requests) = broker_channel::channel();
        let context = service_context(&config, &decision, &sockets, &data, &handle, &raft_group);
        let service = open_service(&config, &store, context, &tasks.core).await?;

        let seed_identity = seed_identity(&config, &sockets, &decision.verdict, &data)?;
        let (keys, join_token, admin_token) =
            establish_keys(&config, &data, identity, seed_identity, &service, history, started).await?;
        let info = Info::new(&config, &sockets, &decision, &cluster, &keys.identity, join_token, admin_token);

        let Sockets { http, http_addr, metrics: metrics_socket, turn, listen_addrs, addresses, .. } = sockets;
        let context = addons::Context {
            config: &config,
            host,
            http_addr,
            service: &service,
            broker: &handle,
            identity: &keys.identity,
            raft_group: &raft_group,
            tasks: &tasks,
        };
        let acme = certificates::open(&context, &sockets.addons).await?;
        let listening = sockets.addons.listen(&context, acme.as_ref().map(|acme| &acme.certificates)).await?;
        let (turn, TurnEnds { handle: machines, relay, channels }) =
            start_turn(&config, http_addr, turn, &keys.identity, service.cache().relay_keys(), &addresses)?;
        let controls =
            controls.unwrap_or_else(|| Controls::new(&config, &keys.identity, &machines, &addresses));
        controls.reloader().set_lost_relay(cluster.has_lost_relay);
        let access = Access::new(&config.access_limits, controls.gate().clone(), store.is_replicated());
        let linker = links::linker(&service, &handle, &keys, &listen_addrs, &access, &raft_group);
        let (links, stun) =
            links::connect(&config, linker, &keys, &listen_addrs, &machines, channels, &tasks);
        let broker = broker(&config, &service, requests, stun, relay, &tasks)?;

        let probe_addr = probe_address(&listen_addrs);
        let ports = StunPorts::of(&listen_addrs);
        let is_relaying = config.relay.is_some();
        let allows_turn_over_udp = config.allows_turn_over_udp();
        let app = App::new(AppState {
            addons: Addons::open(&context, listening).await?,
            controls,
            stun: Stun { machines, is_relaying, allows_turn_over_udp, probe_addr, ports, addresses },
            access,
            links,
            diagnostics: diagnostics(&config, &store, &service, &broker, &info),
            lifecycle: tasks.lifecycle(),
            member: Member::default(),
            programs: Programs::new(config.programs.clone()),
            broker: handle,
            service,
            raft_group,
            keys,
        });
        let listeners = listen(&app, http, metrics_socket, &config.access_limits)?;
        let challenges = sockets.challenges;
        let background =
            Background::new(&config, &app, &decision.verdict, listen_addrs, started, acme, challenges);
        // Logged before the caller prints anything, so that the operator finds the dashboard's address below the warnings.
        missing_relay::log(&app);
        info.log();
        Ok(Self { info, app, store, writer_ended, turn, broker, listeners, background, tasks, data })
    }

    /// The handles for reloading and draining the running server.
    #[must_use]
    pub fn controls(&self) -> &Controls {
        &self.app.controls
    }

    /// A handle that makes the running server reload its certificate, tokens and configuration.
    #[must_use]
    pub fn reload(&self) -> ReloadHandle {
        self.controls().reload().clone()
    }

    /// A handle that makes the running server drain: tell the nodes to move, and then shut down.
    #[must_use]
    pub fn drain(&self) -> Drain {
        self.controls().drain().clone()
    }

    /// Sets where a reload reads the configuration from. Without it a reload reads only the certificate and the tokens.
    pub fn set_source(&self, source: ConfigSource) {
        self.controls().set_source(Arc::new(source));
    }

    pub(crate) fn app(&self) -> &App {
        &self.app
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    pub(crate) fn service(&self) -> &Arc<Service> {
        &self.app.service
    }

    /// The addresses, tokens and warnings to show to the operator.
    #[must_use]
    pub fn info(&self) -> &Info {
        &self.info
    }

    /// Serves until `shutdown`, or until drained; then tells all nodes, finishes the running requests and closes the registry.
    ///
    /// # Errors
    /// [`RunError`] if a part of the server ended by itself or did not end when told.
    pub fn run(self, shutdown: CancellationToken) -> BoxFuture<'static, Result<(), RunError>> {
        let controls = self.controls().clone();
        Box::pin(async move { self.serve_until(controls.run(&shutdown, || 0)).await })
    }

    /// Runs the service until `stop` completes. A replicated server does so whenever it leads.
    pub(crate) async fn serve_until(self, stop: impl Future<Output = ()>) -> Result<(), RunError> {
        let Self { app, store, writer_ended, turn, broker, listeners, background, tasks, data, .. } = self;
        let supervisor = tasks.supervisor();
        let ServerTasks { core, work, soft, hard } = tasks;

        supervisor.supervise(writer_ended.map(|_| "registry").boxed());
        supervisor.supervise(app.service.publisher_ended().map(|()| "commit publisher").boxed());
        let turn = core.spawn(relay::run(turn, work.clone(), soft.clone(), hard.clone()));
        supervisor.supervise(turn.map(|part| part.unwrap_or("STUN server")).boxed());
        supervisor.spawn_essential("broker", broker.run(soft.clone(), hard.clone()));
        for listener in listeners {
            supervisor.spawn_essential("listener", listener.run());
        }
        #[cfg(feature = "replication")]
        supervisor.spawn_essential("control links", crate::http::control::link::accept(app.clone()));
        addons::spawn(&app, &supervisor);
        background.spawn(&supervisor, &soft);
        addons::spawn_background(&app, &supervisor);
        core.spawn(soft.clone().run_until_cancelled_owned(announce_drain(app.clone())));

        let reload_targets = reload_targets(&app, &data);
        app.controls.reloader().attach(&reload_targets).await;
        let outcome = tokio::select! {
            () = stop => Ok(()),
            name = supervisor.ended() => Err(RunError::TaskEnded(name)),
        };
        drop(reload_targets);

        soft.cancel();
        work.close();
        if timeout(GRACEFUL_STOP_TIMEOUT, work.wait()).await.is_err() {
            warn!("graceful shutdown timed out; closing the remaining connections");
        }
        relay_usage::finish(&app).await;
        hard.cancel();
        note_stop(&app.service, &outcome).await;
        addons::close(&app).await;
        // The writer ends when the last reference to the registry is dropped.
        drop(app);
        store.close().await;
        core.close();
        match timeout(HALT_TIMEOUT, core.wait()).await {
            Ok(()) => outcome,
            Err(_) => outcome.and(Err(RunError::Stuck)),
        }
    }
}

/// Opens the data directory, and the certificate in it unless the operator gives one. `host` is that of this server's seed.
fn open_data(
    config: &ServeConfig,
    given: Option<Identity>,
    host: Option<&Host>,
    controls: Option<&Controls>,
) -> Result<(Arc<DataDir>, Arc<Identity>), StartError> {
    let data = DataDir::open(&config.data)?;
    if let Some((given, host)) = given.as_ref().zip(host) {
        given.set_host(host.clone());
    }
    let mut identity = given.map_or_else(|| Identity::load_or_make(&data), Ok)?;
    if let Some(controls) = controls {
        identity.share_automatic(&controls.reloader().process().identity);
    }
    service::backup::remove_leftovers(&data)?;
    Ok((Arc::new(data), Arc::new(identity)))
}

fn broker(
    config: &ServeConfig,
    service: &Arc<Service>,
    requests: BrokerEnd,
    stun: StunServers,
    relay: RelayAccess,
    tasks: &ServerTasks,
) -> Result<BrokerTask, StartError> {
    let private_networks = config.private_networks.iter().map(|network| network.range()).collect();
    let mut limits = config.limits;
    if service.is_replicated() {
        // The nodes at the former leader may have been cut off silently.
        limits.return_timeout = meetpoint_broker::CUT_OFF_TIMEOUT;
    }

    let mut broker = BrokerTask::new(
        meetpoint_broker::Broker::new(limits, random::bytes()?)
            .with_private_networks(private_networks)
            .with_leaderless(service.is_leaderless()),
        &config.access_limits,
        Arc::clone(service),
        requests,
        stun,
        tasks.work.clone(),
    );
    broker.set_relay(relay);
    Ok(broker)
}

fn diagnostics(
    config: &ServeConfig,
    store: &Store,
    service: &Service,
    broker: &BrokerTask,
    info: &Info,
) -> Diagnostics {
    let metrics = Metrics::new(store.times(), service.events().lag(), broker.meetings(), config.data.clone());
    Diagnostics::new(metrics, info.warnings.clone())
}

fn reload_targets(app: &App, data: &Arc<DataDir>) -> Arc<ServiceTargets> {
    let configured = app.clone();
    Arc::new(ServiceTargets {
        identity: Arc::clone(&app.keys.identity),
        data: Arc::clone(data),
        tokens: Arc::clone(&app.keys.api_tokens),
        service: Arc::clone(&app.service),
        broker: app.broker.clone(),
        sites: Arc::clone(&app.links.linker.sites),
        apply: Box::new(move |now, config| configured.configure(now, config)),
    })
}

/// When the process begins to drain, has the broker notify the nodes that are connected here.
async fn announce_drain(app: App) {
    let until = app.controls.drain().started().await;
    // This fails only if the broker's task has ended, which stops the server.
    let _ = app.broker.tell(vec![Input::Drain { until: until.at }]).await;
}

/// The listener for clients, and the listener of `--metrics` if there is one.
fn listeners(
    app: &App,
    http: TcpListener,
    metrics: Option<TcpListener>,
    limits: &AccessLimits,
) -> Result<Vec<Listener>, StartError> {
    let tls = || app.keys.identity.server_config(&PROTOCOLS);
    let http = tokio::net::TcpListener::from_std(http)?;
    let mut listeners = vec![Listener::for_clients(app, http, tls()?, limits)];
    if let Some(metrics) = metrics {
        let metrics = tokio::net::TcpListener::from_std(metrics)?;
        listeners.push(Listener::for_metrics(app, metrics, tls()?, limits));
    }
    Ok(listeners)
}

/// Writes this run's last entry to the audit log. The server ends even if that fails.
async fn note_stop(service: &Service, outcome: &Result<(), RunError>) {
    let detail = match outcome {
        Ok(()) => json!({ "asked": true }),
        Err(error) => json!({ "asked": false, "error": error.to_string() }),
    };
    let target = DEFAULT_CLUSTER.to_owned();
    let noted = service.note(UnixMs::now(), Actor::SERVER, Action::ServerStop, target, detail);
    match timeout(NOTE_STOP_TIMEOUT, noted).await {
        // A replicated server that has only lost its leadership keeps running.
        Ok(Ok(()) | Err(ServiceError::Store(StoreError::NotLeading | StoreError::NoLeader))) => {}
        Ok(Err(error)) => warn!(%error, "failed to record shutdown in the audit log"),
        Err(_) => warn!("timed out recording shutdown in the audit log; the entry may be missing"),
    }
}

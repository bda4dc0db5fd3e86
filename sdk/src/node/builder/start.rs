//! Validates the configuration, assembles a node, and waits for its first join.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::{Agent, Config, Ended, TrustAnchors};
use meetpoint_io::time::{Instant, sleep, timeout_at};
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterName, ClusterNetwork, Code, JoinToken, NodeName};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::Builder;
use crate::api::context::NodeContext;
use crate::api::dialer::Dialer;
use crate::api::lifetime::Connections;
use crate::api::shared::Shared;
use crate::clock;
use crate::driver::{Application, Driver, Parts, Stage};
use crate::key::NodeKey;
use crate::network::egress::Egress;
use crate::node::addons::Addons;
use crate::node::first_join::wait_for_first_join;
use crate::node::start_error::{PERMANENT, StartError, parse_secrets};
use crate::node::{Node, Started};
use crate::quic::Quic;
use crate::quic::allowlist::PeerAllowlist;
use crate::server::secret_trust::SecretTrust;
use crate::server::stream::OpenError;
use crate::server::tls::Pins;
use crate::socket::demux::StunDatagram;
use crate::socket::mux::{BindAddrs, BindError, Mux};
use crate::socket::paths::PathTable;
use crate::sources::pool::{self, ConnectFailures, InitialServers, Pool, Server};
use crate::sources::{MAX_SOURCES, ServerError, Sources};
use crate::tasks::Runtimes;

/// The seed address of a local server that runs with the default settings.
const DEFAULT_SEED: &str = "default@127.0.0.1:8080";
/// The operating system that the node reports along with its version.
const OS: &str = if cfg!(target_family = "wasm") { "web" } else { std::env::consts::OS };
/// Capacity of the driver's command queue. Callers wait while it is full.
const COMMAND_QUEUE: usize = 64;
/// How long to wait for a previous join attempt to release its UDP port.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const PORT_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The future behind [`Builder::start`], boxed so that it is not compiled into the caller's crate.
/// With the `dns` feature, it is not `Sync`, because SRV lookups are not `Sync`.
#[cfg(feature = "dns")]
type Starting = futures_util::future::BoxFuture<'static, Result<Node, StartError>>;
#[cfg(not(feature = "dns"))]
type Starting = crate::tasks::SyncBoxFuture<'static, Result<Node, StartError>>;

impl Builder {
    /// Starts the node and waits until it has joined the cluster.
    ///
    /// If the server is unreachable, this method retries until the [start
    /// timeout](Builder::start_timeout) expires. If no server or source is configured, the node
    /// logs a warning and tries the local server at `default@127.0.0.1:8080`.
    ///
    /// # Errors
    ///
    /// If an error is returned, the node is shut down. The most common errors are:
    ///
    /// - [`StartError::NoServer`] if no server admitted the node in time, or if none of the servers
    ///   could be authenticated.
    /// - [`StartError::Rejected`] if the server rejected the node, for example because the join
    ///   token is invalid or the name is taken.
    /// - [`StartError::NoPass`] if the [pass](Builder::pass) callback did not return a pass in
    ///   time.
    /// - [`StartError::Key`] if the key file could not be read or created.
    /// - [`StartError::Io`] if the UDP socket could not be bound.
    ///
    /// The other variants of [`StartError`] indicate an invalid configuration.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a Tokio runtime that has I/O and timers enabled.
    ///
    /// # Cancel safety
    ///
    /// Canceling this method shuts down the partially started node.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{Node, StartError};
    ///
    /// let builder = Node::builder("https://rendezvous.example:8080").name("alice");
    /// match builder.join_token(token).start().await {
    ///     Ok(node) => println!("joined as {}", node.id()),
    ///     Err(StartError::Rejected(refusal)) => eprintln!("rejected: {}", refusal.hint),
    ///     Err(error) => eprintln!("failed to start: {error}"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start(self) -> Result<Node, StartError> {
        self.start_boxed().await
    }

    fn start_boxed(mut self) -> Starting {
        Box::pin(async move {
            if cfg!(target_family = "wasm") {
                self.check_page_settings()?;
            }
            if self.servers.is_empty() && self.sources.is_empty() {
                tracing::warn!("no seed configured; trying the local server at {DEFAULT_SEED}");
                self = self.seed(DEFAULT_SEED);
            }
            self.fetch_first_pass().await?;
            let given = self.clone();
            let joined = self.join().await;
            match &joined {
                Err(StartError::Rejected(refusal)) => match registered_name(refusal, &given.cluster) {
                    Some(cluster) => given.cluster(cluster).join_again().await,
                    None => joined,
                },
                _ => joined,
            }
        })
    }

    /// Tries to join again after a failed attempt, retrying while that attempt still holds the UDP
    /// port.
    async fn join_again(self) -> Result<Node, StartError> {
        let until = Instant::now() + PORT_RELEASE_TIMEOUT;
        loop {
            match self.clone().join().await {
                Err(StartError::Io(_)) if Instant::now() < until => sleep(PORT_RETRY_INTERVAL).await,
                joined => return joined,
            }
        }
    }

    async fn join(self) -> Result<Node, StartError> {
        let timeout = self.backoff.give_up_after.unwrap_or(self.start_timeout);
        let deadline = Instant::now() + timeout;
        let after_approval = self.backoff.give_up_after.is_none().then_some(self.start_timeout);
        let egress = Arc::new(self.egress()?);
        let waits_for_portal = self.waits_for_portal;
        let InitialServers { mut servers, mut failures, domains } =
            pool::all(&self.servers, self.insecure_http, &egress).await?;
        let all: Vec<_> = self.sources.iter().cloned().chain(domains).collect();
        if all.len() > MAX_SOURCES {
            return Err(ServerError::TooManySources.into());
        }
        let mut sources = Sources::start(&all, &egress);
        if servers.is_empty() && !all.is_empty() {
            // Wait for the first server only. The sources report the others while the node is
            // running.
            let first = first_heard_of(&mut sources, self.insecure_http);
            servers.extend(timeout_at(deadline, first).await.ok().flatten());
        }
        if servers.is_empty() {
            // The sources repeat the initial SRV lookups, so their errors are more recent.
            let last = sources.failures();
            if !last.is_empty() {
                failures = last;
            }
            return Err(StartError::NoServer { last: failures.join("; ") });
        }
        #[cfg(not(target_family = "wasm"))]
        crate::sources::nearest::prefer_nearest(&mut servers, &egress).await;
        pool::add_known(&mut servers, &self.known_servers, self.insecure_http);
        let has_pass = self.pass.is_some();
        let proxy = servers.iter().find_map(|server| egress.proxy_to(&server.url.host));
        let _runtimes = start_background_thread().await?;
        let (started, driver) = self.assemble(&servers, sources, egress)?;
        let mut stage = started.stage.clone();
        let cancel = started.context.cancel.clone();
        let node = Node::new(started);
        node.dialer().background.spawn("shutdown", driver.run());
        // From this point on, dropping the node stops the driver.
        match wait_for_first_join(&mut stage, deadline, after_approval, waits_for_portal).await {
            Some(Stage::Joined) if has_pass => Ok(Node { name: node.current_name().into(), ..node }),
            Some(Stage::Joined) => Ok(node),
            Some(Stage::Ended(Ended::Rejected(refusal))) => Err(StartError::Rejected(refusal)),
            Some(Stage::Starting(failures)) => Err(hopeless_error(&failures)),
            _ => {
                cancel.cancel();
                if let Some(failure) = node.task_failure() {
                    return Err(StartError::Io(failure.to_string()));
                }
                if let Some(refusal) = expired_pass(&stage.borrow()) {
                    return Err(StartError::Rejected(refusal));
                }
                let last = match &*stage.borrow() {
                    Stage::Starting(failures) | Stage::GivenUp(failures) if failures.is_pending() => {
                        let via =
                            proxy.map(|proxy| format!(" through the proxy {proxy}")).unwrap_or_default();
                        format!("{failures}; timed out after {timeout:?} while connecting{via}")
                    }
                    Stage::Starting(failures) | Stage::GivenUp(failures) => failures.to_string(),
                    Stage::Joined | Stage::Ended(_) => "the node shut down".to_owned(),
                };
                Err(StartError::NoServer { last })
            }
        }
    }

    fn egress(&self) -> Result<Egress, StartError> {
        let mut egress = Egress::new(self.expect == Some(ClusterNetwork::Private));
        if let Some(url) = &self.proxy {
            egress.set_proxy(url).map_err(|_| StartError::Proxy)?;
        }

        #[cfg(not(target_family = "wasm"))]
        {
            let roots = crate::network::roots::Roots::from_pem(&self.root_certificates);
            egress.roots = roots.ok_or(StartError::RootCertificates)?;
        }
        Ok(egress)
    }

    /// Returns the bind address for the UDP socket.
    fn bind_addr(&self) -> SocketAddr {
        let ip = self.udp_addr.map_or(Ipv4Addr::UNSPECIFIED.into(), |addr| addr.ip());
        let port = self.port.or(self.udp_addr.or(self.node_addr).map(|addr| addr.port()));
        SocketAddr::new(ip, port.unwrap_or(0))
    }

    fn assemble(
        self,
        servers: &[Server],
        sources: Sources,
        egress: Arc<Egress>,
    ) -> Result<(Started, Driver), StartError> {
        let bind_addr = self.bind_addr();
        let anchors = self.trust_anchors()?;
        let name: NodeName = trim(&self.name).parse().map_err(StartError::Name)?;
        let cluster: ClusterName = trim(&self.cluster).parse().map_err(StartError::Cluster)?;
        let own_name = name.to_string();
        let token = self.token.as_deref().map(|token| trim(token).parse::<JoinToken>()).transpose()?;
        let secrets = parse_secrets(&self.secrets)?;
        let membership = self.membership.as_deref().map(|membership| trim(membership).parse()).transpose()?;
        self.profile.check()?;
        let datacenter = self.profile.datacenter.clone();
        let key = self.node_key()?;
        let io = |error: &dyn std::fmt::Display| StartError::Io(error.to_string());
        let sealed = self.expect == Some(ClusterNetwork::Private);
        let pins = Pins::of_server(&self.fingerprints, token.as_ref());
        let (mux, stun) = bind(&key, bind_addr, sealed, self.max_peers, &egress).map_err(|e| io(&e))?;
        let allowlist = Arc::new(PeerAllowlist::new(mux.paths().capacity()));
        let (quic, acceptor) =
            Quic::start(Arc::clone(&mux), &key, Arc::clone(&allowlist), self.quic).map_err(|e| io(&e))?;
        let trust = (pins, SecretTrust::new(cluster.clone(), &secrets));
        let pool = Pool::new(servers, trust, self.insecure_http, Arc::clone(&egress));
        let config = Config {
            key: key.signing_key().clone(),
            cluster: cluster.clone(),
            name,
            token,
            secrets,
            membership,
            profile: self.profile,
            declared: self.declared,
            node_addr: self.node_addr,
            expect: self.expect,
            ephemeral: self.pass.is_some() || (self.key_file.is_none() && self.key.is_none()),
            renamable: self.renamable,
            version: format!("{}+os.{OS}", env!("CARGO_PKG_VERSION")),
            backoff: self.backoff,
        };
        let agent = new_agent(config, servers, bind_addr, anchors)?.with_max_peers(self.max_peers);

        let (shared, unused) = Shared::new();
        shared.replace_known_servers(self.known_servers);
        let (commands, command_queue) = mpsc::channel(COMMAND_QUEUE);
        let failures = ConnectFailures::new(servers, !self.sources.is_empty());
        let (stage, stages) = watch::channel(Stage::Starting(failures.clone()));
        let cancel = CancellationToken::new();
        let parts = Parts {
            agent,
            mux: Arc::clone(&mux),
            stun,
            allowlist,
            servers: pool,
            sources,
            failures,
            egress,
            shared: Arc::clone(&shared),
            application: Application::new(command_queue, unused),
            stage,
            cancel: cancel.clone(),
            id: key.id(),
            cluster: cluster.to_string(),
            quic: quic.clone(),
            connections: Arc::new(Connections::new(self.connections)),
            port_lease: self.port_lease,
            maps_port: self.maps_port && !self.is_relay_only,
            is_relay_only: self.is_relay_only,
            allows_dormancy: self.allows_dormancy,
            detours: self.detours,
            pass: self.pass,
        };
        let dialer = Dialer::new(key.id(), shared, commands, quic, Arc::clone(&parts.connections));
        let tasks = dialer.background.new_group();
        let (protocol, registered) = self.declarations.register(&dialer)?;
        let context = NodeContext::new(dialer, key, cluster, datacenter, cancel).map_err(|e| io(&e))?;
        let addons = Addons::new(&context, self.directory).map_err(|e| io(&e))?;
        let started = Started { name: own_name, context, protocol, registered, addons, mux, stage: stages };
        Ok((started, Driver::new(parts, acceptor, tasks)))
    }
}

/// Starts the background thread from a task, so that it inherits the settings of the runtime's
/// threads.
async fn start_background_thread() -> Result<Arc<Runtimes>, StartError> {
    let starting = async { Runtimes::current() };
    #[cfg(feature = "simulation")]
    let starting = crate::simulation::inherit_host(starting);

    let started = tokio::spawn(starting).await.unwrap_or_else(|error| Err(error.into()));
    started.map_err(|error| StartError::Io(format!("failed to start the background thread: {error}")))
}

/// Returns the cluster name with its registered casing, if the server rejected the configured name
/// only because it differs in case.
fn registered_name(refusal: &Refusal, written: &str) -> Option<String> {
    let name = refusal.detail.as_deref().filter(|_| refusal.code == Code::UnknownCluster)?;
    (name != trim(written) && is_same_name(name, trim(written))).then(|| name.to_owned())
}

/// Generates a seed for the agent's random number generator.
fn random_seed() -> Result<[u8; 32], getrandom::Error> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)?;
    Ok(seed)
}

/// Waits for any source to report a server. Returns `None` if they all finish without finding one.
async fn first_heard_of(sources: &mut Sources, insecure_http: bool) -> Option<Server> {
    loop {
        let event = sources.next().await?;
        if let Some(server) = Server::of_event(&event, insecure_http) {
            return Some(server);
        }
    }
}

fn new_agent(
    config: Config,
    servers: &[Server],
    bind_addr: SocketAddr,
    anchors: TrustAnchors,
) -> Result<Agent, StartError> {
    let seed = random_seed().map_err(|error| StartError::Io(error.to_string()))?;
    let ranks = servers.iter().map(|server| server.rank).collect();
    let fixed_port = Some(bind_addr.port()).filter(|port| *port != 0);

    let mut agent = Agent::with_servers(config, ranks, seed).with_fixed_port(fixed_port);
    agent.set_trust(clock::now(), clock::unix_ms(), anchors);
    Ok(agent)
}

/// Binds the node's sockets. A sealed node (one that requires a private cluster) does not use IPv6,
/// because the machine could be assigned a global IPv6 address at any time.
fn bind(
    key: &NodeKey,
    addr: SocketAddr,
    sealed: bool,
    max_peers: usize,
    egress: &Arc<Egress>,
) -> Result<(Arc<Mux>, mpsc::Receiver<StunDatagram>), BindError> {
    let port = addr.port();
    let (v4, v6) = match Some(addr.ip()).filter(|ip| !ip.is_unspecified()) {
        None => (Ipv4Addr::UNSPECIFIED, Some(Ipv6Addr::UNSPECIFIED)),
        Some(IpAddr::V4(v4)) => (v4, None),
        // An IPv4 socket is always required, so bind it to loopback, where it cannot reach other
        // hosts.
        Some(IpAddr::V6(v6)) => (Ipv4Addr::LOCALHOST, Some(v6)),
    };
    let v6 = v6.filter(|_| !sealed).map(|v6| SocketAddrV6::new(v6, port, 0, 0));
    let binds = BindAddrs { v4: SocketAddrV4::new(v4, port), v6 };
    Mux::bind(binds, &key.id(), Arc::new(PathTable::new(max_peers)), Arc::clone(egress))
}

/// Returns the server's rejection if startup timed out because the pass was never replaced.
fn expired_pass(stage: &Stage) -> Option<Refusal> {
    let (Stage::Starting(failures) | Stage::GivenUp(failures)) = stage else { return None };
    let refusal = failures.refusal_with(Code::PassExpired)?.clone();

    let hint = "the pass (JWT) has expired; get a new one, or check the clocks on its issuer and the server";
    Some(Refusal { hint: hint.to_owned(), ..refusal })
}

/// Builds the error to return when startup cannot succeed. A contradictory configuration is
/// reported directly. Otherwise, the error lists the failure of each server.
fn hopeless_error(failures: &ConnectFailures) -> StartError {
    match failures.permanent_failure() {
        Some(error) if matches!(*error, OpenError::PlainRefused { .. }) => StartError::PlainHttp(error),
        Some(error) if matches!(*error, OpenError::Sealed { .. }) => StartError::Sealed(error),
        _ => StartError::NoServer { last: format!("{failures}{PERMANENT}") },
    }
}

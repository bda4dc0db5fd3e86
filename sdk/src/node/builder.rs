//! The settings of a node, and its start.

mod credentials;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::{Agent, BackoffConfig, Config, Ended};
use meetpoint_io::dial::Gate as _;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::{Pass, Profile, Refusal};
use meetpoint_proto::{ClusterName, ClusterNetwork, Code, JoinToken, NetworkType, NodeName};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::addons::{Addons, ConfiguredDirectory};
use super::first_join::first_outcome;
use super::start_error::{StartError, parse_secrets};
use super::text::Text;
use super::{Node, Started};
use crate::addons::directory;
use crate::api::context::NodeContext;
use crate::api::lifetime::{self, Connections};
use crate::api::pass::Backend;
use crate::api::protocol::{Dialer, Protocol};
use crate::api::shared::Shared;
use crate::driver::{Driver, Parts, Stage};
use crate::key::NodeKey;
use crate::network::egress::{Egress, ProxySetting};
use crate::quic::allowlist::PeerAllowlist;
use crate::quic::{DEFAULT_PROTOCOL, PATH_LOSS_TIMEOUT, Quic};
use crate::server::secret_trust::SecretTrust;
use crate::server::stream::OpenError;
use crate::server::tls::Pins;
use crate::socket::demux::StunDatagram;
use crate::socket::mux::{BindAddrs, BindError, Mux};
use crate::socket::paths::PathTable;
use crate::sources::nearest;
use crate::sources::pool::{self, ConfiguredServer, ConnectFailures, InitialServers, Pool, Server};
use crate::sources::{MAX_SOURCES, SeedSource, ServerError, Sources};
use crate::tasks::Tasks;
use credentials::PassSource;

/// The seed of a server on this machine that was started without flags.
const DEFAULT_SEED: &str = "default@127.0.0.1:8080";
/// Commands waiting for the driver; more make their callers wait.
const COMMAND_QUEUE: usize = 64;
/// Shortest delay between attempts: less is a busy loop.
const MIN_RETRY: Duration = Duration::from_millis(10);
/// Timeout for the port of an earlier attempt to be free again, and the interval between two attempts.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const PORT_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How long a start waits for servers that do not answer.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a router is asked to keep a mapping. If the node crashes, the port stays open for so long at most.
const PORT_LEASE: Duration = Duration::from_secs(20 * 60);
/// Bounds on that. A mapping is renewed at half of its time.
#[cfg(feature = "portmap")]
const PORT_LEASES: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(24 * 60 * 60));
/// The longest time that a connection waits for a path or lingers, and that a datagram waits.
const MAX_WAIT: Duration = Duration::from_secs(24 * 60 * 60);

/// The work of [`Builder::start`], boxed so that it is not compiled into the caller's crate. A look-up of SRV records is not `Sync`.
#[cfg(feature = "dns")]
type Starting = futures_util::future::BoxFuture<'static, Result<Node, StartError>>;
#[cfg(not(feature = "dns"))]
type Starting = crate::tasks::SyncBoxFuture<'static, Result<Node, StartError>>;

/// The settings of a node. [`Builder::start`] checks them.
#[derive(Clone)]
#[must_use = "a builder does nothing until you call `start()`"]
pub struct Builder {
    servers: Vec<ConfiguredServer>,
    known_servers: Vec<String>,
    sources: Vec<Arc<dyn SeedSource>>,
    cluster: String,
    is_cluster_set: bool,
    name: String,
    token: Option<String>,
    secrets: Vec<String>,
    membership: Option<String>,
    fingerprints: Vec<Fingerprint>,
    profile: Profile,
    key_file: Option<PathBuf>,
    key: Option<NodeKey>,
    pass_source: Option<PassSource>,
    /// The backend with its first pass, once the start has fetched that.
    pass: Option<(Backend, Pass)>,
    node_addr: Option<SocketAddr>,
    udp_addr: Option<SocketAddr>,
    port: Option<u16>,
    declared: Option<NetworkType>,
    expect: Option<ClusterNetwork>,
    insecure_http: bool,
    backoff: BackoffConfig,
    start_timeout: Duration,
    port_lease: Duration,
    maps_port: bool,
    proxy: Option<String>,
    waits_for_portal: bool,
    is_relay_only: bool,
    allows_dormancy: bool,
    path_loss_timeout: Duration,
    connections: lifetime::Settings,
    detours: Option<Duration>,
    renamable: bool,
    directory: Option<ConfiguredDirectory>,
}

impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Tokens and secrets must not get into logs.
        f.debug_struct("Builder")
            .field("servers", &self.servers)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Default for Builder {
    /// A node that knows no server yet.
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            known_servers: Vec::new(),
            sources: Vec::new(),
            cluster: "default".to_owned(),
            is_cluster_set: false,
            name: String::new(),
            token: None,
            secrets: Vec::new(),
            membership: None,
            fingerprints: Vec::new(),
            profile: Profile::default(),
            key_file: None,
            key: None,
            pass_source: None,
            pass: None,
            node_addr: None,
            udp_addr: None,
            port: None,
            declared: None,
            expect: None,
            insecure_http: false,
            backoff: BackoffConfig::default(),
            start_timeout: START_TIMEOUT,
            port_lease: PORT_LEASE,
            maps_port: true,
            proxy: None,
            waits_for_portal: false,
            is_relay_only: false,
            allows_dormancy: false,
            path_loss_timeout: PATH_LOSS_TIMEOUT,
            connections: lifetime::Settings::default(),
            detours: None,
            renamable: false,
            directory: None,
        }
    }
}

impl Builder {
    /// One more server of the cluster: `http://HOST:PORT` or `https://HOST:PORT`. The node stays at one of them. When it loses
    /// that one it tries all, the last good one first and the others in random order.
    pub fn server(mut self, url: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Url(url.into()));
        self
    }

    /// One more server of the cluster, as a seed: `name@host:port`. The node uses https, unless the seed is on this machine, or
    /// no fingerprint is known and [`Builder::insecure_http`] is set.
    #[allow(clippy::needless_pass_by_value, reason = "text and addresses alike")]
    pub fn seed(mut self, seed: impl ToString) -> Self {
        self.servers.push(ConfiguredServer::Seed(seed.to_string()));
        self
    }

    /// The servers that [`Node::known_servers`] gave in an earlier run, so that the node can start while its own server is away. They are
    /// tried after the others, and dropped when the cluster no longer names them. Texts that are no URLs are ignored.
    pub fn known_servers(mut self, urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.known_servers = urls.into_iter().map(Into::into).collect();
        self
    }

    /// The servers that the SRV records `_meetpoint._tcp.DOMAIN` name, by priority and weight (RFC 2782). They are looked up by
    /// [`Builder::start`] and again every five minutes; servers that are no longer named are not tried again. Their
    /// certificates have to be for the domain, or of a known fingerprint.
    #[cfg(feature = "dns")]
    pub fn seeds_of(mut self, domain: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Domain(domain.into()));
        self
    }

    /// A source that tells the node of more servers for as long as it runs. At most 32.
    pub fn source(mut self, source: impl SeedSource + 'static) -> Self {
        self.sources.push(Arc::new(source));
        self
    }

    /// The cluster to join; `default` if not set.
    pub fn cluster(mut self, cluster: impl Into<String>) -> Self {
        self.cluster = cluster.into();
        self.is_cluster_set = true;
        self
    }

    /// The node's name, unique in its cluster. Required, except with a [pass](Builder::pass).
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// The right to join. A token made by the server also carries the fingerprint of its certificate.
    pub fn join_token(mut self, token: impl Into<String>) -> Self {
        self.token = Some(token.into());
        self
    }

    /// The secret that all nodes of the cluster share, `mps1...`, as the right to join. May be given several times, the newest
    /// first. One that the server knows is enough, so that secrets can be replaced while nodes run.
    ///
    /// By https it also makes the server trustworthy: a server for whose certificate neither a fingerprint nor this machine's
    /// roots vouch has to prove the secret before the node says anything of itself.
    pub fn cluster_secret(mut self, secret: impl Into<String>) -> Self {
        self.secrets.push(secret.into());
        self
    }

    /// The right to join at a server that is not the cluster's home: the text that [`Node::membership`] gave at the home server,
    /// to a node with the same key and name.
    pub fn membership(mut self, membership: impl Into<String>) -> Self {
        self.membership = Some(membership.into());
        self
    }

    /// The fingerprint of a server's certificate, if the join token has none and no public authority vouches for the server. A
    /// node with a cluster secret needs none. May be given several times; each server may have any of them.
    pub fn fingerprint(mut self, fingerprint: Fingerprint) -> Self {
        self.fingerprints.push(fingerprint);
        self
    }

    /// Something that this node can do, for the registry and for peers: a name. At most 16.
    pub fn capability(mut self, capability: impl Into<String>) -> Self {
        self.profile.capabilities.push(capability.into());
        self
    }

    /// Where this node runs: a name.
    pub fn datacenter(mut self, datacenter: impl Into<String>) -> Self {
        self.profile.datacenter = Some(datacenter.into());
        self
    }

    /// The rack in the datacenter: a name.
    pub fn rack(mut self, rack: impl Into<String>) -> Self {
        self.profile.rack = Some(rack.into());
        self
    }

    /// Any other data that the registry shows. The key is a name. At most 16 entries with 1 KiB in total.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.profile.metadata.insert(key.into(), value.into());
        self
    }

    /// The file with the node's key; made (mode 0600) if it is missing. Without a file the node has a new key at each start, and
    /// the registry forgets it when it leaves.
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.key_file = Some(path.into());
        self
    }

    /// The node's public address, if it has one that it does not see itself (a cloud's 1:1 NAT). The node listens at its port, unless
    /// [`Builder::port`] or [`Builder::udp_addr`] is set.
    pub fn node_addr(mut self, addr: SocketAddr) -> Self {
        self.node_addr = Some(addr);
        self
    }

    /// The address and port of the node's UDP socket: any free port on all addresses if not set. An address of IPv4 or of IPv6 is
    /// used alone.
    pub fn udp_addr(mut self, addr: SocketAddr) -> Self {
        self.udp_addr = Some(addr);
        self
    }

    /// The port of the node's UDP socket, for a firewall rule or a forwarded port; 0 is any free one. It replaces the port of
    /// [`Builder::udp_addr`].
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// The node's network type, if the user knows it. The server refuses a node whose address contradicts it.
    pub fn network_type(mut self, kind: NetworkType) -> Self {
        self.declared = Some(kind);
        self
    }

    /// The network type that the cluster must have. With `Private` nothing is sent to a public address, whatever a server says.
    pub fn expect_network(mut self, kind: ClusterNetwork) -> Self {
        self.expect = Some(kind);
        self
    }

    /// Allows plain HTTP to a server that is not on this machine.
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }

    /// The proxy for all TCP connections to servers: `http://[USER:PASSWORD@]HOST:PORT` or `socks5://...`; an empty text for none. If not set,
    /// `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` decide, and the node connects directly when that proxy fails. UDP is tried in any case. A node
    /// that [expects](Builder::expect_network) a PRIVATE cluster uses no proxy.
    pub fn proxy(mut self, url: impl Into<String>) -> Self {
        self.proxy = Some(url.into());
        self
    }

    /// Whether [`Builder::start`] waits beyond its timeout for as long as the network shows a captive portal. The log names the portal's page.
    pub fn wait_for_portal(mut self, wait: bool) -> Self {
        self.waits_for_portal = wait;
        self
    }

    /// Keeps this node's addresses from its peers: it sends no UDP, and all its paths lead through the relay by TCP. The server has to admit
    /// relayed nodes.
    pub fn relay_only(mut self, relay_only: bool) -> Self {
        self.is_relay_only = relay_only;
        self
    }

    /// Lets the node become dormant whenever it has had no path to a peer for 5 s. It then sends no UDP, has no allocation or port mapping, and
    /// does not update [`Node::peers`]. A connect by either side wakes it. At a server of an earlier release the node stays awake.
    pub fn dormant(mut self, allow: bool) -> Self {
        self.allows_dormancy = allow;
        self
    }

    /// First and longest delay between attempts to reach a server: 1 s and 30 s if not set, and no less than 10 ms.
    pub fn backoff(mut self, base: Duration, max: Duration) -> Self {
        (self.backoff.base, self.backoff.max) = (base.max(MIN_RETRY), max.max(MIN_RETRY));
        self
    }

    /// The node ends when no server has admitted it for so long, at its start and later. If not set, a node that has started tries
    /// for ever.
    pub fn give_up_after(mut self, limit: Duration) -> Self {
        self.backoff.give_up_after = Some(limit);
        self
    }

    /// Lets the operator give this node another name (`meetpoint nodes rename`), which then counts instead of [`Builder::name`] for as long
    /// as the node has its key. [`Node::current_name`] tells it. Off if not set, because other programs may rely on the name.
    pub fn renamable(mut self, renamable: bool) -> Self {
        self.renamable = renamable;
        self
    }

    /// How long [`Builder::start`] tries; 30 s if not set, or as long as [`Builder::give_up_after`] says. If no server runs at any of the
    /// addresses, the log says so at once: a port may be wrong, or the server may be starting too. For an error without a wait, set one
    /// second. The time in which the node waits for the operator's approval does not count, except for [`Builder::give_up_after`].
    pub fn start_timeout(mut self, timeout: Duration) -> Self {
        self.start_timeout = timeout;
        self
    }

    /// Whether the node asks its router for a port (PCP, NAT-PMP, UPnP) where that is of use: yes, if not set. Without the feature
    /// `portmap` it never does.
    pub fn port_mapping(mut self, allow: bool) -> Self {
        self.maps_port = allow;
        self
    }

    /// How long the router is asked to map a port to the node, where that is of use. If the node crashes the port stays open for
    /// so long. A mapping is renewed at half of its time, and removed when the node leaves. 20 minutes if not set; at least 4 s
    /// and at most a day.
    #[cfg(feature = "portmap")]
    pub fn port_lease(mut self, lease: Duration) -> Self {
        self.port_lease = lease.clamp(PORT_LEASES.0, PORT_LEASES.1);
        self
    }

    /// How long connections wait for another path when they have lost theirs: 40 s if not set. Then streams go on where they were. With two
    /// hours, say, they outlive a laptop's sleep, as idle TCP connections do. If the server knows that the peer's node has ended, they
    /// wait no longer than 40 s in any case. The shorter time of both nodes counts.
    pub fn path_loss_timeout(mut self, timeout: Duration) -> Self {
        self.path_loss_timeout = timeout.min(MAX_WAIT);
        self
    }

    /// How long a connection goes on sending what was written, after its last handle was dropped or when the node leaves or is dropped: 60 s
    /// if not set. A node that ends gives up earlier on a peer that is silent for 10 s. [`Node::undelivered`] tells what was given up.
    pub fn linger(mut self, limit: Duration) -> Self {
        self.connections.linger = limit.min(MAX_WAIT);
        self
    }

    /// How long a datagram may wait for a slow path before it is dropped: 250 ms if not set.
    /// [`ConnectionStats::dropped_datagrams`](crate::ConnectionStats::dropped_datagrams) counts the drops.
    pub fn datagram_max_age(mut self, age: Duration) -> Self {
        self.connections.datagram_max_age = age.min(MAX_WAIT);
        self
    }

    /// Lets paths lead through other nodes where that is quicker: by a tenth of the round trip or 5 ms, and for at least so long. In turn
    /// this node carries up to 50,000 datagrams a second for its peers. `None`, as if it is not set, allows neither.
    ///
    /// Only nodes that allow it are used, and only while they have direct paths to both ends. They can't read what they carry.
    pub fn detours(mut self, after: impl Into<Option<Duration>>) -> Self {
        self.detours = after.into();
        self
    }

    /// How the node talks with the [directory](Node::directory).
    pub fn directory(mut self, settings: directory::Settings) -> Self {
        self.directory = Some(ConfiguredDirectory::new(settings));
        self
    }

    /// Starts the node and joins the cluster. Without any server or source, it warns and tries `default@127.0.0.1:8080`.
    /// Cancelling ends the node.
    ///
    /// # Errors
    /// [`StartError`]; nothing is left behind.
    pub async fn start(self) -> Result<Node, StartError> {
        self.start_boxed().await
    }

    fn start_boxed(mut self) -> Starting {
        Box::pin(async move {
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

    /// Joins after another attempt, whose port is free again when its tasks have ended.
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
            // The node needs a first server. It is told of the others while it runs.
            let first = first_heard_of(&mut sources, self.insecure_http);
            servers.extend(timeout_at(deadline, first).await.ok().flatten());
        }
        if servers.is_empty() {
            // The domains are among the sources.
            let last = sources.failures();
            if !last.is_empty() {
                failures = last;
            }
            return Err(StartError::NoServer { last: failures.join("; ") });
        }
        nearest::prefer_nearest(&mut servers, &egress).await;
        pool::add_known(&mut servers, &self.known_servers, self.insecure_http);
        let has_pass = self.pass.is_some();
        let proxy = servers.iter().find_map(|server| egress.proxy_for(&server.url.host, true).ok()?);
        let (started, driver) = self.assemble(&servers, sources, egress)?;
        let mut stage = started.stage.clone();
        let cancel = started.context.cancel.clone();
        let node = Node::new(started);
        node.tasks().spawn("shutdown", driver.run());
        // From here on dropping the node ends the driver.
        match first_outcome(&mut stage, deadline, after_approval, waits_for_portal).await {
            Some(Stage::Joined) if has_pass => Ok(Node { name: node.current_name().into(), ..node }),
            Some(Stage::Joined) => Ok(node),
            Some(Stage::Ended(Ended::Rejected(refusal))) => Err(StartError::Rejected(refusal)),
            Some(Stage::Starting(failures)) => Err(hopeless_error(&failures)),
            _ => {
                cancel.cancel();
                if let Some(failure) = node.task_failure() {
                    return Err(StartError::Io(failure.to_string()));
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
        egress.proxy = match self.proxy.as_deref().map(trim) {
            None => ProxySetting::Environment,
            Some("") => ProxySetting::None,
            Some(url) => ProxySetting::Given(url.parse().map_err(|_| StartError::Proxy)?),
        };
        Ok(egress)
    }

    /// The address of the UDP socket.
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
        let of_token = token.as_ref().and_then(JoinToken::fingerprint);
        let pins: Pins = self.fingerprints.iter().copied().chain(of_token).collect();
        let (mux, stun) = bind(&key, self.bind_addr(), sealed, &egress).map_err(|e| io(&e))?;
        let allowlist = Arc::new(PeerAllowlist::default());
        let (quic, acceptor) =
            Quic::start(Arc::clone(&mux), &key, Arc::clone(&allowlist), self.path_loss_timeout)
                .map_err(|e| io(&e))?;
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
            version: format!("{}+os.{}", env!("CARGO_PKG_VERSION"), std::env::consts::OS),
            backoff: self.backoff,
        };
        let seed = random_seed().map_err(|e| io(&e))?;
        let (shared, unused) = Shared::new();
        shared.replace_known_servers(self.known_servers);
        let (commands, command_queue) = mpsc::channel(COMMAND_QUEUE);
        let failures = ConnectFailures::new(servers, !self.sources.is_empty());
        let (stage, stages) = watch::channel(Stage::Starting(failures.clone()));
        let (tasks, cancel) = (Tasks::in_current_runtime(), CancellationToken::new());
        let parts = Parts {
            agent: Agent::with_servers(config, servers.iter().map(|server| server.rank).collect(), seed),
            mux: Arc::clone(&mux),
            stun,
            allowlist,
            servers: pool,
            sources,
            failures,
            egress,
            shared: Arc::clone(&shared),
            unused,
            commands: command_queue,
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
        let dialer =
            Dialer::new(key.id(), shared, commands, quic, tasks.clone(), Arc::clone(&parts.connections));
        let protocol = Protocol::new(DEFAULT_PROTOCOL, dialer.clone()).map_err(|e| io(&e))?;
        let context = NodeContext::new(dialer, key, cluster, datacenter, cancel).map_err(|e| io(&e))?;
        let addons = Addons::new(&context, self.directory).map_err(|e| io(&e))?;
        let started = Started { name: own_name, context, protocol, addons, mux, stage: stages };
        Ok((started, Driver::new(parts, acceptor, tasks.new_group())))
    }
}

impl Node {
    /// The settings of a node that joins at the server `url`: `http://HOST:PORT` or `https://HOST:PORT`.
    #[allow(clippy::needless_pass_by_value, reason = "owned and borrowed text alike")]
    pub fn builder(url: impl Text) -> Builder {
        Builder::default().server(url.to_text())
    }
}

/// The cluster's name as the server has registered it, if the node has written it in another case.
fn registered_name(refusal: &Refusal, written: &str) -> Option<String> {
    let name = refusal.detail.as_deref().filter(|_| refusal.code == Code::UnknownCluster)?;
    (name != trim(written) && is_same_name(name, trim(written))).then(|| name.to_owned())
}

/// The seed of the agent's random generator.
fn random_seed() -> Result<[u8; 32], getrandom::Error> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)?;
    Ok(seed)
}

/// The first server that a source tells of; `None` if all sources have finished without one.
async fn first_heard_of(sources: &mut Sources, insecure_http: bool) -> Option<Server> {
    loop {
        let event = sources.next().await?;
        if let Some(server) = Server::of_event(&event, insecure_http) {
            return Some(server);
        }
    }
}

/// The node's socket. A sealed node has no IPv6, because the machine may get a global IPv6 address at any time.
fn bind(
    key: &NodeKey,
    addr: SocketAddr,
    sealed: bool,
    egress: &Arc<Egress>,
) -> Result<(Arc<Mux>, mpsc::Receiver<StunDatagram>), BindError> {
    let port = addr.port();
    let (v4, v6) = match Some(addr.ip()).filter(|ip| !ip.is_unspecified()) {
        None => (Ipv4Addr::UNSPECIFIED, Some(Ipv6Addr::UNSPECIFIED)),
        Some(IpAddr::V4(v4)) => (v4, None),
        // There is always a socket for IPv4; this one reaches nobody else.
        Some(IpAddr::V6(v6)) => (Ipv4Addr::LOCALHOST, Some(v6)),
    };
    let v6 = v6.filter(|_| !sealed).map(|v6| SocketAddrV6::new(v6, port, 0, 0));
    let binds = BindAddrs { v4: SocketAddrV4::new(v4, port), v6 };
    Mux::bind(binds, &key.id(), Arc::new(PathTable::default()), Arc::clone(egress))
}

/// If the user's settings contradict each other: that error itself; else what is wrong with each server.
fn hopeless_error(failures: &ConnectFailures) -> StartError {
    match failures.hopeless() {
        Some(error) if matches!(*error, OpenError::PlainRefused { .. }) => StartError::PlainHttp(error),
        Some(error) if matches!(*error, OpenError::Sealed { .. }) => StartError::Sealed(error),
        _ => StartError::NoServer { last: failures.to_string() },
    }
}

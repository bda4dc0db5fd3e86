//! Configuration and startup of a node.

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
use super::first_join::wait_for_first_join;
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
use crate::quic::{DEFAULT_PROTOCOL, Quic, QuicLimits, ReceiveLimits};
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

/// The seed address of a local server that runs with the default settings.
const DEFAULT_SEED: &str = "default@127.0.0.1:8080";
/// Capacity of the driver's command queue. Callers wait while it is full.
const COMMAND_QUEUE: usize = 64;
/// Minimum delay between connection attempts, which prevents a busy loop.
const MIN_RETRY: Duration = Duration::from_millis(10);
/// How long to wait for a previous join attempt to release its UDP port.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const PORT_RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// Default for [`Builder::start_timeout`].
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Default lifetime of a port mapping. If the node crashes, the port stays open for up to this
/// long.
const PORT_LEASE: Duration = Duration::from_secs(20 * 60);
/// Minimum and maximum lifetime of a port mapping. Mappings are renewed halfway through.
#[cfg(feature = "portmap")]
const PORT_LEASES: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(24 * 60 * 60));
/// Upper limit for the path loss timeout, the linger timeout and the maximum age of a datagram.
const MAX_WAIT: Duration = Duration::from_secs(24 * 60 * 60);
/// Stands in for an unlimited duration. `Duration::MAX` would overflow an `Instant`.
const FOREVER: Duration = Duration::from_hours(24 * 365 * 30);

/// The future behind [`Builder::start`], boxed so that it is not compiled into the caller's crate.
/// With the `dns` feature, it is not `Sync`, because SRV lookups are not `Sync`.
#[cfg(feature = "dns")]
type Starting = futures_util::future::BoxFuture<'static, Result<Node, StartError>>;
#[cfg(not(feature = "dns"))]
type Starting = crate::tasks::SyncBoxFuture<'static, Result<Node, StartError>>;

/// Configures and starts a [`Node`].
///
/// Create a builder with [`Node::builder`], or with `Builder::default()` if you want to add servers
/// separately. A node usually needs a server, a [name](Builder::name) and one of these credentials:
///
/// - A [join token](Builder::join_token), which is the usual choice.
/// - A [cluster secret](Builder::cluster_secret), which all nodes in the cluster share.
/// - A [pass](Builder::pass), which is a JWT that your application's backend signs for a user.
///
/// The configuration is not validated until you call [`Builder::start`].
///
/// # Examples
///
/// ```no_run
/// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
/// use meetpoint::Node;
///
/// let node = Node::builder("https://rendezvous.example:8080")
///     .name("alice")
///     .join_token(token)
///     .cluster("factory")
///     .key_file("alice.key")
///     .start()
///     .await?;
/// # Ok(())
/// # }
/// ```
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
    /// The backend and its first pass, which is fetched during startup.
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
    quic: QuicLimits,
    connections: lifetime::Settings,
    detours: Option<Duration>,
    renamable: bool,
    directory: Option<ConfiguredDirectory>,
}

impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omit tokens and secrets, so that they do not end up in logs.
        f.debug_struct("Builder")
            .field("servers", &self.servers)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Default for Builder {
    /// Creates a builder with the default settings and no servers.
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
            quic: QuicLimits::default(),
            connections: lifetime::Settings::default(),
            detours: None,
            renamable: false,
            directory: None,
        }
    }
}

impl Builder {
    /// Adds a server by URL, in the form `https://HOST:PORT` or `http://HOST:PORT`.
    ///
    /// You can add up to 32 servers for the same cluster. The node is connected to one of them at a
    /// time. If it loses that connection, it retries the last server that worked before trying the
    /// others in random order.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .server("https://backup.example:8080")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn server(mut self, url: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Url(url.into()));
        self
    }

    /// Adds a server by its *seed* address, in the form `name@host:port`.
    ///
    /// The node normally connects over HTTPS. It uses plain HTTP in two cases: when the seed is on
    /// the local machine, and when [`Builder::insecure_http`] is enabled and no certificate
    /// fingerprint is known.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Builder::default()
    ///     .seed("main@203.0.113.10:8080")
    ///     .seed("backup@203.0.113.20:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    #[allow(clippy::needless_pass_by_value, reason = "accepts both strings and addresses")]
    pub fn seed(mut self, seed: impl ToString) -> Self {
        self.servers.push(ConfiguredServer::Seed(seed.to_string()));
        self
    }

    /// Sets fallback servers that were saved from [`Node::known_servers`] in a previous run.
    ///
    /// This lets the node start even if its configured server is unavailable. The fallback servers
    /// are tried after all others and are discarded once the cluster no longer lists them. Invalid
    /// URLs are ignored.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let saved = std::fs::read_to_string("servers.txt").unwrap_or_default();
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .known_servers(saved.lines())
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn known_servers(mut self, urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.known_servers = urls.into_iter().map(Into::into).collect();
        self
    }

    /// Discovers servers using the DNS SRV records at `_meetpoint._tcp.DOMAIN`.
    ///
    /// The servers are tried in order of priority and weight (RFC 2782). The records are looked up
    /// at startup and then every five minutes, and servers that are no longer listed are not tried
    /// again. Each server's certificate must be valid for `domain` or match a known
    /// [fingerprint](Builder::fingerprint).
    ///
    /// Requires the `dns` feature.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Builder::default()
    ///     .seeds_of("example.com")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "dns")]
    pub fn seeds_of(mut self, domain: impl Into<String>) -> Self {
        self.servers.push(ConfiguredServer::Domain(domain.into()));
        self
    }

    /// Adds a source that discovers servers for as long as the node is running.
    ///
    /// You can add up to 32 sources. The [`sources`](crate::sources) module contains the built-in
    /// ones.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::sources::SeedFile;
    ///
    /// let node = meetpoint::Builder::default()
    ///     .source(SeedFile::new("/etc/meetpoint/seeds"))
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn source(mut self, source: impl SeedSource + 'static) -> Self {
        self.sources.push(Arc::new(source));
        self
    }

    /// Sets the name of the cluster to join.
    ///
    /// Defaults to `default`, or to the cluster specified in the node's [pass](Builder::pass).
    pub fn cluster(mut self, cluster: impl Into<String>) -> Self {
        self.cluster = cluster.into();
        self.is_cluster_set = true;
        self
    }

    /// Sets the node's name, which peers use to connect to it.
    ///
    /// A name consists of 1 to 63 letters, digits, `.`, `_` or `-`, and must start with a letter or
    /// a digit. It must be unique within the cluster, ignoring case. This setting is required
    /// unless the node joins with a [pass](Builder::pass).
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the join token that authorizes the node to join the cluster.
    ///
    /// A token generated by the server also contains the fingerprint of the server's certificate,
    /// so the node can authenticate the server without a certificate authority. Surrounding
    /// whitespace is ignored.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let token = std::fs::read_to_string("meetpoint-data/join-token")?;
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn join_token(mut self, token: impl Into<String>) -> Self {
        self.token = Some(token.into());
        self
    }

    /// Adds a cluster secret (`mps1...`), a credential that all nodes in the cluster share.
    ///
    /// You can add up to eight secrets, starting with the newest. The server only needs to know one
    /// of them, which lets you rotate secrets while nodes are running. See also
    /// [`Node::set_cluster_secrets`].
    ///
    /// Over HTTPS, the secret also authenticates the server. If the server's certificate cannot be
    /// verified against a known fingerprint or a trusted CA, the server must prove that it knows
    /// the secret before the node reveals anything about itself.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .cluster_secret(std::env::var("CLUSTER_SECRET")?)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn cluster_secret(mut self, secret: impl Into<String>) -> Self {
        self.secrets.push(secret.into());
        self
    }

    /// Sets a membership certificate that was saved from [`Node::membership`] in a previous run.
    ///
    /// The certificate lets the node join through servers other than the cluster's home server (the
    /// one that holds the cluster's registry). The node must use the same key and name as when the
    /// certificate was issued.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Node::builder("https://foreign.example:8080")
    ///     .name("alice")
    ///     .key_file("alice.key")
    ///     .membership(std::fs::read_to_string("alice.membership")?)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn membership(mut self, membership: impl Into<String>) -> Self {
        self.membership = Some(membership.into());
        self
    }

    /// Trusts servers whose TLS certificate has the given fingerprint.
    ///
    /// Use this when the server's certificate is not signed by a public CA. You do not need it if
    /// the node has a cluster secret, or if its join token already contains the fingerprint. If you
    /// add several fingerprints, each server may match any of them.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{Fingerprint, Node};
    ///
    /// // The server prints its fingerprint when it starts.
    /// let fingerprint: Fingerprint = std::env::var("FINGERPRINT")?.parse()?;
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .fingerprint(fingerprint)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn fingerprint(mut self, fingerprint: Fingerprint) -> Self {
        self.fingerprints.push(fingerprint);
        self
    }

    /// Adds a capability, which is a label that describes something this node can do.
    ///
    /// Capabilities are stored in the server's registry, and peers can read them with
    /// [`Connection::peer_capabilities`]. They follow the same rules as [node
    /// names](Builder::name). A node can have up to 16 capabilities.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .capability("print")
    ///     .capability("scan")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Connection::peer_capabilities`]: crate::Connection::peer_capabilities
    pub fn capability(mut self, capability: impl Into<String>) -> Self {
        self.profile.capabilities.push(capability.into());
        self
    }

    /// Sets the datacenter in which this node runs.
    ///
    /// The value follows the same rules as [node names](Builder::name).
    pub fn datacenter(mut self, datacenter: impl Into<String>) -> Self {
        self.profile.datacenter = Some(datacenter.into());
        self
    }

    /// Sets the rack in which this node runs, within its [datacenter](Builder::datacenter).
    ///
    /// The value follows the same rules as [node names](Builder::name).
    pub fn rack(mut self, rack: impl Into<String>) -> Self {
        self.profile.rack = Some(rack.into());
        self
    }

    /// Adds a key-value pair to this node's entry in the server's registry.
    ///
    /// Keys follow the same rules as [node names](Builder::name), and values must not contain
    /// control characters. A node can have up to 16 entries, with a total size of 1 KiB.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .metadata("location", "Building 3, second floor")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.profile.metadata.insert(key.into(), value.into());
        self
    }

    /// Sets the file that stores the node's private key, so that the node keeps its ID across
    /// restarts.
    ///
    /// If the file does not exist, a new key is generated and saved with mode 0600. Without a key
    /// file or a [key](Builder::key), the node is ephemeral: it generates a new key on every start
    /// and is removed from the server's registry when it leaves the cluster.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .key_file("alice.key")
    ///     .start()
    ///     .await?;
    /// println!("this ID is the same on every run: {}", node.id());
    /// # Ok(())
    /// # }
    /// ```
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.key_file = Some(path.into());
        self
    }

    /// Sets the node's public address.
    ///
    /// Use this if the address is not assigned to a local interface, for example behind a cloud
    /// provider's 1:1 NAT. By default, the node binds to the port in this address. To use a
    /// different local port, set [`Builder::port`] or [`Builder::udp_addr`].
    pub fn node_addr(mut self, addr: SocketAddr) -> Self {
        self.node_addr = Some(addr);
        self
    }

    /// Sets the local address and port of the node's UDP socket.
    ///
    /// By default, the node binds to a free port on all addresses. If you specify a particular IPv4
    /// or IPv6 address, it uses only that address.
    pub fn udp_addr(mut self, addr: SocketAddr) -> Self {
        self.udp_addr = Some(addr);
        self
    }

    /// Sets the local port of the node's UDP socket.
    ///
    /// A fixed port is useful for firewall rules and port forwarding. Port 0 selects any free port.
    /// This setting overrides the port in [`Builder::udp_addr`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .port(4500)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Declares whether this node is on a private or a public network.
    ///
    /// This setting is optional. The server rejects the node if its address contradicts the
    /// declaration.
    pub fn network_type(mut self, kind: NetworkType) -> Self {
        self.declared = Some(kind);
        self
    }

    /// Requires the cluster to have the given network type.
    ///
    /// With [`ClusterNetwork::Private`], the node also never sends anything to a public address,
    /// regardless of what a server tells it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{ClusterNetwork, Node};
    ///
    /// let node = Node::builder("https://10.0.0.2:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .expect_network(ClusterNetwork::Private)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn expect_network(mut self, kind: ClusterNetwork) -> Self {
        self.expect = Some(kind);
        self
    }

    /// Sets whether the node may use unencrypted HTTP to connect to a remote server.
    ///
    /// Defaults to `false`, which allows plain HTTP only for servers on the local machine.
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }

    /// Sets the proxy to use for all TCP connections to servers.
    ///
    /// The URL has the form `http://[USER:PASSWORD@]HOST:PORT` or
    /// `socks5://[USER:PASSWORD@]HOST:PORT`. An empty string disables the proxy.
    ///
    /// By default, the node honors the `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` environment
    /// variables and connects directly if that proxy fails.
    ///
    /// The node still tries to use UDP when a proxy is set. A node that
    /// [requires](Builder::expect_network) a private cluster never uses a proxy.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .proxy("http://proxy.example:3128")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn proxy(mut self, url: impl Into<String>) -> Self {
        self.proxy = Some(url.into());
        self
    }

    /// Sets whether [`Builder::start`] keeps waiting while the network is behind a captive portal.
    ///
    /// If enabled, the start timeout is extended until the portal is gone, which gives the user
    /// time to sign in. The URL of the portal is logged. Defaults to `false`.
    pub fn wait_for_portal(mut self, wait: bool) -> Self {
        self.waits_for_portal = wait;
        self
    }

    /// Sets whether the node sends all traffic through the relay, to hide its addresses from peers.
    ///
    /// If enabled, the node connects to the relay over TCP and does not use UDP. The server must be
    /// configured to admit relayed nodes. Defaults to `false`.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .relay_only(true)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn relay_only(mut self, relay_only: bool) -> Self {
        self.is_relay_only = relay_only;
        self
    }

    /// Sets whether the node may become dormant while it is idle, to save power.
    ///
    /// If enabled, the node becomes dormant after five seconds without a path to any peer. A
    /// dormant node sends no UDP traffic, releases its relay allocation and port mapping, and does
    /// not update [`Node::peers`]. It wakes up when it connects to a peer or a peer connects to it.
    ///
    /// The node stays awake if the server is too old to support dormancy. Defaults to `false`.
    pub fn dormant(mut self, allow: bool) -> Self {
        self.allows_dormancy = allow;
        self
    }

    /// Sets the initial and maximum delay between attempts to reach a server.
    ///
    /// The delay doubles after each failure, with random jitter. The defaults are 1 second and 30
    /// seconds. Values below 10 ms are raised to 10 ms.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .backoff(Duration::from_millis(200), Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn backoff(mut self, base: Duration, max: Duration) -> Self {
        (self.backoff.base, self.backoff.max) = (base.max(MIN_RETRY), max.max(MIN_RETRY));
        self
    }

    /// Shuts the node down if it is unable to join through any server within `limit`.
    ///
    /// During startup, this limit replaces [`Builder::start_timeout`]. If the limit is reached
    /// after the node has started, the node emits [`Event::GivenUp`]. By default, a node that has
    /// started keeps reconnecting indefinitely.
    ///
    /// [`Event::GivenUp`]: crate::Event::GivenUp
    pub fn give_up_after(mut self, limit: Duration) -> Self {
        self.backoff.give_up_after = Some(limit.min(FOREVER));
        self
    }

    /// Sets whether the operator may rename this node with `meetpoint nodes rename`.
    ///
    /// The new name overrides [`Builder::name`] for as long as the node keeps its key. You can read
    /// it with [`Node::current_name`]. Defaults to `false`, because other programs may rely on the
    /// name.
    pub fn renamable(mut self, renamable: bool) -> Self {
        self.renamable = renamable;
        self
    }

    /// Sets how long [`Builder::start`] keeps trying to join the cluster.
    ///
    /// Defaults to 30 seconds. If [`Builder::give_up_after`] is set, that limit applies instead.
    /// Time spent waiting for the operator to approve the node does not count toward the start
    /// timeout, but it does count toward `give_up_after`.
    ///
    /// If no server is listening at any of the configured addresses, the node logs a warning
    /// immediately but keeps trying, because the server may still be starting. To fail quickly
    /// instead, use a timeout of about one second.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start_timeout(Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn start_timeout(mut self, timeout: Duration) -> Self {
        self.start_timeout = timeout.min(FOREVER);
        self
    }

    /// Sets whether the node may request a port mapping from its router using PCP, NAT-PMP or UPnP.
    ///
    /// The node only requests a mapping on networks where one would help. Defaults to `true`, but
    /// has no effect unless the `portmap` feature is enabled.
    pub fn port_mapping(mut self, allow: bool) -> Self {
        self.maps_port = allow;
        self
    }

    /// Sets the lifetime of the port mappings that the node requests from its router.
    ///
    /// The node renews a mapping halfway through its lifetime and removes it when leaving the
    /// cluster. If the node crashes, the port stays open until the mapping expires. Defaults to 20
    /// minutes and is clamped to between four seconds and one day.
    ///
    /// Requires the `portmap` feature.
    #[cfg(feature = "portmap")]
    pub fn port_lease(mut self, lease: Duration) -> Self {
        self.port_lease = lease.clamp(PORT_LEASES.0, PORT_LEASES.1);
        self
    }

    /// Sets how long a connection stays open after it loses its path to the peer.
    ///
    /// If a new path is found in time, all streams continue where they left off. With a long
    /// timeout, such as two hours, connections can survive while a laptop is asleep, as idle TCP
    /// connections do.
    ///
    /// Defaults to 40 seconds and is capped at one day. If the two nodes use different timeouts,
    /// the shorter one applies. If the server reports that the peer has shut down, the connection
    /// closes within 40 seconds regardless of this setting.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .path_loss_timeout(Duration::from_secs(2 * 60 * 60))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn path_loss_timeout(mut self, timeout: Duration) -> Self {
        self.quic.path_loss_timeout = timeout.min(MAX_WAIT);
        self
    }

    /// Sets how long a closing connection keeps trying to deliver data that has already been
    /// written.
    ///
    /// A connection *lingers* in this way when its last handle is dropped, when you call
    /// [`Connection::close_gracefully`], and when the node leaves the cluster or is dropped. It
    /// closes as soon as the peer has acknowledged all data. During a graceful close or a node
    /// shutdown, it also gives up if the peer does not respond for 10 seconds.
    /// [`Node::undelivered`] lists the connections that closed with unacknowledged data.
    ///
    /// Defaults to 60 seconds and is capped at one day.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .linger(Duration::from_secs(5))
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Connection::close_gracefully`]: crate::Connection::close_gracefully
    pub fn linger(mut self, limit: Duration) -> Self {
        self.connections.linger = limit.min(MAX_WAIT);
        self
    }

    /// Limits the memory for stream data that the application has not read yet, across all peers.
    ///
    /// The default is 512 MiB, and the minimum is 1 MiB. Each connection reserves 40 KiB, and more
    /// when its peer needs it to send faster. The memory returns to the budget when the connection
    /// and its streams have been dropped. As the budget fills up, further connections get less of it
    /// and are slower. If it is exhausted, new connections fail with [`HandshakeError::OverBudget`].
    ///
    /// One peer can use less than a third of the budget for large transfers. See also
    /// [`Builder::receive_budget_per_peer`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = meetpoint::Node::builder("https://rendezvous.example:8080")
    ///     .name("sensor")
    ///     .join_token(token)
    ///     .receive_budget(32 << 20)
    ///     .receive_budget_per_peer(8 << 20)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`HandshakeError::OverBudget`]: crate::HandshakeError::OverBudget
    pub fn receive_budget(mut self, bytes: u64) -> Self {
        self.quic.receive.total = bytes.max(ReceiveLimits::MIN);
        self
    }

    /// Limits the part of the [receive budget](Builder::receive_budget) that one peer can use.
    ///
    /// The default is 128 MiB, and the minimum is 1 MiB. The limit covers all connections with that
    /// peer. A peer that reaches it must wait until the application reads some of its data.
    pub fn receive_budget_per_peer(mut self, bytes: u64) -> Self {
        self.quic.receive.per_peer = bytes.max(ReceiveLimits::MIN);
        self
    }

    /// Sets how long an outgoing datagram may be queued on a slow path before it is dropped.
    ///
    /// Defaults to 250 ms and is capped at one day. Dropped datagrams are counted in
    /// [`ConnectionStats::dropped_datagrams`].
    ///
    /// [`ConnectionStats::dropped_datagrams`]: crate::ConnectionStats::dropped_datagrams
    pub fn datagram_max_age(mut self, age: Duration) -> Self {
        self.connections.datagram_max_age = age.min(MAX_WAIT);
        self
    }

    /// Allows traffic to be routed through another node when that reduces latency.
    ///
    /// Such a route is called a *detour*. To qualify, a detour's round-trip time must be at least
    /// 10% or 5 ms lower than the current path's. The node switches once the detour has kept that
    /// lead for the duration given by `after`. Enabling detours also makes this node forward up to
    /// 50,000 datagrams per second for its peers. The default is `None`, which disables both
    /// detours and forwarding.
    ///
    /// The forwarding node must also have this setting enabled and must have direct paths to both
    /// ends. It cannot read the traffic it forwards.
    pub fn detours(mut self, after: impl Into<Option<Duration>>) -> Self {
        self.detours = after.into();
        self
    }

    /// Configures the client for the [block directory](Node::directory).
    ///
    /// If this is set, the client starts together with the node instead of on first use.
    pub fn directory(mut self, settings: directory::Settings) -> Self {
        self.directory = Some(ConfiguredDirectory::new(settings));
        self
    }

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
        nearest::prefer_nearest(&mut servers, &egress).await;
        pool::add_known(&mut servers, &self.known_servers, self.insecure_http);
        let has_pass = self.pass.is_some();
        let proxy = servers.iter().find_map(|server| egress.proxy_for(&server.url.host, true).ok()?);
        let (started, driver) = self.assemble(&servers, sources, egress)?;
        let mut stage = started.stage.clone();
        let cancel = started.context.cancel.clone();
        let node = Node::new(started);
        node.tasks().spawn("shutdown", driver.run());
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
    /// Creates a [`Builder`] for a node that joins a cluster through the server at `url`.
    ///
    /// The URL has the form `https://HOST:PORT` or `http://HOST:PORT`.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    #[allow(clippy::needless_pass_by_value, reason = "accepts both owned and borrowed strings")]
    pub fn builder(url: impl Text) -> Builder {
        Builder::default().server(url.to_text())
    }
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

/// Binds the node's sockets. A sealed node (one that requires a private cluster) does not use IPv6,
/// because the machine could be assigned a global IPv6 address at any time.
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
        // An IPv4 socket is always required, so bind it to loopback, where it cannot reach other
        // hosts.
        Some(IpAddr::V6(v6)) => (Ipv4Addr::LOCALHOST, Some(v6)),
    };
    let v6 = v6.filter(|_| !sealed).map(|v6| SocketAddrV6::new(v6, port, 0, 0));
    let binds = BindAddrs { v4: SocketAddrV4::new(v4, port), v6 };
    Mux::bind(binds, &key.id(), Arc::new(PathTable::default()), Arc::clone(egress))
}

/// Builds the error to return when startup cannot succeed. A contradictory configuration is
/// reported directly. Otherwise, the error lists the failure of each server.
fn hopeless_error(failures: &ConnectFailures) -> StartError {
    match failures.permanent_failure() {
        Some(error) if matches!(*error, OpenError::PlainRefused { .. }) => StartError::PlainHttp(error),
        Some(error) if matches!(*error, OpenError::Sealed { .. }) => StartError::Sealed(error),
        _ => StartError::NoServer { last: failures.to_string() },
    }
}

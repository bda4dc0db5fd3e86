//! The settings of a node, and the builder methods for its identity.

mod credentials;
mod limits;
mod network;
mod page;
mod servers;
mod services;
mod start;
mod trust;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::BackoffConfig;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::wire::{Pass, Profile};
use meetpoint_proto::{ClusterNetwork, NetworkType, NodeId};

use super::Node;
use super::addons::ConfiguredDirectory;
use super::text::Text;
#[cfg(not(target_family = "wasm"))]
use crate::addons::directory;
use crate::api::lifetime;
use crate::api::pass::Backend;
use crate::key::NodeKey;
use crate::quic::QuicLimits;
use crate::sources::SeedSource;
use crate::sources::pool::ConfiguredServer;
use credentials::PassSource;
use services::Declarations;
pub(crate) use services::Registered;

/// Default for [`Builder::start_timeout`].
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Default lifetime of a port mapping. If the node crashes, the port stays open for up to this
/// long.
const PORT_LEASE: Duration = Duration::from_secs(20 * 60);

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
/// You do not need to trim tokens, secrets or files before you pass them to the builder. It ignores
/// leading and trailing whitespace, as well as byte order marks.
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
    root_certificates: Vec<String>,
    trusted_issuers: Vec<String>,
    trusted_peers: Vec<(String, NodeId)>,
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
    max_peers: usize,
    connections: lifetime::Settings,
    declarations: Declarations,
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
            root_certificates: Vec::new(),
            trusted_issuers: Vec::new(),
            trusted_peers: Vec::new(),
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
            max_peers: meetpoint_agent::DEFAULT_MAX_PEERS,
            connections: lifetime::Settings::default(),
            declarations: Declarations::default(),
            detours: None,
            renamable: false,
            directory: None,
        }
    }
}

impl Builder {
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
    /// The node refuses to start if other users can read the file.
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

    /// Sets whether the operator may rename this node with `meetpoint nodes rename`.
    ///
    /// The new name overrides [`Builder::name`] for as long as the node keeps its key. You can read
    /// it with [`Node::current_name`]. Defaults to `false`, because other programs may rely on the
    /// name.
    pub fn renamable(mut self, renamable: bool) -> Self {
        self.renamable = renamable;
        self
    }

    /// Configures the client for the [block directory](Node::directory).
    ///
    /// If this is set, the client starts together with the node instead of on first use.
    #[cfg(not(target_family = "wasm"))]
    pub fn directory(mut self, settings: directory::Settings) -> Self {
        self.directory = Some(ConfiguredDirectory::new(settings));
        self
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

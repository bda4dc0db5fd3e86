//! Arguments for `meetpoint node`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint::sources::{Dns, HttpList, Mdns, Multicast, MulticastGroup, SeedFile};
use meetpoint_proto::name::{NodeName, name_like};
use meetpoint_proto::text::trim;
use meetpoint_proto::{ClusterNetwork, NetworkType, SeedAddr};

use super::{PassSourceArgs, duration, heading};

/// `meetpoint node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// URL of a rendezvous server (`http://HOST:PORT` or `https://HOST:PORT`).
    ///
    /// A seed address (`NAME@HOST:PORT`) is also accepted. If the server's fingerprint is known,
    /// TLS is used regardless of the scheme. Can be repeated, so that the node can fail over to
    /// another server. The servers in MEETPOINT_SEEDS are added to these. If no server or discovery
    /// source is configured, the node connects to 127.0.0.1:8080.
    #[arg(
        long = "server",
        alias = "rendezvous",
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = server,
        help_heading = heading::JOIN
    )]
    pub(crate) servers: Vec<SeedOrUrl>,
    /// Further servers. This is not an alias of --server, because it has its own variable.
    #[arg(
        long = "seed",
        hide = true,
        env = "MEETPOINT_SEEDS",
        value_name = "NAME@HOST:PORT",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) seeds: Vec<SeedOrUrl>,
    /// Domain in which to look up rendezvous servers using DNS SRV records.
    ///
    /// The node queries `_meetpoint._tcp.DOMAIN`. Each server's certificate must be valid for the
    /// domain or match a known fingerprint. Can be repeated.
    #[arg(
        long,
        env = "MEETPOINT_SEEDS_OF",
        value_name = "DOMAIN",
        value_delimiter = ',',
        value_parser = domain,
        help_heading = heading::JOIN
    )]
    pub(crate) seeds_of: Vec<String>,
    /// Source for discovering rendezvous servers at runtime.
    ///
    /// `mdns` and `multicast[:GROUP:PORT]` find servers on the LAN that were started with
    /// --announce.
    ///
    /// `file:PATH` reads a server list from a file, and reloads it when it changes. The list is
    /// either JSON or one server per line, in the format `ADDRESS [FINGERPRINT] [PRIORITY]`. An
    /// HTTP or HTTPS URL downloads a list in the same format.
    ///
    /// `dns:DOMAIN` is equivalent to --seeds-of.
    ///
    /// Discovered servers are authenticated like any other server. Can be repeated.
    #[arg(
        long,
        env = "MEETPOINT_DISCOVER",
        value_name = "SOURCE",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) discover: Vec<Discover>,
    /// Report `multicast` discovery as failed after this long without an announcement.
    #[arg(
        long,
        env = "MEETPOINT_DISCOVER_TIMEOUT",
        value_name = "DURATION",
        default_value = "15s",
        value_parser = duration::parse,
        help_heading = heading::JOIN
    )]
    pub(crate) discover_timeout: Duration,
    /// Initial backoff before retrying all servers.
    ///
    /// The actual delay is a random value up to this limit. The limit doubles after each round of
    /// attempts, up to --retry-max.
    #[arg(
        long,
        env = "MEETPOINT_RETRY_BASE",
        value_name = "DURATION",
        default_value = "1s",
        value_parser = duration::parse,
        help_heading = heading::JOIN
    )]
    pub(crate) retry_base: Duration,
    /// Maximum backoff between rounds of connection attempts.
    #[arg(
        long,
        env = "MEETPOINT_RETRY_MAX",
        value_name = "DURATION",
        default_value = "30s",
        value_parser = duration::parse,
        help_heading = heading::JOIN
    )]
    pub(crate) retry_max: Duration,
    /// Exit with code 4 if no server can be reached for this long.
    ///
    /// By default, the node gives up after 30s at startup, but retries indefinitely once it has
    /// joined.
    #[arg(
        long,
        env = "MEETPOINT_GIVE_UP_AFTER",
        value_name = "DURATION",
        value_parser = duration::parse,
        help_heading = heading::JOIN
    )]
    pub(crate) give_up_after: Option<Duration>,
    /// Lifetime to request for port mappings (PCP, NAT-PMP and UPnP).
    ///
    /// Must be between 4s and 24h. If the node crashes, the port stays open on the router until the
    /// mapping expires.
    #[arg(
        long,
        env = "MEETPOINT_PORT_LEASE",
        value_name = "DURATION",
        default_value = "20m",
        value_parser = lease,
        help_heading = heading::NETWORK
    )]
    pub(crate) port_lease: Duration,
    /// Disable port mapping (PCP, NAT-PMP and UPnP).
    ///
    /// More connections may have to use the relay as a result.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING", help_heading = heading::NETWORK)]
    pub(crate) no_port_mapping: bool,
    /// Connect only via the relay, over TCP.
    ///
    /// This hides the node's IP address from its peers.
    #[arg(long, env = "MEETPOINT_RELAY_ONLY", help_heading = heading::NETWORK)]
    pub(crate) relay_only: bool,
    /// Save power while no peers are connected.
    ///
    /// The node sends no UDP traffic until the server wakes it up for an incoming connection.
    #[arg(long, env = "MEETPOINT_DORMANT", help_heading = heading::NETWORK)]
    pub(crate) dormant: bool,
    /// Maximum number of peers that can be connected at the same time.
    ///
    /// Defaults to 16,384.
    #[arg(
        long,
        env = "MEETPOINT_MAX_PEERS",
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = heading::NETWORK
    )]
    pub(crate) max_peers: Option<u32>,
    /// Accept only peers that have a pass from the Ed25519 public key in this PEM file.
    ///
    /// The node takes their names, owners, tags and rooms from the pass instead of the server. Can
    /// be repeated, and combined with --trust-peer.
    #[arg(long, env = "MEETPOINT_TRUST_ISSUER", value_name = "FILE", help_heading = heading::JOIN)]
    pub(crate) trust_issuer: Vec<PathBuf>,
    /// Accept only this peer, and identify it by its key instead of the server's name for it.
    ///
    /// Can be repeated, and combined with --trust-issuer.
    #[arg(
        long,
        env = "MEETPOINT_TRUST_PEER",
        value_name = "NAME=ID",
        value_delimiter = ',',
        value_parser = pinned_peer,
        help_heading = heading::JOIN
    )]
    pub(crate) trust_peer: Vec<(String, meetpoint::NodeId)>,
    /// Whether to use the post-quantum key exchange with peers: `prefer`, `require` or `off`.
    #[arg(long, env = "MEETPOINT_POST_QUANTUM", value_name = "MODE", default_value = "prefer", help_heading = heading::NETWORK)]
    pub(crate) post_quantum: meetpoint::PostQuantum,
    /// Cluster to join.
    ///
    /// Defaults to the cluster in the audience of the pass, or else to `default`.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER",
        value_parser = name,
        help_heading = heading::JOIN
    )]
    pub(crate) cluster: Option<String>,
    /// Name of this node, which must be unique in the cluster.
    ///
    /// Required unless the node joins with a pass, which determines the name.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = name, required_unless_present_any = ["pass_file", "pass_command"])]
    pub(crate) name: Option<String>,
    /// Room to enter.
    ///
    /// The node prints the room's members as they arrive and leave. It exits with code 3 if it
    /// cannot enter a room, or once it has been removed from all of its rooms. Can be repeated.
    #[arg(long = "room", env = "MEETPOINT_ROOM", value_name = "ROOM", value_parser = super::pass_source::room)]
    pub(crate) rooms: Vec<String>,
    /// Join token for the cluster.
    ///
    /// You can find it in the `join-token` file in the server's data directory.
    #[arg(
        long,
        env = "MEETPOINT_JOIN_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        help_heading = heading::JOIN
    )]
    pub(crate) join_token: Option<String>,
    #[command(flatten)]
    pub(crate) pass: PassSourceArgs,
    /// File containing cluster secrets, used instead of a join token.
    ///
    /// List one secret per line, with the newest first.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER_SECRET_FILE",
        value_name = "FILE",
        help_heading = heading::JOIN
    )]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// Expected fingerprint of the server's certificate.
    ///
    /// The server prints its fingerprint at startup. Not needed if the join token includes the
    /// fingerprint. Can be repeated.
    #[arg(
        long = "fingerprint",
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        value_delimiter = ',',
        help_heading = heading::JOIN
    )]
    pub(crate) fingerprints: Vec<meetpoint_proto::id::Fingerprint>,
    /// File in which to store this node's membership certificate.
    ///
    /// The node receives the certificate from the cluster's home server, and needs it to join
    /// through other servers.
    #[arg(
        long,
        env = "MEETPOINT_MEMBERSHIP_FILE",
        value_name = "FILE",
        requires = "key",
        help_heading = heading::JOIN
    )]
    pub(crate) membership_file: Option<PathBuf>,
    /// Application-defined capability to record in the registry.
    ///
    /// Can be repeated.
    #[arg(long = "capability", env = "MEETPOINT_CAPABILITIES", value_name = "NAME", value_delimiter = ',', value_parser = name)]
    pub(crate) capabilities: Vec<String>,
    /// Data center name to record in the registry.
    #[arg(long, env = "MEETPOINT_DATACENTER", value_name = "NAME", value_parser = name)]
    pub(crate) datacenter: Option<String>,
    /// Rack name to record in the registry.
    #[arg(long, env = "MEETPOINT_RACK", value_name = "NAME", value_parser = name)]
    pub(crate) rack: Option<String>,
    /// Additional metadata to record in the registry.
    ///
    /// Can be repeated.
    #[arg(long = "meta", env = "MEETPOINT_META", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = pair)]
    pub(crate) metadata: Vec<(String, String)>,
    /// File containing this node's private key.
    ///
    /// The node ID is derived from this key. If the file does not exist, it is created with mode
    /// 0600. Without this option, the node gets a new key and ID on every start.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// UDP port to listen on.
    ///
    /// Set this if you need a fixed port for a firewall rule or port forwarding. Defaults to the
    /// port in --node-addr if that is set, and to any free port otherwise.
    #[arg(long, env = "MEETPOINT_NODE_PORT", help_heading = heading::NETWORK)]
    pub(crate) port: Option<u16>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Allow plain HTTP connections to remote servers.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP", help_heading = heading::JOIN)]
    pub(crate) insecure_http: bool,
    /// Name or ID of a peer to connect to as soon as it is online.
    ///
    /// The node sends 64 KiB over a stream, verifies the echoed data, and then pings the peer. Can
    /// be repeated.
    #[arg(long, env = "MEETPOINT_CONNECT", value_name = "PEER", value_delimiter = ',', value_parser = peer)]
    pub(crate) connect: Vec<String>,
    /// Wait for reachability and NAT detection to finish before connecting.
    #[arg(long, env = "MEETPOINT_SETTLE", requires = "connect")]
    pub(crate) settle: bool,
    /// Interval between pings to the peers specified with --connect.
    #[arg(long, env = "MEETPOINT_PING_INTERVAL", value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    pub(crate) ping_interval: Duration,
    /// Echo back any data that peers send on a stream.
    ///
    /// Peers can dial the service `echo`, or open a bidirectional stream on a connection. For each
    /// of the two, the node buffers up to 64 MiB that peers have not read back. Beyond that, a
    /// dialed stream waits, and a connection is closed if the peer reads nothing for 10 seconds.
    #[arg(long, env = "MEETPOINT_ECHO")]
    pub(crate) echo: bool,
    /// Print events as JSON, one object per line.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// The flags that declare the network of a node or member.
#[derive(Debug, Args)]
pub(crate) struct NetworkArgs {
    /// Public address of this node.
    ///
    /// The IP address must be assigned to this machine or mapped to it by a 1:1 NAT. The node
    /// listens on the given UDP port.
    #[arg(
        long,
        env = "MEETPOINT_NODE_ADDR",
        value_name = "IP:PORT",
        value_parser = socket,
        help_heading = heading::NETWORK
    )]
    pub(crate) node_addr: Option<SocketAddr>,
    /// Required network type of the cluster: PRIVATE, PUBLIC or DYNAMIC.
    ///
    /// With PRIVATE, the node never sends traffic to public addresses.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER_NETWORK_TYPE",
        value_name = "TYPE",
        help_heading = heading::NETWORK
    )]
    pub(crate) cluster_network_type: Option<ClusterNetwork>,
    /// Network type of this node: PUBLIC or PRIVATE.
    ///
    /// By default, the server detects it.
    #[arg(
        long,
        env = "MEETPOINT_NODE_NETWORK_TYPE",
        value_name = "TYPE",
        help_heading = heading::NETWORK
    )]
    pub(crate) node_network_type: Option<NetworkType>,
}

/// A server, given as a seed or by its URL.
#[derive(Debug, Clone)]
pub(crate) enum SeedOrUrl {
    Seed(SeedAddr),
    Url(String),
}

impl std::str::FromStr for SeedOrUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains("://") {
            let _: meetpoint::ServerUrl =
                text.parse().map_err(|error: meetpoint::UrlError| error.to_string())?;
            return Ok(Self::Url(text.to_owned()));
        }
        text.parse().map(Self::Seed).map_err(|error: meetpoint_proto::seed::ParseSeedError| error.to_string())
    }
}

/// A source from which the node discovers servers.
#[derive(Debug, Clone)]
pub(crate) enum Discover {
    Mdns,
    Multicast(MulticastGroup),
    File(PathBuf),
    Dns(Dns),
    HttpList(HttpList),
}

impl Discover {
    /// Adds this source to a node, with its default settings.
    pub(crate) fn add_to(&self, builder: meetpoint::Builder) -> meetpoint::Builder {
        match self {
            Self::Mdns => builder.source(Mdns),
            Self::Multicast(group) => builder.source(Multicast::new(*group)),
            Self::File(path) => builder.source(SeedFile::new(path)),
            Self::Dns(dns) => builder.source(dns.clone()),
            Self::HttpList(list) => builder.source(list.clone()),
        }
    }
}

impl std::str::FromStr for Discover {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, rest) = text.split_once(':').map_or((text, None), |(kind, rest)| (kind, Some(rest)));
        match (kind, rest) {
            ("mdns", None) => Ok(Self::Mdns),
            ("multicast", None) => Ok(Self::Multicast(MulticastGroup::default())),
            ("multicast", Some(group)) => group.parse().map(Self::Multicast).map_err(text_of),
            ("file", Some(path)) if !path.is_empty() => Ok(Self::File(path.into())),
            ("dns", Some(domain)) => Dns::new(domain).map(Self::Dns).map_err(text_of),
            ("http" | "https", Some(_)) => HttpList::new(text).map(Self::HttpList).map_err(text_of),
            _ => Err("expected mdns, multicast[:GROUP:PORT], file:PATH, dns:DOMAIN or a URL".to_owned()),
        }
    }
}

#[allow(clippy::needless_pass_by_value, reason = "map_err requires this signature")]
fn text_of(error: impl std::error::Error) -> String {
    error.to_string()
}

/// The lifetime of a port mapping.
fn pinned_peer(text: &str) -> Result<(String, meetpoint::NodeId), String> {
    let (peer, id) = text.split_once('=').ok_or("expected NAME=ID")?;
    let id = id.trim().parse().map_err(|error| format!("invalid node ID: {error}"))?;
    Ok((peer.to_owned(), id))
}

fn lease(text: &str) -> Result<Duration, String> {
    let lease = duration::parse(text)?;
    let fits = (Duration::from_secs(4)..=Duration::from_secs(24 * 3600)).contains(&lease);
    fits.then_some(lease).ok_or_else(|| "expected a duration between 4s and 24h".to_owned())
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let key = name(key).map_err(|error| format!("invalid key: {error}"))?;
    if value.chars().any(char::is_control) {
        return Err("the value must not contain control characters".to_owned());
    }
    Ok((key, value.to_owned()))
}

/// The name of a node, cluster, data center or capability.
pub(super) fn name(text: &str) -> Result<String, String> {
    let text = trim(text);
    text.parse::<NodeName>().map(|_| text.to_owned()).map_err(|error| match name_like(text) {
        Some(name) => format!("{error}; try \"{name}\""),
        None => text_of(error),
    })
}

fn peer(text: &str) -> Result<String, String> {
    // An id has only characters that a name may have.
    let is_name = text.parse::<NodeName>().is_ok();
    if is_name { Ok(text.to_owned()) } else { Err("expected a peer name or ID".to_owned()) }
}

fn socket(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| "expected IP:PORT, for example 20.0.0.7:40001".to_owned())
}

pub(super) fn url(text: &str) -> Result<String, String> {
    text.parse::<meetpoint::ServerUrl>().map(|_| text.to_owned()).map_err(text_of)
}

/// Parses a URL or a seed address. Text that is neither gets the error for a URL.
fn server(text: &str) -> Result<SeedOrUrl, String> {
    if text.contains('@') { text.parse() } else { url(text).map(SeedOrUrl::Url) }
}

pub(super) fn domain(text: &str) -> Result<String, String> {
    Dns::new(text).map(|_| text.to_owned()).map_err(text_of)
}

//! Flags of `meetpoint node`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint::sources::{Dns, HttpList, MulticastGroup};
use meetpoint_proto::name::{NodeName, name_like};
use meetpoint_proto::text::trim;
use meetpoint_proto::{ClusterNetwork, NetworkType, SeedAddr};

use super::duration;

/// `meetpoint node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Rendezvous server: http://HOST:PORT or https://HOST:PORT. With a known fingerprint TLS is used in both
    /// cases. May be repeated: a node that loses its server tries the others. Without any server or source: 127.0.0.1:8080.
    #[arg(
        long,
        env = "MEETPOINT_RENDEZVOUS",
        value_name = "URL",
        value_delimiter = ',',
        value_parser = url
    )]
    pub(crate) rendezvous: Vec<String>,
    /// Rendezvous server, given as a seed of the cluster or as a URL. May be repeated.
    #[arg(long = "seed", env = "MEETPOINT_SEEDS", value_name = "NAME@HOST:PORT", value_delimiter = ',')]
    pub(crate) seeds: Vec<SeedOrUrl>,
    /// Domain whose DNS SRV records `_meetpoint._tcp.DOMAIN` name rendezvous servers. Their certificates must
    /// be valid for the domain or have a known fingerprint. May be repeated.
    #[arg(long, env = "MEETPOINT_SEEDS_OF", value_name = "DOMAIN", value_delimiter = ',', value_parser = domain)]
    pub(crate) seeds_of: Vec<String>,
    /// Source that tells the node of rendezvous servers while it runs. `mdns`, `multicast[:GROUP:PORT]`:
    /// servers on the LAN that run with --announce. `file:PATH`: a file with one server per line, `ADDRESS
    /// [FINGERPRINT] [PRIORITY]`, or JSON; read again when it changes. A URL: such a file on the web.
    /// `dns:DOMAIN`: as --seeds-of. These servers have to prove themselves like all others. May be repeated.
    #[arg(long, env = "MEETPOINT_DISCOVER", value_name = "SOURCE", value_delimiter = ',')]
    pub(crate) discover: Vec<Discover>,
    /// Time without an announcement after which the source `multicast` is reported as failed.
    #[arg(long, env = "MEETPOINT_DISCOVER_TIMEOUT", value_name = "DURATION", default_value = "15s", value_parser = duration::parse)]
    pub(crate) discover_timeout: Duration,
    /// Longest delay before all servers are tried again, the first time. The delay is random; its limit
    /// doubles after each round, up to --retry-max.
    #[arg(long, env = "MEETPOINT_RETRY_BASE", value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    pub(crate) retry_base: Duration,
    /// Longest delay between two rounds.
    #[arg(long, env = "MEETPOINT_RETRY_MAX", value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub(crate) retry_max: Duration,
    /// Exit with code 4 after this time without a server. Default: 30s at the start, never once the node has
    /// joined.
    #[arg(long, env = "MEETPOINT_GIVE_UP_AFTER", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) give_up_after: Option<Duration>,
    /// Lifetime of port mappings that the node requests from its router (PCP, NAT-PMP, UPnP), from 4s to 24h.
    /// After a crash of the node, the port stays open for the rest of it.
    #[arg(long, env = "MEETPOINT_PORT_LEASE", value_name = "DURATION", default_value = "20m", value_parser = lease)]
    pub(crate) port_lease: Duration,
    /// Never ask the router to open a port (PCP, NAT-PMP, UPnP). More connections may then need the relay.
    #[arg(long, env = "MEETPOINT_NO_PORT_MAPPING")]
    pub(crate) no_port_mapping: bool,
    /// Use only the relay, over TCP, so that peers do not learn this node's address.
    #[arg(long, env = "MEETPOINT_RELAY_ONLY")]
    pub(crate) relay_only: bool,
    /// Save power while there are no peers: send no UDP until the server wakes this node for one.
    #[arg(long, env = "MEETPOINT_DORMANT")]
    pub(crate) dormant: bool,
    /// Cluster to join.
    #[arg(long, env = "MEETPOINT_CLUSTER", default_value = "default", value_parser = name)]
    pub(crate) cluster: String,
    /// Name of this node, unique in the cluster.
    #[arg(long, env = "MEETPOINT_NAME", value_parser = name)]
    pub(crate) name: String,
    /// Join token of the cluster, from the file `join-token` of the server's data directory.
    #[arg(long, env = "MEETPOINT_JOIN_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) join_token: Option<String>,
    /// File with cluster secrets, one per line, the newest first, instead of a join token.
    #[arg(long, env = "MEETPOINT_CLUSTER_SECRET_FILE", value_name = "FILE")]
    pub(crate) cluster_secret_file: Option<PathBuf>,
    /// Fingerprint of a server's certificate, if no join token contains it. The server prints it at its
    /// start. May be repeated.
    #[arg(
        long = "fingerprint",
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        value_delimiter = ','
    )]
    pub(crate) fingerprints: Vec<meetpoint_proto::id::Fingerprint>,
    /// File for this node's membership certificate, saved at the cluster's home server, and needed to join at
    /// others.
    #[arg(long, env = "MEETPOINT_MEMBERSHIP_FILE", value_name = "FILE", requires = "key")]
    pub(crate) membership_file: Option<PathBuf>,
    /// Capability of this node, for the registry: a name of your choice. May be repeated.
    #[arg(long = "capability", env = "MEETPOINT_CAPABILITIES", value_name = "NAME", value_delimiter = ',', value_parser = name)]
    pub(crate) capabilities: Vec<String>,
    /// Data center of this node, for the registry.
    #[arg(long, env = "MEETPOINT_DATACENTER", value_name = "NAME", value_parser = name)]
    pub(crate) datacenter: Option<String>,
    /// Rack of this node, for the registry.
    #[arg(long, env = "MEETPOINT_RACK", value_name = "NAME", value_parser = name)]
    pub(crate) rack: Option<String>,
    /// Other metadata for the registry. May be repeated.
    #[arg(long = "meta", env = "MEETPOINT_META", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = pair)]
    pub(crate) metadata: Vec<(String, String)>,
    /// File with this node's private key, from which its id follows. Created with mode 0600 if it does not
    /// exist. Without it, both are new at each start.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// UDP port of this node, for a firewall rule or a forwarded port. Default: that of --node-addr, or else any free one.
    #[arg(long, env = "MEETPOINT_NODE_PORT")]
    pub(crate) port: Option<u16>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Allow plain HTTP to servers on other machines.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP")]
    pub(crate) insecure_http: bool,
    /// Peer (name or id) to connect to as soon as it is present. The node sends 64 KiB through a stream,
    /// checks the echo, and then pings the peer. May be repeated.
    #[arg(long, env = "MEETPOINT_CONNECT", value_name = "PEER", value_delimiter = ',', value_parser = peer)]
    pub(crate) connect: Vec<String>,
    /// Connect only after the node knows its class and the behavior of its NAT.
    #[arg(long, env = "MEETPOINT_SETTLE", requires = "connect")]
    pub(crate) settle: bool,
    /// Interval between the pings of --connect.
    #[arg(long, env = "MEETPOINT_PING_INTERVAL", value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    pub(crate) ping_interval: Duration,
    /// Echo the streams of peers.
    #[arg(long, env = "MEETPOINT_ECHO")]
    pub(crate) echo: bool,
    /// Print events as JSON, one object per line.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}

/// The flags that declare the network of a node or member.
#[derive(Debug, Args)]
pub(crate) struct NetworkArgs {
    /// Public address of this node, which the machine has itself or by a 1:1 NAT. The node listens at its UDP port.
    #[arg(long, env = "MEETPOINT_NODE_ADDR", value_name = "IP:PORT", value_parser = socket)]
    pub(crate) node_addr: Option<SocketAddr>,
    /// Network type that the cluster must have: PRIVATE, PUBLIC or DYNAMIC. With PRIVATE, the node sends
    /// nothing to public addresses.
    #[arg(long, env = "MEETPOINT_CLUSTER_NETWORK_TYPE", value_name = "TYPE")]
    pub(crate) cluster_network_type: Option<ClusterNetwork>,
    /// Network type of this node: PUBLIC or PRIVATE. Default: the server determines it.
    #[arg(long, env = "MEETPOINT_NODE_NETWORK_TYPE", value_name = "TYPE")]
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

#[allow(clippy::needless_pass_by_value, reason = "the shape that map_err wants")]
fn text_of(error: impl std::error::Error) -> String {
    error.to_string()
}

/// The lifetime of a port mapping.
fn lease(text: &str) -> Result<Duration, String> {
    let lease = duration::parse(text)?;
    let fits = (Duration::from_secs(4)..=Duration::from_secs(24 * 3600)).contains(&lease);
    fits.then_some(lease).ok_or_else(|| "expected 4s to 24h".to_owned())
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let key = name(key).map_err(|error| format!("KEY: {error}"))?;
    if value.chars().any(char::is_control) {
        return Err("VALUE: it can't have control characters".to_owned());
    }
    Ok((key, value.to_owned()))
}

/// The name of a node, cluster, data center or capability.
pub(super) fn name(text: &str) -> Result<String, String> {
    let text = trim(text);
    text.parse::<NodeName>().map(|_| text.to_owned()).map_err(|error| match name_like(text) {
        Some(name) => format!("{error}. For example: {name}"),
        None => text_of(error),
    })
}

fn peer(text: &str) -> Result<String, String> {
    // An id has only characters that a name may have.
    let is_name = text.parse::<NodeName>().is_ok();
    if is_name { Ok(text.to_owned()) } else { Err("expected a peer's name or id".to_owned()) }
}

fn socket(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| "expected IP:PORT, for example 20.0.0.7:40001".to_owned())
}

pub(super) fn url(text: &str) -> Result<String, String> {
    text.parse::<meetpoint::ServerUrl>().map(|_| text.to_owned()).map_err(text_of)
}

fn domain(text: &str) -> Result<String, String> {
    Dns::new(text).map(|_| text.to_owned()).map_err(text_of)
}

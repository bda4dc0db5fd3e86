//! Command-line flags for `meetpoint serve`, grouped into one struct per subsystem. Their help
//! text is used to generate `docs/reference/configuration.md`.
//!
//! The parsers in this module check individual values. [`ServeArgs::validate`] checks that the
//! values are consistent with each other.

use std::net::{IpAddr, SocketAddr};
use std::num::{NonZeroU8, NonZeroU16, NonZeroU32};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint_broker::OriginPattern;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{ClusterName, ClusterNetwork, NetworkType, PublicKey, SeedAddr, SeedName};
use meetpoint_turn::Cidr;

use super::{AcmeArgs, LimitArgs, MAX_STUN_THREADS, PublicAddr, QuotaArgs, RelayArgs, StreamAddr, TurnsPort};
use crate::addons;

/// Configuration of the rendezvous server. Each flag can also be set by an environment variable.
#[derive(Debug, Clone, Args)]
#[command(args = addons::absent::flags())]
pub struct ServeArgs {
    /// Public host name or IP address of this server, or `auto`, with an optional :PORT.
    ///
    /// `auto` uses the public address of one of this machine's network interfaces. This flag is
    /// shorthand for --seed main@ADDRESS:PORT, --external-ip ADDRESS, --relay-ip auto and
    /// --admit-relayed. You can override each of these by setting it explicitly. The server listens
    /// on PORT unless --http or --trusted-proxy is set.
    #[arg(long = "public", env = "MEETPOINT_PUBLIC", value_name = "ADDRESS")]
    pub public_addr: Option<PublicAddr>,
    /// Region of this server, for example eu-west.
    ///
    /// When an application's backend requests a region for a WebRTC client, the client gets the
    /// relays in that region.
    #[arg(long, env = "MEETPOINT_REGION", value_name = "NAME", value_parser = region)]
    pub region: Option<String>,
    /// Data directory for the registry (database), keys and tokens.
    ///
    /// The directory is created with mode 0700 if it does not exist.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
    pub data: PathBuf,
    /// Path to a TOML configuration file.
    ///
    /// The keys are the flag names without the leading dashes. Flags and environment variables take
    /// precedence over the file. The file is reloaded on SIGHUP and on POST /v1/reload.
    #[arg(long, env = "MEETPOINT_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Maximum time to wait for a graceful shutdown.
    ///
    /// After the first SIGTERM or POST /v1/drain, the server waits up to this long for nodes to
    /// move to another server, if there is one, and for relay allocations to close. Use 0s to exit
    /// immediately.
    #[arg(long, env = "MEETPOINT_DRAIN_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = time_or_zero)]
    pub drain_timeout: Duration,
    /// How long to keep audit log entries, in days (for example 365d).
    ///
    /// By default, entries are kept forever.
    #[arg(long, env = "MEETPOINT_AUDIT_RETENTION", value_name = "TIME", value_parser = days)]
    pub audit_retention: Option<Duration>,
    /// Maximum size of the logs and kept messages of each cluster, in bytes.
    ///
    /// The value accepts the suffixes k, M and G. New entries are rejected once a cluster reaches
    /// this size.
    #[cfg(feature = "logs")]
    #[arg(long, env = "MEETPOINT_LOGS_QUOTA", value_name = "BYTES", default_value = "10G", value_parser = meetpoint_io::size::parse_size, help_heading = "Logs")]
    pub logs_quota: u64,
    /// Directory of Meetpoint binaries to serve for download, or `off`.
    ///
    /// The binaries are used by /install and `meetpoint upgrade`. The directory must have the same
    /// layout as the extracted `meetpoint-VERSION-programs.tar` archive. If it contains no binary
    /// for the server's own platform, the server serves its own executable. Use `off` to disable
    /// downloads.
    #[arg(long = "binaries", alias = "programs", env = "MEETPOINT_BINARIES", value_name = "DIR")]
    pub programs: Option<PathBuf>,
    /// Listening addresses.
    #[command(flatten)]
    pub listen: ListenArgs,
    /// The TURN relay.
    #[command(flatten)]
    pub relay: RelayArgs,
    /// Public addresses for the offers of nodes.
    #[cfg(feature = "publish")]
    #[command(flatten)]
    pub public: addons::PublicArgs,
    /// Quotas of STUN and the relay.
    #[command(flatten)]
    pub quotas: QuotaArgs,
    /// Rate limits.
    #[command(flatten)]
    pub limits: LimitArgs,
    /// The cluster `default`.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Tokens and admission.
    #[command(flatten)]
    pub access: AccessArgs,
    /// The server's certificate.
    #[command(flatten)]
    pub tls: TlsArgs,
    /// Automatic certificates.
    #[command(flatten)]
    pub acme: AcmeArgs,
    /// Notifications to the operator.
    #[cfg(feature = "notify")]
    #[command(flatten)]
    pub notify: addons::NotifyArgs,
    /// Replication between several servers.
    #[cfg_attr(feature = "replication", command(flatten))]
    #[cfg_attr(not(feature = "replication"), arg(skip))]
    pub raft: RaftArgs,
}

/// Replication between several servers.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Replication")]
pub struct RaftArgs {
    /// Address to listen on for replication with other servers.
    ///
    /// The other servers must be able to reach this address. Replicated servers share one registry
    /// and elect a leader, so run three or five of them.
    #[arg(long, env = "MEETPOINT_RAFT_ADDR", value_name = "IP:PORT", value_parser = socket, requires = "secret_file")]
    pub raft_addr: Option<SocketAddr>,
    /// Host and port that other servers use to connect to this server.
    ///
    /// Set this if the server's IP address can change, for example in Kubernetes. Defaults to
    /// --raft-addr.
    #[arg(long, env = "MEETPOINT_RAFT_ADVERTISE", value_name = "HOST:PORT", value_parser = other_server, requires = "raft_addr")]
    pub raft_advertise: Option<String>,
    /// Replication addresses (--raft-addr) of all servers.
    ///
    /// Use the same list on every server. A host name may resolve to several servers. A new server
    /// joins the existing ones. If all servers are new, the first one in the list bootstraps the
    /// group. Without this flag, a new server immediately bootstraps its own group.
    ///
    /// `dns:DOMAIN`, `mdns` and `multicast` discover existing servers in the same way as nodes do.
    /// Those servers must use the same port in --raft-addr as this one.
    #[arg(
        long,
        env = "MEETPOINT_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = server_or_source,
        requires = "raft_addr"
    )]
    pub join: Vec<String>,
    /// Election timeout of replicated servers.
    ///
    /// A silent leader is replaced after three to four times this duration. A short timeout causes
    /// unnecessary elections on slow networks and busy machines. Use the same value on every
    /// server. Defaults to 400ms.
    #[arg(long, env = "MEETPOINT_ELECTION_TIMEOUT", value_name = "DURATION", value_parser = election_timeout)]
    pub election_timeout: Option<Duration>,
    /// Join as a non-voting edge server.
    ///
    /// An edge server provides STUN and the relay and keeps a copy of the registry, but does not
    /// vote. You can run any number of edge servers, including in distant locations.
    #[arg(long, env = "MEETPOINT_EDGE", requires = "join")]
    pub edge: bool,
    /// File containing the secret shared by all replicated servers.
    ///
    /// Do not use this secret for anything else.
    #[arg(long, env = "MEETPOINT_RAFT_SECRET_FILE", value_name = "FILE", requires = "raft_addr")]
    pub secret_file: Option<PathBuf>,
}

/// Listening addresses.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Listening")]
pub struct ListenArgs {
    /// Address to listen on for HTTPS and plain HTTP.
    ///
    /// This listener serves the control channel, the REST API, the dashboard and /docs. Defaults to
    /// port 8080 on all IPv4 and IPv6 addresses. For this and the other listen addresses, port 0
    /// selects a free port.
    #[arg(long, env = "MEETPOINT_HTTP", value_name = "IP:PORT", value_parser = socket)]
    pub http: Option<SocketAddr>,
    /// Address to serve /metrics on without authentication.
    ///
    /// Choose an address that only your monitoring system can reach. On the --http address,
    /// /metrics requires a token unless the request comes from this machine.
    #[arg(long, env = "MEETPOINT_METRICS", value_name = "IP:PORT", value_parser = socket)]
    pub metrics: Option<SocketAddr>,
    /// UDP address to listen on for STUN.
    ///
    /// You can specify up to two addresses per address family. With two, nodes can fully measure
    /// their NAT behavior and the server can verify that a node is reachable (RFC 5780). The two
    /// addresses must use the same port and cannot be wildcard addresses.
    ///
    /// As with --http, the IPv6 wildcard address also covers IPv4, unless you specify an IPv4
    /// address as well. Defaults to port 3478 on all IPv4 and IPv6 addresses.
    #[arg(long, env = "MEETPOINT_STUN", value_name = "IP:PORT", value_delimiter = ',', value_parser = socket)]
    pub stun: Vec<SocketAddr>,
    /// Alternate UDP port to listen on at each STUN address (RFC 5780).
    #[arg(long, env = "MEETPOINT_STUN_ALT_PORT", value_name = "PORT", default_value_t = 3479, value_parser = port)]
    pub stun_alt_port: u16,
    /// Number of threads for STUN and the relay, up to 64.
    ///
    /// Defaults to one per CPU core. On Windows and macOS, the server always uses a single thread.
    #[arg(long, env = "MEETPOINT_STUN_THREADS", value_name = "N", value_parser = threads)]
    pub stun_threads: Option<NonZeroU8>,
    /// Address to listen on for STUN and TURN over TCP, or `off`.
    ///
    /// You can specify up to two addresses per address family. Defaults to the --stun addresses.
    #[arg(long, env = "MEETPOINT_STUN_TCP", value_name = "IP:PORT|off", value_delimiter = ',')]
    pub stun_tcp: Vec<StreamAddr>,
    /// Address to listen on for STUN and TURN over TLS, or `off`.
    ///
    /// You can specify up to two addresses per address family. Defaults to port 5349 on the --stun
    /// addresses.
    #[arg(long, env = "MEETPOINT_STUN_TLS", value_name = "IP:PORT|off", value_delimiter = ',')]
    pub stun_tls: Vec<StreamAddr>,
    /// Public IP address or host name of this server, if it is behind a NAT.
    ///
    /// Set this if the public address is not assigned to the machine itself, for example behind a
    /// 1:1 NAT or a home router. If the address changes over time, use a dynamic DNS name. The name
    /// is resolved every 30 seconds.
    #[arg(long, env = "MEETPOINT_EXTERNAL_IP", value_name = "IP|NAME", value_parser = external)]
    pub external_ip: Option<Host>,
}

/// Ports from the first to the last, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortRange {
    /// At least 1.
    pub first: u16,
    /// At least [`Self::first`].
    pub last: u16,
}

impl std::fmt::Display for PortRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

/// The cluster `default`.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterArgs {
    /// Network type of the `default` cluster: PUBLIC, PRIVATE or DYNAMIC.
    ///
    /// The type cannot be changed after the first start. Defaults to DYNAMIC.
    #[arg(long, env = "MEETPOINT_CLUSTER_NETWORK_TYPE", value_name = "TYPE")]
    pub cluster_network_type: Option<ClusterNetwork>,
    /// Seed (rendezvous server) of the cluster.
    ///
    /// HOST:PORT is the address that nodes use to reach the seed's --http listener. If HOST has no
    /// A or AAAA record, its SRV records (_meetpoint._tcp.HOST) are used, limited to targets with a
    /// matching PORT.
    ///
    /// The server recognizes a seed as itself if HOST:PORT matches one of its listeners or HOST
    /// matches its --external-ip. If --trusted-proxy is set and there is only one seed, that seed
    /// is assumed to be this server.
    ///
    /// The list replaces the seeds of earlier starts. Without --seed and --public, the cluster keeps
    /// its seeds. A new cluster gets default@127.0.0.1:PORT, and accepts only private nodes.
    #[arg(long = "seed", env = "MEETPOINT_SEEDS", value_name = "NAME@HOST:PORT", value_delimiter = ',')]
    pub seeds: Vec<SeedAddr>,
    /// Network type of this server: PUBLIC or PRIVATE.
    ///
    /// The server fails to start if its own seed address does not match this type.
    #[arg(long, env = "MEETPOINT_NODE_NETWORK_TYPE", value_name = "TYPE")]
    pub node_network_type: Option<NetworkType>,
    /// Admit nodes that can only connect through the relay.
    ///
    /// These are nodes that get no STUN response over UDP. If this flag is omitted, an existing
    /// cluster keeps its current setting, and a new cluster rejects such nodes.
    #[arg(
        long,
        env = "MEETPOINT_ADMIT_RELAYED",
        value_name = "BOOL",
        num_args = 0..=1,
        default_missing_value = "true"
    )]
    pub admit_relayed: Option<bool>,
    /// Private networks that can route to each other.
    ///
    /// Examples are the subnets of a cloud network or the sites of a company. Nodes in these
    /// networks exchange their private addresses and try to connect to each other using them. By
    /// default, nodes do this if their private addresses are in the same IPv4 /16 or IPv6 /48.
    #[arg(
        long = "private-network",
        env = "MEETPOINT_PRIVATE_NETWORK",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub private_networks: Vec<Cidr>,
    /// Register this server as a seed with another server.
    ///
    /// The value is the other server's --http address. This server registers as a seed of the
    /// `default` cluster, using the name from its own --seed entry. Requires --seed-token.
    #[arg(long, env = "MEETPOINT_REGISTER_WITH", value_name = "HOST:PORT", requires = "seed_token", value_parser = control_addr)]
    pub register_with: Option<SeedAddr>,
    /// Join token to use with --register-with.
    ///
    /// The token must be issued by the other server and have the `seed` scope.
    #[arg(
        long,
        env = "MEETPOINT_SEED_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true,
        requires = "register_with"
    )]
    pub seed_token: Option<Secret>,
}

/// Tokens and admission.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Access")]
pub struct AccessArgs {
    /// Join token for the cluster (16 to 256 visible characters).
    ///
    /// If this is not set, a token is generated on first start and saved as `join-token` in the
    /// data directory.
    #[arg(long, env = "MEETPOINT_JOIN_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub join_token: Option<Secret>,
    /// Allow any node to join without a token.
    #[arg(long, env = "MEETPOINT_OPEN_JOIN")]
    pub open_join: bool,
    /// Website whose pages may join the `default` cluster.
    ///
    /// Examples are `https://app.example.org`, `https://*.example.org` for all subdomains,
    /// `http://localhost:*` for any port, and `*` for all websites. Pages still need credentials.
    /// To allow more origins without a restart, use `meetpoint origins add`.
    #[arg(
        long = "allow-origin",
        env = "MEETPOINT_ALLOW_ORIGIN",
        value_name = "ORIGIN",
        value_delimiter = ','
    )]
    pub allowed_origins: Vec<OriginPattern>,
    /// Maximum number of connected nodes per IPv4 address or IPv6 /64.
    ///
    /// Nodes running on this machine are not counted.
    #[arg(long, env = "MEETPOINT_NODES_PER_SOURCE", value_name = "COUNT", default_value = "1024", value_parser = super::count)]
    pub nodes_per_source: NonZeroU32,
    /// Deprecated and ignored.
    ///
    /// This flag is still accepted so that existing command lines and configuration files keep
    /// working.
    #[arg(long, hide_short_help = true, env = "MEETPOINT_UNSOLICITED_AFTER", value_name = "TIME", default_value = "10m", value_parser = crate::types::limits::time)]
    pub unsolicited_after: Duration,
    /// Serve a cluster that has a different home server.
    ///
    /// PUBLICKEY is the cluster's public key, as reported by its home server. If this server has
    /// its own cluster with the same name, the foreign cluster replaces it.
    #[arg(
        long = "foreign-cluster",
        env = "MEETPOINT_FOREIGN_CLUSTERS",
        value_name = "NAME=PUBLICKEY",
        value_delimiter = ','
    )]
    pub foreign_clusters: Vec<ForeignCluster>,
    /// Admin token for the REST API (16 to 256 visible characters).
    ///
    /// If this is not set, a token is generated on first start and saved as `admin-token` in the
    /// data directory. Prefer --admin-token-file or the environment variable, because command lines
    /// are visible to other users on this machine.
    #[arg(
        long,
        env = "MEETPOINT_ADMIN_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true,
        conflicts_with = "admin_token_file"
    )]
    pub admin_token: Option<Secret>,
    /// File containing the admin token.
    #[arg(long, env = "MEETPOINT_ADMIN_TOKEN_FILE", value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
    /// File containing the viewer token (16 to 256 visible characters).
    ///
    /// The viewer token grants read-only access to the REST API and events. If this is not set, a
    /// token is generated on first start and saved as `viewer-token` in the data directory.
    #[arg(long, env = "MEETPOINT_VIEWER_TOKEN_FILE", value_name = "FILE")]
    pub viewer_token_file: Option<PathBuf>,
}

/// A cluster whose home is another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignCluster {
    /// The cluster's name.
    pub name: ClusterName,
    /// The cluster's public key.
    pub public_key: PublicKey,
}

impl std::str::FromStr for ForeignCluster {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, key) = text.split_once('=').ok_or("expected NAME=PUBLICKEY")?;
        let name = name.parse().map_err(|error| format!("invalid NAME: {error}"))?;
        let public_key: PublicKey = key.parse().map_err(|error| format!("invalid PUBLICKEY: {error}"))?;
        public_key.key().map_err(|error| format!("invalid PUBLICKEY: {error}"))?;
        Ok(Self { name, public_key })
    }
}

/// The server's certificate.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "TLS")]
pub struct TlsArgs {
    /// TLS certificate chain, in PEM format.
    ///
    /// If this is not set, a self-signed certificate is generated on first start and saved under
    /// `tls` in the data directory. A renewed certificate is loaded within 30 seconds, or
    /// immediately on SIGHUP. To obtain a certificate automatically, use --acme instead.
    #[arg(long, env = "MEETPOINT_TLS_CERT", value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert, in PEM format.
    #[arg(long, env = "MEETPOINT_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Additional public port to list for TURN over TLS in `iceServers`, or `off`.
    ///
    /// Set this if a TCP proxy forwards the port to --http or --stun-tls. Defaults to the public
    /// HTTPS port, unless that is 8080 or --trusted-proxy is set without --acme.
    #[arg(long, env = "MEETPOINT_TURNS_PORT", value_name = "PORT|off")]
    pub turns_port: Option<TurnsPort>,
}

/// A secret from the command line. `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// The secret itself.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl std::str::FromStr for Secret {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(text.to_owned()))
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

pub(crate) fn socket(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| {
        let cause = match text.rsplit_once(':') {
            _ if ip(text).is_ok() => "the port is missing; ",
            Some((host, _)) if ip(host).is_err() => "the host is not an IP address; ",
            _ => "",
        };
        format!("{cause}expected IP:PORT, for example 0.0.0.0:PORT or [::]:PORT")
    })
}

/// The address of a seed, without its name.
fn control_addr(text: &str) -> Result<SeedAddr, String> {
    if text.contains('@') {
        return Err("expected HOST:PORT without a NAME@ prefix".to_owned());
    }
    format!("home@{text}")
        .parse()
        .map_err(|_| "expected HOST:PORT, for example seed.example.org:8080".to_owned())
}

/// Regions have the syntax of names.
fn region(text: &str) -> Result<String, String> {
    text.parse::<SeedName>().map(|_| text.to_owned()).map_err(|error| error.to_string())
}

fn other_server(text: &str) -> Result<String, String> {
    control_addr(text).map(|_| text.to_owned())
}

fn server_or_source(text: &str) -> Result<String, String> {
    let is_domain =
        text.strip_prefix("dns:").is_some_and(|domain| matches!(domain.parse(), Ok(Host::Dns(_))));
    if is_domain || matches!(text, "mdns" | "multicast") { Ok(text.to_owned()) } else { other_server(text) }
}

fn election_timeout(text: &str) -> Result<Duration, String> {
    let millis = match text.strip_suffix("ms") {
        Some(millis) => millis.parse().ok(),
        None => text.strip_suffix('s').and_then(|seconds| seconds.parse::<u64>().ok()?.checked_mul(1_000)),
    };

    match millis {
        Some(millis @ 50..=10_000) => Ok(Duration::from_millis(millis)),
        _ => Err("expected a duration from 50ms to 10s, for example 100ms".to_owned()),
    }
}

pub(super) fn port(text: &str) -> Result<u16, String> {
    text.parse().map_err(|_| "expected a port number from 0 to 65535".to_owned())
}

/// A time from 1s to 24h, or 0s.
pub(super) fn time_or_zero(text: &str) -> Result<Duration, String> {
    match text {
        "0s" => Ok(Duration::ZERO),
        _ => crate::types::limits::time(text).map_err(|_| {
            "expected a duration from 0s to 24h, in whole seconds (s), minutes (m) or hours (h)".to_owned()
        }),
    }
}

fn days(text: &str) -> Result<Duration, String> {
    let days = text.strip_suffix(['d', 'D']).and_then(|days| days.parse::<NonZeroU16>().ok());
    let days = days.ok_or("expected a number of days from 1d to 65535d, for example 365d")?;
    Ok(Duration::from_secs(u64::from(days.get()) * 24 * 60 * 60))
}

pub(super) fn ip(text: &str) -> Result<IpAddr, String> {
    // IPv6 is in brackets wherever a port follows, so people copy it with them.
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse().map_err(|_| "expected an IP address".to_owned())
}

pub(super) fn external(text: &str) -> Result<Host, String> {
    let host = ip(text).map(Host::Ip).or_else(|_| text.parse());
    host.map_err(|_| "expected an IP address or a host name".to_owned())
}

fn threads(text: &str) -> Result<NonZeroU8, String> {
    let count = text.parse().ok().filter(|count| *count <= MAX_STUN_THREADS);
    count.ok_or_else(|| format!("expected a number from 1 to {MAX_STUN_THREADS}"))
}

pub(crate) fn ports(text: &str) -> Result<PortRange, String> {
    let ends = text.split_once('-').and_then(|(first, last)| Some((first.parse().ok()?, last.parse().ok()?)));
    match ends {
        Some((first, last)) if (1..=last).contains(&first) => Ok(PortRange { first, last }),
        _ => Err("expected MIN-MAX with 1 <= MIN <= MAX <= 65535, for example 49152-65535".to_owned()),
    }
}

//! The flags of `meetpoint serve`: one struct per subsystem. `docs/reference/configuration.md` is generated from their help
//! texts.
//!
//! Parsers here check one value at a time; [`ServeArgs::validate`] checks how values fit together.

use std::net::{IpAddr, SocketAddr};
use std::num::{NonZeroU8, NonZeroU16, NonZeroU32};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{ClusterName, ClusterNetwork, NetworkType, PublicKey, SeedAddr, SeedName};
use meetpoint_turn::Cidr;

use super::{LimitArgs, MAX_STUN_THREADS, PublicAddr, QuotaArgs, StreamAddr};
use crate::addons;

/// Configuration of the rendezvous server. Each flag can also be set by an environment variable.
#[derive(Debug, Clone, Args)]
#[command(args = addons::absent::flags())]
pub struct ServeArgs {
    /// Public address of this server: a name, an IP address, or `auto` for the machine's own, with an optional :PORT.
    ///
    /// The flag implies --seed main@ADDRESS:PORT, --external-ip ADDRESS, --relay-ip auto and --admit-relayed, each of which overrides its
    /// part. The server listens at PORT, unless --http or --trusted-proxy is given.
    #[arg(long = "public", env = "MEETPOINT_PUBLIC", value_name = "ADDRESS")]
    pub public_addr: Option<PublicAddr>,
    /// Region of this server, such as eu-west. A WebRTC client gets the relays of the region that its backend names.
    #[arg(long, env = "MEETPOINT_REGION", value_name = "NAME", value_parser = region)]
    pub region: Option<String>,
    /// Directory of the registry, the server's keys and its tokens. Created with mode 0700.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
    pub data: PathBuf,
    /// TOML file whose keys are the names of these flags without the dashes. Flags and variables take
    /// precedence over it. It is read again on SIGHUP and POST /v1/reload.
    #[arg(long, env = "MEETPOINT_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Longest time between the first SIGTERM, or POST /v1/drain, and the end of the server, for nodes to
    /// move to another server and for allocations to end. 0s ends it at once.
    #[arg(long, env = "MEETPOINT_DRAIN_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = time_or_zero)]
    pub drain_timeout: Duration,
    /// How long entries of the audit log are kept, in days, as in 365d. Default: for ever.
    #[arg(long, env = "MEETPOINT_AUDIT_RETENTION", value_name = "TIME", value_parser = days)]
    pub audit_retention: Option<Duration>,
    /// Bytes of the logs and kept messages of one cluster, with the suffix k, M or G. Beyond them new entries are refused.
    #[cfg(feature = "logs")]
    #[arg(long, env = "MEETPOINT_LOGS_QUOTA", value_name = "BYTES", default_value = "10G", value_parser = meetpoint_io::size::parse_size)]
    pub logs_quota: u64,
    /// Folder with the programs that /install and `meetpoint upgrade` hand out, as a release has it, or `off`. Without one for its own
    /// system, the server hands out itself.
    #[arg(long, env = "MEETPOINT_PROGRAMS", value_name = "DIR")]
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
#[command(next_help_heading = "Several servers")]
pub struct RaftArgs {
    /// Address at which the other servers reach this one. The servers replicate one registry and elect a leader: use three or five.
    #[arg(long, env = "MEETPOINT_RAFT_ADDR", value_name = "IP:PORT", value_parser = socket, requires = "secret_file")]
    pub raft_addr: Option<SocketAddr>,
    /// Host and port by which other servers reach this one, if its address may change, as in Kubernetes. Default:
    /// --raft-addr.
    #[arg(long, env = "MEETPOINT_RAFT_ADVERTISE", value_name = "HOST:PORT", value_parser = other_server, requires = "raft_addr")]
    pub raft_advertise: Option<String>,
    /// The --raft-addr of all servers, the same list on each of them; a name may resolve to several. A new server joins the others. If all
    /// of them are new, the first one of the list founds the service. Without this flag, a new server founds one at once.
    #[arg(
        long,
        env = "MEETPOINT_JOIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = other_server,
        requires = "raft_addr"
    )]
    pub join: Vec<String>,
    /// Join as an edge server, which serves STUN and the relay and has a copy of the registry, but does not vote. There may be any number
    /// of edge servers, also far from the others.
    #[arg(long, env = "MEETPOINT_EDGE", requires = "join")]
    pub edge: bool,
    /// File with the secret that all servers share. It must not be used for anything else.
    #[arg(long, env = "MEETPOINT_RAFT_SECRET_FILE", value_name = "FILE", requires = "raft_addr")]
    pub secret_file: Option<PathBuf>,
}

/// Listening addresses.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Listening")]
pub struct ListenArgs {
    /// Address of the control channel, the REST interface, the dashboard and /docs, for HTTPS and plain HTTP.
    /// Port 0, here and below, picks a free one. Default: port 8080 on all addresses, IPv4 and IPv6.
    #[arg(long, env = "MEETPOINT_HTTP", value_name = "IP:PORT", value_parser = socket)]
    pub http: Option<SocketAddr>,
    /// Address of a listener that serves /metrics without a token: choose one that only your monitoring can reach. At --http, /metrics
    /// requires a token from all other machines.
    #[arg(long, env = "MEETPOINT_METRICS", value_name = "IP:PORT", value_parser = socket)]
    pub metrics: Option<SocketAddr>,
    /// UDP address of the STUN server, at most two per address family. With two, nodes can find out what
    /// their NAT does, and the server can prove that a node is reachable (RFC 5780); they must be concrete
    /// addresses with the same port. As for --http, the IPv6 wildcard address also means IPv4, unless an IPv4
    /// address is given as well. Default: port 3478 on all addresses, IPv4 and IPv6.
    #[arg(long, env = "MEETPOINT_STUN", value_name = "IP:PORT", value_delimiter = ',', value_parser = socket)]
    pub stun: Vec<SocketAddr>,
    /// Second UDP port on each STUN address (RFC 5780).
    #[arg(long, env = "MEETPOINT_STUN_ALT_PORT", value_name = "PORT", default_value_t = 3479, value_parser = port)]
    pub stun_alt_port: u16,
    /// Threads that serve STUN and the relay, at most 64. Default: one per core. Windows and macOS always use one.
    #[arg(long, env = "MEETPOINT_STUN_THREADS", value_name = "N", value_parser = threads)]
    pub stun_threads: Option<NonZeroU8>,
    /// TCP address of the STUN and TURN server, at most two per address family, or `off`. Default: the
    /// addresses of --stun.
    #[arg(long, env = "MEETPOINT_STUN_TCP", value_name = "IP:PORT|off", value_delimiter = ',')]
    pub stun_tcp: Vec<StreamAddr>,
    /// TLS address of the STUN and TURN server, at most two per address family, or `off`. Default: port 5349
    /// on the addresses of --stun.
    #[arg(long, env = "MEETPOINT_STUN_TLS", value_name = "IP:PORT|off", value_delimiter = ',')]
    pub stun_tls: Vec<StreamAddr>,
    /// Public address of this server, if the machine itself does not have it (1:1 NAT, a router at home). If the address changes, give a
    /// dynamic DNS name: the name is looked up every 30 seconds.
    #[arg(long, env = "MEETPOINT_EXTERNAL_IP", value_name = "IP|NAME", value_parser = external)]
    pub external_ip: Option<Host>,
}

/// The TURN relay.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Relay")]
pub struct RelayArgs {
    /// Address of this machine on which relayed addresses are opened, at most one per address family. If the address is not public, peers
    /// are told --external-ip instead. `auto` finds the address, and follows its changes. Default: `auto` with --public,
    /// else `off`, which relays nothing.
    #[arg(long = "relay-ip", env = "MEETPOINT_RELAY_IP", value_name = "IP|auto|off", value_delimiter = ',')]
    pub relay_ips: Vec<RelayAddr>,
    /// UDP ports for relayed addresses. Each allocation uses one or two.
    #[arg(long, env = "MEETPOINT_RELAY_PORTS", value_name = "MIN-MAX", default_value = "49152-65535", value_parser = ports)]
    pub relay_ports: PortRange,
    /// Peer addresses to which the relay may send although they are not public.
    #[arg(
        long = "relay-allow-peer",
        env = "MEETPOINT_RELAY_ALLOW_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_allow_peers: Vec<Cidr>,
    /// Peer addresses to which the relay never sends, whatever --relay-allow-peer says.
    #[arg(
        long = "relay-deny-peer",
        env = "MEETPOINT_RELAY_DENY_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_deny_peers: Vec<Cidr>,
    /// Accept a hash in place of a static user's name (username anonymity, RFC 8489). Clients that support
    /// this then can't use time-limited credentials. Meetpoint's own nodes are not affected.
    #[arg(long, env = "MEETPOINT_RELAY_USERNAME_ANONYMITY")]
    pub relay_username_anonymity: bool,
    /// Relay busy UDP channels in the network driver, by XDP. Needs Linux and the capabilities BPF and NET_ADMIN; the log says
    /// whether it works. These packets pass no firewall rule, traffic shaping or packet capture of this machine.
    #[arg(long, env = "MEETPOINT_RELAY_KERNEL")]
    pub relay_kernel: bool,
}

/// The value of `--relay-ip`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelayAddr {
    /// The addresses by which others reach this machine.
    Auto,
    /// The given address.
    At(IpAddr),
    /// No relay.
    Off,
}

impl std::str::FromStr for RelayAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            auto if auto.eq_ignore_ascii_case("auto") => Ok(Self::Auto),
            off if off.eq_ignore_ascii_case("off") => Ok(Self::Off),
            _ => ip(text)
                .map(Self::At)
                .map_err(|_| "expected an IP address, or the word auto or off".to_owned()),
        }
    }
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
    /// Network type of the cluster `default`: PUBLIC, PRIVATE or DYNAMIC. It is fixed at the first start.
    /// Default: DYNAMIC.
    #[arg(long, env = "MEETPOINT_CLUSTER_NETWORK_TYPE", value_name = "TYPE")]
    pub cluster_network_type: Option<ClusterNetwork>,
    /// A rendezvous server of the cluster; HOST:PORT is its --http address as nodes reach it. If HOST has no
    /// address, the targets of its SRV records (_meetpoint._tcp.HOST) that serve at PORT are used. This
    /// server is the seed whose HOST:PORT is one of its listeners or whose HOST is its --external-ip; behind a
    /// --trusted-proxy, it is also the only one given. Without any --seed, the only seed is
    /// default@127.0.0.1:PORT, and only private nodes are accepted.
    #[arg(long = "seed", env = "MEETPOINT_SEEDS", value_name = "NAME@HOST:PORT", value_delimiter = ',')]
    pub seeds: Vec<SeedAddr>,
    /// Network type of this server: PUBLIC or PRIVATE. The server does not start if the address of its own seed contradicts this type.
    #[arg(long, env = "MEETPOINT_NODE_NETWORK_TYPE", value_name = "TYPE")]
    pub node_network_type: Option<NetworkType>,
    /// Admit nodes that get no STUN answer over UDP and can only be relayed. Without this flag, the cluster keeps its registered setting; a
    /// new cluster rejects such nodes.
    #[arg(
        long,
        env = "MEETPOINT_ADMIT_RELAYED",
        value_name = "BOOL",
        num_args = 0..=1,
        default_missing_value = "true"
    )]
    pub admit_relayed: Option<bool>,
    /// Private networks that are routed to each other, such as a cloud's or those of a company's sites. Nodes in them learn and try each
    /// other's addresses there. Without this flag, nodes whose private addresses share a /16, or a /48 of IPv6, do so.
    #[arg(
        long = "private-network",
        env = "MEETPOINT_PRIVATE_NETWORK",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub private_networks: Vec<Cidr>,
    /// --http address of another server, at which this one registers itself as a seed of the cluster
    /// `default`, under the name of its own --seed. Needs --seed-token.
    #[arg(long, env = "MEETPOINT_REGISTER_WITH", value_name = "HOST:PORT", requires = "seed_token", value_parser = control_addr)]
    pub register_with: Option<SeedAddr>,
    /// Join token of the server of --register-with, with the scope `seed`.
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
    /// Join token of the cluster, 16 to 256 visible characters. Without it, the first start generates one in
    /// DIR/join-token.
    #[arg(long, env = "MEETPOINT_JOIN_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub join_token: Option<Secret>,
    /// Admit any node, without a token.
    #[arg(long, env = "MEETPOINT_OPEN_JOIN")]
    pub open_join: bool,
    /// Most nodes connected at the same time from one IPv4 address or IPv6 /64. Nodes on this machine are not counted.
    #[arg(long, env = "MEETPOINT_NODES_PER_SOURCE", value_name = "COUNT", default_value = "1024", value_parser = super::count)]
    pub nodes_per_source: NonZeroU32,
    /// Has no effect any more; accepted so that existing command lines and files keep working.
    #[arg(long, hide_short_help = true, env = "MEETPOINT_UNSOLICITED_AFTER", value_name = "TIME", default_value = "10m", value_parser = crate::types::limits::time)]
    pub unsolicited_after: Duration,
    /// Serve a cluster whose home is another server, by the public key that the home server shows. It
    /// replaces this server's own cluster of the same name.
    #[arg(
        long = "foreign-cluster",
        env = "MEETPOINT_FOREIGN_CLUSTERS",
        value_name = "NAME=PUBLICKEY",
        value_delimiter = ','
    )]
    pub foreign_clusters: Vec<ForeignCluster>,
    /// Admin token of the REST interface, 16 to 256 visible characters. Without it, the first start generates
    /// one in DIR/admin-token. Prefer the file or the variable: other users of this machine can see its
    /// command lines.
    #[arg(
        long,
        env = "MEETPOINT_ADMIN_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true,
        conflicts_with = "admin_token_file"
    )]
    pub admin_token: Option<Secret>,
    /// File that holds the admin token.
    #[arg(long, env = "MEETPOINT_ADMIN_TOKEN_FILE", value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
    /// File that holds the viewer token, 16 to 256 visible characters, which only reads the REST interface
    /// and the events. Without it, the first start generates one in DIR/viewer-token.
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
        let name = name.parse().map_err(|error| format!("NAME: {error}"))?;
        let public_key: PublicKey = key.parse().map_err(|error| format!("PUBLICKEY: {error}"))?;
        public_key.key().map_err(|error| format!("PUBLICKEY: {error}"))?;
        Ok(Self { name, public_key })
    }
}

/// The server's certificate.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "TLS")]
pub struct TlsArgs {
    /// Certificate chain in PEM. Without it, the first start generates a self-signed certificate in DIR/tls.
    /// A renewed certificate is used within 30 seconds, or at once on SIGHUP.
    #[arg(long, env = "MEETPOINT_TLS_CERT", value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert in PEM.
    #[arg(long, env = "MEETPOINT_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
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
            Some((host, _)) if ip(host).is_err() => "the part before the port is no IP address; ",
            _ => "",
        };
        format!("{cause}expected IP:PORT, for example 0.0.0.0:8080 or [::]:8080")
    })
}

/// The address of a seed, without its name.
fn control_addr(text: &str) -> Result<SeedAddr, String> {
    if text.contains('@') {
        return Err("expected HOST:PORT, without a name".to_owned());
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

pub(super) fn port(text: &str) -> Result<u16, String> {
    text.parse().map_err(|_| "expected a port, from 0 to 65535".to_owned())
}

/// A time from 1s to 24h, or 0s.
pub(super) fn time_or_zero(text: &str) -> Result<Duration, String> {
    match text {
        "0s" => Ok(Duration::ZERO),
        _ => crate::types::limits::time(text).map_err(|error| format!("{error}; or 0s")),
    }
}

fn days(text: &str) -> Result<Duration, String> {
    let days = text.strip_suffix(['d', 'D']).and_then(|days| days.parse::<NonZeroU16>().ok());
    let days = days.ok_or("expected a number of days from 1d to 65535d, for example 365d")?;
    Ok(Duration::from_secs(u64::from(days.get()) * 24 * 60 * 60))
}

fn ip(text: &str) -> Result<IpAddr, String> {
    // IPv6 is in brackets wherever a port follows, so people copy it with them.
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    bare.parse().map_err(|_| "expected an IP address".to_owned())
}

pub(super) fn external(text: &str) -> Result<Host, String> {
    let host = ip(text).map(Host::Ip).or_else(|_| text.parse());
    host.map_err(|_| "expected an IP address, or a name that leads to it".to_owned())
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

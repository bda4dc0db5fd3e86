//! Warnings about the configuration and the environment of a running server.

mod capacity;
mod certificate;
mod trouble;

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::{ClusterName, Code, SeedAddr, SeedName};

pub use capacity::CapacityWarning;
pub use certificate::CertificateWarning;
pub use trouble::Trouble;
pub(crate) use trouble::Troubles;

/// A warning for the operator, shown in the log and in the status.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Warning {
    /// There is no public seed.
    PrivateOnly {
        /// No seed was given at all.
        no_seed: bool,
    },
    /// Nodes join without a token.
    OpenJoin,
    /// The host name of a seed does not resolve.
    UnresolvedSeed(SeedAddr),
    /// A seed that was deleted over REST is back, because a flag names it.
    SeedReturned(SeedName),
    /// None of the given seeds is this server.
    NotASeed,
    /// The join token in the data directory is revoked.
    JoinTokenRevoked,
    /// A client with a public address used plain HTTP.
    PlainHttp,
    /// A reverse proxy at this address is not named by `--trusted-proxy`.
    UnnamedProxy(IpAddr),
    /// The reverse proxy at this address of the server's machine has stopped accepting connections.
    ProxyDown(SocketAddr),
    /// A proxy at this address rewrites the source of datagrams to the STUN server.
    UdpProxy(IpAddr),
    /// A default address of STUN over TCP or TLS can't be bound.
    NoStream {
        /// `--stun-tcp` or `--stun-tls`.
        flag: &'static str,
        /// The address.
        addr: SocketAddr,
        /// The cause.
        reason: String,
    },
    /// The registry is damaged; the text says how.
    RegistryDamaged(String),
    /// The server with this name, one of several, has a trouble.
    Server(String, Trouble),
    /// One of several servers has not caught up with the leader, or does not respond to it.
    ServerBehind {
        /// The server's name.
        name: String,
        /// The number of changes that it lacks, or `None` if it does not respond.
        changes: Option<u64>,
    },
    /// This is one of several servers, and it cannot reach a majority of them.
    NoLeader,
    /// A limit will soon refuse nodes.
    Capacity(CapacityWarning),
    /// The certificate of `--tls-cert` has to be replaced.
    Certificate(CertificateWarning),
    /// A default address can't be bound in IPv6.
    NoIpv6 {
        /// `--http`, `--stun` or `--stun-alt-port`.
        flag: &'static str,
        /// The address.
        addr: SocketAddr,
        /// The cause.
        reason: String,
    },
    /// The name of `--external-ip` does not resolve.
    ExternalIpUnresolved {
        /// The name.
        name: String,
        /// The cause.
        reason: String,
        /// The address that the name last resolved to, which is still in use.
        used: Option<IpAddr>,
    },
    /// The machine does not have this address of `--relay-ip` any more.
    RelayIpMissing(IpAddr),
    /// This cluster admits nodes that can only be relayed, but has no relay.
    NoRelay(ClusterName),
    /// This cluster is public, but its only relay has a private address.
    RelayPrivate {
        /// The cluster.
        cluster: ClusterName,
        /// The relay's address.
        ip: IpAddr,
    },
    /// The server has no link to this seed of a cluster.
    SeedDown {
        /// The cluster.
        cluster: ClusterName,
        /// The seed.
        seed: SeedName,
        /// The seed has never been reached, so its address may lead to this server.
        is_unverified: bool,
    },
    /// This cluster admits nodes by passes, but has no access rules.
    IssuerWithoutRules(ClusterName),
    /// The name of the seed that is this server leads to other addresses than this server's.
    SeedElsewhere {
        /// The seed.
        seed: SeedAddr,
        /// The first address that the name resolves to.
        at: IpAddr,
        /// The address of `--external-ip`.
        external: Option<IpAddr>,
    },
}

impl Warning {
    /// The stable code of the warning.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::PrivateOnly { .. } => "private_only",
            Self::OpenJoin => "open_join",
            Self::UnresolvedSeed(_) => "unresolved_seed",
            Self::SeedReturned(_) => "seed_returned",
            Self::NotASeed => "not_a_seed",
            Self::JoinTokenRevoked => "join_token_revoked",
            Self::PlainHttp => "plain_http",
            Self::UnnamedProxy(_) => "unnamed_proxy",
            Self::ProxyDown(_) => "proxy_down",
            Self::UdpProxy(_) => "udp_proxy",
            Self::NoStream { .. } => "no_stun_stream",
            Self::RegistryDamaged(_) => "registry_damaged",
            Self::Server(_, Trouble::DiskHung) => "disk_hung",
            Self::Server(_, Trouble::Diverged { .. }) => "diverged",
            Self::NoLeader => "no_leader",
            Self::ServerBehind { changes: None, .. } => "server_down",
            Self::ServerBehind { .. } => "server_behind",
            Self::Capacity(warning) => warning.code(),
            Self::Certificate(warning) => warning.code(),
            Self::NoIpv6 { .. } => "no_ipv6",
            Self::ExternalIpUnresolved { .. } => "external_ip_unresolved",
            Self::RelayIpMissing(_) => "relay_ip_missing",
            Self::NoRelay(_) => "no_relay",
            Self::RelayPrivate { .. } => "relay_private",
            Self::SeedDown { .. } => "seed_down",
            Self::IssuerWithoutRules(_) => "issuer_without_rules",
            Self::SeedElsewhere { .. } => "seed_elsewhere",
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PrivateOnly { no_seed: true } => f.write_str(
                "no seed is configured, so the cluster is effectively PRIVATE and ONLY PRIVATE NODES ARE ACCEPTED; \
                 to serve the public network, register a public seed, or start with --public ADDRESS",
            ),
            Self::PrivateOnly { no_seed: false } => f.write_str(
                "no seed is public, so the cluster is effectively PRIVATE and ONLY PRIVATE NODES ARE ACCEPTED",
            ),
            Self::OpenJoin => f.write_str("--open-join: ANYONE who reaches this server can join"),
            Self::UnresolvedSeed(seed) => {
                write!(f, "the host name of seed {seed} does not resolve; the seed does not count as public")
            }
            Self::SeedReturned(name) => write!(
                f,
                "seed {name} was deleted over REST, but --seed has registered it again; remove it from --seed too",
            ),
            Self::NotASeed => f.write_str(
                "none of the seeds is this server: no seed has its --http port at one of its addresses or at its \
                 --external-ip",
            ),
            Self::JoinTokenRevoked => f.write_str(
                "the join token in the data directory is revoked; create another one with `meetpoint tokens create`",
            ),
            Self::PlainHttp => f.write_str(
                "a client with a public address used PLAIN HTTP, not through a trusted proxy: tokens sent this way can be \
                 read in transit; use https://, or set --trusted-proxy if a proxy terminates TLS",
            ),
            Self::UnnamedProxy(ip) => write!(
                f,
                "a reverse proxy at {ip} passes on clients, which all seem to be at that address: set --trusted-proxy {ip}/{}",
                if ip.is_ipv4() { 32 } else { 128 },
            ),
            Self::ProxyDown(addr) => proxy_down(f, *addr),
            Self::UdpProxy(ip) => write!(
                f,
                "a proxy at {ip} rewrites the source of STUN requests, as Docker's does for IPv6, so nodes find no public address \
                 in that address family; run the server on the host's network, or forward its UDP ports without a proxy",
            ),
            Self::NoStream { flag, addr, reason } => write!(
                f,
                "STUN and TURN are not served at {addr}, the default of {flag} ({reason}); set another address with {flag} \
                 IP:PORT, or {flag} off",
            ),
            Self::RegistryDamaged(fault) => write!(
                f,
                "THE REGISTRY IS DAMAGED ({fault}), and some requests will fail: stop the server and restore a backup",
            ),
            Self::Server(name, trouble) => write!(f, "server {name}: {trouble}"),
            Self::ServerBehind { name, changes } => server_behind(f, name, *changes),
            Self::NoLeader => no_leader(f),
            Self::Capacity(warning) => warning.fmt(f),
            Self::Certificate(warning) => warning.fmt(f),
            Self::NoIpv6 { flag, addr, reason } => write!(
                f,
                "there is only IPv4 at port {} of {flag}: {addr} can't be used ({reason}); end the program that has it, or give \
                 {flag} another port",
                addr.port(),
            ),
            Self::ExternalIpUnresolved { name, reason, used } => external_ip_unresolved(f, name, reason, *used),
            Self::RelayIpMissing(ip) => relay_ip_missing(f, *ip),
            Self::NoRelay(cluster) => write!(
                f,
                "the cluster {cluster} admits nodes that can only be relayed, but THERE IS NO RELAY; start the server with --public \
                 ADDRESS or --relay-ip auto, or set admit_relayed to false",
            ),
            Self::IssuerWithoutRules(cluster) => write!(
                f,
                "the cluster {cluster} has an issuer but no access rules, so EVERY USER REACHES EVERY NODE; run `meetpoint rules set FILE`",
            ),
            Self::RelayPrivate { cluster, ip } => relay_private(f, cluster, *ip),
            Self::SeedDown { cluster, seed, is_unverified } => seed_down(f, cluster, seed, *is_unverified),
            Self::SeedElsewhere { seed, at, external } => seed_elsewhere(f, seed, *at, *external),
        }
    }
}

fn server_behind(f: &mut fmt::Formatter<'_>, name: &str, changes: Option<u64>) -> fmt::Result {
    let Some(changes) = changes else {
        write!(f, "server {name} does not respond to the leader; ")?;
        return f.write_str("check that it is running and that its --raft-addr is reachable");
    };

    write!(f, "server {name} has not caught up (changes behind: {changes}); ")?;
    f.write_str("do not stop or replace another server until it has")
}

fn external_ip_unresolved(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    reason: &str,
    used: Option<IpAddr>,
) -> fmt::Result {
    write!(f, "the name of --public or --external-ip, {name}, does not resolve ({reason}); ")?;
    match used {
        Some(ip) => write!(f, "nodes are still sent to {ip}"),
        None => f.write_str("nodes outside are told no public address until it does"),
    }
}

fn no_leader(f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("NO SERVER LEADS, because this server cannot reach a majority of the servers, ")?;
    f.write_str("so changes and new nodes are rejected; ")?;
    f.write_str("`meetpoint servers` lists the servers that do not respond")
}

fn proxy_down(f: &mut fmt::Formatter<'_>, addr: SocketAddr) -> fmt::Result {
    write!(f, "the reverse proxy at {addr} has stopped accepting connections, ")?;
    f.write_str("so nodes cannot reach this server there; start the proxy")
}

fn relay_ip_missing(f: &mut fmt::Formatter<'_>, ip: IpAddr) -> fmt::Result {
    write!(f, "this machine does not have the address {ip} of --relay-ip any more, ")?;
    f.write_str("so NOTHING NEW CAN BE RELAYED; restart the server with an address that it has, ")?;
    f.write_str("or with --relay-ip auto, which follows it")
}

fn relay_private(f: &mut fmt::Formatter<'_>, cluster: &ClusterName, ip: IpAddr) -> fmt::Result {
    write!(f, "the cluster {cluster} is public, but nodes in other networks cannot use its relay, ")?;
    write!(f, "which has the private address {ip}; ")?;
    f.write_str("set --external-ip to the router's public address, and forward the relay's ports")
}

fn seed_down(
    f: &mut fmt::Formatter<'_>,
    cluster: &ClusterName,
    seed: &SeedName,
    is_unverified: bool,
) -> fmt::Result {
    write!(f, "the server has no link to the seed {seed} of the cluster {cluster}")?;
    if is_unverified {
        write!(f, ": {}", Code::SeedUnreachable.hint())?;
    } else {
        f.write_str(
            ", so nodes cannot use its STUN server or its relay; `meetpoint seeds list` shows the cause",
        )?;
    }
    f.write_str(". If the seed was shut down permanently, delete it from that cluster")
}

fn seed_elsewhere(
    f: &mut fmt::Formatter<'_>,
    seed: &SeedAddr,
    at: IpAddr,
    external: Option<IpAddr>,
) -> fmt::Result {
    write!(f, "the seed {seed} is this server, but its name leads to {at} now, ")?;
    match external {
        Some(ip) => write!(f, "and --external-ip still is {ip}")?,
        None => f.write_str("which is none of this machine's addresses")?,
    }
    write!(f, "; so that nodes find STUN and the relay, set --external-ip {}, which follows it", seed.host)
}

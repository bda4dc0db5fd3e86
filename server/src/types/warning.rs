//! Warnings about a running server's configuration and environment.

mod capacity;
mod certificate;
mod dependency;
mod suspicion;
mod trouble;

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use meetpoint_broker::{StunHost, Suspicion, Symptom};
use meetpoint_proto::{ClusterName, Code, SeedAddr, SeedName};

pub use capacity::CapacityWarning;
pub use certificate::CertificateWarning;
pub use dependency::Dependency;
pub use trouble::Trouble;
pub(crate) use trouble::Troubles;

const JOIN_TOKEN_REVOKED: &str = "the join token in --join-token or in the data directory has been \
    revoked or replaced; set --join-token to a new value, or create a token with `meetpoint tokens create`";
const WIDE_RELAY_SCOPE: &str = "an API token has the scope `relay-credentials`, so it can also change \
    quotas and block all relay users; find it with `meetpoint api-tokens list`, and replace it with a token \
    that has `relay-issue`, or `relay-quotas` if it needs that";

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
    /// The join token that the server has started with is revoked.
    JoinTokenRevoked,
    /// This many join tokens from earlier starts are still valid.
    OldJoinTokens(usize),
    /// This replicated server is configured with an `admin` or `viewer` token that was replaced.
    ApiTokenReplaced(&'static str),
    /// A client with a public address used plain HTTP.
    PlainHttp,
    /// A reverse proxy at this address is not named by `--trusted-proxy`.
    UnnamedProxy(IpAddr),
    /// The reverse proxy at this address of the server's machine has stopped accepting connections.
    ProxyDown(SocketAddr),
    /// A proxy at this address rewrites the source of datagrams to the STUN server.
    ///
    /// The server now reports this as [`Self::Suspected`], which also identifies the machine.
    UdpProxy(IpAddr),
    /// The symptoms of several nodes point to a problem in the network of a server or seed.
    Suspected(Suspicion),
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
    /// The last attempt to fetch the keys of one of this cluster's issuers failed. The URL and the
    /// cause are omitted, because the status is public.
    IssuerKeysUnavailable(ClusterName),
    /// An API token has the scope `relay-credentials`, which can also change quotas.
    WideRelayScope,
    /// The name of the seed that is this server leads to other addresses than this server's.
    SeedElsewhere {
        /// The seed.
        seed: SeedAddr,
        /// The first address that the name resolves to.
        at: IpAddr,
        /// The address of `--external-ip`.
        external: Option<IpAddr>,
    },
    /// A recent change of the settings has taken away something that clients may depend on.
    SettingChanged(Dependency),
    /// The file of this flag, which is given without its dashes, was replaced outside the container.
    FileReplaced(&'static str),
}

impl Warning {
    /// The codes of all warnings.
    pub(crate) const CODES: &[&str] = &[
        "api_token_replaced",
        "certificate_chain",
        "certificate_ended",
        "certificate_ends",
        "certificate_name",
        "certificate_not_yet_valid",
        "certificate_order",
        "certificate_unread",
        "disk_hung",
        "diverged",
        "external_ip_unresolved",
        "file_replaced",
        "issuer_keys_unavailable",
        "issuer_without_rules",
        "join_token_revoked",
        "near_max_nodes",
        "near_max_open_files",
        "no_ipv6",
        "no_leader",
        "no_relay",
        "no_stun_stream",
        "not_a_seed",
        "old_join_tokens",
        "open_join",
        "plain_http",
        "private_only",
        "proxy_down",
        "registry_damaged",
        "relay_ip_missing",
        "relay_private",
        "seed_down",
        "seed_elsewhere",
        "seed_returned",
        "server_behind",
        "server_down",
        "setting_changed",
        "stun_alt_port_blocked",
        "stun_blocked",
        "udp_proxy",
        "unnamed_proxy",
        "unresolved_seed",
        "wide_relay_scope",
    ];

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
            Self::OldJoinTokens(_) => "old_join_tokens",
            Self::ApiTokenReplaced(_) => "api_token_replaced",
            Self::PlainHttp => "plain_http",
            Self::UnnamedProxy(_) => "unnamed_proxy",
            Self::ProxyDown(_) => "proxy_down",
            Self::UdpProxy(_) => "udp_proxy",
            Self::Suspected(suspected) => suspicion::code(suspected),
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
            Self::IssuerKeysUnavailable(_) => "issuer_keys_unavailable",
            Self::WideRelayScope => "wide_relay_scope",
            Self::SeedElsewhere { .. } => "seed_elsewhere",
            Self::SettingChanged(_) => "setting_changed",
            Self::FileReplaced(_) => "file_replaced",
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PrivateOnly { no_seed: true } => f.write_str(
                "no public seed is registered, so the cluster is effectively PRIVATE and accepts only private \
                 nodes; to accept nodes from the internet, register a public seed or start the server \
                 with --public ADDRESS",
            ),
            Self::PrivateOnly { no_seed: false } => f.write_str(
                "none of the seeds is public, so the cluster is effectively PRIVATE and accepts only \
                 private nodes",
            ),
            Self::OpenJoin => f.write_str(
                "--open-join is enabled, so anyone who can reach this server can join without a token",
            ),
            Self::UnresolvedSeed(seed) => {
                write!(
                    f,
                    "failed to resolve the host name of seed {seed}, so the seed is not treated as public"
                )
            }
            Self::SeedReturned(name) => write!(
                f,
                "seed {name} was deleted via the REST API, but was registered again because it is listed \
                 in --seed; remove it from --seed as well",
            ),
            Self::NotASeed => f.write_str(
                "this server is not one of the seeds; a seed must match this server's --http port \
                 and either a local address or --external-ip",
            ),
            Self::JoinTokenRevoked => f.write_str(JOIN_TOKEN_REVOKED),
            Self::OldJoinTokens(count) => old_join_tokens(f, *count),
            Self::ApiTokenReplaced(role) => api_token_replaced(f, role),
            Self::PlainHttp => f.write_str(
                "a client with a public address connected over plain HTTP without a trusted proxy, so \
                 its tokens can be read in transit; use https://, or set --trusted-proxy if a proxy \
                 terminates TLS",
            ),
            Self::UnnamedProxy(ip) => untrusted_proxy(f, *ip),
            Self::ProxyDown(addr) => proxy_down(f, *addr),
            Self::UdpProxy(ip) => udp_proxy(f, *ip),
            Self::Suspected(suspected) => suspicion::describe(f, suspected),
            Self::NoStream { flag, addr, reason } => no_stream(f, flag, *addr, reason),
            Self::RegistryDamaged(fault) => write!(
                f,
                "the registry is corrupted ({fault}), so some requests will fail; stop the server and \
                 restore a backup",
            ),
            Self::Server(name, trouble) => write!(f, "server {name}: {trouble}"),
            Self::ServerBehind { name, changes } => server_behind(f, name, *changes),
            Self::NoLeader => no_leader(f),
            Self::Capacity(warning) => warning.fmt(f),
            Self::Certificate(warning) => warning.fmt(f),
            Self::NoIpv6 { flag, addr, reason } => no_ipv6(f, flag, *addr, reason),
            Self::ExternalIpUnresolved { name, reason, used } => {
                external_ip_unresolved(f, name, reason, *used)
            }
            Self::RelayIpMissing(ip) => relay_ip_missing(f, *ip),
            Self::NoRelay(cluster) => no_relay(f, cluster),
            Self::IssuerWithoutRules(cluster) => issuer_without_rules(f, cluster),
            Self::IssuerKeysUnavailable(cluster) => issuer_keys_unavailable(f, cluster),
            Self::WideRelayScope => f.write_str(WIDE_RELAY_SCOPE),
            Self::RelayPrivate { cluster, ip } => relay_private(f, cluster, *ip),
            Self::SeedDown { cluster, seed, is_unverified } => seed_down(f, cluster, seed, *is_unverified),
            Self::SeedElsewhere { seed, at, external } => seed_elsewhere(f, seed, *at, *external),
            Self::SettingChanged(dependency) => setting_changed(f, *dependency),
            Self::FileReplaced(flag) => file_replaced(f, flag),
        }
    }
}

fn setting_changed(f: &mut fmt::Formatter<'_>, dependency: Dependency) -> fmt::Result {
    write!(
        f,
        "{dependency}; restore the setting, which the server has logged at the start. If the change is \
         intended, this warning ends 24 hours after it",
    )
}

fn file_replaced(f: &mut fmt::Formatter<'_>, flag: &str) -> fmt::Result {
    write!(
        f,
        "the file of --{flag} was replaced on the host after it had been mounted, so the server still \
         reads the old content; restart the container, and mount the file's directory instead of the file",
    )
}

/// The IDs are omitted, because the status is public, and an ID helps to guess a weak token.
fn old_join_tokens(f: &mut fmt::Formatter<'_>, count: usize) -> fmt::Result {
    let tokens = if count == 1 { "token from an earlier start is" } else { "tokens from earlier starts are" };
    write!(
        f,
        "{count} join {tokens} still valid; find the ID in the server's log, and run `meetpoint tokens \
         revoke ID` for each token that new nodes no longer need",
    )
}

fn api_token_replaced(f: &mut fmt::Formatter<'_>, role: &str) -> fmt::Result {
    write!(
        f,
        "the leader is configured with a replaced {role} token, and accepts the newer one instead; \
         configure all servers with the newer token, or with one that has never been used",
    )
}

fn issuer_without_rules(f: &mut fmt::Formatter<'_>, cluster: &ClusterName) -> fmt::Result {
    write!(
        f,
        "cluster {cluster} has an issuer but no access rules, so every user can reach every node; set \
         rules with `meetpoint rules set FILE`",
    )
}

fn issuer_keys_unavailable(f: &mut fmt::Formatter<'_>, cluster: &ClusterName) -> fmt::Result {
    write!(
        f,
        "failed to fetch an issuer's keys, so passes (JWTs) signed with a new key cannot be accepted; run \
         `meetpoint issuers list --cluster {cluster}` for the cause",
    )
}

fn udp_proxy(f: &mut fmt::Formatter<'_>, ip: IpAddr) -> fmt::Result {
    suspicion::describe(f, &Suspicion { host: StunHost::Server(None), symptom: Symptom::SourceRewritten(ip) })
}

fn untrusted_proxy(f: &mut fmt::Formatter<'_>, ip: IpAddr) -> fmt::Result {
    write!(
        f,
        "the reverse proxy at {ip} is not trusted, so all of its clients appear to come from \
         that address; set --trusted-proxy {ip}/{}",
        if ip.is_ipv4() { 32 } else { 128 },
    )
}

fn no_stream(f: &mut fmt::Formatter<'_>, flag: &str, addr: SocketAddr, reason: &str) -> fmt::Result {
    write!(
        f,
        "failed to listen for STUN and TURN on {addr}, the default for {flag} ({reason}); choose \
         another address with {flag} IP:PORT, or disable the listener with {flag} off",
    )
}

fn no_ipv6(f: &mut fmt::Formatter<'_>, flag: &str, addr: SocketAddr, reason: &str) -> fmt::Result {
    write!(
        f,
        "failed to bind {addr} ({reason}), so port {} ({flag}) is only available over IPv4; stop the \
         process using that port, or choose another port for {flag}",
        addr.port(),
    )
}

fn no_relay(f: &mut fmt::Formatter<'_>, cluster: &ClusterName) -> fmt::Result {
    write!(
        f,
        "cluster {cluster} admits relay-only nodes, but no relay is available; register the server's \
         seed with `meetpoint seeds put --relay`, start the server with --public ADDRESS or --relay-ip \
         auto, or set admit_relayed to false",
    )
}

fn server_behind(f: &mut fmt::Formatter<'_>, name: &str, changes: Option<u64>) -> fmt::Result {
    let Some(changes) = changes else {
        write!(f, "server {name} is not responding to the leader; ")?;
        return f.write_str("check that it is running and that its --raft-addr is reachable");
    };

    write!(f, "server {name} is lagging behind the leader (pending changes: {changes}); ")?;
    f.write_str("wait for it to catch up before stopping or replacing another server")
}

fn external_ip_unresolved(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    reason: &str,
    used: Option<IpAddr>,
) -> fmt::Result {
    write!(f, "failed to resolve {name}, set by --public or --external-ip ({reason}); ")?;
    match used {
        Some(ip) => write!(f, "nodes are still using the previous address {ip}"),
        None => f.write_str("no public address will be advertised to external nodes until the name resolves"),
    }
}

fn no_leader(f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("there is no leader; this server cannot reach a majority of the servers ")?;
    f.write_str("and is rejecting writes and new nodes; ")?;
    f.write_str("run `meetpoint servers` to see which servers are not responding")
}

fn proxy_down(f: &mut fmt::Formatter<'_>, addr: SocketAddr) -> fmt::Result {
    write!(f, "the reverse proxy at {addr} has stopped accepting connections, ")?;
    f.write_str("so nodes cannot reach this server through it; start the proxy")
}

fn relay_ip_missing(f: &mut fmt::Formatter<'_>, ip: IpAddr) -> fmt::Result {
    write!(f, "the --relay-ip address {ip} is no longer assigned to this machine, ")?;
    f.write_str("so new relay allocations will fail; restart the server with a current address, ")?;
    f.write_str("or with --relay-ip auto to track address changes")
}

fn relay_private(f: &mut fmt::Formatter<'_>, cluster: &ClusterName, ip: IpAddr) -> fmt::Result {
    write!(f, "cluster {cluster} is public, but its relay has the private address {ip}, ")?;
    f.write_str("so nodes on other networks cannot use it; ")?;
    f.write_str("set --external-ip to the router's public address, and forward the relay's ports")
}

fn seed_down(
    f: &mut fmt::Formatter<'_>,
    cluster: &ClusterName,
    seed: &SeedName,
    is_unverified: bool,
) -> fmt::Result {
    if is_unverified {
        let hint = Code::SeedUnreachable.hint();
        return write!(f, "seed {seed} of cluster {cluster} has not been verified yet: {hint}");
    }

    write!(
        f,
        "this server is not connected to seed {seed} of cluster {cluster}, so nodes cannot use the seed's \
         STUN server or relay; run `meetpoint seeds list` to see why. If the seed was shut down \
         permanently, delete it from the cluster",
    )
}

fn seed_elsewhere(
    f: &mut fmt::Formatter<'_>,
    seed: &SeedAddr,
    at: IpAddr,
    external: Option<IpAddr>,
) -> fmt::Result {
    write!(f, "seed {seed} refers to this server, but its host name now resolves to {at}, ")?;
    match external {
        Some(ip) => write!(f, "while --external-ip is still {ip}")?,
        None => f.write_str("which is not assigned to this machine")?,
    }
    write!(
        f,
        "; set --external-ip {} to follow DNS changes so that nodes can reach STUN and the relay",
        seed.host
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_code_is_listed_and_documented() {
        let sources = [
            include_str!("warning.rs"),
            include_str!("warning/capacity.rs"),
            include_str!("warning/certificate.rs"),
            include_str!("warning/suspicion.rs"),
        ];
        let arms =
            sources.iter().flat_map(|source| source.lines()).filter_map(|line| line.split_once("=> \""));
        let returned =
            arms.filter_map(|(_, rest)| rest.strip_suffix("\",")).filter(|code| !code.contains(' '));
        assert_eq!(returned.collect::<BTreeSet<_>>(), Warning::CODES.iter().copied().collect());

        let manual = include_str!("../../../docs/reference/error-codes.md");
        let remedies = include_str!("../../dashboard/remedies.js");
        for code in Warning::CODES {
            assert!(manual.contains(&format!("`{code}`")), "the manual does not explain {code}");
            assert!(remedies.contains(&format!("'{code}'")), "the dashboard has no link for {code}");
        }
    }
}

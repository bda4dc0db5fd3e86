//! Configuration errors, each with a suggested fix.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use meetpoint_io::text_file::is_wrong_path;
use meetpoint_proto::seed::Host;
use meetpoint_proto::shown::secret_file;
use meetpoint_proto::token::ParseTokenError;
use meetpoint_proto::{ClusterNetwork, Code, NetworkType, SeedAddr};
use thiserror::Error;

use super::{
    MAX_ACME_NAMES, MAX_ADMIN_TOKEN_LEN, MAX_SEEDS, MAX_STUN_PER_FAMILY, MIN_ADMIN_TOKEN_LEN,
    MIN_SECRET_CHARS,
};
use crate::config::data_dir::{absolute, details_of};

/// The configuration is refused. Nothing has been stored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The invitation of `meetpoint seed` can't be used.
    #[error(
        "the invitation {0}; run `meetpoint seeds invite NAME@HOST:PORT` on the home server and \
         copy the entire invitation from the output"
    )]
    SeedInvitation(&'static str),
    /// The data directory belongs to one of several servers, but there is no `--raft-addr`: the others would not get its changes.
    #[error(
        "--data {0}: this directory belongs to a replicated server; set --raft-addr and --secret-file, \
         or run `meetpoint servers recover` to continue without the other servers"
    )]
    OneOfSeveral(PathBuf),
    /// A server has run in this data directory, but its registry is gone.
    #[error(
        "--data {}: a server has run here before, but its registry (meetpoint.db) is missing or empty; \
         restore a backup with `meetpoint restore --force FILE`. To start without any nodes, access rules \
         and revocations instead, remove the file `last-start` from that directory",
        absolute(.0).display()
    )]
    RegistryLost(PathBuf),
    /// `--acme` is set together with a flag that contradicts it.
    #[error("--acme cannot be used together with {0}; remove one of them")]
    AcmeConflict(&'static str),
    /// `--acme` is set, but no host name is known.
    #[error(
        "--acme requires a host name or a public IP address, but none is configured; specify one \
         with --acme-domain (or with --public on a server)"
    )]
    AcmeWithoutName,
    /// `--acme-domain` lists too many names.
    #[error("--acme-domain: too many names ({0}); specify at most {MAX_ACME_NAMES}")]
    TooManyAcmeNames(usize),
    /// Published services and the server itself are configured to listen on the same address.
    #[error(
        "--public-https {0}: the server itself listens on this port (--public or --http), and \
         published services need a separate port or IP address. If you only need a trusted \
         certificate for the server, use --acme instead"
    )]
    PublishPortShared(SocketAddr),
    /// The secret of the servers could be guessed.
    #[error(
        "--secret-file {0}: the secret is too short (minimum {MIN_SECRET_CHARS} characters); generate \
         one with `openssl rand -hex 32`"
    )]
    ShortSecret(PathBuf),
    /// A token has the same value as the secret of the servers.
    #[error(
        "the {0} is the same as the secret in --secret-file, so anyone who has it could join as a \
         server; use a different value for one of them"
    )]
    RaftSecretReused(&'static str),
    /// There are too many application secrets.
    #[error("--relay-secret and --relay-secret-file contain {count} secrets; use at most {most}")]
    TooManyRelaySecrets {
        /// The number of different secrets.
        count: usize,
        /// The limit.
        most: usize,
    },
    /// `--raft-addr` is an unspecified address, which other servers can't connect to.
    #[error(
        "--raft-addr {0}: wildcard addresses are not allowed; use a local address that the other \
         servers can reach"
    )]
    RaftAddr(SocketAddr),
    /// More than two STUN addresses of a family.
    #[error(
        "--stun {addr}: too many addresses; specify at most {MAX_STUN_PER_FAMILY} per address family (a \
         primary and an alternate)"
    )]
    TooManyStun {
        /// The first one too many.
        addr: SocketAddr,
    },
    /// Two STUN addresses of one family that can't be a primary and an alternate.
    #[error(
        "--stun {addr}: the primary and alternate addresses must use the same port and different, \
         non-wildcard IP addresses"
    )]
    StunPair {
        /// The alternate.
        addr: SocketAddr,
    },
    /// The alternate port is the main one.
    #[error("--stun-alt-port {port}: the port is already used by --stun {addr}; choose a different port")]
    StunAltPort {
        /// The port.
        port: u16,
        /// The address whose main port it is.
        addr: SocketAddr,
    },
    /// More than two TCP or TLS addresses of a family.
    #[error("{flag} {addr}: too many addresses; specify at most {MAX_STUN_PER_FAMILY} per address family")]
    TooManyStreams {
        /// The flag.
        flag: &'static str,
        /// The first one too many.
        addr: SocketAddr,
    },
    /// Both `off` and an address.
    #[error("{flag}: `off` cannot be combined with other values")]
    StreamOff {
        /// The flag.
        flag: &'static str,
    },
    /// A multicast, broadcast or otherwise special address.
    #[error("{flag} {addr}: not a valid host address; use a regular unicast address")]
    NotAHost {
        /// The flag.
        flag: &'static str,
        /// The value of the flag.
        addr: IpAddr,
    },
    /// Two relay addresses of one family.
    #[error("--relay-ip {ip}: too many addresses; specify at most one per address family")]
    TooManyRelayIps {
        /// The second one.
        ip: IpAddr,
    },
    /// Both `auto` and an address.
    #[error("--relay-ip: `auto` cannot be combined with explicit addresses")]
    RelayAuto,
    /// The kernel is to relay, but the server has no relay.
    #[error("--relay-kernel requires the relay to be enabled; set --relay-ip")]
    KernelWithoutRelay,
    /// The relay in the kernel needs a port for each allocation.
    #[error("--relay-kernel cannot be combined with --relay-shared-ports; remove one of them")]
    KernelWithSharedPorts,
    /// The relay can't find an address.
    #[error("--relay-ip auto: no usable network address found; connect this machine to a network")]
    NoRelayAddress,
    /// `--public auto` finds no address.
    #[error(
        "--public auto: no public address found on this machine; if it is behind NAT (for example \
         a cloud VM, a router or a Docker bridge network), specify its public IP address or host \
         name with --public ADDRESS"
    )]
    NoPublicAddress,
    /// The host of `--public` has no public address.
    #[error("--public {host}: {found}; {}", public_hint(host))]
    NotPublic {
        /// The host.
        host: Host,
        /// The description of its addresses.
        found: String,
    },
    /// No seed follows from `--public`.
    #[error("--public {host}: {reason}")]
    PublicSeed {
        /// The host.
        host: Host,
        /// The cause, with the remedy.
        reason: &'static str,
    },
    /// Too many blocks of addresses.
    #[error("{flag}: too many CIDR blocks: {count} (limit {most})")]
    TooManyBlocks {
        /// The flag.
        flag: &'static str,
        /// The limit.
        most: usize,
        /// The number given.
        count: usize,
    },
    /// Two seeds with the same name or the same address.
    #[error("--seed {seed}: duplicate seed name or address")]
    DuplicateSeed {
        /// The second one.
        seed: Box<SeedAddr>,
    },
    /// Too many seeds.
    #[error("--seed: too many seeds: {count} (limit {MAX_SEEDS})")]
    TooManySeeds {
        /// The number given.
        count: usize,
    },
    /// A malformed `--join-token`.
    #[error("--join-token: {0}")]
    JoinToken(#[from] ParseTokenError),
    /// A malformed `--seed-token`.
    #[error("--seed-token: {0}")]
    SeedToken(ParseTokenError),
    /// None of the seeds is this server, so there is no name to register it under.
    #[error(
        "--register-with: this server is not listed in --seed; add a seed with its externally \
         reachable address"
    )]
    RegisterWhom {
        /// True if no seed is given at all. Else a name may resolve, or an address may be here, later.
        is_final: bool,
    },
    /// A token of the REST interface with a character that a header can't carry.
    #[error(
        "{flag}: character {position} of the token is {kind}; expected {MIN_ADMIN_TOKEN_LEN} to \
         {MAX_ADMIN_TOKEN_LEN} visible ASCII characters"
    )]
    TokenCharacter {
        /// The flag that set it.
        flag: &'static str,
        /// The character's position, counted from 1.
        position: usize,
        /// The kind of the character.
        kind: &'static str,
    },
    /// A token of the REST interface that is too short or too long.
    #[error(
        "{flag}: invalid token length {len}; expected {MIN_ADMIN_TOKEN_LEN} to {MAX_ADMIN_TOKEN_LEN} \
         visible ASCII characters"
    )]
    AdminToken {
        /// The flag that set it.
        flag: &'static str,
        /// The number of its characters.
        len: usize,
    },
    /// An unusable value of a flag for notifications.
    #[error("{flag} {value}: {reason}")]
    Notify {
        /// The flag.
        flag: &'static str,
        /// The value as it may be shown.
        value: String,
        /// The cause, with the remedy.
        reason: &'static str,
    },
    /// A file that can't be read.
    #[error("{flag} {}: {source}{}", secret_file(path), details_of(path, source))]
    File {
        /// The flag.
        flag: &'static str,
        /// The value of the flag.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// An unusable certificate or key.
    #[error("{flag} {}: {reason}", path.display())]
    Tls {
        /// The flag.
        flag: &'static str,
        /// The value of the flag.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// An address that can't be bound.
    #[error("{flag} {}: {source}; {}", bind_value(flag, *addr), bind_hint(flag, source))]
    Bind {
        /// The flag.
        flag: &'static str,
        /// The value of the flag, or the address whose port it names.
        addr: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// A seed contradicts the cluster's type or this server's own.
    #[error("--seed {seed}: {} ({reason}); {}", code, code.hint())]
    Seed {
        /// The seed.
        seed: Box<SeedAddr>,
        /// The stable error code.
        code: Code,
        /// The facts that contradict it.
        reason: String,
    },
    /// The seeds do not fit the cluster's type.
    #[error("--cluster-network-type {kind}: {} ({reason}); {}", code, code.hint())]
    Cluster {
        /// The type.
        kind: ClusterNetwork,
        /// The stable error code.
        code: Code,
        /// The facts that contradict it.
        reason: String,
    },
    /// The declared network type contradicts this server's addresses.
    #[error("--node-network-type {declared}: {} ({reason}); {}", code, code.hint())]
    NodeNetworkType {
        /// The declared type.
        declared: NetworkType,
        /// The stable error code.
        code: Code,
        /// The facts that contradict it.
        reason: String,
        /// True if it contradicts the address of this server's own seed, and not just the machine's present addresses.
        is_final: bool,
    },
    /// The cluster was created with another type.
    #[error(
        "--cluster-network-type {given}: the `default` cluster in {} was created as {stored}, and its \
         type cannot be changed; remove the flag, or use a different --data directory",
        data.display()
    )]
    ClusterTypeFixed {
        /// The type that the flag gives.
        given: ClusterNetwork,
        /// The type that is registered.
        stored: ClusterNetwork,
        /// The data directory.
        data: PathBuf,
    },
}

/// The flag that has a port only, not an address.
pub(crate) const STUN_ALT_PORT: &str = "--stun-alt-port";

/// The part of an address that can't be bound, as its flag takes it.
fn bind_value(flag: &str, addr: SocketAddr) -> String {
    if flag == STUN_ALT_PORT { addr.port().to_string() } else { addr.to_string() }
}

/// Advice for an address that can't be bound.
fn bind_hint(flag: &str, error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => {
            format!("stop the process that is using this port, or choose another port for {flag}")
        }
        ErrorKind::AddrNotAvailable => {
            "the address is not assigned to this machine; behind a 1:1 NAT, listen on the private \
             address and set --external-ip"
                .to_owned()
        }
        ErrorKind::PermissionDenied => {
            "ports below 1024 require the CAP_NET_BIND_SERVICE capability".to_owned()
        }
        _ => "use a free port on an address assigned to this machine".to_owned(),
    }
}

/// Advice for a host of `--public` that is not public.
const fn public_hint(host: &Host) -> &'static str {
    match host {
        Host::Ip(_) => "use this server's public internet address, or omit --public on a private network",
        Host::Dns(_) => {
            "if /etc/hosts or a local DNS server overrides this name, use the public IP address or a \
             different name"
        }
    }
}

impl ConfigError {
    /// True if the same configuration can never work. Other errors depend on the present state of the machine, such as a
    /// port that is still in use, or an address or a file that is not there yet: a later start may succeed.
    #[must_use]
    pub fn is_final(&self) -> bool {
        match self {
            // A port below 1024 needs a capability, which a process never gains.
            Self::Bind { source, .. } => source.kind() == ErrorKind::PermissionDenied,
            Self::File { source, .. } => is_wrong_path(source),
            // Tools that renew certificates replace the two files one after the other.
            Self::Tls { .. } | Self::NoRelayAddress | Self::NoPublicAddress => false,
            Self::NotPublic { host, .. } => matches!(host, Host::Ip(_)),
            Self::Seed { seed, .. } => matches!(seed.host, Host::Ip(_)),
            Self::NodeNetworkType { is_final, .. } | Self::RegisterWhom { is_final } => *is_final,
            _ => true,
        }
    }
}

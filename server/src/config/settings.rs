//! The server's validated runtime configuration.

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU8;
use std::path::PathBuf;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_broker::OriginPattern;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{ClusterNetwork, ClusterSecret, JoinToken, NetworkType, SeedAddr};
use meetpoint_turn::{Cidr, Limits as StunLimits};

use super::{
    AccessLimits, AcmeArgs, ConfigError, ForeignCluster, RelaySettings, Secret, StreamAddrs, TurnsPort,
};

/// A valid configuration.
#[derive(Debug, Clone)]
pub struct ServeConfig {
    /// The most connected nodes of the service. The bounds that follow from it are in the other fields.
    pub max_nodes: usize,
    /// The region of this server, if given.
    pub region: Option<String>,
    /// The control and REST address.
    pub http: SocketAddr,
    /// The listeners for which no flag names an address; they use all addresses of the machine.
    pub listens_by_default: ListensByDefault,
    /// The listener that serves metrics without a token, if any.
    pub metrics: Option<SocketAddr>,
    /// The STUN addresses: per family one primary and at most one alternate, in this order.
    pub stun: Vec<SocketAddr>,
    /// The alternate port on each STUN address.
    pub stun_alt_port: u16,
    /// The number of threads that serve STUN and the relay.
    pub stun_threads: NonZeroU8,
    /// Listeners of STUN and TURN over TCP.
    pub stun_tcp: StreamAddrs,
    /// Listeners of STUN and TURN over TLS.
    pub stun_tls: StreamAddrs,
    /// The public address of this server, or a name that leads to it, if the machine does not have it itself.
    pub external_ip: Option<Host>,
    /// The host of `--public`. The settings that it stands for are in the other fields.
    pub public_host: Option<Host>,
    /// The port of `--public`, or of a seed's invitation.
    pub public_port: Option<u16>,
    /// The additional public port for TURN over TLS, if given.
    pub turns_port: Option<TurnsPort>,
    /// The relay's settings; `None` if this server relays nothing.
    pub relay: Option<RelaySettings>,
    /// Whether `--relay-ip off` is set, as opposed to no value at all.
    pub is_relay_off: bool,
    /// The relay's realm and the secrets of applications.
    pub relay_auth: super::RelayAuth,
    /// The settings of public addresses; `None` if nothing can be published.
    #[cfg(feature = "publish")]
    pub public: Option<crate::addons::PublicSettings>,
    /// Quotas of STUN and the relay.
    pub stun_limits: StunLimits,
    /// Rate limits of HTTP.
    pub access_limits: AccessLimits,
    /// The type of the cluster `default`, if given.
    pub cluster_network_type: Option<ClusterNetwork>,
    /// The seeds given.
    pub seeds: Vec<SeedAddr>,
    /// Whether the cluster `default` admits nodes that can only be relayed, if given.
    pub admit_relayed: Option<bool>,
    /// The private networks that are routed to each other.
    pub private_networks: Vec<Cidr>,
    /// The server at which this one registers itself as a seed, if any.
    pub register_with: Option<RegisterWith>,
    /// The declared network type of this server.
    pub node_network_type: Option<NetworkType>,
    /// The join token given.
    pub join_token: Option<JoinToken>,
    /// Nodes join without a token.
    pub open_join: bool,
    /// The origins from which web pages may join the default cluster, besides the stored ones.
    pub allowed_origins: Vec<OriginPattern>,
    /// Clusters whose home is another server.
    pub foreign_clusters: Vec<ForeignCluster>,
    /// The type that they are served as: DYNAMIC, unless a program that embeds the server knows it.
    pub foreign_network_type: ClusterNetwork,
    /// Treats this server's own seed as public regardless of its address. Nodes only use the relay
    /// in public clusters, so a test server needs this to relay on loopback. No flag sets it.
    #[doc(hidden)]
    pub simulates_public_seed: bool,
    /// Only set by `--dev`, which recreates the cluster `default` with this key at each start.
    #[doc(hidden)]
    pub development_key: Option<SigningKey>,
    /// The admin token given.
    pub admin_token: Option<GivenToken>,
    /// The viewer token given.
    pub viewer_token: Option<GivenToken>,
    /// Certificate and key, if given.
    pub tls: Option<TlsFiles>,
    /// The settings for automatic certificates.
    pub acme: AcmeArgs,
    /// The data directory.
    pub data: PathBuf,
    /// The programs that the server hands out.
    pub programs: ProgramSources,
    /// Longest time to drain before the server stops.
    pub drain_timeout: Duration,
    /// How long entries of the audit log are kept; `None`: forever.
    pub audit_retention: Option<Duration>,
    /// The most bytes of the logs and kept messages of one cluster.
    #[cfg(feature = "logs")]
    pub logs_quota: u64,
    /// The broker's limits.
    pub limits: meetpoint_broker::Limits,
    /// Notifications to the operator.
    #[cfg(feature = "notify")]
    pub notify: crate::addons::NotifySettings,
    /// How often seeds are verified.
    pub seed_timing: SeedTiming,
    /// The settings of replication; `None` if this server is alone.
    pub raft: Option<RaftSettings>,
    /// The secret of the replicated servers, which is rejected for any other purpose.
    pub raft_secret: Option<super::RaftSecret>,
    /// The host and port by which the other servers reach this one, if its address may change.
    pub raft_advertise: Option<String>,
    /// The election timeout of replicated servers, unless it is the default.
    pub election_timeout: Option<Duration>,
}

/// The listeners that use their default addresses. If another program has such a port in IPv6, they use IPv4 alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListensByDefault {
    /// There is no `--http`.
    pub http: bool,
    /// There is no `--stun`.
    pub stun: bool,
}

/// A token of the REST interface that was set by a flag.
#[derive(Debug, Clone)]
pub struct GivenToken {
    /// The token.
    pub secret: Secret,
    /// The file that the token was read from, if the flag names one. A reload reads it again.
    pub file: Option<PathBuf>,
}

/// The server at which this one registers itself as a seed.
#[derive(Debug, Clone)]
pub struct RegisterWith {
    /// The other server's address. The name in it is not used.
    pub home: SeedAddr,
    /// A join token of the other server.
    pub token: JoinToken,
}

/// How often the server verifies that seeds are reachable and hold their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeedTiming {
    /// The time from a seed's registration, or this server's start, to the first attempt. Servers that are started together get time to
    /// come up.
    pub settle: Duration,
    /// The time from one successful verification to the next, varied at random by a tenth.
    pub interval: Duration,
    /// Timeout of one attempt.
    pub timeout: Duration,
    /// Shortest time between two attempts at one host or address, for all clusters and ports together.
    pub per_target: Duration,
}

impl Default for SeedTiming {
    fn default() -> Self {
        Self {
            settle: Duration::from_secs(1),
            interval: Duration::from_secs(5 * 60),
            timeout: Duration::from_secs(5),
            per_target: Duration::from_secs(60),
        }
    }
}

/// The files of certificate and key.
#[derive(Debug, Clone)]
pub struct TlsFiles {
    /// The certificate chain in PEM.
    pub cert: PathBuf,
    /// The private key in PEM.
    pub key: PathBuf,
}

/// The settings of a server that replicates its registry with others by Raft.
#[derive(Debug, Clone)]
pub struct RaftSettings {
    /// The address at which the other servers reach this one.
    pub addr: SocketAddr,
    /// The addresses of the servers to join. If empty, this server is the first one.
    pub join: Vec<String>,
    /// The server does not vote.
    pub edge: bool,
    /// The secret of all servers.
    pub secret: ClusterSecret,
}

/// The places of the programs that a server hands out.
#[derive(Debug, Clone, Default)]
pub struct ProgramSources {
    pub(crate) folder: Option<PathBuf>,
    pub(crate) own: Option<PathBuf>,
    is_off: bool,
}

impl ProgramSources {
    /// A missing folder is no error: a package may add it later.
    pub(super) fn of_flag(folder: Option<PathBuf>) -> Result<Self, ConfigError> {
        let is_off = folder.as_ref().is_some_and(|folder| folder.as_os_str() == "off");
        match folder.filter(|_| !is_off) {
            Some(path) if path.exists() && !path.is_dir() => {
                let source = io::Error::new(
                    io::ErrorKind::NotADirectory,
                    "expected a directory; if this is an archive, extract it first and specify the \
                     resulting directory",
                );
                Err(ConfigError::File { flag: "--binaries", path, source })
            }
            folder => Ok(Self { folder, own: None, is_off }),
        }
    }

    /// Also offers this process's executable for download, unless the flag is `off`. Only `meetpoint` itself
    /// may call this: a program that embeds the server would publish its own executable.
    pub fn add_own(&mut self) {
        // On Linux this name stays valid while a package replaces the file.
        let own = if cfg!(target_os = "linux") {
            Some("/proc/self/exe".into())
        } else {
            std::env::current_exe().ok()
        };
        self.own = own.filter(|_| !self.is_off);
    }
}

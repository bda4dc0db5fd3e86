//! Parses and validates the server configuration from flags, environment variables and the
//! configuration file.
//!
//! Validation reads any files referenced by flags, but does not open sockets or modify the data
//! directory. Settings that depend on the host's network configuration are validated later, in
//! [`crate::net::listen`], [`crate::relay`] and [`crate::seeds`], but still before anything is
//! written to disk.

mod acme;
mod api_tokens;
pub(crate) mod args;
pub(crate) mod data_dir;
mod error;
mod file;
mod hide;
mod layers;
mod limits;
mod public_addr;
pub(crate) mod quotas;
mod raft_secret;
mod relay;
pub(crate) mod secrets;
mod seed;
mod settings;
mod streams;
pub(crate) mod token_history;
mod web_port;

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::num::{NonZeroU8, NonZeroU16, NonZeroU32};

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{AddressClass, ClusterNetwork, SeedAddr, addr};

use crate::util::uplink::public_ip;
pub use acme::AcmeArgs;
pub(crate) use acme::{MAX_ACME_NAMES, public_name};
pub(crate) use api_tokens::read_api_token;
pub use api_tokens::{MAX_ADMIN_TOKEN_LEN, MIN_ADMIN_TOKEN_LEN};
use api_tokens::{admin_token, token_file};
pub use args::{
    AccessArgs, ClusterArgs, ForeignCluster, ListenArgs, PortRange, RaftArgs, Secret, ServeArgs, TlsArgs,
};
pub use error::ConfigError;
pub(crate) use error::STUN_ALT_PORT;
pub use layers::{FORMER_SECRET_FILE, Invocation, LayerError, Layered, Origin, Setting};
pub use limits::{AccessLimits, LimitArgs};
pub use public_addr::PublicAddr;
pub use quotas::QuotaArgs;
pub use raft_secret::RaftSecret;
pub use relay::auth::{RelayAuth, RelayAuthArgs};
use relay::relay_settings;
pub use relay::{DisabledTransports, RelayAddr, RelayArgs, RelaySettings};
pub use seed::SeedArgs;
pub(crate) use settings::ListensByDefault;
pub use settings::{
    GivenToken, ProgramSources, RaftSettings, RegisterWith, SeedTiming, ServeConfig, TlsFiles,
};
pub use streams::{StreamAddr, StreamAddrs};
pub(crate) use web_port::HTTPS_PORT;
pub use web_port::TurnsPort;

/// The shortest secret of several servers. A shorter one can be guessed.
const MIN_SECRET_CHARS: usize = 16;
/// The introduced pairs that the relay remembers for each node of `--max-nodes`.
const PAIRS_PER_NODE: usize = 3;
/// RFC 5780 has a primary and an alternate address.
const MAX_STUN_PER_FAMILY: usize = 2;
/// Every node receives the list of its cluster's seeds, so it stays short.
pub(crate) const MAX_SEEDS: usize = 64;
/// The default of `--http`: all addresses of both families.
pub(crate) const DEFAULT_HTTP: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 8080);
/// The default of `--stun`: all addresses of both families, at the port of RFC 8489, section 8.
const DEFAULT_STUN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 3478);
/// Each thread has its own buffers and sockets, and no machine seen so far keeps more cores busy with packets.
const MAX_STUN_THREADS: NonZeroU8 = NonZeroU8::new(64).unwrap();

impl ServeArgs {
    /// Validates the configuration. Reads the files that flags name; touches no socket and no data directory.
    ///
    /// # Errors
    /// [`ConfigError`] names the flag, the value and what is allowed.
    pub fn validate(self) -> Result<ServeConfig, ConfigError> {
        let config = self.into_config()?;
        config.check_acme()?;
        Ok(config)
    }

    fn into_config(mut self) -> Result<ServeConfig, ConfigError> {
        let public_host = self.expand_public(public_ip)?;
        let default_http = SocketAddr::new(DEFAULT_HTTP.ip(), self.default_http_port());
        let ListenArgs { http, metrics, stun, stun_alt_port, stun_threads, stun_tcp, stun_tls, external_ip } =
            self.listen;
        let listens_by_default = ListensByDefault { http: http.is_none(), stun: stun.is_empty() };
        let http = http.unwrap_or(default_http);
        let stun = if stun.is_empty() { vec![DEFAULT_STUN] } else { stun };
        check_hosts(http, &stun, external_ip.as_ref())?;
        let stun = stun_pairs(stun, stun_alt_port)?;
        let (stun_tcp, stun_tls) = (StreamAddrs::tcp(&stun_tcp, &stun)?, StreamAddrs::tls(&stun_tls, &stun)?);
        let relay = relay_settings(self.relay.clone())?;
        check_seeds(&self.cluster.seeds)?;

        let admin_token = admin_token(self.access.admin_token, self.access.admin_token_file)?;
        let viewer_token = token_file("--viewer-token-file", self.access.viewer_token_file)?;
        let api_tokens = [admin_token.as_ref(), viewer_token.as_ref()];
        let raft_secret = RaftSecret::of(&self.raft, self.access.join_token.as_ref(), api_tokens)?;

        let join_token = self.access.join_token.map(|secret| secret.reveal().parse()).transpose()?;
        let max_nodes = self.limits.max_nodes;
        Ok(ServeConfig {
            max_nodes,
            region: self.region,
            http,
            listens_by_default,
            metrics,
            stun,
            stun_alt_port,
            stun_threads: stun_threads.unwrap_or_else(one_for_each_core),
            stun_tcp,
            stun_tls,
            external_ip,
            public_host,
            public_port: self.public_addr.and_then(|public| public.port).map(NonZeroU16::get),
            turns_port: self.tls.turns_port,
            relay,
            is_relay_off: self.relay.relay_ips == [RelayAddr::Off],
            relay_auth: self.relay.auth.validate(raft_secret.as_ref())?,
            #[cfg(feature = "publish")]
            public: self.public.settings(),
            stun_limits: stun_limits(&self.quotas, max_nodes),
            access_limits: self.limits.validate()?,
            cluster_network_type: self.cluster.cluster_network_type,
            seeds: self.cluster.seeds,
            private_networks: self.cluster.private_networks,
            admit_relayed: self.cluster.admit_relayed,
            register_with: register_with(self.cluster.register_with, self.cluster.seed_token)?,
            node_network_type: self.cluster.node_network_type,
            join_token,
            open_join: self.access.open_join,
            allowed_origins: self.access.allowed_origins.clone(),
            foreign_clusters: self.access.foreign_clusters,
            foreign_network_type: ClusterNetwork::Dynamic,
            simulates_public_seed: false,
            development_key: None,
            admin_token,
            viewer_token,
            tls: self.tls.tls_cert.zip(self.tls.tls_key).map(|(cert, key)| TlsFiles { cert, key }),
            acme: self.acme,
            data: data_dir::locate(&self.data),
            programs: ProgramSources::of_flag(self.programs)?,
            drain_timeout: self.drain_timeout,
            audit_retention: self.audit_retention,
            #[cfg(feature = "logs")]
            logs_quota: self.logs_quota,
            limits: meetpoint_broker::Limits {
                members_per_source: self.access.nodes_per_source.get() as usize,
                ..meetpoint_broker::Limits::for_nodes(max_nodes)
            },
            #[cfg(feature = "notify")]
            notify: self.notify.validate()?,
            seed_timing: SeedTiming::default(),
            raft_advertise: self.raft.raft_advertise.clone(),
            election_timeout: self.raft.election_timeout,
            raft: raft_settings(self.raft, raft_secret.as_ref())?,
            raft_secret,
        })
    }
}

fn stun_limits(quotas: &QuotaArgs, max_nodes: usize) -> meetpoint_turn::Limits {
    let mut limits = quotas.limits();
    limits.relay.introductions = limits.relay.introductions.max(PAIRS_PER_NODE * max_nodes);
    limits
}

fn raft_settings(args: RaftArgs, secret: Option<&RaftSecret>) -> Result<Option<RaftSettings>, ConfigError> {
    let Some((addr, secret)) = args.raft_addr.zip(secret) else { return Ok(None) };
    if addr.ip().is_unspecified() {
        return Err(ConfigError::RaftAddr(addr));
    }
    Ok(Some(RaftSettings { addr, join: args.join, edge: args.edge, secret: secret.derive() }))
}

/// Parses a count.
pub(crate) fn count(text: &str) -> Result<NonZeroU32, String> {
    text.parse().map_err(|_| format!("expected a whole number from 1 to {}", u32::MAX))
}

/// Parses a count that fits 16 bits.
fn small_count(text: &str) -> Result<NonZeroU16, String> {
    text.parse().map_err(|_| format!("expected a whole number from 1 to {}", u16::MAX))
}

fn register_with(home: Option<SeedAddr>, token: Option<Secret>) -> Result<Option<RegisterWith>, ConfigError> {
    let (Some(home), Some(token)) = (home, token) else { return Ok(None) };
    let token = token.reveal().parse().map_err(ConfigError::SeedToken)?;
    Ok(Some(RegisterWith { home, token }))
}

fn check_hosts(http: SocketAddr, stun: &[SocketAddr], external: Option<&Host>) -> Result<(), ConfigError> {
    let is_group = |ip: &IpAddr| ip.is_multicast() || *ip == IpAddr::from([255; 4]);
    let listed = stun.iter().map(|addr| ("--stun", addr.ip()));
    let all = std::iter::once(("--http", http.ip())).chain(listed);
    let external = external.and_then(|host| match host {
        Host::Ip(ip) => Some(("--external-ip", *ip)),
        Host::Dns(_) => None,
    });
    let no_host = |&(flag, ip): &(&str, IpAddr)| {
        is_group(&ip) || (flag == "--external-ip" && addr::classify(ip) == AddressClass::Special)
    };
    match all.chain(external).find(no_host) {
        Some((flag, addr)) => Err(ConfigError::NotAHost { flag, addr }),
        None => Ok(()),
    }
}

/// Sorts the addresses by family, keeps the primary before the alternate, and checks that both have concrete,
/// different addresses and the same port.
fn stun_pairs(stun: Vec<SocketAddr>, alt_port: u16) -> Result<Vec<SocketAddr>, ConfigError> {
    let (v4, v6): (Vec<_>, Vec<_>) = stun.into_iter().partition(SocketAddr::is_ipv4);
    for family in [&v4, &v6] {
        if let Some(&addr) = family.get(MAX_STUN_PER_FAMILY) {
            return Err(ConfigError::TooManyStun { addr });
        }
        if let [primary, alternate] = family[..] {
            let concrete = !primary.ip().is_unspecified() && !alternate.ip().is_unspecified();
            if !concrete || primary.ip() == alternate.ip() || primary.port() != alternate.port() {
                return Err(ConfigError::StunPair { addr: alternate });
            }
        }
        if let Some(&addr) = family.iter().find(|addr| alt_port != 0 && addr.port() == alt_port) {
            return Err(ConfigError::StunAltPort { port: alt_port, addr });
        }
    }
    Ok([v4, v6].concat())
}

fn one_for_each_core() -> NonZeroU8 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let count = cores.try_into().unwrap_or(u8::MAX);
    NonZeroU8::new(count).map_or(NonZeroU8::MIN, |count| count.min(MAX_STUN_THREADS))
}

fn check_seeds(seeds: &[SeedAddr]) -> Result<(), ConfigError> {
    if seeds.len() > MAX_SEEDS {
        return Err(ConfigError::TooManySeeds { count: seeds.len() });
    }
    for (index, seed) in seeds.iter().enumerate() {
        let same = |other: &SeedAddr| {
            is_same_name(other.name.as_str(), seed.name.as_str())
                || (other.host == seed.host && other.port == seed.port)
        };
        if seeds[..index].iter().any(same) {
            return Err(ConfigError::DuplicateSeed { seed: Box::new(seed.clone()) });
        }
    }
    Ok(())
}

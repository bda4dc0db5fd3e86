//! Validates the configured seeds at startup and manages all seeds at runtime. A seed is an address
//! that nodes use to reach a cluster's server.
//!
//! At startup, [`resolve`] looks up the seeds given with `--seed`. [`validate`] then determines the
//! cluster's effective network type and which seed points to this server.
//!
//! The submodules do the work at runtime:
//!
//! - [`verifier`] periodically verifies each seed using [`probe`], rate limited by
//!   [`probe_cooldown`].
//! - [`seed_identity`] proves this server's identity to other servers.
//! - [`registrar`] registers this server as a seed of another server's cluster.
//! - [`revocation_push`] sends revocations to the seeds.
//! - [`linker`] opens links (persistent connections) to remote seeds, and [`link`] serves each
//!   link.
//! - [`sites`] collects the addresses that are advertised to nodes.
//! - [`relays`] decides which relays accept new clients.
//! - [`relay_tunnel`] forwards TURN streams to seeds.

mod arrival;
mod http_client;
mod link;
pub(crate) mod link_table;
pub(crate) mod linker;
mod probe;
mod probe_cooldown;
pub(crate) mod registrar;
pub(crate) mod relay_tunnel;
pub(crate) mod relays;
pub(crate) mod revocation_push;
pub(crate) mod seed_identity;
pub(crate) mod sites;
pub(crate) mod verifier;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use meetpoint_proto::rules::{self, SeedFacts};
use meetpoint_proto::seed::Host;
use meetpoint_proto::{
    AddressClass, ClusterNetwork, Code, EffectiveNetwork, NetworkType, SeedAddr, SeedName,
};

use crate::config::{ConfigError, ServeConfig};
use crate::net::listen::listening_ips;
use crate::types::seed_host::{Judged, class, describe, lookup};

/// The name of the loopback seed that is created when no `--seed` is given.
const DEFAULT_SEED: &str = "default";

/// A seed together with the IP addresses that its host resolves to.
#[derive(Debug, Clone)]
pub(crate) struct Resolved {
    pub(crate) seed: SeedAddr,
    /// Empty if the name did not resolve.
    pub(crate) ips: Vec<IpAddr>,
}

impl Resolved {
    fn addrs(&self) -> Vec<SocketAddr> {
        self.ips.iter().map(|ip| SocketAddr::new(*ip, self.seed.port)).collect()
    }
}

/// The addresses used to determine which seed points to this server.
pub(crate) struct LocalAddrs<'a> {
    /// The address of the HTTP listener.
    pub(crate) http: SocketAddr,
    pub(crate) external_ip: Option<IpAddr>,
    /// The addresses of this machine's network interfaces.
    pub(crate) machine: &'a [IpAddr],
}

/// The result of validating the configured seeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) effective: EffectiveNetwork,
    pub(crate) seeds: Vec<Judged>,
    /// The seed that points to this server, if any.
    pub(crate) own: Option<SeedName>,
    /// Whether this server's own seed points to a reverse proxy.
    pub(crate) is_proxied: bool,
    /// The addresses of this server's own seed.
    pub(crate) own_addrs: Vec<SocketAddr>,
    /// The seeds whose host names did not resolve.
    pub(crate) unresolved: Vec<SeedAddr>,
}

/// Resolves the configured seeds concurrently. Returns the default seed if none are configured.
pub(crate) async fn resolve(config: &ServeConfig, http_port: u16) -> Vec<Resolved> {
    if config.seeds.is_empty() {
        return default_seed(http_port).into_iter().collect();
    }

    let lookups = config.seeds.iter().map(|seed| async move {
        let ips = lookup(seed).await;
        Resolved { seed: seed.clone(), ips }
    });
    futures_util::future::join_all(lookups).await
}

fn default_seed(port: u16) -> Option<Resolved> {
    let ip = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let name = DEFAULT_SEED.parse().ok()?;
    Some(Resolved { seed: SeedAddr { name, host: Host::Ip(ip), port }, ips: vec![ip] })
}

/// Validates the seeds against the cluster's network type, and identifies this server's own seed.
///
/// # Errors
///
/// Returns a [`ConfigError`] that identifies the offending seed or flag if the configuration
/// contradicts the cluster's network type or the actual addresses.
pub(crate) fn validate(
    kind: ClusterNetwork,
    config: &ServeConfig,
    seeds: &[Resolved],
    local: &LocalAddrs<'_>,
) -> Result<Verdict, ConfigError> {
    if config.seeds.is_empty() && kind == ClusterNetwork::Public {
        let reason = "no --seed was given".to_owned();
        return Err(ConfigError::Cluster { kind, code: Code::NoSeedInPublicCluster, reason });
    }

    let own_by_address = find_own_seed(seeds, local);
    // A load balancer's address does not belong to this machine, so it never matches a local
    // address. If there is only one seed and a trusted proxy is configured, assume that the seed is
    // this server.
    let proxied = match seeds {
        [only] if !config.access_limits.trusted_proxies.is_empty() => Some(only),
        _ => None,
    };
    let own = own_by_address.or(proxied);
    check_declaration(config.node_network_type, own, local)?;

    let mut judged = Vec::with_capacity(seeds.len());
    for resolved in seeds {
        let is_own = own.is_some_and(|own| own.seed == resolved.seed);
        let declared = if is_own { config.node_network_type } else { None };
        let mut facts =
            rules::seed_check(declared, class(&resolved.ips)).map_err(|code| seed_error(resolved, code))?;
        facts.public |= is_own && config.simulates_public_seed;
        judged.push((resolved, facts, declared));
    }

    let facts: Vec<SeedFacts> = judged.iter().map(|(_, facts, _)| *facts).collect();
    let effective = rules::effective(kind, &facts).map_err(|code| {
        // In a private cluster, blame the first public seed. Otherwise, blame the first private
        // seed.
        let offending = judged.iter().find(|(_, facts, _)| facts.public == (kind == ClusterNetwork::Private));
        match offending {
            Some((resolved, ..)) => seed_error(resolved, code),
            None => ConfigError::Cluster { kind, code, reason: "check the configured seeds".to_owned() },
        }
    })?;

    Ok(Verdict {
        effective,
        own: own.map(|own| own.seed.name.clone()),
        is_proxied: own_by_address.is_none() && own.is_some(),
        own_addrs: own.map(Resolved::addrs).unwrap_or_default(),
        unresolved: seeds
            .iter()
            .filter(|resolved| resolved.ips.is_empty())
            .map(|resolved| resolved.seed.clone())
            .collect(),
        seeds: judged
            .into_iter()
            .map(|(resolved, facts, declared)| Judged {
                seed: resolved.seed.clone(),
                is_public: facts.public,
                declared,
            })
            .collect(),
    })
}

/// Checks `--node-network-type` against the addresses of this server's own seed, or against the
/// machine's addresses if the server is not a seed.
fn check_declaration(
    declared: Option<NetworkType>,
    own: Option<&Resolved>,
    local: &LocalAddrs<'_>,
) -> Result<(), ConfigError> {
    let Some(declared) = declared else { return Ok(()) };

    if let Some(own) = own {
        if let Err(code) = rules::seed_check(Some(declared), class(&own.ips)) {
            let reason = format!("this server is seed {}, and {}", own.seed, describe(&own.ips));
            return Err(ConfigError::NodeNetworkType { declared, code, reason, is_final: true });
        }
        return Ok(());
    }

    // This server is not a seed, so accept PUBLIC as long as the machine has a non-loopback
    // address.
    if declared == NetworkType::Public && class(local.machine) == AddressClass::Loopback {
        let code = Code::DeclaredPublicButPrivate;
        let reason = "this server is not one of the seeds and has only loopback addresses".to_owned();
        return Err(ConfigError::NodeNetworkType { declared, code, reason, is_final: false });
    }

    Ok(())
}

fn seed_error(resolved: &Resolved, code: Code) -> ConfigError {
    ConfigError::Seed { seed: Box::new(resolved.seed.clone()), code, reason: describe(&resolved.ips) }
}

/// Finds the seed that points to this server's listener or to its external IP address.
fn find_own_seed<'a>(seeds: &'a [Resolved], local: &LocalAddrs<'_>) -> Option<&'a Resolved> {
    let listening = listening_ips(local.http, local.machine);
    let matches_port = |resolved: &Resolved| resolved.seed.port == local.http.port();
    let matches_listener = |resolved: &Resolved| resolved.ips.iter().any(|ip| listening.contains(ip));
    let matches_external =
        |resolved: &Resolved| local.external_ip.is_some_and(|ip| resolved.ips.contains(&ip));

    // As a last resort, ignore the port, because a router may forward a different external port to
    // this server.
    seeds
        .iter()
        .find(|seed| matches_port(seed) && matches_listener(seed))
        .or_else(|| seeds.iter().find(|seed| matches_port(seed) && matches_external(seed)))
        .or_else(|| seeds.iter().find(|seed| matches_external(seed)))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::config::ServeArgs;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        serve: ServeArgs,
    }

    /// Validates `flags` for a server that listens on port 8080 and has the addresses 127.0.0.1,
    /// 10.0.0.5 and 20.0.0.1.
    fn check(flags: &str, expect: Result<(EffectiveNetwork, Option<&str>), &str>) {
        let cli = Cli::try_parse_from(std::iter::once("serve").chain(flags.split_whitespace())).unwrap();
        let config = cli.serve.validate().unwrap();
        let seeds: Vec<Resolved> = if config.seeds.is_empty() {
            default_seed(8080).into_iter().collect()
        } else {
            config.seeds.iter().map(as_resolved).collect()
        };

        let machine = ["127.0.0.1", "10.0.0.5", "20.0.0.1"].map(|ip| ip.parse().unwrap());
        let external = match config.external_ip {
            Some(Host::Ip(ip)) => Some(ip),
            _ => None,
        };
        let local =
            LocalAddrs { http: "0.0.0.0:8080".parse().unwrap(), external_ip: external, machine: &machine };
        let kind = config.cluster_network_type.unwrap_or(ClusterNetwork::Dynamic);

        match (validate(kind, &config, &seeds, &local), expect) {
            (Ok(verdict), Ok((effective, own))) => {
                assert_eq!(verdict.effective, effective, "{flags}");
                assert_eq!(verdict.own.as_ref().map(SeedName::as_str), own, "{flags}");
            }
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{flags}: {error}"),
            (found, expect) => panic!("{flags}: {found:?}, expected {expect:?}"),
        }
    }

    fn as_resolved(seed: &SeedAddr) -> Resolved {
        let ips = match &seed.host {
            Host::Ip(ip) => vec![*ip],
            Host::Dns(_) => vec![],
        };
        Resolved { seed: seed.clone(), ips }
    }

    #[test]
    fn flags_determine_effective_type_and_own_seed() {
        use EffectiveNetwork::{Private, Public};
        check("", Ok((Private, Some("default"))));
        check("--cluster-network-type PRIVATE", Ok((Private, Some("default"))));
        check("--cluster-network-type PUBLIC", Err("no_seed_in_public_cluster"));
        check("--seed a@20.0.0.1:8080", Ok((Public, Some("a"))));
        check("--seed a@20.0.0.1:8081", Ok((Public, None)));
        check("--seed a@10.0.0.5:8080", Ok((Private, Some("a"))));
        check("--seed a@10.0.0.5:8080,b@20.0.0.7:80", Ok((Public, Some("a"))));
        check("--seed a@20.0.0.9:443 --external-ip 20.0.0.9", Ok((Public, Some("a"))));
        check("--seed a@20.0.0.9:443,b@20.0.0.9:8080 --external-ip 20.0.0.9", Ok((Public, Some("b"))));
        check("--seed a@20.0.0.9:443", Ok((Public, None)));
        check("--seed a@20.0.0.9:443 --trusted-proxy 10.0.0.0/8", Ok((Public, Some("a"))));
        check("--seed a@20.0.0.9:443,b@20.0.0.10:443 --trusted-proxy 10.0.0.0/8", Ok((Public, None)));
        check("--seed a@nowhere.invalid:443", Ok((Private, None)));
        check("--cluster-network-type PUBLIC --seed a@20.0.0.1:8080", Ok((Public, Some("a"))));
        check(
            "--cluster-network-type PUBLIC --seed a@20.0.0.1:8080,b@10.0.0.5:80",
            Err("--seed b@10.0.0.5:80: bad_seed_in_public_cluster (10.0.0.5 is a private address)"),
        );
        check("--cluster-network-type PUBLIC --seed a@nowhere.invalid:443", Err("does not resolve"));
        check(
            "--cluster-network-type PRIVATE --seed a@10.0.0.5:8080,b@20.0.0.1:8080",
            Err("--seed b@20.0.0.1:8080: public_seed_in_private_cluster"),
        );
        check("--node-network-type PUBLIC", Err("--node-network-type PUBLIC: declared_public_but_private"));
        check("--node-network-type PUBLIC --seed a@10.0.0.5:8080", Err("declared_public_but_private"));
        check("--node-network-type PUBLIC --seed a@20.0.0.1:8080", Ok((Public, Some("a"))));
        check("--node-network-type PRIVATE --seed a@20.0.0.1:8080", Err("declared_private_but_public"));
        check("--node-network-type PRIVATE", Ok((Private, Some("default"))));
    }
}

//! The steps of server startup.
//!
//! These steps determine the cluster's network type, register the cluster and its seeds, and build
//! the settings for each component.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, JoinToken, SeedAddr};
use meetpoint_relay::machine_ips;
use serde_json::json;
use tokio_util::task::TaskTracker;
use tracing::info;

use super::StartError;
use super::sockets::Sockets;
use crate::config::data_dir::{DataDir, check_files, files, is_unfinished};
use crate::config::secrets;
use crate::config::token_history::{self, TokenHistory};
use crate::config::{ConfigError, RegisterWith, Secret, ServeConfig};
use crate::http::state::Keys;
use crate::http::state::raft_group::RaftGroup;
use crate::net::addresses::check_public_host;
use crate::net::identity::Identity;
use crate::seeds::registrar::Registrar;
use crate::seeds::seed_identity::SeedIdentity;
use crate::seeds::{self, LocalAddrs, Verdict};
use crate::service::api_tokens::ApiTokens;
use crate::service::broker_channel::BrokerHandle;
use crate::service::{
    self, Action, Actor, ConfiguredSeeds, DEFAULT_CLUSTER, Established, Service, ServiceContext,
    ServiceError, StartToken,
};
use crate::service::{relay_keys, restore};
use crate::store::{self, Store};
use crate::util::clock::UnixMs;
use crate::util::random;

/// The advice for a damaged registry.
pub(super) const DAMAGE_ADVICE: &str = "restore a backup with `meetpoint restore --force FILE` (use `meetpoint \
     backup` to back up a running server safely)";

/// The network type of the cluster `default`, and the rules' verdict on the seeds of the flags.
pub(super) struct NetworkDecision {
    pub(super) kind: ClusterNetwork,
    pub(super) verdict: Verdict,
}

impl NetworkDecision {
    fn configured_seeds(&self, config: &ServeConfig) -> ConfiguredSeeds {
        match &self.verdict.seeds[..] {
            [loopback] if config.seeds.is_empty() => ConfiguredSeeds::Absent {
                loopback: loopback.clone(),
                needs_relay: if config.relay.is_some() || config.is_relay_off {
                    Some(false)
                } else {
                    config.admit_relayed
                },
            },
            listed => ConfiguredSeeds::Listed(listed.to_vec()),
        }
    }
}

/// The given seed that is this server.
pub(super) fn own_seed<'a>(config: &'a ServeConfig, verdict: &Verdict) -> Option<&'a SeedAddr> {
    config.seeds.iter().find(|seed| Some(&seed.name) == verdict.own.as_ref())
}

/// Checks that the data directory is intact, and does not belong to one of several servers.
pub(super) async fn check_data(data: &Path) -> Result<(), StartError> {
    check_standalone(data)?;
    prepare_files(data)?;
    Ok(store::check_at_start(&data.join(files::REGISTRY), DAMAGE_ADVICE).await?)
}

/// Checks that the data directory does not belong to a replicated server.
pub(super) fn check_standalone(data: &Path) -> Result<(), ConfigError> {
    if data.join(files::RAFT_FOLDER).exists() {
        return Err(ConfigError::OneOfSeveral(data.into()));
    }
    Ok(())
}

/// Checks that the files are accessible, and completes an interrupted restore. This must precede
/// the check of the registry, because the restore may replace a damaged one.
pub(crate) fn prepare_files(data: &Path) -> Result<(), StartError> {
    check_files(data)?;
    Ok(restore::finish_unfinished(data)?)
}

/// Decides the cluster's type, and derives its effective type from the seeds. The type in an existing
/// registry takes precedence, and a conflicting flag is an error.
pub(super) async fn decide(
    config: &ServeConfig,
    http: SocketAddr,
    external_ip: Option<IpAddr>,
) -> Result<NetworkDecision, StartError> {
    let stored = stored_kind(config).await?;
    // A new registry beside the old tokens would accept those that had been revoked. A replicated
    // server gets its registry from the others.
    let has_run = config.data.join(files::LAST_START).exists();
    if stored.is_none() && has_run && config.raft.is_none() && !is_unfinished(&config.data) {
        return Err(ConfigError::RegistryLost(config.data.clone()).into());
    }

    let kind = match (config.cluster_network_type, stored) {
        (Some(given), Some(stored)) if given != stored => {
            let data = config.data.clone();
            return Err(ConfigError::ClusterTypeFixed { given, stored, data }.into());
        }
        (given, stored) => stored.or(given).unwrap_or(ClusterNetwork::Dynamic),
    };
    check_public_host(config).await?;
    let seeds = seeds::resolve(config, http.port()).await;
    let machine = machine_ips();
    let local = LocalAddrs { http, external_ip, machine: &machine };
    let verdict = seeds::validate(kind, config, &seeds, &local)?;
    if config.register_with.is_some() && (config.seeds.is_empty() || verdict.own.is_none()) {
        return Err(ConfigError::RegisterWhom { is_final: config.seeds.is_empty() }.into());
    }
    Ok(NetworkDecision { kind, verdict })
}

/// The task that registers this server as a seed of another one, if the flags ask for it.
pub(super) fn registrar(
    config: &ServeConfig,
    verdict: &Verdict,
    seed_identity: &Arc<SeedIdentity>,
) -> Option<Registrar> {
    let RegisterWith { home, token } = config.register_with.clone()?;
    let seed = own_seed(config, verdict)?.clone();
    Some(Registrar {
        home,
        seed,
        declared: config.node_network_type,
        token,
        seed_identity: Arc::clone(seed_identity),
    })
}

/// This server as a seed.
pub(super) fn seed_identity(
    config: &ServeConfig,
    sockets: &Sockets,
    verdict: &Verdict,
    data: &DataDir,
) -> Result<SeedIdentity, StartError> {
    Ok(SeedIdentity {
        key: secrets::seed_key(data)?,
        http: sockets.http_addr,
        addresses: sockets.addresses.clone(),
        own_addrs: verdict.own_addrs.clone(),
        proxied: own_seed(config, verdict).filter(|_| verdict.is_proxied).cloned(),
    })
}

async fn stored_kind(config: &ServeConfig) -> Result<Option<ClusterNetwork>, StartError> {
    let path = config.data.join(files::REGISTRY);
    if !path.exists() {
        return Ok(None);
    }
    let kind = store::peek_kind(&path, DEFAULT_CLUSTER).await?;
    let parse = |text: String| {
        text.parse().map_err(|_| StartError::Establish(format!("unknown cluster type {text:?}")))
    };
    kind.map(parse).transpose()
}

/// Registers the cluster `default` and the seeds of the flags.
pub(super) async fn establish(
    config: &ServeConfig,
    store: &Store,
    now: UnixMs,
    decision: &NetworkDecision,
) -> Result<Established, StartError> {
    let kind = decision.kind;
    let name = DEFAULT_CLUSTER.parse().map_err(|_| ServiceError::UnknownCluster)?;
    let seeds = decision.configured_seeds(config);
    let key = match &config.development_key {
        Some(key) => key.to_bytes(),
        None => random::bytes()?,
    };

    let established = service::establish_cluster(store, now, name, kind, key, seeds.clone()).await;
    service::establish_others(store, now, &seeds).await?;
    established.map_err(|error| match error {
        ServiceError::ClusterRule(code) => {
            let reason = "this check includes seeds added through the API".to_owned();
            ConfigError::Cluster { kind, code, reason }.into()
        }
        error => StartError::from(error),
    })
}

/// The settings and the parts of the server that the service needs.
pub(super) fn service_context(
    config: &ServeConfig,
    decision: &NetworkDecision,
    sockets: &Sockets,
    data: &Arc<DataDir>,
    broker: &BrokerHandle,
    raft_group: &RaftGroup,
) -> ServiceContext {
    ServiceContext {
        data: Arc::clone(data),
        broker: broker.clone(),
        stun: sockets.listen_addrs.stun_servers(sockets.external()),
        open_join: config.open_join,
        configured_origins: config.allowed_origins.clone(),
        configured_seeds: decision.configured_seeds(config),
        foreign_kind: config.foreign_network_type,
        relay_users: relay_keys::no_users(config),
        credential_grace: config.stun_limits.relay.credential_grace,
        is_leaderless: raft_group.leaderless_since.is_some(),
    }
}

/// Opens the service, and applies the flags for foreign clusters and `--admit-relayed`.
pub(super) async fn open_service(
    config: &ServeConfig,
    store: &Store,
    context: ServiceContext,
    tasks: &TaskTracker,
) -> Result<Arc<Service>, StartError> {
    let now = UnixMs::now();
    let given = config.foreign_clusters.iter().map(|given| (given.name.clone(), given.public_key));
    service::establish_foreign(store, now, given.collect()).await?;
    let service = Service::open(store.clone(), now, context, tasks).await?;
    if let Some(admit_relayed) = config.admit_relayed {
        service.limit_cluster(now, &Actor::SERVER, DEFAULT_CLUSTER, Some(admit_relayed), None).await?;
    } else if service.cluster(DEFAULT_CLUSTER).is_ok_and(|cluster| cluster.limits.admit_relayed) {
        info!(
            "nodes without UDP connectivity are allowed to join (enabled in a previous run); use \
             --admit-relayed=false to turn this off"
        );
    }
    Ok(Arc::new(service))
}

/// Writes this run's first entry to the audit log, with the flags that decide which nodes are admitted.
pub(super) async fn note_start(
    store: &Store,
    now: UnixMs,
    config: &ServeConfig,
    decision: &NetworkDecision,
    effective: EffectiveNetwork,
) -> Result<(), ServiceError> {
    let seeds: Vec<String> = decision.verdict.seeds.iter().map(|judged| judged.seed.to_string()).collect();
    let detail = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "type": decision.kind.as_str(),
        "effective": effective.as_str(),
        "seeds": seeds,
        "open_join": config.open_join,
    });
    service::note(store, now, Actor::SERVER, Action::ServerStart, DEFAULT_CLUSTER.to_owned(), detail).await
}

/// Registers the server's keys and tokens, and revokes those that they replace. Also returns the
/// join token unless it is revoked, and the admin token if it was generated now.
pub(super) async fn establish_keys(
    config: &ServeConfig,
    data: &Arc<DataDir>,
    identity: Arc<Identity>,
    seed_identity: SeedIdentity,
    service: &Service,
    history: Option<Arc<TokenHistory>>,
    now: UnixMs,
) -> Result<(Keys, Option<JoinToken>, Option<Secret>), StartError> {
    service.delegate(&identity, seed_identity.public_key()).await?;
    let join_token = usable_join_token(config, data, &identity, service, history.as_deref(), now).await?;
    let (api_tokens, admin_token) = ApiTokens::establish(config, data, service, history, now).await?;

    let keys = Keys {
        identity,
        seed_identity: Arc::new(seed_identity),
        api_tokens: Arc::new(api_tokens),
        raft_secret: config.raft_secret.clone(),
    };
    Ok((keys, join_token, admin_token))
}

/// Reads or creates the server's own join token, and registers it. `None` if it is revoked.
async fn usable_join_token(
    config: &ServeConfig,
    data: &DataDir,
    identity: &Identity,
    service: &Service,
    history: Option<&TokenHistory>,
    now: UnixMs,
) -> Result<Option<JoinToken>, StartError> {
    let token = secrets::join_token(config, data, identity.fingerprint())?;

    let start = match history {
        _ if config.join_token.is_none() => StartToken::Stored,
        None => StartToken::Configured,
        Some(history) => {
            let former = history.add(token_history::JOIN, &token.id().to_string());
            StartToken::ConfiguredOnReplica {
                former: former.iter().filter_map(|id| id.parse().ok()).collect(),
                stored: secrets::stored_join_token_id(data),
            }
        }
    };

    let is_valid = service.register_start_token(now, &token, start).await?;
    Ok(is_valid.then_some(token))
}

//! Manages the clusters hosted by this server, which holds their private keys.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ed25519_dalek::SigningKey;
use meetpoint_broker::OriginPattern;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::secret::channel;
use meetpoint_proto::seed::Host;
use meetpoint_proto::vouch::LinkKey;
use meetpoint_proto::{
    ClusterName, ClusterNetwork, EffectiveNetwork, PublicKey, SeedName, SeedOrigin, Signature,
};
use serde_json::json;
use tracing::{error, warn};

use super::audit::{Action, Actor, record};
use super::seeds::{ConfiguredSeeds, apply, effective};
use super::{DEFAULT_CLUSTER, Service, ServiceError};
use crate::store::clusters::{self, ClusterId, ClusterLimits, ClusterRow};
use crate::store::seeds::SeedRow;
use crate::store::{Store, StoreError, Tx, nodes};
use crate::util::clock::UnixMs;
use crate::util::random;

/// Clusters that one server is the home of. Each takes room in every table of the broker.
const MAX_CLUSTERS: usize = 256;
/// The first data format that stores allowed origins.
const ORIGINS_SCHEMA: i64 = 24;

/// A served cluster, as it is at one moment.
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) name: ClusterName,
    pub(crate) kind: ClusterNetwork,
    /// The effective network type, which follows from type and seeds.
    pub(crate) effective: EffectiveNetwork,
    pub(crate) created_ms: i64,
    pub(crate) open_join: bool,
    /// The allowed origins that are stored in the registry.
    pub(crate) allowed_origins: Vec<OriginPattern>,
    /// The additional origins from `--allow-origin`.
    pub(crate) configured_origins: Vec<OriginPattern>,
    pub(crate) limits: ClusterLimits,
    /// Ordered by name.
    pub(crate) seeds: Vec<SeedRow>,
    pub(super) key: SigningKey,
}

/// The served clusters, by name.
pub(crate) type Clusters = Arc<BTreeMap<ClusterName, Arc<Cluster>>>;

/// The result of registering a cluster at the server's start.
pub(crate) struct Established {
    /// The effective network type by all seeds, including those added over REST and in earlier runs.
    pub(crate) effective: EffectiveNetwork,
    /// Given seeds that the operator had deleted over REST.
    pub(crate) returned: Vec<SeedName>,
    /// A kept seed has taken over from the relay of an earlier start.
    pub(crate) has_lost_relay: bool,
}

impl Cluster {
    /// Returns whether the operator has enabled the relay for this cluster's nodes with a seed.
    pub(crate) fn enables_relay(&self) -> bool {
        self.seeds.iter().any(SeedRow::enables_relay)
    }

    /// A registered cluster as it is served now.
    pub(super) fn new(
        row: ClusterRow,
        seeds: Vec<SeedRow>,
        open_join: bool,
        configured_origins: Vec<OriginPattern>,
    ) -> Self {
        // No change that violates the rules is committed, so this fails only with a damaged registry.
        let effective = effective(row.kind, &seeds).unwrap_or_else(|code| {
            error!(
                cluster = %row.name,
                %code,
                "registered seeds are incompatible with the cluster's network type"
            );
            match row.kind {
                ClusterNetwork::Public => EffectiveNetwork::Public,
                ClusterNetwork::Private | ClusterNetwork::Dynamic => EffectiveNetwork::Private,
            }
        });
        Self {
            id: row.id,
            name: row.name,
            kind: row.kind,
            effective,
            created_ms: row.created_ms,
            open_join,
            allowed_origins: row.allowed_origins,
            configured_origins,
            limits: ClusterLimits { admit_relayed: row.admit_relayed, max_nodes: row.max_nodes },
            seeds,
            key: SigningKey::from_bytes(&row.signing_key),
        }
    }

    /// Returns all origins from which web pages may join.
    pub(crate) fn origins(&self) -> impl Iterator<Item = &OriginPattern> {
        self.allowed_origins.iter().chain(&self.configured_origins)
    }

    /// The key that verifies the cluster's certificates.
    pub(crate) fn public_key(&self) -> PublicKey {
        PublicKey::from(&self.key)
    }

    /// Proves to a seed that this is the cluster's home server.
    pub(crate) fn prove_link(&self, binding: &channel::ChannelBinding) -> Signature {
        LinkKey::Cluster.sign(&self.key, binding)
    }

    /// The approved seeds as `name@host:port`, for a node at `source`. Those with a loopback address are named only on this machine.
    pub(crate) fn seeds_for(&self, source: IpAddr) -> Vec<String> {
        let is_here = source.to_canonical().is_loopback();
        let leads_there =
            |host: &Host| is_here || !matches!(host, Host::Ip(ip) if ip.to_canonical().is_loopback());
        let seeds = self.seeds.iter().filter(|seed| seed.approved && leads_there(&seed.addr.host));
        seeds.take(channel::MAX_SEEDS).map(|seed| seed.addr.to_string()).collect()
    }

    /// The seed with this name, in any case. An exact match is preferred.
    pub(crate) fn seed(&self, name: &str) -> Option<&SeedRow> {
        let namesakes = self.seeds.iter().filter(|seed| is_same_name(seed.addr.name.as_str(), name));
        namesakes.max_by_key(|seed| seed.addr.name.as_str() == name)
    }
}

/// Registers a cluster unless it exists, and applies the configured seeds to it.
pub(crate) async fn establish_cluster(
    store: &Store,
    now: UnixMs,
    name: ClusterName,
    kind: ClusterNetwork,
    signing_key: [u8; 32],
    configured: ConfiguredSeeds,
) -> Result<Established, ServiceError> {
    let work = store.write(move |tx| {
        Box::pin(async move {
            let row = register(tx, now, &name, kind, &signing_key).await?;
            configured.apply(tx, now, &row).await
        })
    });
    work.await
}

/// Registers a cluster unless it exists.
async fn register(
    tx: &mut Tx,
    now: UnixMs,
    name: &ClusterName,
    kind: ClusterNetwork,
    signing_key: &[u8; 32],
) -> Result<ClusterRow, StoreError> {
    clusters::insert(tx, name, kind, signing_key, now.0).await?;
    let row = clusters::all(&mut **tx).await?.into_iter().find(|row| row.name == *name);
    row.ok_or(StoreError::Missing("valid record for this cluster; see the server log"))
}

/// Applies the seeds of the flags to all clusters except `default`, which has them already. A cluster whose type does not allow them
/// stays unchanged.
pub(crate) async fn establish_others(
    store: &Store,
    now: UnixMs,
    configured: &ConfiguredSeeds,
) -> Result<(), ServiceError> {
    let rows = clusters::all(store.reads()).await?;
    for row in rows.into_iter().filter(|row| row.name.as_str() != DEFAULT_CLUSTER) {
        let cluster = row.name.clone();
        let configured = configured.clone();
        let work = store.write(move |tx| Box::pin(async move { configured.apply(tx, now, &row).await }));
        match work.await {
            Err(ServiceError::ClusterRule(code)) => {
                warn!(
                    %cluster,
                    %code,
                    "seeds given on the command line are incompatible with the cluster's network type; \
                     keeping its current seeds"
                );
            }
            outcome => drop(outcome?),
        }
    }
    Ok(())
}

impl Service {
    /// Returns whether the settings list this seed, so that the next start will overwrite it.
    pub(crate) fn is_configured_seed(&self, seed: &SeedRow) -> bool {
        self.configured_seeds.lists(&seed.addr.name)
    }

    /// Makes this server the home of another cluster, which starts with the seeds of the flags. Also returns whether the cluster is
    /// new.
    pub(crate) async fn add_cluster(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: ClusterName,
        kind: ClusterNetwork,
    ) -> Result<(Arc<Cluster>, bool), ServiceError> {
        let (actor, key, wanted) = (*actor, random::bytes()?, name.clone());
        // The new cluster is reached at the same addresses.
        let mut of_flags = self.cluster(DEFAULT_CLUSTER)?.seeds.clone();
        of_flags.retain(|seed| seed.origin == SeedOrigin::Flag || self.is_configured_seed(seed));
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let known = clusters::all(&mut **tx).await?;
                match known.iter().find(|row| is_same_name(row.name.as_str(), wanted.as_str())) {
                    Some(known) if known.kind == kind => return Ok(false),
                    Some(_) => return Err(ServiceError::KnownCluster),
                    None if known.len() >= MAX_CLUSTERS => return Err(ServiceError::TooManyClusters),
                    None => {}
                }
                let new = register(tx, now, &wanted, kind, &key).await?;
                let given = apply(tx, new.id, kind, now, |seeds| {
                    // The relay is enabled for each cluster separately.
                    let copies = of_flags.into_iter().map(|seed| SeedRow {
                        relay: false,
                        origin: SeedOrigin::Flag,
                        ..seed
                    });
                    seeds.extend(copies.map(|seed| (seed.addr.name.clone(), seed)));
                    Ok(())
                });
                given.await?;
                let detail = json!({ "type": kind.as_str() });
                record(tx, now, &actor, Action::ClusterAdd, wanted.as_str(), detail).await?;
                Ok(true)
            })
        });
        let is_new = stored.await?;
        Ok((self.cluster(name.as_str())?, is_new))
    }

    /// Removes a foreign cluster, or an own one in which no node is registered, with its tokens and secrets.
    pub(crate) async fn remove_cluster(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: &str,
    ) -> Result<(), ServiceError> {
        let name = self.cluster_name(name)?;
        // Check the foreign clusters first: one may have replaced a local cluster of the same name.
        if self.cache.foreign().contains_key(&name) {
            return self.remove_foreign(now, actor, name).await;
        }
        let cluster = self.cluster(name.as_str())?;
        if name.as_str() == DEFAULT_CLUSTER {
            return Err(ServiceError::OwnCluster);
        }
        let actor = *actor;
        let removed = self.store.write(move |tx| {
            Box::pin(async move {
                if nodes::count(&mut **tx, cluster.id).await? > 0 {
                    return Err(ServiceError::ClusterInUse);
                }
                clusters::delete(tx, cluster.id).await?;
                record(tx, now, &actor, Action::ClusterRemove, cluster.name.as_str(), json!({})).await
            })
        });
        removed.await
    }

    /// Replaces a cluster's stored list of allowed origins.
    pub(crate) async fn set_origins(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        origins: &[OriginPattern],
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        self.require_schema(ORIGINS_SCHEMA).await?;

        let mut origins: Vec<String> = origins.iter().map(ToString::to_string).collect();
        origins.sort();
        origins.dedup();

        let actor = *actor;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                clusters::set_origins(tx, cluster.id, &origins).await?;
                let detail = json!({ "allowed_origins": origins });
                record(tx, now, &actor, Action::ClusterChange, cluster.name.as_str(), detail).await
            })
        });
        stored.await
    }

    /// Changes the given limits, and returns the updated cluster.
    pub(crate) async fn limit_cluster(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        admit_relayed: Option<bool>,
        max_nodes: Option<i64>,
    ) -> Result<Arc<Cluster>, ServiceError> {
        let before = self.cluster(cluster)?;
        let limits = ClusterLimits {
            admit_relayed: admit_relayed.unwrap_or(before.limits.admit_relayed),
            max_nodes: max_nodes.unwrap_or(before.limits.max_nodes),
        };
        if before.limits != limits {
            let actor = *actor;
            self.store
                .write(move |tx| {
                    Box::pin(async move { store_limits(tx, now, &actor, &before, limits).await })
                })
                .await?;
        }
        self.cluster(cluster)
    }
}

/// Stores a cluster's limits, with an audit record.
pub(super) async fn store_limits(
    tx: &mut Tx,
    now: UnixMs,
    actor: &Actor,
    cluster: &Cluster,
    limits: ClusterLimits,
) -> Result<(), ServiceError> {
    clusters::set_limits(tx, cluster.id, limits).await?;
    let detail = json!({ "admit_relayed": limits.admit_relayed, "max_nodes": limits.max_nodes });
    record(tx, now, actor, Action::ClusterChange, cluster.name.as_str(), detail).await
}

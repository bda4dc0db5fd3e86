//! An in-memory cache of the registry's clusters, seeds, foreign clusters and relay keys.
//!
//! The [publisher](super::publisher) updates the cache after each commit. All other code has
//! read-only access.

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_broker::ClusterConfig;
use meetpoint_proto::wire::StunServer;
use meetpoint_proto::{ClusterName, ClusterNetwork, EffectiveNetwork, PublicKey};
use meetpoint_relay::RelayKeys;
use meetpoint_turn::{Restrictions, Secret, Secrets, Users};
use parking_lot::RwLock;
use tokio::sync::{Notify, watch};

use super::access_cache::AccessCache;
use super::registration::Watchers;
use super::relay_keys;
use super::scoped_tokens::ScopedTokens;
use super::{Cluster, Clusters, DEFAULT_CLUSTER, Foreign, ForeignClusters, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::relay::SecretRow;
use crate::store::relay_limits::RestrictionUpdate;

/// Home servers that can use this server's relay. Each one's secret costs an HMAC for every forged request.
const MAX_LINK_SECRETS: usize = 8;

/// The rows of the registry that are kept in memory.
pub(crate) struct Cache {
    clusters: RwLock<Clusters>,
    foreign: RwLock<ForeignClusters>,
    foreign_kind: ClusterNetwork,
    relay_secrets: RwLock<Arc<RelaySecrets>>,
    relay_keys: watch::Sender<RelayKeys>,
    /// The credential secrets of the home servers that have linked to this one, each with its cluster's key.
    link_secrets: RwLock<Vec<(PublicKey, Secret)>>,
    clusters_changed: watch::Sender<()>,
    /// Notified when a node was removed.
    pub(crate) node_removed: Notify,
    /// Notified when a node was removed or renamed, or its session was ended, for its public addresses.
    pub(crate) node_changed: Notify,
    pub(crate) scoped_tokens: Arc<ScopedTokens>,
    pub(super) watchers: Watchers,
    pub(super) access: AccessCache,
    stun: RwLock<Vec<StunServer>>,
}

/// The secrets that time-limited credentials are minted with.
pub(super) struct RelaySecrets {
    /// The current one first.
    pub(super) rows: Vec<SecretRow>,
    /// These secrets as the relay checks them.
    pub(super) secrets: Secrets,
}

impl Cache {
    /// An empty cache. `stun` are the STUN servers that nodes are given.
    pub(super) fn new(
        stun: Vec<StunServer>,
        relay_users: Users,
        foreign_kind: ClusterNetwork,
    ) -> Result<Self, ServiceError> {
        let keys = relay_keys::closed(relay_users)?;
        Ok(Self {
            clusters: RwLock::default(),
            foreign: RwLock::default(),
            foreign_kind,
            relay_secrets: RwLock::new(Arc::new(RelaySecrets {
                rows: Vec::new(),
                secrets: keys.secrets.clone(),
            })),
            relay_keys: watch::Sender::new(keys),
            link_secrets: RwLock::default(),
            clusters_changed: watch::Sender::new(()),
            node_removed: Notify::new(),
            node_changed: Notify::new(),
            scoped_tokens: Arc::default(),
            watchers: Watchers::default(),
            access: AccessCache::default(),
            stun: RwLock::new(stun),
        })
    }

    /// The STUN servers that nodes are given.
    pub(crate) fn stun_servers(&self) -> Vec<StunServer> {
        read(&self.stun)
    }

    /// Replaces the STUN servers that nodes are given. The caller must also notify the broker.
    pub(crate) fn set_stun(&self, stun: Vec<StunServer>) {
        write(&self.stun, stun);
    }

    /// All clusters that this server is the home of.
    pub(crate) fn clusters(&self) -> Clusters {
        read(&self.clusters)
    }

    /// The clusters whose home is another server.
    pub(crate) fn foreign(&self) -> ForeignClusters {
        read(&self.foreign)
    }

    /// The name of a cluster whose home is this server.
    pub(crate) fn cluster_name(&self, id: ClusterId) -> Option<ClusterName> {
        self.clusters().values().find(|cluster| cluster.id == id).map(|cluster| cluster.name.clone())
    }

    pub(super) fn set_clusters(&self, clusters: Clusters) {
        write(&self.clusters, clusters);
        self.clusters_changed.send_replace(());
    }

    pub(super) fn set_foreign(&self, foreign: ForeignClusters) {
        self.link_secrets.write().retain(|(home, _)| foreign.values().any(|cluster| cluster.home == *home));
        write(&self.foreign, foreign);
        self.publish_secrets();
        self.clusters_changed.send_replace(());
    }

    /// A receiver that is notified when a cluster, a foreign one or a seed may have changed.
    pub(crate) fn watch_clusters(&self) -> watch::Receiver<()> {
        self.clusters_changed.subscribe()
    }

    /// Accepts the credentials of a foreign cluster's home server, until that cluster is removed. False if there are too many.
    pub(crate) fn accept_link_secret(&self, home: PublicKey, secret: Secret) -> bool {
        let mut secrets = self.link_secrets.write();
        secrets.retain(|(known, _)| *known != home);
        let has_room = secrets.len() < MAX_LINK_SECRETS;
        secrets.extend(has_room.then_some((home, secret)));
        drop(secrets);
        self.publish_secrets();
        has_room
    }

    fn publish_secrets(&self) {
        self.relay_keys.send_modify(|keys| {
            let of_links = read(&self.link_secrets).into_iter().map(|(_, secret)| secret);
            keys.secrets = self.relay_secrets().secrets.and(of_links);
        });
    }

    pub(super) fn relay_secrets(&self) -> Arc<RelaySecrets> {
        read(&self.relay_secrets)
    }

    pub(super) fn set_relay_secrets(&self, rows: Vec<SecretRow>, secrets: Secrets) {
        let before = self.relay_secrets();
        let ids = |rows: &[SecretRow]| rows.iter().map(|row| row.id).collect::<Vec<_>>();
        let are_others = ids(&before.rows) != ids(&rows);
        write(&self.relay_secrets, Arc::new(RelaySecrets { rows, secrets }));
        // The relay need not be notified if only a secret's expiry has changed.
        if are_others {
            self.publish_secrets();
        }
    }

    /// Watches the keys with which the relay checks credentials.
    pub(crate) fn relay_keys(&self) -> watch::Receiver<RelayKeys> {
        self.relay_keys.subscribe()
    }

    pub(super) fn relay_users(&self) -> Users {
        self.relay_keys.borrow().users.clone()
    }

    pub(super) fn update_relay_restrictions(&self, update: RestrictionUpdate) {
        self.relay_keys.send_modify(|keys| update.apply(Arc::make_mut(&mut keys.restrictions)));
    }

    pub(super) fn set_relay_restrictions(&self, restrictions: Restrictions) {
        self.relay_keys.send_modify(|keys| keys.restrictions = Arc::new(restrictions));
    }

    pub(super) fn set_relay_users(&self, users: Users) {
        self.relay_keys.send_modify(|keys| keys.users = users);
    }

    /// The effective network type of this server's own cluster, which also applies to all foreign clusters.
    pub(crate) fn effective_here(&self) -> EffectiveNetwork {
        let clusters = self.clusters();
        let own = clusters.values().find(|cluster| cluster.name.as_str() == DEFAULT_CLUSTER);
        own.map_or(EffectiveNetwork::Private, |own| own.effective)
    }

    /// The effective network type of a cluster; `None` if it is not served.
    pub(crate) fn effective(&self, name: &ClusterName) -> Option<EffectiveNetwork> {
        if self.foreign().contains_key(name) {
            return Some(self.effective_here());
        }
        self.clusters().get(name).map(|cluster| cluster.effective)
    }

    /// All clusters as the broker needs them. A foreign one takes the place of an own one of its name.
    pub(super) fn broker_clusters(&self) -> BTreeMap<ClusterName, ClusterConfig> {
        let own = self.clusters();
        let own = own.values().map(|cluster| self.own_config(cluster));
        let foreign = self.foreign();
        let foreign = foreign.values().map(|cluster| self.foreign_config(cluster));
        own.chain(foreign).map(|config| (config.name.clone(), config)).collect()
    }

    fn own_config(&self, cluster: &Cluster) -> ClusterConfig {
        ClusterConfig {
            name: cluster.name.clone(),
            kind: cluster.kind,
            effective: cluster.effective,
            key: cluster.key.clone(),
            home: None,
            open_join: cluster.open_join,
            admit_relayed: cluster.limits.admit_relayed,
            origins: cluster.origins().cloned().collect(),
            stun: read(&self.stun),
        }
    }

    fn foreign_config(&self, cluster: &Foreign) -> ClusterConfig {
        ClusterConfig {
            name: cluster.name.clone(),
            kind: self.foreign_kind,
            effective: self.effective_here(),
            key: cluster.key.clone(),
            home: Some(cluster.home),
            open_join: false,
            admit_relayed: false,
            origins: Vec::new(),
            stun: read(&self.stun),
        }
    }
}

fn read<T: Clone>(lock: &RwLock<T>) -> T {
    lock.read().clone()
}

fn write<T>(lock: &RwLock<T>, value: T) {
    *lock.write() = value;
}

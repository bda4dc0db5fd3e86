//! The service layer, which contains the server's business logic.
//!
//! Each operation, such as admitting a node (`admit`) or creating a token, is called a *use case*.
//! A use case takes the current time as an argument and calls the store to run SQL.
//!
//! A use case that modifies the registry runs in a single transaction. After the commit, a
//! dedicated task ([`publisher`]) publishes the changes, so they take effect even if the client has
//! disconnected.
//!
//! This layer intentionally knows nothing about HTTP or about which nodes are online. Only the
//! broker tracks sessions.

mod absent;
mod access;
mod access_cache;
mod admission_state;
mod admit;
pub(crate) mod api_tokens;
mod approval;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod broker_channel;
mod cache;
mod check;
mod cluster_secrets;
mod clusters;
mod error;
mod foreign;
mod host_proofs;
mod issuers;
mod joins;
mod leases;
mod lockouts;
mod logins;
pub(crate) mod machines;
mod node_accounts;
mod node_acts;
pub(crate) mod passes;
pub mod programs;
mod publisher;
pub(crate) mod register;
mod registration;
mod registry;
mod relay;
pub(crate) mod relay_keys;
mod relay_usage;
mod rename;
pub(crate) mod restore;
mod revocations;
mod rooms;
pub(crate) mod scoped_tokens;
mod seeds;
mod start_token;
mod token_keys;
mod tokens;
mod write_behind;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meetpoint_broker::OriginPattern;
use meetpoint_proto::id::{Fingerprint, TokenId};
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::StunServer;
use meetpoint_proto::{ClusterName, ClusterNetwork, EffectiveNetwork};
use meetpoint_turn::Users;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tokio_util::task::TaskTracker;

pub(crate) use access_cache::Issuer;
pub(crate) use admit::{Admission, CERTIFICATE_LIFETIME_S};
pub(crate) use audit::{Action, Actor, note};
pub use audit::{AuditError, verify_audit};
pub(crate) use cache::Cache;
pub(crate) use clusters::{Cluster, Clusters, Established, establish_cluster, establish_others};
pub(crate) use error::ServiceError;
pub(crate) use foreign::{Foreign, ForeignClusters, establish_foreign};
pub(crate) use logins::{Invitation, LoginOutcome};
pub use machines::{COMMAND_METADATA, is_temporary_name};
pub(crate) use relay::{
    DEFAULT_LIFETIME_S, MAX_LIFETIME_S, MAX_MINTED_USER_LEN, MAX_PASSWORD_LEN, MAX_SECRET_LEN,
    MIN_PASSWORD_LEN,
};
pub(crate) use revocations::MAX_REVOCATIONS_PER_REQUEST;
pub(crate) use seeds::{ConfiguredSeeds, LinkRequest, NewSeed, SignedRegistration};
pub(crate) use start_token::StartToken;
pub(crate) use tokens::{MAX_LABEL_LEN, NewToken, TOKEN_OF_START};

use crate::config::data_dir::DataDir;
use crate::relay::fleet::Fleet;
use crate::service::broker_channel::BrokerHandle;
use crate::store::{Change, Store};
use crate::telemetry::events::Hub;
use crate::util::clock::UnixMs;
use crate::util::random;
use publisher::Publisher;

/// The cluster every server has.
pub(crate) const DEFAULT_CLUSTER: &str = "default";

/// The use cases, over the registry.
pub(crate) struct Service {
    store: Store,
    /// The rows of the registry that are kept in memory.
    cache: Arc<Cache>,
    data: Arc<DataDir>,
    broker: BrokerHandle,
    /// Held while the file of the credential secret and the registry change together.
    changing_secret: Mutex<()>,
    /// Held while the registry notes that the credential secret is needed longer.
    prolonging_secret: Mutex<()>,
    /// How long an allocation can be refreshed after its credentials have expired. Until then their secret is needed.
    credential_grace: Duration,
    /// True while no server leads: this one works on a copy of the registry, and its changes are lost.
    is_leaderless: bool,
    joins: joins::Joins,
    write_behind: write_behind::WriteBehind,
    token_keys: token_keys::TokenKeys,
    /// The join tokens of earlier starts that were still valid at this start.
    leftover_tokens: parking_lot::Mutex<Vec<TokenId>>,
    /// The TLS key that has most recently delegated to the seed key.
    delegated_key: parking_lot::Mutex<Option<Fingerprint>>,
    has_invited_seed: AtomicBool,
    configured_seeds: ConfiguredSeeds,
    act_budgets: node_acts::Budgets,
    recent_decisions: Arc<parking_lot::Mutex<node_acts::RecentDecisions>>,
    events: Hub,
    fleet: Fleet,
    node_accounts: node_accounts::NodeAccounts,
    /// One backup at a time: each takes as much disk space as the registry.
    backups: Arc<Semaphore>,
    /// The damage that the check of the registry has found.
    registry_fault: OnceLock<String>,
    publisher_ended: CancellationToken,
}

/// The parts of the server that the use cases need besides the registry, and their settings.
pub(crate) struct ServiceContext {
    pub(crate) data: Arc<DataDir>,
    pub(crate) broker: BrokerHandle,
    /// The type of foreign clusters.
    pub(crate) foreign_kind: ClusterNetwork,
    /// The STUN servers that nodes are given.
    pub(crate) stun: Vec<StunServer>,
    /// Nodes join without a token.
    pub(crate) open_join: bool,
    /// The origins that the default cluster allows in addition to its stored ones.
    pub(crate) configured_origins: Vec<OriginPattern>,
    /// The seeds in the server's settings.
    pub(crate) configured_seeds: ConfiguredSeeds,
    /// An empty list with the settings for static users, from [`relay_keys::no_users`].
    pub(crate) relay_users: Users,
    /// How long an allocation can be refreshed after its credentials have expired.
    pub(crate) credential_grace: Duration,
    /// True while no server leads: this one works on a copy of the registry, and its changes are lost.
    pub(crate) is_leaderless: bool,
}

impl Service {
    /// Fills the cache and the broker from the registry, and starts the [`publisher`] on `tasks`.
    pub(crate) async fn open(
        store: Store,
        now: UnixMs,
        context: ServiceContext,
        tasks: &TaskTracker,
    ) -> Result<Self, ServiceError> {
        let ServiceContext { data, broker, credential_grace, is_leaderless, .. } = context;
        relay::establish_secrets(&store, &data, now).await?;
        let cache = Arc::new(Cache::new(context.stun, context.relay_users, context.foreign_kind)?);
        let events = Hub::new();
        let publisher = Publisher {
            cache: Arc::clone(&cache),
            events: events.clone(),
            broker: broker.clone(),
            data: Arc::downgrade(&data),
            open_join: context.open_join,
            configured_origins: context.configured_origins,
            welcome_secret: random::bytes()?,
            served: BTreeMap::new(),
            is_start: true,
        };
        let publisher_ended = CancellationToken::new();
        let (publishing, on_end) = (publisher.run(store.follow()), publisher_ended.clone().drop_guard());
        tasks.spawn(async move {
            let _on_end = on_end;
            publishing.await;
        });
        let everything = store.write::<_, ServiceError, _>(move |tx| {
            Box::pin(async move {
                let kinds = [
                    Change::Clusters,
                    Change::ForeignClusters,
                    Change::RelayUsers,
                    Change::RelaySecrets,
                    Change::RelayRestrictions,
                    Change::Revocations(now.0 / 1000),
                    Change::ScopedTokens,
                    Change::Leases,
                    Change::Rules(None),
                    Change::Issuers,
                    Change::RoomBans,
                ];
                kinds.into_iter().for_each(|change| tx.mark_changed(change));
                Ok(())
            })
        });
        everything.await?;
        relay_keys::log_realm(&cache.relay_users());
        let service = Self {
            store,
            cache,
            data,
            broker,
            changing_secret: Mutex::default(),
            prolonging_secret: Mutex::default(),
            credential_grace,
            is_leaderless,
            joins: joins::Joins::new(tasks.clone()),
            write_behind: write_behind::WriteBehind::new(tasks.clone()),
            token_keys: token_keys::TokenKeys::default(),
            leftover_tokens: parking_lot::Mutex::default(),
            delegated_key: parking_lot::Mutex::default(),
            has_invited_seed: AtomicBool::new(false),
            configured_seeds: context.configured_seeds,
            act_budgets: node_acts::Budgets::default(),
            recent_decisions: Arc::default(),
            events,
            fleet: Fleet::default(),
            node_accounts: node_accounts::NodeAccounts::default(),
            backups: Arc::new(Semaphore::new(1)),
            registry_fault: OnceLock::new(),
            publisher_ended,
        };
        service.expect_earlier_nodes().await?;
        Ok(service)
    }

    /// Resolves when the [`publisher`]'s task has returned or panicked.
    pub(crate) fn publisher_ended(&self) -> WaitForCancellationFutureOwned {
        self.publisher_ended.clone().cancelled_owned()
    }

    /// The rows of the registry that are kept in memory.
    pub(crate) fn cache(&self) -> &Cache {
        &self.cache
    }

    /// The registry, for the use cases of add-ons.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// The relays of all servers and seeds.
    pub(crate) fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    /// The hub of the event stream.
    pub(crate) fn events(&self) -> &Hub {
        &self.events
    }

    /// Resolves a client's text to the registered name of a served cluster. Case is ignored, but an exact match is preferred, because
    /// earlier releases registered names that differ only in case.
    pub(crate) fn cluster_name(&self, text: &str) -> Result<ClusterName, ServiceError> {
        let (own, foreign) = (self.cache.clusters(), self.cache.foreign());
        let namesakes = own.keys().chain(foreign.keys()).filter(|name| is_same_name(name.as_str(), text));
        let meant = namesakes.max_by_key(|name| name.as_str() == text);
        meant.cloned().ok_or(ServiceError::UnknownCluster)
    }

    /// A cluster whose home is this server, by the name that a client gave.
    pub(crate) fn cluster(&self, name: &str) -> Result<Arc<Cluster>, ServiceError> {
        let name = self.cluster_name(name)?;
        self.cache.clusters().get(&name).cloned().ok_or_else(|| {
            match self.cache.foreign().contains_key(&name) {
                true => ServiceError::ForeignCluster,
                false => ServiceError::UnknownCluster,
            }
        })
    }

    /// The effective network type of a served cluster.
    pub(crate) fn effective(&self, name: &ClusterName) -> Result<EffectiveNetwork, ServiceError> {
        self.cache.effective(name).ok_or(ServiceError::UnknownCluster)
    }

    /// Returns whether the nodes of this server have no other server to move to.
    pub(crate) fn is_only_server(&self) -> bool {
        !self.is_replicated() && self.cache.foreign().is_empty()
    }

    /// Proves that a write becomes durable.
    pub(crate) async fn probe(&self, now: UnixMs) -> Result<(), ServiceError> {
        Ok(self.store.probe(now.0).await?)
    }
}

#[cfg(test)]
pub(crate) mod tests;

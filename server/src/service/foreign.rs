//! Manages foreign clusters, which are hosted by another server.
//!
//! This server only knows the public key of a foreign cluster. It admits nodes that present a valid
//! membership certificate, but it does not store anything about them and cannot add new members. It
//! never sees a credential that someone else could use to join the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use ed25519_dalek::SigningKey;
use meetpoint_proto::{ClusterName, PublicKey};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::foreign::{self, ForeignRow};
use crate::store::{Store, Tx};
use crate::util::clock::UnixMs;

/// The maximum number of foreign clusters. Each takes room in every table of the broker, and more than a few are a mistake.
const MAX_FOREIGN: usize = 64;

/// A foreign cluster.
pub(crate) struct Foreign {
    pub(crate) name: ClusterName,
    /// The cluster's key.
    pub(crate) home: PublicKey,
    pub(crate) created_ms: i64,
    /// Signs welcomes. It is made at each start, because nodes authenticate this server by TLS.
    pub(super) key: SigningKey,
}

/// The foreign clusters, by name.
pub(crate) type ForeignClusters = Arc<BTreeMap<ClusterName, Arc<Foreign>>>;

impl Foreign {
    /// `secret` is random and made at each start of the server.
    pub(super) fn new(row: ForeignRow, secret: &[u8; 32]) -> Self {
        let ForeignRow { name, public_key: home, created_ms } = row;
        let key =
            Sha256::new().chain_update(secret).chain_update(home.as_bytes()).chain_update(name.as_str());
        Self { name, home, created_ms, key: SigningKey::from_bytes(&key.finalize().into()) }
    }
}

/// Registers the foreign clusters of the flags. One of these replaces an own cluster of the same name.
pub(crate) async fn establish_foreign(
    store: &Store,
    now: UnixMs,
    given: Vec<(ClusterName, PublicKey)>,
) -> Result<(), ServiceError> {
    let work = store.write(move |tx| {
        Box::pin(async move {
            let known = foreign::all(&mut **tx).await?;
            for (name, public_key) in given {
                let is_given = |row: &ForeignRow| (&row.name, row.public_key) == (&name, public_key);
                if !known.iter().any(is_given) {
                    let row = ForeignRow { name, public_key, created_ms: now.0 };
                    put(tx, now, &Actor::SERVER, &row).await?;
                }
            }
            Ok(())
        })
    });
    work.await
}

impl Service {
    /// Adds a foreign cluster. Also returns whether it is new.
    pub(crate) async fn add_foreign(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: ClusterName,
        public_key: PublicKey,
    ) -> Result<(Arc<Foreign>, bool), ServiceError> {
        if self.cache.clusters().contains_key(&name) && !self.cache.foreign().contains_key(&name) {
            return Err(ServiceError::OwnCluster);
        }
        let row = ForeignRow { name: name.clone(), public_key, created_ms: now.0 };
        let actor = *actor;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let served = foreign::all(&mut **tx).await?;
                match served.iter().find(|known| known.name == row.name) {
                    Some(known) if known.public_key == row.public_key => Ok(false),
                    Some(_) => Err(ServiceError::ForeignClusterKnown),
                    None if served.len() >= MAX_FOREIGN => Err(ServiceError::TooManyClusters),
                    None => put(tx, now, &actor, &row).await.map(|()| true),
                }
            })
        });
        let is_new = stored.await?;
        let served = self.cache.foreign().get(&name).cloned();
        Ok((served.ok_or(ServiceError::UnknownCluster)?, is_new))
    }

    /// Removes a foreign cluster. Its members are disconnected.
    pub(super) async fn remove_foreign(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: ClusterName,
    ) -> Result<(), ServiceError> {
        let actor = *actor;
        let removed = self.store.write(move |tx| {
            Box::pin(async move {
                if !foreign::delete(tx, &name).await? {
                    return Err(ServiceError::UnknownCluster);
                }
                record(tx, now, &actor, Action::ClusterRemove, name.as_str(), json!({})).await
            })
        });
        removed.await
    }
}

async fn put(tx: &mut Tx, now: UnixMs, actor: &Actor, row: &ForeignRow) -> Result<(), ServiceError> {
    foreign::put(tx, row).await?;
    let detail = json!({ "public_key": row.public_key.to_string() });
    record(tx, now, actor, Action::ClusterAdd, row.name.as_str(), detail).await
}

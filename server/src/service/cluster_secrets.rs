//! Adds, lists and removes cluster secrets, and uses them for mutual authentication between a node
//! and the server.
//!
//! All registered secrets are valid at the same time, and a node sends a proof (an HMAC) for every
//! secret it holds. This allows a secret to be rotated without disconnecting any nodes: add the new
//! secret, distribute it to the nodes, and then remove the old one.
//!
//! The registry does not store the secret itself, only a cluster-specific key derived from it. The
//! server uses this key to verify a node's HMAC. Because HMAC keys are symmetric, anyone who
//! obtains the key could also create a valid proof.

use std::sync::Arc;

use meetpoint_proto::ClusterSecret;
use meetpoint_proto::id::{Mac, SecretId};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::MAX_SECRETS;
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Cluster, Service, ServiceError};
use crate::store::cluster_secrets::{self, ClusterSecretRow};
use crate::util::clock::UnixMs;
use crate::util::random;

impl Service {
    /// Adds a secret, or makes one.
    pub(crate) async fn add_secret(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        given: Option<ClusterSecret>,
    ) -> Result<(ClusterSecretRow, ClusterSecret), ServiceError> {
        let secret = match given {
            Some(secret) => secret,
            None => ClusterSecret::from_bytes(random::bytes()?),
        };
        let cluster = self.cluster(cluster)?;
        let (id, name) = (cluster.id, &cluster.name);
        let row = ClusterSecretRow { id: secret.id(name), key: secret.key(name), created_ms: now.0 };
        let (actor, target) = (*actor, format!("{name}/{}", row.id));
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let known = cluster_secrets::all(&mut **tx, id).await?;
                if known.iter().any(|known| known.id == row.id) {
                    return Err(ServiceError::KnownSecret);
                }
                if known.len() >= MAX_SECRETS {
                    return Err(ServiceError::ClusterFull);
                }
                cluster_secrets::insert(tx, id, &row).await?;
                record(tx, now, &actor, Action::ClusterSecretAdd, &target, json!({})).await?;
                Ok(row)
            })
        });
        Ok((stored.await?, secret))
    }

    /// The secrets in use, the newest first.
    pub(crate) async fn secrets(&self, cluster: &str) -> Result<Vec<ClusterSecretRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(cluster_secrets::all(self.store.reads(), cluster)).await?)
    }

    /// Answers a node's proofs of its secrets over this channel. Returns the server's proof for the first secret that one of its
    /// clusters has, and that cluster; `None` if none matches. The node has not named a cluster yet.
    pub(crate) async fn prove_secret(
        &self,
        channel: &ChannelBinding,
        proofs: &str,
    ) -> Result<Option<(Mac, Arc<Cluster>)>, ServiceError> {
        for cluster in self.cache.clusters().values() {
            let known = self.store.timed(cluster_secrets::all(self.store.reads(), cluster.id)).await?;
            if let Some(answer) = channel.answer(proofs, known.iter().map(|row| &row.key)) {
                return Ok(Some((answer, Arc::clone(cluster))));
            }
        }
        Ok(None)
    }

    /// Makes these the only secrets. New ones are added before any is dropped.
    pub(crate) async fn replace_secrets(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        secrets: &[ClusterSecret],
    ) -> Result<(), ServiceError> {
        let name = self.cluster(cluster)?.name.clone();
        let known: Vec<SecretId> = self.secrets(cluster).await?.iter().map(|row| row.id).collect();
        let given: Vec<SecretId> = secrets.iter().map(|secret| secret.id(&name)).collect();
        for (secret, _) in secrets.iter().zip(&given).filter(|(_, id)| !known.contains(id)) {
            match self.add_secret(now, actor, cluster, Some(secret.clone())).await {
                Ok(_) | Err(ServiceError::KnownSecret) => {}
                Err(error) => return Err(error),
            }
        }
        for id in known.into_iter().filter(|id| !given.contains(id)) {
            self.drop_secret(now, actor, cluster, id).await?;
        }
        Ok(())
    }

    /// Drops a secret. Nodes that have joined with it stay members and keep their resume tokens.
    pub(crate) async fn drop_secret(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: SecretId,
    ) -> Result<(), ServiceError> {
        let (actor, target) = (*actor, format!("{cluster}/{id}"));
        let cluster = self.cluster(cluster)?.id;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !cluster_secrets::delete(tx, cluster, &id).await? {
                    return Err(ServiceError::UnknownSecret);
                }
                record(tx, now, &actor, Action::ClusterSecretDrop, &target, json!({})).await
            })
        });
        work.await
    }
}

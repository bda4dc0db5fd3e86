//! Removes nodes from a cluster, and allows removed nodes to join again.
//!
//! A revocation only covers membership certificates that expire at or before its `until` time. When
//! a node is readmitted, it gets a new certificate that expires after that time. The old revocation
//! does not affect the new certificate, so there is no need to notify anyone when a revocation is
//! lifted.

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_broker::Input;
use meetpoint_proto::wire::RevocationText;
use meetpoint_proto::{NodeId, Revocation};
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{CERTIFICATE_LIFETIME_S, Cluster, Service, ServiceError};
use crate::store::revocations::{self, RevocationRow};
use crate::store::{Tx, leases, nodes, pending};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Removed nodes of one cluster: as many as it may have nodes.
pub(super) const MAX_REVOCATIONS: i64 = 100_000;
/// Revocations of all clusters that are pushed to seeds: as many as the broker keeps.
const MAX_IN_FORCE: u32 = 10_000;

/// Revocations per request; each is a signature to verify.
pub(crate) const MAX_REVOCATIONS_PER_REQUEST: usize = 16;

impl Service {
    /// Removes a node, disconnects it, and refuses it until the revocation is lifted.
    pub(crate) async fn remove_node(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        match self.remove_nodes(now, actor, cluster, vec![id]).await? {
            0 => Err(ServiceError::UnknownNode),
            _ => Ok(()),
        }
    }

    /// Removes nodes in one transaction. Returns how many there were.
    pub(super) async fn remove_nodes(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        ids: Vec<NodeId>,
    ) -> Result<u64, ServiceError> {
        let actor = *actor;
        let cluster = self.cluster(cluster)?;
        self.store
            .write(move |tx| Box::pin(async move { remove(tx, now, &actor, &cluster, ids).await }))
            .await
    }

    /// The revocations whose certificates may still be valid, signed, by cluster. Clusters without any are left out.
    pub(crate) async fn signed_revocations(
        &self,
        now: UnixMs,
    ) -> Result<Vec<(Arc<Cluster>, Vec<RevocationText>)>, ServiceError> {
        let rows = revocations::in_force(self.store.reads(), now.0 / 1000, MAX_IN_FORCE);
        let mut by_cluster = BTreeMap::<_, Vec<_>>::new();
        for (cluster, node, until_s) in self.store.timed(rows).await? {
            by_cluster.entry(cluster).or_default().push((node, until_s.max(0).unsigned_abs()));
        }
        let clusters = self.cache.clusters();
        let signed = clusters.values().filter_map(|cluster| {
            let removed = by_cluster.remove(&cluster.id)?;
            let sign =
                |(node, until_unix_s)| Revocation { node, until_unix_s }.sign(&cluster.name, &cluster.key);
            Some((Arc::clone(cluster), removed.into_iter().map(sign).collect()))
        });
        Ok(signed.collect())
    }

    /// Takes revocations from the home of a foreign cluster: all, or none if one is not signed with the cluster's key.
    pub(crate) async fn take_revocations(
        &self,
        cluster: &str,
        told: Vec<RevocationText>,
    ) -> Result<(), ServiceError> {
        let name = self.cluster_name(cluster)?;
        let foreign = self.cache.foreign();
        let Some(foreign) = foreign.get(&name) else {
            let is_own = self.cache.clusters().contains_key(&name);
            return Err(if is_own { ServiceError::OwnCluster } else { ServiceError::UnknownCluster });
        };
        if !told.iter().all(|text| Revocation::verify(text, &name, &foreign.home).is_some()) {
            return Err(ServiceError::BadRevocation);
        }
        let inputs = told.into_iter().map(|text| Input::ForeignRevocation { cluster: name.clone(), text });
        // This fails only if the broker is gone, which ends the server.
        let _ = self.broker.tell(inputs.collect()).await;
        Ok(())
    }

    /// Lifts a revocation: the node can join again, with a join token or a cluster secret.
    pub(crate) async fn restore_node(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        self.forget_of_node(now, *actor, cluster, id, Action::NodeRestore).await
    }

    /// At most `limit` removed nodes with an id above `after`.
    pub(crate) async fn revocations(
        &self,
        cluster: &str,
        after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<RevocationRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(revocations::page(self.store.reads(), cluster, after, limit)).await?)
    }

    /// Disconnects a node and forgets its session. Its key is not enough to come back then: it needs a join token or a cluster secret.
    pub(crate) async fn end_session(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        self.forget_of_node(now, *actor, cluster, id, Action::SessionEnd).await
    }

    /// Deletes a node's revocation or its resume token, depending on the action.
    async fn forget_of_node(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        id: NodeId,
        action: Action,
    ) -> Result<(), ServiceError> {
        let target = format!("{cluster}/{id}");
        let cluster = self.cluster(cluster)?.id;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let (was_there, unknown) = match action {
                    Action::NodeRestore => {
                        (revocations::delete(tx, cluster, &id).await?, ServiceError::UnknownRevocation)
                    }
                    _ => (nodes::forget_resume_token(tx, cluster, &id).await?, ServiceError::UnknownNode),
                };
                if !was_there {
                    return Err(unknown);
                }
                record(tx, now, &actor, action, &target, json!({})).await
            })
        });
        work.await
    }
}

/// Removes nodes, each with its entry in the audit log. Returns how many there were.
pub(super) async fn remove(
    tx: &mut Tx,
    now: UnixMs,
    actor: &Actor,
    cluster: &Cluster,
    ids: Vec<NodeId>,
) -> Result<u64, ServiceError> {
    let until_s = now.0 / 1000 + CERTIFICATE_LIFETIME_S as i64;
    let mut removed = 0;
    let known = revocations::count(tx, cluster.id).await?;
    for id in ids {
        let Some(node) = nodes::find(&mut **tx, cluster.id, &id).await? else { continue };
        removed += 1;
        if known + removed > MAX_REVOCATIONS {
            return Err(ServiceError::ClusterFull);
        }
        nodes::delete(tx, cluster.id, &id).await?;
        pending::delete(tx, cluster.id, &id).await?;
        leases::end_all_of(tx, cluster.id, &id).await?;
        let detail = json!({ "name": node.name.as_str() });
        record(tx, now, actor, Action::NodeRemove, &format!("{}/{id}", cluster.name), detail).await?;
        let row = RevocationRow { node: id, name: node.name, revoked_ms: now.0, until_s };
        revocations::put(tx, cluster.id, &row).await?;
    }
    Ok(removed.unsigned_abs())
}

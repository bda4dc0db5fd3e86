//! Queries and removes registered nodes.

use meetpoint_broker::Broker;
use meetpoint_proto::{ClusterName, NodeId, NodeName};
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::StoreError;
use crate::store::nodes::{self, NodeRow};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Nodes in one query to the broker, and in one transaction: joins wait meanwhile.
const NODES_PER_STEP: u32 = 1_000;

/// Nodes that were last seen before a time. A present node is among them if it has been connected since.
struct Unseen {
    present: Vec<NodeId>,
    away: Vec<NodeId>,
    /// The highest id of both.
    last: NodeId,
}

impl Service {
    /// At most `limit` nodes with an id above `after`.
    pub(crate) async fn nodes(
        &self,
        cluster: &str,
        after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<NodeRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(nodes::page(self.store.reads(), cluster, after, limit)).await?)
    }

    /// A page of the nodes that match a text, optionally only those of one owner.
    pub(crate) async fn search_nodes(
        &self,
        cluster: &str,
        text: &str,
        owner: Option<&str>,
        after: Option<NodeId>,
        limit: u32,
    ) -> Result<Page<NodeRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(nodes::search(self.store.reads(), cluster, text, owner, after, limit)).await?)
    }

    /// One node.
    pub(crate) async fn node(&self, cluster: &str, id: &NodeId) -> Result<NodeRow, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        self.store.timed(nodes::find(self.store.reads(), cluster, id)).await?.ok_or(ServiceError::UnknownNode)
    }

    /// The node with this name or id.
    pub(crate) async fn node_named(&self, cluster: &str, word: &str) -> Result<NodeRow, ServiceError> {
        if let Ok(id) = word.parse::<NodeId>() {
            return self.node(cluster, &id).await;
        }
        let name = word.parse::<NodeName>().map_err(|_| ServiceError::UnknownNode)?;
        let id = self.store.timed(nodes::id_of(self.store.reads(), self.cluster(cluster)?.id, &name)).await?;
        self.node(cluster, &id.ok_or(ServiceError::UnknownNode)?).await
    }

    /// How many nodes a cluster has, present or not.
    pub(crate) async fn node_count(&self, cluster: &str) -> Result<i64, ServiceError> {
        Ok(self.store.timed(nodes::count(self.store.reads(), self.cluster(cluster)?.id)).await?)
    }

    /// Forgets the nodes that have been absent since `since`. They can join again as new ones. Returns their number.
    pub(crate) async fn forget_away(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        since: UnixMs,
    ) -> Result<u64, ServiceError> {
        let (actor, name) = (*actor, self.cluster(cluster)?.name.clone());
        let id = self.cluster(cluster)?.id;
        let (mut after, mut forgotten) = (None, 0);
        while let Some(Unseen { away, last, .. }) = self.unseen(&name, since, after).await? {
            after = Some(last);
            let target = name.to_string();
            let work = self.store.write(move |tx| {
                Box::pin(async move {
                    let gone = nodes::forget(tx, id, since.0, &away).await?;
                    if gone > 0 {
                        let detail = json!({ "nodes": gone, "away_since_unix_ms": since.0 });
                        record(tx, now, &actor, Action::NodeForget, &target, detail).await?;
                    }
                    Ok::<_, ServiceError>(gone)
                })
            });
            forgotten += work.await?;
        }
        Ok(forgotten)
    }

    /// Notes that the present nodes are seen now, unless they have been since `since`.
    pub(crate) async fn note_present(&self, now: UnixMs, since: UnixMs) -> Result<(), ServiceError> {
        for cluster in self.cache.clusters().keys() {
            let mut after = None;
            while let Some(Unseen { present, last, .. }) = self.unseen(cluster, since, after).await? {
                after = Some(last);
                present.into_iter().for_each(|node| self.note_seen(now, cluster, node));
            }
        }
        Ok(())
    }

    /// The next nodes with an id above `after` that were last seen before `since`.
    async fn unseen(
        &self,
        cluster: &ClusterName,
        since: UnixMs,
        after: Option<NodeId>,
    ) -> Result<Option<Unseen>, ServiceError> {
        let id = self.cluster(cluster.as_str())?.id;
        let unseen =
            self.store.timed(nodes::unseen(self.store.reads(), id, since.0, after, NODES_PER_STEP)).await?;
        let Some(last) = unseen.last().copied() else { return Ok(None) };
        let cluster = cluster.clone();
        let sort = move |broker: &Broker| {
            let (present, away) = unseen.into_iter().partition(|node| broker.peer(&cluster, node).is_some());
            Some(Unseen { present, away, last })
        };
        Ok(self.broker.query(sort).await.map_err(|_| StoreError::Closed)?)
    }

    /// Forgets the ephemeral nodes of an earlier run of the server that did not come back.
    pub(crate) async fn forget_unseen(&self, before: UnixMs) -> Result<u64, ServiceError> {
        let work =
            self.store.write(move |tx| Box::pin(async move { nodes::forget_unseen(tx, before.0).await }));
        Ok(work.await?)
    }
}

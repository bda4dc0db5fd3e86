//! Queries and removal of registered nodes.

use meetpoint_broker::Broker;
use meetpoint_proto::{NodeId, NodeName};
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::clock::UnixMs;
use crate::page::Page;
use crate::store::StoreError;
use crate::store::nodes::{self, NodeRow};

/// Nodes that are forgotten in one transaction: joins wait meanwhile.
const NODES_PER_FORGET: u32 = 1_000;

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

    /// One node.
    pub(crate) async fn node(&self, cluster: &str, id: &NodeId) -> Result<NodeRow, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        self.store.timed(nodes::find(self.store.reads(), cluster, id)).await?.ok_or(ServiceError::UnknownNode)
    }

    /// The node with this name or id.
    pub(crate) async fn node_named(&self, cluster: &str, word: &str) -> Result<NodeRow, ServiceError> {
        let id = match (word.parse::<NodeId>(), word.parse::<NodeName>()) {
            (Ok(id), _) => Some(id),
            (_, Ok(name)) => {
                let of = self.cluster(cluster)?.id;
                self.store.timed(nodes::id_of(self.store.reads(), of, &name)).await?
            }
            _ => None,
        };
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
        loop {
            let unseen = nodes::unseen(self.store.reads(), id, since.0, after, NODES_PER_FORGET);
            let mut unseen = self.store.timed(unseen).await?;
            let Some(last) = unseen.last().copied() else { return Ok(forgotten) };
            after = Some(last);
            // A present node's last-seen time is that of its join, so present nodes are filtered out.
            let of = name.clone();
            let away = move |broker: &Broker| {
                unseen.retain(|node| broker.peer(&of, node).is_none());
                unseen
            };
            let away = self.broker.query(away).await.map_err(|_| StoreError::Closed)?;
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
    }

    /// Forgets the ephemeral nodes of an earlier run of the server that did not come back.
    pub(crate) async fn forget_unseen(&self, before: UnixMs) -> Result<u64, ServiceError> {
        let work =
            self.store.write(move |tx| Box::pin(async move { nodes::forget_unseen(tx, before.0).await }));
        Ok(work.await?)
    }
}

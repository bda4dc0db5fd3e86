//! The access rules as they apply to one node's requests to an add-on.

use std::collections::BTreeSet;
use std::sync::Arc;

use meetpoint_proto::access::{Action, Allowed, Rules, Subject};
use meetpoint_proto::{ClusterName, NodeId, NodeName};

use crate::service::broker_channel::{BrokerHandle, Gone};
use crate::service::{Service, ServiceError};

/// A node under the rules of its cluster, as both were at one moment.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) cluster: ClusterName,
    pub(crate) node: NodeId,
    rules: Arc<Rules>,
    subject: Subject,
}

impl Access {
    /// Whether the node may do this at the server.
    pub(crate) fn allows(&self, action: Action<'_>) -> bool {
        self.rules.allows_at_server(&self.subject, action)
    }

    /// What the node may do at a peer.
    pub(crate) fn at(&self, peer: &Subject, share_room: bool) -> Allowed {
        self.rules.allowed(&self.subject, peer, share_room)
    }

    /// The nodes that are in a room with this one now.
    pub(crate) async fn room_mates(&self, broker: &BrokerHandle) -> Result<BTreeSet<NodeId>, Gone> {
        let cluster = self.cluster.clone();
        let node = self.node;
        broker.query(move |broker| broker.room_mates(&cluster, &node)).await
    }

    /// What the node may do at each of these registered nodes. It may do everything at itself.
    pub(crate) async fn at_nodes(
        &self,
        service: &Service,
        peers: &[(NodeId, NodeName)],
        room_mates: &BTreeSet<NodeId>,
    ) -> Result<Vec<Allowed>, ServiceError> {
        let ids: Vec<&[u8]> = peers.iter().map(|(id, _)| id.as_bytes().as_slice()).collect();
        let attestations = service.attestations(self.cluster.as_str(), &ids).await?;
        let mut allowed = Vec::new();
        for (id, name) in peers {
            let peer = Subject::new(name.as_str(), attestations.of(id.as_bytes())?.attributes);
            allowed.push(if *id == self.node {
                Allowed::all()
            } else {
                self.at(&peer, room_mates.contains(id))
            });
        }
        Ok(allowed)
    }
}

impl PartialEq for Access {
    fn eq(&self, other: &Self) -> bool {
        self.subject == other.subject
            && (Arc::ptr_eq(&self.rules, &other.rules) || self.rules.document() == other.rules.document())
    }
}

impl Service {
    /// A node's present access. `None` if its cluster has no rules.
    pub(crate) async fn addon_access(
        &self,
        cluster: &str,
        node: NodeId,
    ) -> Result<Option<Access>, ServiceError> {
        let Some(rules) = self.rules(cluster) else { return Ok(None) };
        let subject = self.subject(cluster, &node).await?;
        Ok(Some(Access { cluster: self.cluster(cluster)?.name.clone(), node, rules, subject }))
    }

    /// Resolves when a node's access no longer meets a condition, or can't be read.
    pub(crate) async fn addon_access_ended(
        &self,
        cluster: &str,
        node: NodeId,
        holds: impl Fn(Option<Access>) -> bool,
    ) {
        let mut changes = self.access_changes();
        loop {
            let Ok(access) = self.addon_access(cluster, node).await else { return };
            if !holds(access) || changes.changed().await.is_err() {
                return;
            }
        }
    }
}

//! The refusal for a member that wants to connect to a node that is absent or does not exist.

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterName, Code, NodeId, NodeName};

use super::{Service, ServiceError};
use crate::store::nodes;
use crate::util::nearest::nearest;

/// Names that a mistyped one is compared with.
const MAX_COMPARED_NAMES: u32 = 10_000;

impl Service {
    /// The refusal for connecting to `peer`. Absent and unknown nodes get the same code, because an ephemeral node is forgotten when it
    /// leaves, and may come back. Also returns the node's id, if it is registered.
    pub(crate) async fn absent(&self, cluster: &ClusterName, peer: &str) -> (Refusal, Option<NodeId>) {
        let refusal = Refusal::new(Code::PeerOffline);
        match self.registered_id(cluster.as_str(), peer).await {
            Err(ServiceError::UnknownNode) => {
                let hint = self.unknown_name(cluster.as_str(), peer).await;
                (Refusal { hint, ..refusal.detail("no node has this name") }, None)
            }
            found => (refusal, found.ok()),
        }
    }

    /// The message that no node has this name, with the name that was probably meant.
    pub(crate) async fn unknown_name(&self, cluster: &str, name: &str) -> String {
        // An invalid name is not echoed, because it may be markup.
        let Ok(name) = name.parse::<NodeName>() else {
            return "no node has such a name; names have letters, digits, '.', '_' and '-'".to_owned();
        };
        let known = match self.cluster(cluster) {
            Ok(cluster) => {
                self.store.timed(nodes::names(self.store.reads(), cluster.id, MAX_COMPARED_NAMES)).await
            }
            Err(_) => Ok(Vec::new()),
        };
        // If the lookup failed, the message only lacks a suggestion.
        let known = known.unwrap_or_default();
        match nearest(name.as_str(), known.iter().map(String::as_str)) {
            Some(nearest) => format!("no node is called {name}; did you mean {nearest}?"),
            None => format!("no node is called {name}; check the name, or wait until the node has joined"),
        }
    }
}

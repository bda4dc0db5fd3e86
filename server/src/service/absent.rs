//! Distinguishes peers that are offline from peers that do not exist.

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{ClusterName, Code, NodeId, NodeName};

use super::{Service, ServiceError};
use crate::store::nodes;
use crate::util::nearest::nearest;

/// Names that a mistyped one is compared with.
const MAX_COMPARED_NAMES: u32 = 10_000;

impl Service {
    /// The id of each of these peers that is registered. A peer is given by its name or its id.
    pub(crate) async fn registered_ids(
        &self,
        cluster: &ClusterName,
        peers: &[&str],
    ) -> Result<Vec<Option<NodeId>>, ServiceError> {
        let cluster = self.cluster(cluster.as_str())?.id;
        Ok(self.store.timed(nodes::ids_of(self.store.reads(), cluster, peers)).await?)
    }

    /// The refusal for connecting to a peer that is not registered. It has the code of an absent one, because an ephemeral node is
    /// forgotten when it leaves, and may come back.
    pub(crate) async fn unknown_peer(&self, cluster: &ClusterName, peer: &str) -> Refusal {
        let hint = self.unknown_name(cluster.as_str(), peer).await;
        Refusal { hint, ..Self::unregistered_peer() }
    }

    /// Like [`Self::unknown_peer`], but without searching for a similar name.
    pub(crate) fn unregistered_peer() -> Refusal {
        Refusal::new(Code::PeerOffline).detail("there is no node with this name")
    }

    /// The message that no node has this name, with the name that was probably meant.
    pub(crate) async fn unknown_name(&self, cluster: &str, name: &str) -> String {
        // An invalid name is not echoed, because it may be markup.
        let Ok(name) = name.parse::<NodeName>() else {
            return "invalid node name: only letters, digits, '.', '_' and '-' are allowed".to_owned();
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
            Some(nearest) => format!("no node named {name}; did you mean {nearest}?"),
            None => format!("no node named {name}; check the name, or wait for the node to join"),
        }
    }
}

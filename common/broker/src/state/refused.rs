//! A bounded table of the nodes that were rejected from a cluster.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::{NodeId, NodeName};

use crate::api::RefusedView;

/// Refused nodes of one cluster. Beyond that the one that was refused longest ago is forgotten.
const MAX_REFUSED: usize = 1024;

/// The refused nodes of one cluster.
#[derive(Debug, Default)]
pub(crate) struct RefusedNodes(pub(crate) BTreeMap<NodeId, RefusedView>);

impl RefusedNodes {
    pub(crate) fn add(&mut self, refused: RefusedView) {
        match self.0.entry(refused.node) {
            Entry::Occupied(mut known) => {
                // A node that is refused for the same reason again and again has been so since the first time.
                let since = if known.get().code == refused.code { known.get().since } else { refused.since };
                known.insert(RefusedView { since, ..refused });
            }
            Entry::Vacant(place) => {
                place.insert(refused);
            }
        }
        if self.0.len() > MAX_REFUSED
            && let Some(oldest) = self.0.values().min_by_key(|refused| refused.last).map(|oldest| oldest.node)
        {
            self.0.remove(&oldest);
        }
    }

    /// The node has joined. Refusals of its name go too, because a node without a key file has another id at each start.
    pub(crate) fn remove(&mut self, node: &NodeId, name: &NodeName) {
        self.0.retain(|id, refused| id != node && !is_same_name(refused.name.as_str(), name.as_str()));
    }
}

//! The set of peers that are allowed to connect to this node.

use std::collections::HashSet;

use meetpoint_proto::NodeId;
use parking_lot::RwLock;

use crate::socket::paths::MAX_PEERS;

/// The keys that may connect to this node: those it was introduced to.
#[derive(Debug, Default)]
pub(crate) struct PeerAllowlist(RwLock<HashSet<NodeId>>);

impl PeerAllowlist {
    /// Lets `peer` connect from now on; false if there is no room for one more.
    #[must_use]
    pub(crate) fn admit(&self, peer: NodeId) -> bool {
        let mut peers = self.0.write();
        if peers.len() >= MAX_PEERS && !peers.contains(&peer) {
            return false;
        }
        peers.insert(peer);
        true
    }

    /// Lets `peer` no longer connect; connections it has stay.
    pub(crate) fn revoke(&self, peer: &NodeId) {
        self.0.write().remove(peer);
    }

    /// True if `peer` may connect.
    pub(crate) fn contains(&self, peer: &NodeId) -> bool {
        self.0.read().contains(peer)
    }
}

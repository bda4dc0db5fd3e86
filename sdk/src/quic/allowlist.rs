//! The set of peers that are allowed to connect to this node.

use std::collections::HashSet;

use meetpoint_agent::DEFAULT_MAX_PEERS;
use meetpoint_proto::NodeId;
use parking_lot::RwLock;

/// The keys that may connect to this node: those it was introduced to.
#[derive(Debug)]
pub(crate) struct PeerAllowlist {
    peers: RwLock<HashSet<NodeId>>,
    capacity: usize,
}

impl Default for PeerAllowlist {
    fn default() -> Self {
        Self::new(DEFAULT_MAX_PEERS)
    }
}

impl PeerAllowlist {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { peers: RwLock::default(), capacity }
    }

    /// Lets `peer` connect from now on; false if there is no room for one more.
    #[must_use]
    pub(crate) fn admit(&self, peer: NodeId) -> bool {
        let mut peers = self.peers.write();
        if peers.len() >= self.capacity && !peers.contains(&peer) {
            return false;
        }
        peers.insert(peer);
        true
    }

    /// Lets `peer` no longer connect; connections it has stay.
    pub(crate) fn revoke(&self, peer: &NodeId) {
        self.peers.write().remove(peer);
    }

    /// True if `peer` may connect.
    pub(crate) fn contains(&self, peer: &NodeId) -> bool {
        self.peers.read().contains(peer)
    }
}

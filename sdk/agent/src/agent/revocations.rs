//! Remembers the peers that an operator has removed from the cluster.
//!
//! A revocation records the expiry time of the last certificate issued before the peer was removed,
//! and covers every certificate that expires by then. A later expiry means that the peer has since
//! rejoined. All times are Unix timestamps in seconds.

use meetpoint_proto::{NodeId, SortedMap, SortedSet};

/// The number of revocations above which expired ones are removed. If `max_peers` more are still
/// in effect, the one that expires first is evicted.
const MAX_REVOKED_PEERS: usize = 1_024;

/// The known revocations, indexed by peer and by expiry time.
#[derive(Debug, Default)]
pub(super) struct Revocations {
    by_peer: SortedMap<NodeId, u64>,
    by_expiry: SortedSet<(u64, NodeId)>,
}

impl Revocations {
    /// Records a revocation, and returns whether it covers more than the peer's previous one.
    pub(super) fn insert(&mut self, peer: NodeId, until_unix_s: u64) -> bool {
        let expiry = self.by_peer.get_or_default(peer);
        let is_extended = until_unix_s > *expiry;

        self.by_expiry.remove(&(*expiry, peer));
        *expiry = until_unix_s.max(*expiry);
        self.by_expiry.insert((*expiry, peer));

        is_extended
    }

    /// Removes revocations as described at [`MAX_REVOKED_PEERS`].
    pub(super) fn evict(&mut self, now_unix_s: u64, max_peers: usize) {
        while self.by_peer.len() > MAX_REVOKED_PEERS
            && let Some(&(expiry, first_to_expire)) = self.by_expiry.first()
            && (expiry < now_unix_s || self.by_peer.len() - MAX_REVOKED_PEERS > max_peers)
        {
            self.by_expiry.pop_first();
            self.by_peer.remove(&first_to_expire);
        }
    }

    /// Returns whether a peer's certificate with this expiry has been revoked.
    pub(super) fn covers(&self, peer: &NodeId, not_after_unix_s: u64) -> bool {
        self.by_peer.get(peer).is_some_and(|until_unix_s| not_after_unix_s <= *until_unix_s)
    }

    /// Returns each revoked peer with the expiry of its revocation.
    pub(super) fn to_vec(&self) -> Vec<(NodeId, u64)> {
        self.by_peer.iter().map(|(peer, until_unix_s)| (*peer, *until_unix_s)).collect()
    }
}

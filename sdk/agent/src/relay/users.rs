//! Tracks which peers use which channels.
//!
//! A channel can have several users, because a new node may get the address of one that has left.

use meetpoint_proto::{NodeId, SortedMap};

use crate::api::CandidatePair;

#[derive(Debug, Default)]
pub(crate) struct ChannelUsers {
    by_pair: SortedMap<CandidatePair, Vec<NodeId>>,
    by_peer: SortedMap<NodeId, Vec<CandidatePair>>,
}

impl ChannelUsers {
    pub(crate) fn of(&self, pair: CandidatePair) -> &[NodeId] {
        self.by_pair.get(&pair).map_or(&[], Vec::as_slice)
    }

    pub(super) fn insert(&mut self, peer: NodeId, pair: CandidatePair) {
        let pairs = self.by_peer.get_or_default(peer);
        if !pairs.contains(&pair) {
            pairs.push(pair);
            self.by_pair.get_or_insert_with(pair, || Vec::with_capacity(1)).push(peer);
        }
    }

    /// Removes a channel, and returns its users.
    pub(crate) fn remove_pair(&mut self, pair: CandidatePair) -> Vec<NodeId> {
        let peers = self.by_pair.remove(&pair).unwrap_or_default();
        for peer in &peers {
            unlink(&mut self.by_peer, peer, &pair);
        }

        peers
    }

    /// Removes a peer, and returns the channels that no other peer uses.
    pub(super) fn remove_peer(&mut self, peer: NodeId) -> Vec<CandidatePair> {
        let mut pairs = self.by_peer.remove(&peer).unwrap_or_default();
        pairs.retain(|pair| unlink(&mut self.by_pair, pair, &peer));
        pairs
    }
}

/// Removes one of a key's values, and returns whether it was the last.
fn unlink<K: Ord, V: PartialEq>(map: &mut SortedMap<K, Vec<V>>, key: &K, value: &V) -> bool {
    let Some(values) = map.get_mut(key) else { return false };

    values.retain(|other| other != value);
    values.is_empty() && map.remove(key).is_some()
}

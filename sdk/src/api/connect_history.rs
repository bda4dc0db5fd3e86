//! Records the outcomes of recent connection attempts, for [`Node::explain`].
//!
//! [`Node::explain`]: crate::Node::explain

use std::collections::VecDeque;

use meetpoint_proto::explain::{Attempt, Outcome};
use meetpoint_proto::{NodeId, SortedMap};
use web_time::Instant;

use crate::clock::millis;

/// Maximum number of attempts recorded per peer.
const MAX_CONNECTS_PER_PEER: usize = 4;
/// Maximum number of peers to track. Beyond this, the least recently attempted peer is evicted.
const MAX_PEERS: usize = 1_024;

/// The outcomes of the most recent connection attempts to each peer.
#[derive(Debug, Default)]
pub(crate) struct ConnectHistory {
    /// The attempts for each peer, newest first.
    peers: SortedMap<NodeId, VecDeque<(Instant, Outcome)>>,
}

impl ConnectHistory {
    pub(crate) fn note(&mut self, now: Instant, peer: NodeId, outcome: Outcome) {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer) {
            let last = |list: &VecDeque<(Instant, Outcome)>| list.front().map(|(at, _)| *at);
            let oldest = self.peers.iter().min_by_key(|(_, list)| last(list)).map(|(peer, _)| *peer);
            oldest.and_then(|oldest| self.peers.remove(&oldest));
        }
        let list = self.peers.get_or_default(peer);
        list.truncate(MAX_CONNECTS_PER_PEER - 1);
        list.push_front((now, outcome));
    }

    pub(crate) fn of(&self, now: Instant, peer: &NodeId) -> Vec<Attempt> {
        let known = self.peers.get(peer).into_iter().flatten();
        let attempt = |(at, outcome): &(Instant, Outcome)| {
            let ago = now.saturating_duration_since(*at);
            Attempt { ago_ms: millis(ago), outcome: *outcome }
        };
        known.map(attempt).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn id(number: u16) -> NodeId {
        let mut bytes = [0; 32];
        bytes[..2].copy_from_slice(&number.to_be_bytes());
        NodeId::from_bytes(bytes)
    }

    #[test]
    fn history_is_bounded() {
        let (start, mut history) = (crate::clock::now(), ConnectHistory::default());
        for number in 0..=u16::try_from(MAX_PEERS).unwrap() {
            for _ in 0..2 * MAX_CONNECTS_PER_PEER {
                let now = start + Duration::from_secs(number.into());
                history.note(now, id(number), Outcome::Failed);
            }
        }
        let end = start + Duration::from_secs(MAX_PEERS as u64);
        assert_eq!(history.peers.len(), MAX_PEERS);
        assert_eq!(
            (history.of(end, &id(0)).len(), history.of(end, &id(1)).len()),
            (0, MAX_CONNECTS_PER_PEER)
        );
        assert_eq!(history.of(end, &id(1))[0].ago_ms, 1_000 * (MAX_PEERS as u64 - 1));
    }
}

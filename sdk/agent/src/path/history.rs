//! Remembers the attempts that have not reached a peer directly, so that the next one builds on
//! them.

use meetpoint_proto::{NatDepth, NodeId, SortedMap};
use rand_chacha::rand_core::Rng;

/// The TTL of an opener: the node's own NAT forwards it, and the next router drops it. Each further
/// NAT needs another hop. If their number is unknown, each failure adds one.
pub(super) const OPENER_TTL: u8 = 2;
const MAX_OPENER_TTL: u8 = 5;
/// The number of failures that do not cast doubt on a traced number of NATs.
const FAILURES_WITH_DEPTH: u8 = 2;
/// The number of peers that are remembered.
const MAX_PEERS: usize = 1_024;

/// The unsuccessful attempts in the current network.
#[derive(Debug, Default)]
pub(crate) struct History(SortedMap<NodeId, Attempts>);

#[derive(Debug, Default)]
struct Attempts {
    failures: u8,
    /// The flows that tickets have created since the last failure.
    flows: u32,
    seed: Option<u64>,
}

impl History {
    /// Forgets everything after a change of the network.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn record_success(&mut self, peer: &NodeId) {
        self.0.remove(peer);
    }

    /// Records an attempt that has failed although it was carried out completely.
    pub(super) fn record_failure(&mut self, peer: NodeId) {
        let attempts = self.entry(peer);
        attempts.failures = attempts.failures.saturating_add(1);
        attempts.flows = 0;
    }

    /// Records the flows of a ticket that has not found a direct path.
    pub(super) fn record_progress(&mut self, peer: NodeId, flows: u32) {
        let attempts = self.entry(peer);
        attempts.flows = attempts.flows.saturating_add(flows);
    }

    /// Returns the flows that earlier tickets have contributed to the current attempt.
    pub(super) fn flows(&self, peer: &NodeId) -> u32 {
        self.0.get(peer).map_or(0, |attempts| attempts.flows)
    }

    /// Makes the next ticket guess other ports.
    pub(super) fn discard_seed(&mut self, peer: NodeId) {
        self.entry(peer).seed = None;
    }

    /// Returns the seed that selects the ports to guess. Repeating earlier guesses needs no further
    /// entries in the router.
    pub(super) fn seed(&mut self, peer: NodeId, rng: &mut impl Rng) -> u64 {
        *self.entry(peer).seed.get_or_insert_with(|| rng.next_u64())
    }

    /// Returns the TTL of packets that must open this node's NAT without reaching the peer's.
    ///
    /// A failure often has another cause than a short TTL. If the peer is near, a longer one would
    /// then spoil all further attempts, so a known `depth` is believed for a while.
    pub(super) fn opener_ttl(&self, peer: &NodeId, depth: Option<NatDepth>) -> u8 {
        let failures = self.0.get(peer).map_or(0, |attempts| attempts.failures);
        let extra_hops = match depth {
            Some(depth) => {
                depth.at_most.saturating_sub(1).saturating_add(failures.saturating_sub(FAILURES_WITH_DEPTH))
            }
            None => failures,
        };

        OPENER_TTL.saturating_add(extra_hops).min(MAX_OPENER_TTL)
    }

    fn entry(&mut self, peer: NodeId) -> &mut Attempts {
        if self.0.len() >= MAX_PEERS && !self.0.contains_key(&peer) {
            self.0.pop_first();
        }
        self.0.get_or_default(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openers_reach_farther_after_failures_unless_the_depth_is_known() {
        let peer = NodeId::from_bytes([1; 32]);
        let ttls = |at_most: Option<u8>| {
            let mut history = History::default();
            [(); 5].map(|()| {
                let ttl =
                    history.opener_ttl(&peer, at_most.map(|at_most| NatDepth { at_most, proven: false }));
                history.record_failure(peer);
                ttl
            })
        };

        assert_eq!(ttls(None), [2, 3, 4, 5, 5]);
        assert_eq!(ttls(Some(1)), [2, 2, 2, 3, 4]);
        assert_eq!(ttls(Some(2)), [3, 3, 3, 4, 5]);
    }
}

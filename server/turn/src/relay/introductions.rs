//! Tracks which pairs of nodes may exchange packets through the relay. The broker allows this by
//! *introducing* two nodes to each other.
//!
//! Nodes from different clusters can share a server but must not be able to reach each other
//! through it. TURN permissions cannot enforce this, because each client installs its own. Instead,
//! when a packet travels between two allocations on this server and either belongs to a node, the
//! relay requires an introduction. Clients with operator-issued credentials only need permissions,
//! as in standard TURN.
//!
//! An introduction is valid until the expiry time set by the broker, or until either node's session
//! ends. Expired introductions are ignored and get pruned when the next introduction is added, so
//! no timer is needed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use meetpoint_proto::PresenceId;

use crate::holder::Holder;

/// All introductions.
#[derive(Debug, Default)]
pub(crate) struct Introductions {
    /// Until when a pair may meet. Each pair is in both orders, so that all pairs of a node are next to each other.
    until: BTreeMap<(PresenceId, PresenceId), Instant>,
    /// Each pair once, by when it expires, with the lower presence first.
    ends: BTreeSet<(Instant, PresenceId, PresenceId)>,
}

impl Introductions {
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Introduces two nodes until then. This replaces an earlier introduction, even if it would have been valid longer.
    ///
    /// Returns the number of unexpired introductions that were evicted to make room.
    pub(crate) fn introduce(
        &mut self,
        now: Instant,
        a: PresenceId,
        b: PresenceId,
        until: Instant,
        max_pairs: usize,
    ) -> u64 {
        self.forget(a, b);
        if a == b || until <= now {
            return 0;
        }

        let mut evicted = 0;
        while let Some((end, first, second)) = self.ends.first().copied() {
            if end > now && self.ends.len() < max_pairs {
                break;
            }
            self.forget(first, second);
            evicted += u64::from(end > now);
        }

        self.until.insert((a, b), until);
        self.until.insert((b, a), until);
        self.ends.insert((until, a.min(b), a.max(b)));
        evicted
    }

    /// Ends all introductions of a node.
    pub(crate) fn end(&mut self, node: PresenceId) {
        let first = (node, PresenceId::from_bytes([0; PresenceId::LEN]));
        let of_node = self.until.range(first..).take_while(|((of, _), _)| *of == node);
        let others: Vec<_> = of_node.map(|((_, other), _)| *other).collect();
        for other in others {
            self.forget(node, other);
        }
    }

    /// True if a packet may go from one to the other.
    #[inline]
    pub(crate) fn may_meet(&self, now: Instant, from: Holder, to: Holder) -> bool {
        match (from, to) {
            (Holder::Other, Holder::Other) => true,
            (Holder::Node(from), Holder::Node(to)) => {
                self.until.get(&(from, to)).is_some_and(|until| now < *until)
            }
            (Holder::Node(_), Holder::Other) | (Holder::Other, Holder::Node(_)) => false,
        }
    }

    fn forget(&mut self, a: PresenceId, b: PresenceId) {
        if let Some(until) = self.until.remove(&(a, b)) {
            self.until.remove(&(b, a));
            self.ends.remove(&(until, a.min(b), a.max(b)));
        }
    }
}

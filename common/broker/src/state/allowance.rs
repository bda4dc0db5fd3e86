//! Bounds a member's tables that have an entry for each of its peers.
//!
//! A full table first drops the peers that have left, and may then grow to twice its remaining
//! size. This takes constant time per insertion on average. All members share one budget for growth.

use std::collections::BTreeMap;

use meetpoint_proto::NodeId;

/// The number of entries that a table may hold even if the shared budget is used up.
const RESERVED_ENTRIES: usize = 256;

/// The number of entries that one table has taken from the shared budget.
#[derive(Debug, Default)]
pub(crate) struct Allowance(pub(crate) usize);

impl Allowance {
    /// Makes room for the entry of `peer`. Returns `false` if needed entries had to be dropped.
    pub(crate) fn make_room<T>(
        &mut self,
        table: &mut BTreeMap<NodeId, T>,
        peer: &NodeId,
        budget: &mut usize,
        is_needed: impl Fn(&NodeId) -> bool,
    ) -> bool {
        if table.len() < RESERVED_ENTRIES + self.0 || table.contains_key(peer) {
            return true;
        }

        table.retain(|peer, _| is_needed(peer));
        *budget += self.0;
        self.0 = (2 * table.len()).saturating_sub(RESERVED_ENTRIES).min(*budget);
        *budget -= self.0;

        // A quarter must be free, or the table would be scanned again after a few insertions.
        let excess = table.len().saturating_sub((RESERVED_ENTRIES + self.0) / 4 * 3);
        for _ in 0..excess {
            table.pop_first();
        }
        excess == 0
    }
}

//! Change detection for the list of under-replicated ("rare") blocks.
//!
//! A block is rare if too few online nodes store it. A watcher polls the server's list of rare
//! blocks and calls [`changes`] to compare it with the previous list. The server always returns the
//! list in the same order.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::BlockId;

/// An under-replicated block, which is stored on fewer online nodes than its redundancy requires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RareBlock {
    /// The ID of the block.
    pub block_id: BlockId,
    /// The number of online nodes that store the block. If this is 0, the block cannot currently be
    /// fetched.
    pub active_holders: usize,
    /// The number of nodes that should store the block.
    pub redundancy: u32,
}

impl RareBlock {
    /// Creates a `RareBlock` with the given current and target numbers of holders.
    #[must_use]
    pub const fn new(block_id: BlockId, active_holders: usize, redundancy: u32) -> Self {
        Self { block_id, active_holders, redundancy }
    }
}

/// The differences between two lists of rare blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// Blocks that are not rare any more: enough present nodes have them, or they are no longer in the directory.
    pub well: Vec<BlockId>,
    /// Blocks that have become rare, or whose numbers have changed.
    pub rare: Vec<RareBlock>,
}

/// Compares the last reported list, `told`, with the current list, `rare`. If `rare` is truncated, blocks
/// beyond its end are reported as neither rare nor recovered until they are listed again.
#[must_use]
pub fn changes(told: &[RareBlock], rare: &[RareBlock], is_whole: bool) -> Changes {
    let listed: BTreeSet<&BlockId> = rare.iter().map(|block| &block.block_id).collect();
    let is_listed = |told: &RareBlock| listed.contains(&told.block_id);
    let end = if is_whole { told.len() } else { told.iter().rposition(is_listed).unwrap_or(0) };
    let well = told[..end].iter().filter(|told| !is_listed(told)).map(|told| told.block_id.clone());
    let known: BTreeMap<&BlockId, &RareBlock> = told.iter().map(|block| (&block.block_id, block)).collect();
    let new = rare.iter().filter(|block| known.get(&block.block_id) != Some(block));
    Changes { well: well.collect(), rare: new.cloned().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_reported() {
        let check = |told: &[(&str, usize)], rare: &[(&str, usize)], is_whole, expect: &[&str]| {
            let block = |(id, holders): &(&str, usize)| RareBlock::new(id.parse().unwrap(), *holders, 3);
            let [told, rare] = [told, rare].map(|list| list.iter().map(block).collect::<Vec<_>>());
            let Changes { well, rare } = changes(&told, &rare, is_whole);
            let well = well.iter().map(|id| format!("{id} well"));
            let rare = rare.iter().map(|block| format!("{} {}", block.block_id, block.active_holders));
            assert_eq!(well.chain(rare).collect::<Vec<_>>(), expect);
        };
        check(&[], &[("a", 1), ("b", 0)], true, &["a 1", "b 0"]);
        check(&[("a", 1), ("b", 0)], &[("a", 1), ("b", 0)], true, &[]);
        check(&[("a", 1), ("b", 0)], &[("b", 2)], true, &["a well", "b 2"]);
        // `c` may be behind the end of the list.
        check(&[("a", 1), ("b", 1), ("c", 1)], &[("0", 1), ("b", 1)], false, &["a well", "0 1"]);
        check(&[("a", 1), ("b", 1), ("c", 1)], &[("0", 1), ("b", 1)], true, &["a well", "c well", "0 1"]);
    }
}

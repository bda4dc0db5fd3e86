//! Partition detection: whether members or the network have failed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

/// The fewest members that go silent together in a partition.
const MIN_SILENT: usize = 3;
/// At least one in this many members goes silent in a partition.
const SILENT_ONE_IN: usize = 5;

/// The last partition that was noticed.
#[derive(Debug, Default)]
pub(crate) struct Partition {
    since: Option<Instant>,
    there: BTreeSet<NodeId>,
    returned: usize,
}

impl Partition {
    /// Adds silent members to a partition, if one began within `window` or if they are too many, compared with those still
    /// `here`, to have failed independently. Returns whether the partition is new; `None` if there is none.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        window: Duration,
        silent: &BTreeSet<NodeId>,
        here: usize,
    ) -> Option<bool> {
        let is_new = self.since.is_none_or(|since| now >= since + window);
        if is_new {
            if silent.len() < MIN_SILENT || silent.len() * SILENT_ONE_IN < silent.len() + here {
                return None;
            }
            *self = Self { since: Some(now), ..Self::default() };
        }
        self.there.extend(silent);
        Some(is_new)
    }

    pub(crate) fn contains(&self, node: &NodeId) -> bool {
        self.there.contains(node)
    }

    pub(crate) fn len(&self) -> usize {
        self.there.len()
    }

    /// Records that a member is back. True if most of the absent members have now returned.
    pub(crate) fn returned(&mut self, node: &NodeId) -> bool {
        if !self.there.contains(node) {
            return false;
        }
        self.returned += 1;
        let is_healed = self.returned * 2 > self.there.len();
        if is_healed {
            *self = Self::default();
        }
        is_healed
    }
}

//! Sweeps that remove obsolete data: the locations of a node that is gone, expired blocks, and entries kept only for late batches.
//!
//! Each function does a bounded part of the work, so that updates can be written in between, and returns where to continue.

use std::ops::Bound;

use fjall::Slice;
use meetpoint_proto::{ClusterName, NodeId};

use crate::command::Applied;
use crate::error::DirectoryError;
use crate::keys::{self, BlockKey, Due, LocationKey};
use crate::report::MAX_AGE_MS;
use crate::store::Space;
use crate::values::{Location, Record, StoredMetadata};
use crate::write_batch::WriteBatch;

/// The most entries that one step examines.
const MAX_STEP_ENTRIES: usize = 2_000;
/// The most nodes whose batch ids one step examines, and the most ids that it removes of each. One call a minute keeps up with
/// more than one batch a second; nodes that send more are bounded by [`MAX_BATCHES`](crate::rules::MAX_BATCHES).
const MAX_STEP_NODES: usize = 200;
const MAX_STEP_BATCHES_PER_NODE: usize = 100;
/// A due item may be stored this long after its time, because its batch waited to be written.
const MAX_WRITE_LAG_MS: u64 = 10 * 60 * 1_000;

impl WriteBatch<'_> {
    /// The stored keys of a list, without those that this write batch has added.
    fn list(&self, space: Space, after: &[u8], until: &[u8]) -> Result<Vec<Slice>, DirectoryError> {
        let range = (Bound::Excluded(after), Bound::Included(until));
        let keys = self.store.space(space).range::<&[u8], _>(range).take(MAX_STEP_ENTRIES);
        Ok(keys.map(|entry| entry.key()).collect::<Result<_, _>>()?)
    }

    /// Forgets a node's locations, then its batches, then the node.
    pub(crate) fn forget(
        &mut self,
        cluster: &ClusterName,
        node: NodeId,
        last: Option<&[u8]>,
    ) -> Result<Applied, DirectoryError> {
        let names = self.store.names();
        let known = names.cluster(cluster).and_then(|cluster| names.node(cluster.number, node));
        let Some(node) = known.map(|node| node.number) else { return Ok(Applied::default()) };
        drop(names);
        let first = node.to_be_bytes();
        // The node has another number if it was forgotten and has reported since the previous step.
        let after = last.filter(|last| last.starts_with(&first)).unwrap_or(first.as_slice());
        let held = self.list(Space::Index, after, &keys::listed(node, &[u8::MAX; 16]))?;
        for key in &held {
            let block = keys::listed_block(key).ok_or(DirectoryError::Unreadable("index entry"))?;
            self.count_down(node, &block)?;
            self.set_location(&block, node, None)?;
        }
        for _ in held.len()..MAX_STEP_ENTRIES {
            self.forget_batch(node)?;
        }
        let known = self.known_node(node)?;
        // The node may have reported in the meantime. Such locations stay, and the node with them.
        let is_over = held.len() < MAX_STEP_ENTRIES && known.first_batch == known.next_batch;
        if is_over && known.blocks == 0 {
            self.remove_node(node)?;
        }
        let last = held.last().map_or(after, |key| key);
        Ok(Applied::step(held.len(), (!is_over).then(|| last.into())))
    }

    /// Handles the items that have become due since the last sweep. Keys removed earlier are not scanned again.
    pub(crate) fn tidy_due(&mut self, now_ms: u64, last: Option<&[u8]>) -> Result<Applied, DirectoryError> {
        self.now_ms = now_ms;
        let since_ms = self.store.time(keys::TIDIED)?.min(now_ms);
        let first = keys::due_from(since_ms.saturating_sub(MAX_WRITE_LAG_MS));
        let mut after = last.unwrap_or(first.as_slice());
        let due = self.list(Space::Lists, after, &keys::due_from(self.now_ms))?;
        let mut locations = 0;
        for key in &due {
            match keys::due_what(key).ok_or(DirectoryError::Unreadable("index entry"))? {
                Due::Mark(location) => self.tidy_mark(&location)?,
                Due::Forgotten(cluster, block) => self.drop_forgotten(cluster, &block)?,
                Due::Block(block) => locations += self.tidy_block(&block, MAX_STEP_ENTRIES - locations)?,
            }
            if locations == MAX_STEP_ENTRIES {
                // The block may have more holders, so the next step begins with it again.
                return Ok(Applied::step(locations, Some(after.into())));
            }
            self.remove(Space::Lists, key);
            after = key;
        }
        let is_over = due.len() < MAX_STEP_ENTRIES;
        if is_over {
            self.put(Space::Lists, keys::TIDIED, &keys::time(now_ms));
        }
        Ok(Applied::step(locations, (!is_over).then(|| after.into())))
    }

    /// Removes a tombstone once no older batch can arrive any more.
    fn tidy_mark(&mut self, key: &LocationKey) -> Result<(), DirectoryError> {
        let (block, node) = keys::located(key);
        match self.location(&block, node)? {
            Some(Location { since_ms: None, stamp_ms }) if stamp_ms + MAX_AGE_MS <= self.now_ms => {
                self.set_location(&block, node, None)
            }
            _ => Ok(()),
        }
    }

    /// Removes a block that has expired or has had no holder for long. At most `limit` of its locations are removed, and the
    /// block itself only if there are fewer. Returns the number of locations removed.
    fn tidy_block(&mut self, block: &BlockKey, limit: usize) -> Result<usize, DirectoryError> {
        let now_ms = self.now_ms;
        let known = self.get(Space::Blocks, &keys::known(block))?;
        let is_expired =
            known.as_deref().and_then(StoredMetadata::decode).is_some_and(|known| known.expires_ms <= now_ms);
        let is_left = |record: &Record| record.holders == 0 && record.left_ms + MAX_AGE_MS <= now_ms;
        if !is_expired && !self.record(block)?.as_ref().is_some_and(is_left) {
            return Ok(0);
        }
        // Tombstones are removed too: without the record they could not be found.
        let removed = self.remove_locations(block, limit)?;
        if removed < limit {
            let record = self.record(block)?.take();
            if let Some(record) = record.filter(|_| known.is_some()) {
                self.remove(Space::Blocks, &keys::known(block));
                self.note_change(record.cluster, block, true)?;
            }
        }
        Ok(removed)
    }

    fn remove_locations(&mut self, block: &BlockKey, limit: usize) -> Result<usize, DirectoryError> {
        let Some(record) = self.record(block)? else { return Ok(0) };
        let (mut nodes, far) = (record.near.iter().map(|(node, _)| *node).collect::<Vec<_>>(), record.far);
        if far > 0 {
            let range = keys::location(block, 0)..=keys::location(block, u32::MAX);
            for entry in self.store.space(Space::Blocks).range(range).take(limit) {
                let key = LocationKey::try_from(&*entry.key()?);
                nodes.push(keys::located(&key.map_err(|_| DirectoryError::Unreadable("location"))?).1);
            }
        }
        nodes.truncate(limit);
        for node in &nodes {
            if self.location(block, *node)?.is_some_and(|location| location.since_ms.is_some()) {
                self.count_down(*node, block)?;
            }
            self.set_location(block, *node, None)?;
        }
        Ok(nodes.len())
    }

    /// Forgets old ids of batches, a few of each node.
    pub(crate) fn tidy_batches(
        &mut self,
        now_ms: u64,
        last: Option<&[u8]>,
    ) -> Result<Applied, DirectoryError> {
        self.now_ms = now_ms;
        let last = last.and_then(|key| key.last_chunk().copied()).map(u32::from_be_bytes);
        let nodes: Vec<_> =
            self.store.names().nodes_after(last).take(MAX_STEP_NODES).map(|node| node.number).collect();
        for node in &nodes {
            for _ in 0..MAX_STEP_BATCHES_PER_NODE {
                match self.oldest_batch(*node)? {
                    Some((arrived_ms, _)) if arrived_ms + MAX_AGE_MS <= self.now_ms => {
                        self.forget_batch(*node)?;
                    }
                    _ => break,
                }
            }
        }
        let last = nodes.last().filter(|_| nodes.len() == MAX_STEP_NODES);
        Ok(Applied::step(0, last.map(|node| keys::node(*node).into())))
    }
}

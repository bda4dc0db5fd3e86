//! The rules by which a batch changes the store.

use std::sync::Arc;

use meetpoint_proto::directory::BlockId;

use crate::decay::Heat;
use crate::error::DirectoryError;
use crate::keys::{self, BatchKey, BlockKey, Due};
use crate::report::{Change, ChangeKind, MAX_AGE_MS, Report};
use crate::store::Space;
use crate::values::{Location, Reader, Record, StoredMetadata};
use crate::write_batch::WriteBatch;

/// The most batch ids remembered for one node: about 5 MB on disk.
pub(crate) const MAX_BATCHES: u64 = 65_536;
/// Concurrent batches may be applied out of order by at most this time.
pub(crate) const MAX_DISORDER_MS: u64 = 1_000;

impl WriteBatch<'_> {
    /// Applies a batch, unless the node has sent it before. Returns whether it has.
    pub(crate) fn apply(&mut self, report: &Report) -> Result<bool, DirectoryError> {
        self.now_ms = report.now_ms;
        let cluster = self.cluster(&report.cluster)?;
        let node = self.node(cluster, report.node)?;
        if self.get(Space::Lists, &keys::sent(node, &report.batch))?.is_some() {
            return Ok(true);
        }
        self.remember_batch(node, &report.batch)?;
        for Change { key, id, what } in &report.changes {
            match what {
                ChangeKind::Used(uses) => self.heat(cluster, key, id, *uses, report.stamp_ms)?,
                ChangeKind::Held(held) => self.locate(cluster, key, id, node, *held, report.stamp_ms)?,
                ChangeKind::Metadata { redundancy, expires_ms, json } => {
                    let json = json.as_bytes();
                    let known = StoredMetadata { stamp_ms: report.stamp_ms, expires_ms: *expires_ms, json };
                    self.know(cluster, key, id, *redundancy, &known)?;
                }
            }
        }
        Ok(false)
    }

    /// Prefetches the blocks that the batches name, in key order for locality in memory and on disk.
    pub(crate) fn prepare(&mut self, reports: &[Report]) -> Result<(), DirectoryError> {
        let mut wanted = Vec::new();
        for report in reports {
            wanted.extend(report.changes.iter().map(|change| change.key));
        }
        wanted.sort_unstable();
        self.reserve(wanted.len());
        for block in wanted {
            self.record(&block)?;
        }
        Ok(())
    }

    fn remember_batch(&mut self, node: u32, batch: &BatchKey) -> Result<(), DirectoryError> {
        let arrived = keys::time(self.now_ms);
        let known = self.known_node(node)?;
        let number = known.next_batch;
        known.next_batch += 1;
        let is_full = known.next_batch - known.first_batch > MAX_BATCHES;
        self.put(Space::Lists, &keys::sent(node, batch), &[]);
        self.put(Space::Lists, &keys::order(node, number), &[arrived.as_slice(), batch].concat());
        if is_full { self.forget_batch(node) } else { Ok(()) }
    }

    /// The arrival time and key of a node's oldest remembered batch.
    pub(crate) fn oldest_batch(&mut self, node: u32) -> Result<Option<(u64, BatchKey)>, DirectoryError> {
        let known = self.known_node(node)?;
        if known.first_batch == known.next_batch {
            return Ok(None);
        }
        let key = keys::order(node, known.first_batch);
        let entry = self.get(Space::Lists, &key)?;
        let entry = entry.as_deref().map(Reader).and_then(|mut entry| Some((entry.time()?, entry.array()?)));
        entry.ok_or(DirectoryError::Unreadable("batch")).map(Some)
    }

    /// Forgets the oldest batch of a node.
    pub(crate) fn forget_batch(&mut self, node: u32) -> Result<(), DirectoryError> {
        if let Some((_, batch)) = self.oldest_batch(node)? {
            let known = self.known_node(node)?;
            let number = known.first_batch;
            known.first_batch += 1;
            self.remove(Space::Lists, &keys::sent(node, &batch));
            self.remove(Space::Lists, &keys::order(node, number));
        }
        Ok(())
    }

    /// The record of a block. It is created if there is none.
    fn record_of(
        &mut self,
        cluster: u32,
        block: &BlockKey,
        id: &BlockId,
    ) -> Result<&mut Record, DirectoryError> {
        let left_ms = self.now_ms;
        Ok(self.record(block)?.get_or_insert_with(|| Record {
            cluster,
            holders: 0,
            redundancy: None,
            left_ms,
            heat: Heat::default(),
            near: Vec::new(),
            far: 0,
            id: Arc::from(id.as_str()),
        }))
    }

    /// Whether a change is older than the stored state. A stored time in the future is ignored: the server's clock was set back since.
    const fn is_older(&self, stamp_ms: u64, stored_ms: u64) -> bool {
        stamp_ms < stored_ms && stored_ms <= self.now_ms + MAX_DISORDER_MS
    }

    fn heat(
        &mut self,
        cluster: u32,
        block: &BlockKey,
        id: &BlockId,
        uses: f64,
        used_ms: u64,
    ) -> Result<(), DirectoryError> {
        let (half_life, now_ms) = (self.store.settings.half_life, self.now_ms);
        let record = self.record_of(cluster, block, id)?;
        // Programs that keep a copy ask for changes since a time, so the stored time has to be that of the change.
        record.heat = record.heat.add(uses, used_ms, half_life).decayed(now_ms, half_life);
        Ok(())
    }

    fn locate(
        &mut self,
        cluster: u32,
        block: &BlockKey,
        id: &BlockId,
        node: u32,
        held: bool,
        stamp_ms: u64,
    ) -> Result<(), DirectoryError> {
        let stored = self.location(block, node)?;
        if stored.is_some_and(|stored| self.is_older(stamp_ms, stored.stamp_ms)) {
            return Ok(()); // A newer batch has come before.
        }
        let since_ms = stored.and_then(|stored| stored.since_ms);
        let location = Location { stamp_ms, since_ms: held.then(|| since_ms.unwrap_or(stamp_ms)) };
        let record = self.record_of(cluster, block, id)?;
        if held && since_ms.is_none() {
            record.holders += 1;
            self.known_node(node)?.blocks += 1;
            self.put(Space::Index, &keys::listed(node, block), &[]);
        }
        if !held {
            if since_ms.is_some() {
                self.count_down(node, block)?;
            }
            // The record stays for as long as the tombstone does.
            let record = self.record_of(cluster, block, id)?;
            record.left_ms = record.left_ms.max(stamp_ms);
            self.due(stamp_ms + MAX_AGE_MS, &Due::Mark(keys::location(block, node)));
        }
        self.set_location(block, node, Some(location))
    }

    /// Updates the counts and the index after a node has dropped a block.
    pub(crate) fn count_down(&mut self, node: u32, block: &BlockKey) -> Result<(), DirectoryError> {
        let left_ms = self.now_ms;
        let record = self
            .record(block)?
            .as_mut()
            .ok_or(DirectoryError::Unreadable("location refers to an unknown block"))?;
        record.holders -= 1;
        record.left_ms = left_ms;
        self.known_node(node)?.blocks -= 1;
        self.remove(Space::Index, &keys::listed(node, block));
        Ok(())
    }

    fn know(
        &mut self,
        cluster: u32,
        block: &BlockKey,
        id: &BlockId,
        redundancy: Option<u32>,
        known: &StoredMetadata<'_>,
    ) -> Result<(), DirectoryError> {
        let key = keys::known(block);
        let stored = self.get(Space::Blocks, &key)?;
        let stored = stored.as_deref().and_then(StoredMetadata::decode);
        if stored.is_some_and(|stored| self.is_older(known.stamp_ms, stored.stamp_ms)) {
            return Ok(()); // A newer batch has come before.
        }
        self.record_of(cluster, block, id)?.redundancy = redundancy;
        self.put(Space::Blocks, &key, &known.encode());
        if known.expires_ms < keys::MAX_TIME_MS {
            self.due(known.expires_ms, &Due::Block(*block));
        }
        self.note_change(cluster, block, false)
    }
}

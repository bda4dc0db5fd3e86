//! Answers programs that keep a copy of metadata or temperatures, from a snapshot of the store.

use std::ops::Bound;
use std::time::Duration;

use fjall::{Readable, Slice, Snapshot};
use meetpoint_proto::ClusterName;
use meetpoint_proto::directory::copy::{
    BlockHeat, HALF_LIVES, HeatPlace, MAX_RANGES, MetadataAnswer, MetadataQuestion, RangeDigest,
    TemperatureAnswer, TemperatureQuestion, Version, VersionDigest, VersionedMetadata,
};

use crate::error::{DirectoryError, QuestionError};
use crate::keys::{self, BlockKey};
use crate::reader::record;
use crate::store::{Space, Store};
use crate::values::{Reader, StoredMetadata, Versioned};
use crate::versions::Versions;

/// The most blocks in one answer.
const MAX_ITEMS: usize = 1_000;
/// An answer takes no more blocks once its metadata, as JSON, has this length.
const MAX_METADATA_LEN: usize = 1 << 20;
/// A range with at most this many blocks is sent instead of being split. One change therefore costs at most this many blocks.
const MAX_UNSPLIT_RANGE_BLOCKS: usize = 4;
/// A use may be written shortly after it arrived, so its minute is reported twice.
const WRITE_LAG_MINUTES: u32 = 1;

/// Reads the store for one answer.
struct ChangeReader<'a> {
    store: &'a Store,
    snapshot: Snapshot,
    /// `None` if the cluster is unknown.
    cluster: Option<u32>,
    metadata_len: usize,
}

impl<'a> ChangeReader<'a> {
    fn new(store: &'a Store, cluster: &ClusterName) -> Self {
        let snapshot = store.db.snapshot();
        let cluster = store.names().cluster(cluster).map(|cluster| cluster.number);
        Self { store, snapshot, cluster, metadata_len: 0 }
    }

    /// The entries of `lists` after one key and up to another.
    fn list(
        &self,
        after: Bound<&[u8]>,
        last: &[u8],
    ) -> impl Iterator<Item = Result<(Slice, Slice), DirectoryError>> + use<> {
        let entries =
            self.snapshot.range::<&[u8], _>(self.store.space(Space::Lists), (after, Bound::Included(last)));
        entries.map(|entry| Ok(entry.into_inner()?))
    }

    /// The current metadata of a block; none if the block is forgotten.
    fn metadata(&mut self, block: &BlockKey, version: u64) -> Result<VersionedMetadata, DirectoryError> {
        let (hash, version) = ((*block).into(), Version(version));
        let known = self.snapshot.get(self.store.space(Space::Blocks), keys::known(block))?;
        let Some(known) = known else {
            return Ok(VersionedMetadata { hash, version, block_id: None, metadata: None });
        };
        let unreadable = DirectoryError::Unreadable("block metadata");
        let known = StoredMetadata::decode(&known).ok_or(unreadable.clone())?;
        self.metadata_len += known.json.len();
        let metadata = serde_json::from_slice(known.json).map_err(|_| unreadable)?;
        let block_id = record(self.store, &self.snapshot, block)?.block_id()?;
        Ok(VersionedMetadata { hash, version, block_id: Some(block_id), metadata: Some(metadata) })
    }

    fn is_full(&self, items: usize) -> bool {
        items >= MAX_ITEMS || self.metadata_len >= MAX_METADATA_LEN
    }
}

pub(crate) fn metadata(
    store: Option<&Store>,
    cluster: &ClusterName,
    question: &MetadataQuestion,
) -> Result<MetadataAnswer, DirectoryError> {
    check(&question.ranges)?;
    let Some(store) = store else {
        let empty = VersionDigest::default().finish();
        let differing = question.ranges.iter().filter(|asked| asked.digest != empty);
        let whole = differing.map(|asked| asked.range).collect();
        let stale = question.ranges.is_empty() && question.after.is_some_and(|after| after.0 > 0);
        return Ok(MetadataAnswer { stale, whole, ..MetadataAnswer::default() });
    };
    let mut reading = ChangeReader::new(store, cluster);
    let versions =
        Versions::read(reading.snapshot.get(store.space(Space::Lists), keys::VERSIONS)?.as_deref())?;
    let answer = MetadataAnswer { next: Version(versions.last), ..MetadataAnswer::default() };
    if !question.ranges.is_empty() {
        return reading.compare(&question.ranges, answer);
    }
    match question.after {
        Some(after) if !versions.covers(after) => Ok(MetadataAnswer { stale: true, ..answer }),
        after => reading.changes(after, answer),
    }
}

/// Rejects ranges that would make one question read the same blocks many times.
fn check(ranges: &[RangeDigest]) -> Result<(), QuestionError> {
    if ranges.len() > MAX_RANGES {
        return Err(QuestionError::Ranges(ranges.len()));
    }
    let mut sorted: Vec<_> = ranges.iter().map(|asked| asked.range).collect();
    sorted.sort_unstable();
    let twice = sorted.windows(2).find(|pair| pair[1].range().start() <= pair[0].range().end());
    twice.map_or(Ok(()), |pair| Err(QuestionError::Overlap(pair[0], pair[1])))
}

impl ChangeReader<'_> {
    fn changes(
        &mut self,
        after: Option<Version>,
        mut answer: MetadataAnswer,
    ) -> Result<MetadataAnswer, DirectoryError> {
        let Some(cluster) = self.cluster else { return Ok(answer) };
        let first = keys::change(cluster, after.unwrap_or_default().0, &[u8::MAX; 16]);
        let last = keys::change(cluster, u64::MAX, &[u8::MAX; 16]);
        for change in self.list(Bound::Excluded(&first), &last) {
            let (key, _) = change?;
            let version = key.get(5..).map(Reader).and_then(|mut key| key.u64());
            let (version, block) =
                version.zip(keys::last_block(&key)).ok_or(DirectoryError::Unreadable("index entry"))?;
            if self.is_full(answer.items.len()) {
                answer.more = true;
                break;
            }
            let item = self.metadata(&block, version)?;
            answer.next = Version(version);
            // A client with an empty copy needs no deletions.
            if after.is_some() || item.metadata.is_some() {
                answer.items.push(item);
            }
        }
        Ok(answer)
    }

    fn compare(
        &mut self,
        ranges: &[RangeDigest],
        mut answer: MetadataAnswer,
    ) -> Result<MetadataAnswer, DirectoryError> {
        for RangeDigest { range, digest } in ranges {
            let mut found = VersionDigest::default();
            let (mut blocks, mut first) = (0, Vec::new());
            if let Some(cluster) = self.cluster {
                let (start, end) = range.range().into_inner();
                let start = keys::versioned(cluster, &keys::blocks_with(start)[0]);
                let end = keys::versioned(cluster, &keys::blocks_with(end)[1]);
                for entry in self.list(Bound::Included(&start), &end) {
                    let (key, value) = entry?;
                    let known = keys::last_block(&key).zip(Versioned::decode(&value));
                    let (block, known) = known.ok_or(DirectoryError::Unreadable("index entry"))?;
                    if known.is_forgotten {
                        continue;
                    }
                    found.add(Version(known.version));
                    blocks += 1;
                    if blocks <= MAX_UNSPLIT_RANGE_BLOCKS {
                        first.push((block, known.version));
                    }
                }
            }
            if found.finish() == *digest {
                continue;
            }
            // A range of a single hash can't be divided.
            let is_small = blocks <= MAX_UNSPLIT_RANGE_BLOCKS && !self.is_full(0);
            if !is_small && range.parts().is_some() {
                answer.split.push(*range);
                continue;
            }
            for (block, version) in first {
                answer.items.push(self.metadata(&block, version)?);
            }
            answer.whole.push(*range);
        }
        Ok(answer)
    }
}

pub(crate) fn temperatures(
    store: Option<&Store>,
    half_life: Duration,
    cluster: &ClusterName,
    question: &TemperatureQuestion,
    now_ms: u64,
) -> Result<TemperatureAnswer, DirectoryError> {
    let half_life_ms = u64::try_from(half_life.as_millis()).unwrap_or(u64::MAX);
    let begin =
        |at_ms| HeatPlace { minute: keys::minute(at_ms).saturating_sub(WRITE_LAG_MINUTES), block: [0; 16] };
    let warm_ms = now_ms.saturating_sub(half_life_ms.saturating_mul(HALF_LIVES.into()));
    let after = question.after.unwrap_or_else(|| begin(question.since.unwrap_or(0).max(warm_ms)));
    let mut answer = TemperatureAnswer { items: Vec::new(), next: begin(now_ms), more: false, half_life_ms };
    let Some(store) = store else { return Ok(answer) };
    let reading = ChangeReader::new(store, cluster);
    let Some(cluster) = reading.cluster else { return Ok(answer) };
    let first = keys::used(cluster, after.minute, &after.block);
    let last = keys::used(cluster, u32::MAX, &[u8::MAX; 16]);
    let mut place = after;
    for entry in reading.list(Bound::Excluded(&first), &last) {
        if answer.items.len() == MAX_ITEMS {
            return Ok(TemperatureAnswer { next: place, more: true, ..answer });
        }
        let (key, _) = entry?;
        let minute = key.get(5..).map(Reader).and_then(|mut key| key.u32());
        let (minute, block) =
            minute.zip(keys::last_block(&key)).ok_or(DirectoryError::Unreadable("index entry"))?;
        place = HeatPlace { minute, block };
        let record = record(store, &reading.snapshot, &block)?;
        let (block_id, heat) = (record.block_id()?, record.heat);
        answer.items.push(BlockHeat { block_id, temperature: heat.value, at: heat.at_ms });
    }
    Ok(answer)
}

//! The read path. It uses snapshots of the store, so no reader waits for the writer thread.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};

use fjall::{Readable, Snapshot};
use meetpoint_proto::directory::sketch::{Difference, TooSmall};
use meetpoint_proto::directory::sync::{Question, SyncResponse};
use meetpoint_proto::directory::{BlockHash, BlockId};
use meetpoint_proto::{ClusterName, NodeId};

use crate::error::DirectoryError;
use crate::keys::{self, BlockKey, LocationKey};
use crate::locations;
use crate::store::{Space, Store};
use crate::values::{Location, Record, StoredMetadata};
use crate::{Block, Holder, Missing, Totals};

/// The most blocks that [`missing`] compares at a time, which bounds its memory.
const MAX_CANDIDATES: usize = 8_192;

/// The nodes that have a block.
fn holders(
    store: &Store,
    snapshot: &Snapshot,
    block: &BlockKey,
    record: &Record,
) -> Result<Vec<Holder>, DirectoryError> {
    let mut locations = record.near.clone();
    if record.far > 0 {
        let range = keys::location(block, 0)..=keys::location(block, u32::MAX);
        for entry in snapshot.range(store.space(Space::Blocks), range) {
            let (key, value) = entry.into_inner()?;
            let key = LocationKey::try_from(&*key).map_err(|_| DirectoryError::Unreadable("location"))?;
            locations.push((keys::located(&key).1, locations::decode(&value)?));
        }
    }
    // Locked as late as possible, because the writer waits while the names are locked.
    let names = store.names();
    // A node that was forgotten a moment ago has no name any more.
    let held = |(node, location): (u32, Location)| {
        Some(Holder { node: names.node_by_number(node)?.id, since_ms: location.since_ms? })
    };
    Ok(locations.into_iter().filter_map(held).collect())
}

pub(crate) fn block(
    store: &Store,
    cluster: &ClusterName,
    id: &BlockId,
    now_ms: u64,
) -> Result<Option<Block>, DirectoryError> {
    let (snapshot, key) = (store.db.snapshot(), keys::block(cluster, id));
    let Some(record) = find(store, &snapshot, &key)? else { return Ok(None) };
    let mut holders = holders(store, &snapshot, &key, &record)?;
    let known = snapshot.get(store.space(Space::Blocks), keys::known(&key))?;
    let unreadable = DirectoryError::Unreadable("block metadata");
    let known =
        known.as_deref().map(|known| StoredMetadata::decode(known).ok_or(unreadable.clone())).transpose()?;
    if known.as_ref().is_some_and(|known| known.expires_ms <= now_ms)
        || (holders.is_empty() && known.is_none())
    {
        return Ok(None);
    }
    let metadata =
        known.map(|known| serde_json::from_slice(known.json).map_err(|_| unreadable)).transpose()?;
    let temperature = record.heat.at(now_ms, store.settings.half_life);
    holders.sort_by_key(|holder| (holder.since_ms, holder.node));
    Ok(Some(Block { id: id.clone(), holders, metadata, temperature }))
}

pub(crate) fn totals(store: &Store, cluster: &ClusterName) -> Totals {
    let names = store.names();
    let Some(cluster) = names.cluster(cluster) else { return Totals::default() };
    let nodes: BTreeMap<_, _> = names.nodes_of(cluster.number).map(|node| (node.id, node.blocks)).collect();
    Totals { blocks: cluster.blocks, locations: nodes.values().sum(), nodes }
}

/// Compares the blocks that a node claims to have with those recorded for it.
pub(crate) fn compare(
    store: &Store,
    cluster: &ClusterName,
    node: NodeId,
    question: Question,
) -> Result<SyncResponse, DirectoryError> {
    let snapshot = store.db.snapshot();
    let names = store.names();
    let number = names.cluster(cluster).and_then(|cluster| names.node(cluster.number, node));
    let Some(number) = number.map(|node| node.number) else { return Ok(SyncResponse::default()) };
    drop(names);
    let mut answer = SyncResponse::default();
    let mut failure = None;
    // The list is read only once, and not kept: it may have millions of blocks.
    let known = listed(store, &snapshot, number, question.range.clone()).map_while(|block| match block {
        Ok(block) => {
            answer.known += 1;
            Some(block.into())
        }
        Err(error) => {
            failure = Some(error);
            None
        }
    });
    let difference = question.compare(known);
    if let Some(error) = failure {
        return Err(error);
    }
    match difference {
        Ok(Difference { first, second }) => {
            answer.announce = first;
            for BlockHash(hash) in second {
                // The node may have made up a sketch, and then there is no such block.
                let Some(block) = listed(store, &snapshot, number, hash..=hash).next() else { continue };
                answer.withdraw.push(record(store, &snapshot, &block?)?.block_id()?);
            }
        }
        Err(TooSmall { differences }) => answer.too_many = Some(differences),
    }
    Ok(answer)
}

/// The blocks of a node whose hashes are in a range.
fn listed(
    store: &Store,
    snapshot: &Snapshot,
    node: u32,
    hashes: RangeInclusive<u64>,
) -> impl Iterator<Item = Result<BlockKey, DirectoryError>> {
    let (first, last) = hashes.into_inner();
    let first = keys::listed(node, &keys::blocks_with(first)[0]);
    let last = keys::listed(node, &keys::blocks_with(last)[1]);
    let entries = snapshot.range(store.space(Space::Index), first..=last);
    entries.map(|entry| keys::listed_block(&entry.key()?).ok_or(DirectoryError::Unreadable("index entry")))
}

fn find(store: &Store, snapshot: &Snapshot, block: &BlockKey) -> Result<Option<Record>, DirectoryError> {
    let record = snapshot.get(store.space(Space::Blocks), block)?;
    record.map(|record| Record::decode(&record).ok_or(DirectoryError::Unreadable("block"))).transpose()
}

/// The record of a block that is in a list.
pub(crate) fn record(store: &Store, snapshot: &Snapshot, block: &BlockKey) -> Result<Record, DirectoryError> {
    find(store, snapshot, block)?.ok_or(DirectoryError::Unreadable("index entry"))
}

/// Finds under-replicated blocks. Only two kinds of candidates are read: blocks in the cluster's under-replicated list, and
/// blocks in the lists of absent nodes. All lists are sorted by block key.
pub(crate) fn missing(
    store: &Store,
    cluster: &ClusterName,
    present: &BTreeSet<NodeId>,
    after: Option<&BlockId>,
    limit: usize,
) -> Result<Vec<Missing>, DirectoryError> {
    let snapshot = store.db.snapshot();
    let names = store.names();
    let Some(number) = names.cluster(cluster).map(|cluster| cluster.number) else { return Ok(Vec::new()) };
    let absent = names.nodes_of(number).filter(|node| node.blocks > 0 && !present.contains(&node.id));
    let absent: Vec<u32> = absent.map(|node| node.number).collect();
    drop(names);
    let mut after = after.map(|id| keys::block(cluster, id));
    let mut missing = Vec::new();
    while missing.len() < limit {
        let candidates = candidates(store, &snapshot, number, &absent, after)?;
        let Some((last, _)) = candidates.last_key_value() else { break };
        after = Some(*last);
        for (block, away) in candidates {
            let record = record(store, &snapshot, &block)?;
            let wanted = record.wanted(store.settings.redundancy);
            if record.holders.saturating_sub(away) >= wanted {
                continue;
            }
            let holders = holders(store, &snapshot, &block, &record)?.into_iter().map(|holder| holder.node);
            let holders = holders.filter(|node| present.contains(node)).collect();
            missing.push(Missing { id: record.block_id()?, holders, wanted });
            if missing.len() == limit {
                break;
            }
        }
    }
    Ok(missing)
}

/// The next candidates after a block, each with the number of absent nodes that have it.
fn candidates(
    store: &Store,
    snapshot: &Snapshot,
    cluster: u32,
    absent: &[u32],
    after: Option<BlockKey>,
) -> Result<BTreeMap<BlockKey, u32>, DirectoryError> {
    let mut candidates = BTreeMap::new();
    for (number, away) in std::iter::once((cluster, 0)).chain(absent.iter().map(|node| (*node, 1))) {
        let first =
            after.map_or(number.to_be_bytes().to_vec(), |after| keys::listed(number, &after).to_vec());
        let last = keys::listed(number, &[u8::MAX; 16]);
        let range = (Bound::Excluded(first.as_slice()), Bound::Included(last.as_slice()));
        for key in snapshot.range::<&[u8], _>(store.space(Space::Index), range) {
            let block = keys::listed_block(&key.key()?).ok_or(DirectoryError::Unreadable("index entry"))?;
            // Blocks beyond a full window are left for the next one, in this list and in those read before.
            if candidates.len() >= MAX_CANDIDATES
                && candidates.last_key_value().is_some_and(|(last, _)| block > *last)
            {
                break;
            }
            *candidates.entry(block).or_insert(0) += away;
            if candidates.len() > MAX_CANDIDATES {
                candidates.pop_last();
            }
        }
    }
    Ok(candidates)
}

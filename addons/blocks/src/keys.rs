//! The key layout of the store. All numbers are big-endian, so keys sort by their numeric values.
//!
//! The keyspace `blocks` keeps all data of a block under adjacent keys. The record alone suffices for most blocks:
//!
//! | key | value |
//! |---|---|
//! | block | [`Record`](crate::values::Record) |
//! | block, `0` | [`StoredMetadata`](crate::values::StoredMetadata) |
//! | block, node | [`Location`](crate::values::Location), if the record has no room for it |
//!
//! The keyspace `index` has no values. Its keys are a number and a block: with the number of a node, a block that it has; with
//! the number of a cluster, an under-replicated block. Clusters and nodes never have the same number.
//!
//! The keyspace `lists` has the rest. Each key begins with a letter:
//!
//! | key | value | |
//! |---|---|---|
//! | `c`, name | [`Cluster`](crate::names::Cluster) | the clusters |
//! | `n`, node | [`Node`](crate::names::Node) | the nodes |
//! | `d`, time, block or location | | what [`tidy`](crate::sweep) looks at then |
//! | `i`, node, batch | | the batches that a node has sent |
//! | `o`, node, number | time, batch | the same, in their order |
//! | `v`, cluster, block | [`Versioned`](crate::values::Versioned) | the metadata that there is, or was until lately |
//! | `m`, cluster, version, block | | the same in the order of its changes |
//! | `h`, cluster, minute, block | | the blocks that were ever used, by the minute of the last use |
//! | `x`, name | numbers | the store's own |

use meetpoint_proto::ClusterName;
pub(crate) use meetpoint_proto::directory::block_key as block;
use sha2::{Digest, Sha256};

use crate::values::Reader;

/// Identifies a block of a cluster: the first bytes of a SHA-256. Finding a collision takes 2^64 attempts.
pub(crate) type BlockKey = [u8; 16];
/// A block and the number of a node.
pub(crate) type LocationKey = [u8; 20];
/// A batch's id, hashed as a block's is.
pub(crate) type BatchKey = [u8; 16];

/// Times are stored in 48 bits, enough until the year 10889.
pub(crate) const MAX_TIME_MS: u64 = (1 << 48) - 1;

pub(crate) const CLUSTER: u8 = b'c';
pub(crate) const NODE: u8 = b'n';
const DUE: u8 = b'd';
const BATCH: u8 = b'i';
const ORDER: u8 = b'o';
const VERSIONED: u8 = b'v';
const CHANGE: u8 = b'm';
const USED: u8 = b'h';
/// The number that the next cluster or node gets.
pub(crate) const NEXT_NUMBER: &[u8] = b"xnumber";
/// The time passed in with the last commit, for operations that take no time argument.
pub(crate) const NOW: &[u8] = b"xnow";
/// The time up to which the sweep has handled everything that was due.
pub(crate) const TIDIED: &[u8] = b"xtidied";
/// The [versions](crate::versions::Versions) of metadata.
pub(crate) const VERSIONS: &[u8] = b"xversions";
/// The position of the last command in the Raft log. Empty on a single server.
pub(crate) const POSITION: &[u8] = b"xposition";
/// Earlier releases marked a follower's copy by this key: 1 if it is whole, 0 if it is partial.
pub(crate) const COPY: &[u8] = b"xcopy";
/// The redundancy for which the index of under-replicated blocks was built.
pub(crate) const REDUNDANCY: &[u8] = b"xredundancy";

pub(crate) fn batch(id: &str) -> BatchKey {
    let digest = Sha256::digest(id);
    std::array::from_fn(|at| digest[at])
}

/// Concatenates parts to a key. Panics if they do not fill it exactly.
fn join<const N: usize>(parts: &[&[u8]]) -> [u8; N] {
    let mut key = [0; N];
    let mut rest = key.as_mut_slice();
    for part in parts {
        let (place, behind) = rest.split_at_mut(part.len());
        place.copy_from_slice(part);
        rest = behind;
    }
    assert!(rest.is_empty(), "key parts are {} bytes short of the key length", rest.len());
    key
}

pub(crate) fn time(at_ms: u64) -> [u8; 6] {
    let [_, _, time @ ..] = at_ms.min(MAX_TIME_MS).to_be_bytes();
    time
}

pub(crate) fn known(block: &BlockKey) -> [u8; 17] {
    join(&[block, &[0]])
}

pub(crate) fn location(block: &BlockKey, node: u32) -> LocationKey {
    join(&[block, &node.to_be_bytes()])
}

/// The reverse of [`location`].
pub(crate) fn located(key: &LocationKey) -> (BlockKey, u32) {
    let [.., a, b, c, d] = *key;
    (std::array::from_fn(|at| key[at]), u32::from_be_bytes([a, b, c, d]))
}

pub(crate) fn cluster(name: &ClusterName) -> Vec<u8> {
    [&[CLUSTER], name.as_str().as_bytes()].concat()
}

pub(crate) fn node(number: u32) -> [u8; 5] {
    join(&[&[NODE], &number.to_be_bytes()])
}

/// A block in the list of a node or of a cluster.
pub(crate) fn listed(number: u32, block: &BlockKey) -> [u8; 20] {
    join(&[&number.to_be_bytes(), block])
}

/// The reverse of [`listed`], without the number.
pub(crate) fn listed_block(key: &[u8]) -> Option<BlockKey> {
    key.get(4..)?.try_into().ok()
}

/// An item that the sweep checks at a scheduled time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    /// A block that may have expired, or that no node has.
    Block(BlockKey),
    /// A tombstone, which records that a node does not have a block.
    Mark(LocationKey),
    /// The remaining entries of a block that a cluster has forgotten.
    Forgotten(u32, BlockKey),
}

pub(crate) fn due(at_ms: u64, what: &Due) -> Vec<u8> {
    let mut key = due_from(at_ms);
    match what {
        Due::Block(block) => key.extend(block),
        Due::Mark(location) => key.extend(location),
        // One byte more than a location has.
        Due::Forgotten(cluster, block) => key.extend(versioned(*cluster, block)),
    }
    key
}

/// The first key of the items that are due at `at_ms`.
pub(crate) fn due_from(at_ms: u64) -> Vec<u8> {
    [&[DUE], time(at_ms).as_slice()].concat()
}

/// The reverse of [`due`], without the time.
pub(crate) fn due_what(key: &[u8]) -> Option<Due> {
    let what = key.get(7..)?;
    match what.len() {
        16 => what.try_into().map(Due::Block).ok(),
        20 => what.try_into().map(Due::Mark).ok(),
        _ => Some(Due::Forgotten(Reader(what.get(1..)?).u32()?, last_block(what)?)),
    }
}

pub(crate) fn sent(node: u32, batch: &BatchKey) -> [u8; 21] {
    join(&[&[BATCH], &node.to_be_bytes(), batch])
}

pub(crate) fn order(node: u32, number: u64) -> [u8; 13] {
    join(&[&[ORDER], &node.to_be_bytes(), &number.to_be_bytes()])
}

/// The key of a block's metadata in the list ordered by block.
pub(crate) fn versioned(cluster: u32, block: &BlockKey) -> [u8; 21] {
    join(&[&[VERSIONED], &cluster.to_be_bytes(), block])
}

/// The key of a block's metadata in the list ordered by version.
pub(crate) fn change(cluster: u32, version: u64, block: &BlockKey) -> [u8; 29] {
    join(&[&[CHANGE], &cluster.to_be_bytes(), &version.to_be_bytes(), block])
}

/// The minute of a time.
pub(crate) fn minute(at_ms: u64) -> u32 {
    u32::try_from(at_ms / 60_000).unwrap_or(u32::MAX)
}

/// The key of a block that was last used in this minute.
pub(crate) fn used(cluster: u32, minute: u32, block: &BlockKey) -> [u8; 25] {
    join(&[&[USED], &cluster.to_be_bytes(), &minute.to_be_bytes(), block])
}

/// The first and the last block with a hash.
pub(crate) fn blocks_with(hash: u64) -> [BlockKey; 2] {
    [0, u64::MAX].map(|rest| ((u128::from(hash) << 64) | u128::from(rest)).to_be_bytes())
}

/// The block that a key of the three lists above ends with.
pub(crate) fn last_block(key: &[u8]) -> Option<BlockKey> {
    key.last_chunk().copied()
}

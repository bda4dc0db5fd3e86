//! Hashes of block IDs, which nodes and servers use to compare their sets of blocks.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use thiserror::Error;

use super::BlockId;
use crate::name::ClusterName;

/// The key of a block in its cluster: the beginning of the SHA-256 of the cluster's name, a zero byte and the block's id.
#[must_use]
pub fn block_key(cluster: &ClusterName, id: &BlockId) -> [u8; 16] {
    let hash =
        Sha256::new().chain_update(cluster.as_str()).chain_update([0]).chain_update(id.as_str()).finalize();
    std::array::from_fn(|at| hash[at])
}

/// The first eight bytes of a block's [key](block_key). As text 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BlockHash(pub u64);

/// Not 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid block hash: expected 16 hexadecimal digits")]
pub struct BlockHashError;

impl From<[u8; 16]> for BlockHash {
    fn from(key: [u8; 16]) -> Self {
        Self((u128::from_be_bytes(key) >> 64) as u64)
    }
}

impl fmt::Display for BlockHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl From<BlockHash> for String {
    fn from(hash: BlockHash) -> Self {
        hash.to_string()
    }
}

impl FromStr for BlockHash {
    type Err = BlockHashError;

    fn from_str(text: &str) -> Result<Self, BlockHashError> {
        let is_hash = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let hash = u64::from_str_radix(text, 16).ok().filter(|_| is_hash);
        hash.map(Self).ok_or(BlockHashError)
    }
}

impl TryFrom<String> for BlockHash {
    type Error = BlockHashError;

    fn try_from(text: String) -> Result<Self, BlockHashError> {
        text.parse()
    }
}

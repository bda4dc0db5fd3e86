//! The details that a member tells the others: data center, rack, capacity, load and metadata.

use std::collections::BTreeMap;

use meetpoint_cluster_machine::MAX_DETAILS;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The description of a member. Set by [`Cluster::describe`](crate::Cluster::describe).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// The member's data center.
    pub datacenter: Option<String>,
    /// The member's rack.
    pub rack: Option<String>,
    /// How much work the member can take, in a unit of the program's choice.
    pub capacity: Option<u32>,
    /// How many tasks the member has now.
    pub processes: Option<u32>,
    /// Any other data, as keys and values.
    pub metadata: BTreeMap<String, String>,
}

impl Details {
    /// Reads a description. It is empty if the bytes can't be read.
    pub(crate) fn read(bytes: &[u8]) -> Self {
        postcard::from_bytes(bytes).unwrap_or_default()
    }
}

/// The metadata is too long; nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("metadata is too large: {len} bytes (limit {MAX_DETAILS})")]
pub struct MetadataError {
    /// The encoded length in bytes.
    pub len: usize,
}

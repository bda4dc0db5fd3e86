//! Control messages for leases and decisions.
//!
//! A *lease* is a named lock that at most one node in a cluster can hold at a time. It expires
//! unless it is renewed within its TTL, counted from the last renewal the server committed. A
//! *decision* is a write-once value: the first value written under a name wins.
//!
//! Both use the same messages. A node sends a [`LeaseRequest`] and receives a [`LeaseAnswer`] with
//! the same request number.

use std::ops::RangeInclusive;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Refusal;
use crate::id::{BASE32, NodeId};

/// The bytes that a holder can store with its lease.
pub const MAX_LEASE_STATE_BYTES: usize = 4 * 1024;
/// Allowed TTLs in milliseconds: from some round trips of a bad link to the time that a dead holder may block others.
pub const LEASE_TTL_MS: RangeInclusive<u64> = 1_000..=60 * 60 * 1_000;
/// The longest value of a decision, in bytes.
pub const MAX_DECISION_BYTES: usize = 255;
/// Decisions that one request can ask for.
pub const MAX_DECISIONS_AT_ONCE: usize = 64;
/// The maximum number of decisions that one request can ask the server to forget.
pub const MAX_FORGOTTEN: usize = 64;
/// Decisions are remembered for this long, in milliseconds.
pub const DECISION_LIFE_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Requests about leases that one node may have open.
pub const MAX_LEASE_REQUESTS: usize = 128;
/// The lease whose state is the quorum rule of a cluster's members. The server audits changes of the rule.
pub const QUORUM_LEASE: &str = "meetpoint.quorum";
/// The decision by which a member reports that it removes the member named in the value. The server audits it, and does not store it.
pub const REMOVAL_DECISION: &str = "meetpoint.removal";

/// Asks for something about a lease. Only for servers whose welcome offers leases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// Comes back in the answer. The first number of a process is random, so that no other process of this node has used it.
    pub request: u32,
    /// The lease.
    pub name: String,
    /// The operation.
    pub ask: LeaseOperation,
}

/// An operation on a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum LeaseOperation {
    /// Take the lease. If the same request was granted before, the answer is the same.
    Take {
        /// Within [`LEASE_TTL_MS`].
        ttl_ms: u64,
        /// Wait until the lease is free, rather than get [`LeaseAnswer::Held`].
        wait: bool,
    },
    /// Hold the lease for another TTL.
    Renew {
        /// The token of the grant.
        token: u64,
    },
    /// Store this state with the lease.
    Write {
        /// The token of the grant.
        token: u64,
        /// At most [`MAX_LEASE_STATE_BYTES`].
        state: LeaseState,
    },
    /// Release the lease, or stop waiting for it.
    End {
        /// The number of the request that took the lease.
        take: u32,
    },
    /// Decide this value, unless another one is decided under the name. Names of decisions have nothing to do with those of leases.
    Decide {
        /// At most [`MAX_DECISION_BYTES`].
        value: LeaseState,
        /// Further names with their values: [`MAX_DECISIONS_AT_ONCE`] in all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        more: Vec<(String, LeaseState)>,
        /// Decisions that no node needs any more: [`MAX_FORGOTTEN`] at most.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        forget: Vec<String>,
    },
    /// An operation of a newer node. Refused.
    #[serde(other)]
    Unknown,
}

/// Answers a [`LeaseRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum LeaseAnswer {
    /// The node holds the lease.
    Taken {
        /// Larger than that of every earlier holder.
        token: u64,
        /// The state that the last holder has stored.
        state: LeaseState,
    },
    /// Another node holds the lease.
    Held {
        /// The holder's key.
        id: NodeId,
        /// The holder's name.
        name: String,
    },
    /// The lease is renewed, written to or released.
    Done,
    /// The decided values.
    Decided {
        /// The first value that was written under each name, in the order of the request.
        values: Vec<LeaseState>,
    },
    /// The request is refused.
    Refused(Refusal),
    /// An answer of a newer server.
    #[serde(other)]
    Unknown,
}

/// The state that a holder has stored with its lease. Base32 on the wire.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct LeaseState(pub Vec<u8>);

impl std::fmt::Debug for LeaseState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "LeaseState({} bytes)", self.0.len())
    }
}

impl Serialize for LeaseState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&BASE32.encode_display(&self.0))
    }
}

impl<'de> Deserialize<'de> for LeaseState {
    fn deserialize<D: Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(de)?;
        let bytes = BASE32.decode(text.as_bytes()).map_err(serde::de::Error::custom)?;
        Ok(Self(bytes))
    }
}

//! Types for the block directory, which tracks where blocks are stored and how heavily they are
//! used.
//!
//! A *block* is any piece of data that an application assigns an ID to, such as a file, a chunk or
//! a model. The nodes that store a block are its *holders*.
//!
//! Nodes report changes in [`Batch`]es and describe themselves in an [`Announcement`]. Reports sent
//! over an unauthenticated connection are wrapped in [`Signed`]. A node that has been offline uses
//! [`sync`] to find out which reports the server is missing. An application that keeps a local copy
//! of the directory uses [`copy`] to fetch the changes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use ed25519_dalek::{Signer, SigningKey};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::id::{NodeId, PublicKey, Signature};
use crate::join::verify_strict;
use crate::number::{self, InSeconds, unix_ms};

mod announcement;
pub mod copy;
mod hash;
pub mod rarity;
pub mod sketch;
pub mod sync;

pub use announcement::{Announcement, AnnouncementError, JoinRequest, MAX_ADDRESSES, NodeMetrics, Voucher};
pub use hash::{BlockHash, BlockHashError, block_key};

/// The maximum length of a block ID, in bytes.
pub const MAX_BLOCK_ID_LEN: usize = 256;
/// Most updates in a batch.
pub const MAX_UPDATES: usize = 1_000;
/// The maximum size of a block's custom fields when encoded as JSON, in bytes.
pub const MAX_FIELDS_LEN: usize = 8 << 10;
/// The allowed difference between the signer's clock and the verifier's.
pub const MAX_SKEW_MS: u64 = 5 * 60 * 1_000;

/// The application-defined identifier of a block.
///
/// A block ID is a string of 1 to [`MAX_BLOCK_ID_LEN`] bytes that contains no control characters.
/// Create one with [`str::parse`], or convert a `String` with [`TryFrom`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BlockId(String);

/// An error returned when a string is not a valid [`BlockId`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BlockIdError {
    /// The string is empty, or is longer than [`MAX_BLOCK_ID_LEN`] bytes.
    #[error("invalid block ID: must be 1 to {MAX_BLOCK_ID_LEN} bytes long, got {len}")]
    Length {
        /// The length of the string, in bytes.
        len: usize,
    },
    /// The string contains control characters. These are not allowed because they could affect how
    /// the surrounding text is displayed.
    #[error("invalid block ID: must not contain control characters")]
    Control,
}

impl BlockId {
    /// Returns the ID as a string slice.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for BlockId {
    type Error = BlockIdError;

    fn try_from(text: String) -> Result<Self, BlockIdError> {
        if !(1..=MAX_BLOCK_ID_LEN).contains(&text.len()) {
            return Err(BlockIdError::Length { len: text.len() });
        }
        if text.chars().any(char::is_control) {
            return Err(BlockIdError::Control);
        }
        Ok(Self(text))
    }
}

impl FromStr for BlockId {
    type Err = BlockIdError;

    fn from_str(text: &str) -> Result<Self, BlockIdError> {
        text.to_owned().try_into()
    }
}

impl From<BlockId> for String {
    fn from(id: BlockId) -> Self {
        id.0
    }
}

impl fmt::Display for BlockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The metadata that the directory stores for a block.
///
/// All fields are optional. Timestamps are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Metadata {
    /// The size of the block, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "number::whole")]
    pub size: Option<u64>,
    /// The checksum of the block's contents, written as `sha256:` followed by 64 hexadecimal
    /// digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checksum: Option<String>,
    /// The time at which the block was created.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "number::whole")]
    pub created: Option<u64>,
    /// The time at which the block expires and is removed from the directory.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "number::whole")]
    pub expires: Option<u64>,
    /// The owner of the block. The meaning of this field is defined by the application.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The number of nodes that should store the block. If this is `None`, the cluster's default is
    /// used.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "number::whole")]
    pub redundancy: Option<u32>,
    /// Custom fields defined by the application. Their JSON encoding must not exceed
    /// [`MAX_FIELDS_LEN`] bytes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, serde_json::Value>,
}

/// An error returned when a timestamp in a block's [`Metadata`] is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BlockTimeError {
    /// The expiry time has already passed, so the block would be removed immediately.
    #[error("expires: {0} is in the past; expected a Unix timestamp in milliseconds")]
    Expired(u64),
    /// The creation time appears to be in seconds instead of milliseconds. Interpreted as
    /// milliseconds, it would be a date in early 1970.
    #[error("created: {0}")]
    Created(InSeconds),
}

impl Metadata {
    /// Validates the timestamps, given the current time `now_ms` in milliseconds since the Unix
    /// epoch.
    ///
    /// # Errors
    ///
    /// Returns [`BlockTimeError::Expired`] if `expires` is not in the future, and
    /// [`BlockTimeError::Created`] if `created` appears to be in seconds.
    pub fn check_times(&self, now_ms: u64) -> Result<(), BlockTimeError> {
        if let Some(expires) = self.expires.filter(|expires| *expires <= now_ms) {
            return Err(BlockTimeError::Expired(expires));
        }
        self.created.map_or(Ok(()), |created| unix_ms(created).map(drop).map_err(BlockTimeError::Created))
    }
}

/// One change, as `{"type": ..., "blockId": ..., "data": {...}}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "UPPERCASE", rename_all_fields = "camelCase")]
pub enum Update {
    /// The block was used.
    Temperature {
        /// The block.
        block_id: BlockId,
        /// The number of uses.
        data: Heat,
    },
    /// The node has the block, or no longer.
    Location {
        /// The block.
        block_id: BlockId,
        /// Whether the node has the block.
        data: Held,
    },
    /// The block's metadata, which replaces the earlier one.
    Metadata {
        /// The block.
        block_id: BlockId,
        /// The metadata.
        data: Box<Metadata>,
    },
}

/// The uses of a block, in an [`Update::Temperature`].
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Heat {
    /// Uses: more than 0, and at most a billion.
    pub amount: f64,
}

/// Whether a node has a block, in an [`Update::Location`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Held {
    /// Whether the node has the block.
    pub held: bool,
}

/// Changes that a node reports together. A batch that is sent twice is applied once.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Batch {
    /// Chosen by the node, at random: 1 to 64 visible ASCII characters.
    pub batch_id: String,
    /// When the batch was made, in milliseconds since 1970.
    #[serde(deserialize_with = "number::required")]
    pub timestamp: u64,
    /// At most [`MAX_UPDATES`].
    pub updates: Vec<Update>,
}

/// The server's answer to a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Accepted {
    /// The batch was known already, and nothing has changed.
    pub repeated: bool,
    /// The number of accepted updates.
    pub accepted: usize,
    /// The rejected updates.
    pub rejected: Vec<Rejected>,
}

/// An update that the server has rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    /// The update's index in the batch, from 0.
    pub index: usize,
    /// The reason for the rejection.
    pub reason: String,
}

/// A text with the signature of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Signed {
    /// JSON, as text. The signature covers exactly this text.
    pub payload: String,
    /// When the text was signed, in milliseconds since 1970.
    #[serde(deserialize_with = "number::required")]
    pub timestamp: u64,
    /// The id of the node that has signed.
    pub node_id: String,
    /// Ed25519, in base64url without padding.
    pub signature: String,
}

/// Why a signed text does not count.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SignedError {
    /// No node has such an id.
    #[error("invalid node ID {0:?}")]
    NodeId(String),
    /// Another text, key or time was signed.
    #[error(
        "invalid signature; use the node's key to sign \"meetpoint/v1/signed\", the timestamp, the node ID \
         and the payload, separated by newlines"
    )]
    Signature,
    /// The clocks differ, or the message is old.
    #[error(
        "the timestamp differs from the server's clock by {skew_s} seconds; send a Unix timestamp in \
         milliseconds, and check that your clock is correct"
    )]
    Clock {
        /// The difference in seconds; negative: the time stamp is in the past.
        skew_s: i64,
    },
}

impl Signed {
    /// Signs a text.
    #[must_use]
    pub fn new(key: &SigningKey, timestamp: u64, payload: String) -> Self {
        let node_id = NodeId::from(key).to_string();
        let signature = key.sign(signed_text(timestamp, &node_id, &payload).as_bytes()).to_bytes();
        let signature = data_encoding::BASE64URL_NOPAD.encode(&signature);
        Self { payload, timestamp, node_id, signature }
    }

    /// Verifies the signature and the time stamp, and returns the node that has signed.
    ///
    /// # Errors
    /// [`SignedError`] says which check failed.
    pub fn verify(&self, now_ms: u64) -> Result<NodeId, SignedError> {
        let node: NodeId = self.node_id.parse().map_err(|_| SignedError::NodeId(self.node_id.clone()))?;
        let text = signed_text(self.timestamp, &self.node_id, &self.payload);
        let signature = decoded_signature(&self.signature).ok_or(SignedError::Signature)?;
        if !verify_strict(&PublicKey::from_bytes(*node.as_bytes()), text.as_bytes(), &signature) {
            return Err(SignedError::Signature);
        }
        if now_ms.abs_diff(self.timestamp) > MAX_SKEW_MS {
            let skew_ms = i128::from(self.timestamp) - i128::from(now_ms);
            return Err(SignedError::Clock { skew_s: i64::try_from(skew_ms / 1_000).unwrap_or(i64::MAX) });
        }
        Ok(node)
    }
}

/// A signature as other languages write it: in base64url without padding.
fn decoded_signature(text: &str) -> Option<Signature> {
    let bytes = data_encoding::BASE64URL_NOPAD.decode(text.as_bytes()).ok()?;
    Some(Signature::from_bytes(bytes.try_into().ok()?))
}

fn signed_text(timestamp: u64, node_id: &str, payload: &str) -> String {
    format!("meetpoint/v1/signed\n{timestamp}\n{node_id}\n{payload}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_reads_as_documented() {
        let text = r#"{"batchId":"b1","timestamp":1,"updates":[
            {"type":"LOCATION","blockId":"films/1","data":{"held":true}},
            {"type":"TEMPERATURE","blockId":"films/1","data":{"amount":2.5}},
            {"type":"METADATA","blockId":"films/1","data":{"size":7,"fields":{"codec":"av1"}}}]}"#;
        let batch: Batch = serde_json::from_str(text).expect("a batch");
        assert_eq!(batch.updates.len(), 3);
        let again: Batch =
            serde_json::from_str(&serde_json::to_string(&batch).expect("JSON")).expect("a batch");
        assert_eq!(again, batch);
        for id in ["", "a\nb", &"x".repeat(257)] {
            assert!(id.parse::<BlockId>().is_err(), "{id:?}");
        }
    }

    #[test]
    fn times_in_seconds_are_refused() {
        let now_ms = 1_800_000_000_000;
        let check = |created: Option<u64>, expires: Option<u64>, expect: Result<(), BlockTimeError>| {
            let metadata = Metadata { created, expires, ..Metadata::default() };
            assert_eq!(metadata.check_times(now_ms), expect, "{created:?}, {expires:?}");
        };
        check(None, None, Ok(()));
        check(Some(now_ms), Some(now_ms + 1), Ok(()));
        check(None, Some(now_ms / 1_000 + 3_600), Err(BlockTimeError::Expired(1_800_003_600)));
        check(Some(now_ms / 1_000), None, Err(BlockTimeError::Created(InSeconds(1_800_000_000))));
        // Files without a date have the first seconds of 1970.
        check(Some(1_000), None, Ok(()));
    }

    #[test]
    fn only_a_fresh_and_valid_signature_counts() {
        let key = SigningKey::from_bytes(&[7; 32]);
        let signed = Signed::new(&key, 1_000_000_000, "{}".to_owned());
        assert_eq!(signed.verify(1_000_000_000 + MAX_SKEW_MS), Ok(NodeId::from(&key)));
        let day_ms = 24 * 60 * 60 * 1_000;
        assert_eq!(signed.verify(1_000_000_000 + day_ms), Err(SignedError::Clock { skew_s: -86_400 }));
        for wrong in [
            Signed { payload: "{ }".to_owned(), ..signed.clone() },
            Signed { timestamp: 1_000_000_001, ..signed.clone() },
            Signed { node_id: NodeId::from(&SigningKey::from_bytes(&[8; 32])).to_string(), ..signed.clone() },
            Signed { signature: "no".to_owned(), ..signed },
        ] {
            assert_eq!(wrong.verify(1_000_000_000), Err(SignedError::Signature));
        }
    }
}

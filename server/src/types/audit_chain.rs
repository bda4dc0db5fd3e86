//! Hashing and verification for the audit log's hash chain.
//!
//! An entry's hash is the SHA-256 of [`DOMAIN`], the previous entry's hash (32 zero bytes for the
//! first entry), the sequence number, the timestamp, and the text fields, in that order. The
//! sequence number and timestamp are 8-byte big-endian integers. The text fields are actor, source,
//! action, target and detail, each prefixed with its length in bytes as an 8-byte big-endian
//! integer. If an entry has no source, that field is encoded as the length [`ABSENT`] with no text.
//! The detail is canonical JSON (RFC 8785), restricted to objects, arrays, strings, integers,
//! `true`, `false` and `null`.
//!
//! If `--audit-retention` is set, the server prunes the oldest entries. The registry stores the
//! sequence number and hash of the last pruned entry, and verification starts from there. A pruned
//! log is only valid if it contains a [`SHORTEN`] entry recording that sequence number and hash.
//!
//! The chain reveals whether entries were modified, removed or inserted, but not whether the log
//! was truncated or rewritten entirely. To detect those cases, save an [`AuditHead`] (the sequence
//! number and hash of the latest entry) outside the server and verify the log against it later.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use thiserror::Error;

/// Separates these hashes from all others (domain separation).
const DOMAIN: &[u8] = b"meetpoint audit v1";
/// Stands for an absent text; no text has this length.
const ABSENT: u64 = u64::MAX;
const HASH_LEN: usize = 32;
/// The action of the entry that records the dropping of older entries. Its detail names the last dropped one in [`DROPPED`].
pub(crate) const SHORTEN: &str = "audit.shorten";
pub(crate) const DROPPED: &str = "dropped";

/// The hash of an audit entry, which also covers all earlier entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuditHash([u8; HASH_LEN]);

impl AuditHash {
    /// The hash before the first entry.
    const NONE: Self = Self([0; HASH_LEN]);

    /// Wraps the bytes of a SHA-256 hash.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; HASH_LEN]) -> Self {
        Self(bytes)
    }

    /// The bytes of the hash.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; HASH_LEN] {
        &self.0
    }
}

impl fmt::Display for AuditHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

/// The text is not a valid [`AuditHash`] or [`AuditHead`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected 64 lowercase hexadecimal digits, or NUMBER:HASH (an audit log entry number and its hash)")]
pub struct ParseHashError;

impl FromStr for AuditHash {
    type Err = ParseHashError;

    fn from_str(text: &str) -> Result<Self, ParseHashError> {
        let bytes = HEXLOWER.decode(text.as_bytes()).map_err(|_| ParseHashError)?;
        Ok(Self(bytes.try_into().map_err(|_| ParseHashError)?))
    }
}

/// An entry of the audit log, without its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditEntry {
    /// The entry's number, starting at 1.
    pub seq: u64,
    /// The time of the action, in milliseconds since 1970.
    pub at_ms: i64,
    /// The initiator of the action.
    pub actor: String,
    /// The client's address.
    pub source: Option<String>,
    /// The kind of action.
    pub action: String,
    /// The node, token, seed or other object of the action.
    pub target: String,
    /// Details, as a JSON object in canonical form.
    pub detail: String,
}

impl AuditEntry {
    /// Computes the entry's hash. `before` is the hash of the previous entry.
    fn hash(&self, before: AuditHash) -> AuditHash {
        let mut hasher = Sha256::new();
        hasher.update(DOMAIN);
        hasher.update(before.0);
        hasher.update(self.seq.to_be_bytes());
        hasher.update(self.at_ms.to_be_bytes());
        let source = self.source.as_deref();
        for text in
            [Some(&*self.actor), source, Some(&*self.action), Some(&*self.target), Some(&*self.detail)]
        {
            hasher.update(text.map_or(ABSENT, |text| text.len() as u64).to_be_bytes());
            hasher.update(text.unwrap_or_default());
        }
        AuditHash(hasher.finalize().into())
    }
}

/// The end of a log: the number and hash of its last entry. A head that is recorded elsewhere later shows whether all entries up to it
/// are unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuditHead {
    /// The number of the last entry; 0 for an empty log.
    pub seq: u64,
    /// The hash of the last entry.
    pub hash: AuditHash,
}

impl AuditHead {
    /// The head of an empty log.
    pub const EMPTY: Self = Self { seq: 0, hash: AuditHash::NONE };

    /// The head after one more entry, which has to have the next number.
    #[must_use]
    pub fn after(self, entry: &AuditEntry) -> Self {
        Self { seq: entry.seq, hash: entry.hash(self.hash) }
    }
}

impl fmt::Display for AuditHead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.seq, self.hash)
    }
}

impl FromStr for AuditHead {
    type Err = ParseHashError;

    fn from_str(text: &str) -> Result<Self, ParseHashError> {
        let (seq, hash) = text.split_once(':').ok_or(ParseHashError)?;
        Ok(Self { seq: seq.parse().map_err(|_| ParseHashError)?, hash: hash.parse()? })
    }
}

/// The way in which an audit log fails its check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AuditBroken {
    /// An entry is missing.
    #[error("entry {seq} is missing; the next entry found is {found}")]
    Missing {
        /// The number of the first missing entry.
        seq: u64,
        /// The number of the next entry that exists.
        found: u64,
    },
    /// An entry was changed.
    #[error("entry {seq} was modified, or an earlier entry was rewritten")]
    Changed {
        /// The number of the changed entry.
        seq: u64,
    },
    /// The log is consistent, but it is not the one whose head was noted.
    #[error("entry {seq} does not match the saved head hash; the log has been rewritten")]
    MadeAnew {
        /// The number of the entry whose hash differs from the noted one.
        seq: u64,
    },
    /// The oldest entries are missing, and no entry says that the server dropped them.
    #[error(
        "entries up to and including {seq} are missing, and there is no record that the server pruned them"
    )]
    Unexplained {
        /// The number of the last missing entry.
        seq: u64,
    },
    /// The noted head is that of an entry that the server has dropped since, so it can't be compared any more.
    #[error(
        "the saved head refers to entry {noted}, which has been pruned (the log now starts at entry \
         {first}); save the current head instead"
    )]
    Dropped {
        /// The oldest entry that is kept.
        first: u64,
        /// The entry that was noted.
        noted: u64,
    },
    /// The log ends before the head that was noted.
    #[error(
        "the log ends at entry {last}, but the saved head refers to entry {noted}; the log has been \
         truncated"
    )]
    CutOff {
        /// The number of the log's last entry.
        last: u64,
        /// The number of the noted entry.
        noted: u64,
    },
}

/// The extent of a checked log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuditExtent {
    /// How many of the oldest entries were dropped.
    pub dropped: u64,
    /// The end of the log.
    pub head: AuditHead,
}

impl AuditExtent {
    /// The number of entries that the log holds.
    #[must_use]
    pub const fn entries(&self) -> u64 {
        self.head.seq - self.dropped
    }
}

/// Checks a log, entry by entry.
#[derive(Debug, Clone)]
pub struct AuditChain {
    dropped: AuditHead,
    /// Whether an entry records the dropping of the oldest entries.
    is_explained: bool,
    head: AuditHead,
    noted: Option<AuditHead>,
}

impl AuditChain {
    /// Starts a check after `dropped`, which is the last dropped entry or [`AuditHead::EMPTY`]. `noted` is a head that was recorded
    /// elsewhere, if there is one.
    #[must_use]
    pub const fn new(dropped: AuditHead, noted: Option<AuditHead>) -> Self {
        Self { dropped, is_explained: dropped.seq == 0, head: dropped, noted }
    }

    /// Checks the next entry.
    ///
    /// # Errors
    /// [`AuditBroken`]; the chain stays where it was.
    pub fn check(&mut self, entry: &AuditEntry, hash: AuditHash) -> Result<(), AuditBroken> {
        let expected = self.head.seq + 1;
        if entry.seq > expected {
            return Err(AuditBroken::Missing { seq: expected, found: entry.seq });
        }
        let head = self.head.after(entry);
        if entry.seq < expected || head.hash != hash {
            return Err(AuditBroken::Changed { seq: entry.seq });
        }
        if self.noted.is_some_and(|noted| noted.seq == head.seq && noted.hash != head.hash) {
            return Err(AuditBroken::MadeAnew { seq: head.seq });
        }
        self.head = head;
        self.is_explained |= entry.action == SHORTEN && entry.detail == shortened_by(self.dropped);
        Ok(())
    }

    /// The last checked entry, after which reading continues.
    #[must_use]
    pub const fn head(&self) -> AuditHead {
        self.head
    }

    /// Completes the check after the last entry.
    ///
    /// # Errors
    /// [`AuditBroken`] if the log does not match the noted head, or if entries are missing at its start that the server did not drop.
    pub fn finish(self) -> Result<AuditExtent, AuditBroken> {
        let Self { dropped, is_explained, head, noted } = self;
        if !is_explained {
            return Err(AuditBroken::Unexplained { seq: dropped.seq });
        }
        match noted {
            Some(noted) if noted.seq > head.seq => {
                Err(AuditBroken::CutOff { last: head.seq, noted: noted.seq })
            }
            Some(noted) if 0 < noted.seq && noted.seq < dropped.seq => {
                Err(AuditBroken::Dropped { first: dropped.seq + 1, noted: noted.seq })
            }
            Some(noted) if noted.seq == dropped.seq && noted != dropped => {
                Err(AuditBroken::MadeAnew { seq: noted.seq })
            }
            _ => Ok(AuditExtent { dropped: dropped.seq, head }),
        }
    }
}

/// The detail of the entry that records the dropping of all entries up to `dropped`.
fn shortened_by(dropped: AuditHead) -> String {
    canonical_json(&json!({ DROPPED: dropped.to_string() }))
}

/// JSON in canonical form (RFC 8785): without white space, the members of objects in their order.
///
/// Members are sorted by code point. That equals the RFC's order as long as no name has a character beyond U+FFFF, and ours have none.
/// Numbers must be integers.
#[must_use]
pub fn canonical_json(value: &Value) -> String {
    let mut text = String::new();
    write_canonical(value, &mut text);
    text
}

fn write_canonical(value: &Value, text: &mut String) {
    let separate = |text: &mut String, index: usize| {
        if index > 0 {
            text.push(',');
        }
    };
    match value {
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(name, _)| *name);
            text.push('{');
            for (index, (name, member)) in members.into_iter().enumerate() {
                separate(text, index);
                text.push_str(&Value::from(name.as_str()).to_string());
                text.push(':');
                write_canonical(member, text);
            }
            text.push('}');
        }
        Value::Array(items) => {
            text.push('[');
            for (index, item) in items.iter().enumerate() {
                separate(text, index);
                write_canonical(item, text);
            }
            text.push(']');
        }
        plain => text.push_str(&plain.to_string()),
    }
}

#[cfg(test)]
mod tests;

//! Parses and validates a batch, outside the writer thread.

use std::borrow::Cow;

use meetpoint_proto::directory::{
    Accepted, Batch, BlockId, Heat, Held, MAX_BLOCK_ID_LEN, MAX_FIELDS_LEN, MAX_SKEW_MS, MAX_UPDATES,
    Metadata, Rejected,
};
use meetpoint_proto::{ClusterName, NodeId, number};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::BatchError;
use crate::keys::{self, BatchKey, BlockKey};

/// The maximum age of a batch. The store remembers batch ids and tombstones of locations for the same time.
pub(crate) const MAX_AGE_MS: u64 = 24 * 60 * 60 * 1_000;
/// The most uses that one update may report.
const MAX_AMOUNT: f64 = 1e9;
/// The most metadata in one batch, as JSON. This bounds the memory of the writer's queue.
const MAX_METADATA_LEN: usize = 1 << 20;
/// The longest reason for a rejected update. It may quote the sender's text.
const MAX_REASON_LEN: usize = 200;

/// A [`Batch`] whose updates are not parsed yet, so that an invalid one does not fail the others.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RawBatch {
    /// The cluster that the batch is for. The signer names it, so that nobody can replay the batch in another cluster.
    #[serde(default)]
    pub cluster: Option<String>,
    /// See [`Batch::batch_id`].
    pub batch_id: String,
    /// See [`Batch::timestamp`].
    #[serde(deserialize_with = "number::required")]
    pub timestamp: u64,
    /// See [`Batch::updates`].
    pub updates: Vec<Box<RawValue>>,
}

impl From<Batch> for RawBatch {
    fn from(batch: Batch) -> Self {
        let raw = |update| {
            to_raw_value(update).expect("serializing an update cannot fail because all map keys are strings")
        };
        Self {
            cluster: None,
            batch_id: batch.batch_id,
            timestamp: batch.timestamp,
            updates: batch.updates.iter().map(raw).collect(),
        }
    }
}

/// A parsed and validated batch.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    #[serde(with = "cluster_name")]
    pub(crate) cluster: ClusterName,
    pub(crate) node: NodeId,
    pub(crate) now_ms: u64,
    pub(crate) batch: BatchKey,
    pub(crate) stamp_ms: u64,
    pub(crate) changes: Vec<Change>,
}

/// A cluster's name in a command.
pub(crate) mod cluster_name {
    use meetpoint_proto::ClusterName;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(name: &ClusterName, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(name.as_str())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ClusterName, D::Error> {
        String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
    }
}

/// One validated update of a block.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) key: BlockKey,
    pub(crate) id: BlockId,
    pub(crate) what: ChangeKind,
}

/// The content of an update: uses, a location, or metadata.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ChangeKind {
    Used(f64),
    Held(bool),
    Metadata { redundancy: Option<u32>, expires_ms: u64, json: String },
}

/// An update as it is sent. [`Update`](meetpoint_proto::directory::Update) would copy all of it first, to find its type.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawUpdate<'a> {
    r#type: Kind,
    #[serde(borrow)]
    block_id: Cow<'a, str>,
    #[serde(borrow)]
    data: &'a RawValue,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Kind {
    Temperature,
    Location,
    Metadata,
}

impl Report {
    /// Returns the report, and the answer for a batch that is new.
    ///
    /// # Errors
    /// If the batch as a whole is invalid.
    pub(crate) fn read(
        cluster: ClusterName,
        node: NodeId,
        now_ms: u64,
        batch: &RawBatch,
    ) -> Result<(Self, Accepted), BatchError> {
        if batch.cluster.as_ref().is_some_and(|named| named != cluster.as_str()) {
            return Err(BatchError::Cluster);
        }
        check(batch, now_ms)?;
        // Otherwise a node whose clock was ahead and is then corrected would be ignored until that time.
        let stamp_ms = batch.timestamp.min(now_ms);
        let (mut changes, mut rejected) = (Vec::with_capacity(batch.updates.len()), Vec::new());
        let mut metadata_len = 0;
        for (index, update) in batch.updates.iter().enumerate() {
            match change(&cluster, update.get(), stamp_ms, &mut metadata_len) {
                Ok(change) => changes.push(change),
                Err(reason) => rejected.push(Rejected { index, reason: shorten(reason) }),
            }
        }
        let batch = keys::batch(&batch.batch_id);
        let accepted = Accepted { repeated: false, accepted: changes.len(), rejected };
        Ok((Self { cluster, node, now_ms, batch, stamp_ms, changes }, accepted))
    }

    /// The approximate length in a command: that of the texts, and an allowance for the other fields.
    pub(crate) fn estimated_len(&self) -> usize {
        let lens = self.changes.iter().map(|change| match &change.what {
            ChangeKind::Metadata { json, .. } => 32 + change.id.as_str().len() + json.len(),
            _ => 24 + change.id.as_str().len(),
        });
        128 + lens.sum::<usize>()
    }
}

fn check(batch: &RawBatch, now_ms: u64) -> Result<(), BatchError> {
    let id = batch.batch_id.as_bytes();
    if !(1..=64).contains(&id.len()) || !id.iter().all(u8::is_ascii_graphic) {
        return Err(BatchError::Id);
    }
    if batch.updates.len() > MAX_UPDATES {
        return Err(BatchError::Updates(batch.updates.len()));
    }
    let (ahead_ms, age_ms) = (batch.timestamp.saturating_sub(now_ms), now_ms.saturating_sub(batch.timestamp));
    if ahead_ms > MAX_SKEW_MS {
        return Err(BatchError::Early { ahead_s: ahead_ms / 1_000 });
    }
    if age_ms > MAX_AGE_MS {
        return Err(BatchError::Late { age_s: age_ms / 1_000 });
    }
    Ok(())
}

/// Parses an update, and adds the length of its metadata to the batch's total.
fn change(
    cluster: &ClusterName,
    update: &str,
    stamp_ms: u64,
    metadata_len: &mut usize,
) -> Result<Change, String> {
    let RawUpdate { r#type, block_id, data } = parse(update)?;
    let id = BlockId::try_from(block_id.into_owned()).map_err(|error| error.to_string())?;
    let what = match r#type {
        Kind::Temperature => used(parse(data.get())?)?,
        Kind::Location => ChangeKind::Held(parse::<Held>(data.get())?.held),
        Kind::Metadata => known(&parse(data.get())?, stamp_ms)?,
    };
    if let ChangeKind::Metadata { json, .. } = &what {
        if *metadata_len + json.len() > MAX_METADATA_LEN {
            return Err(
                "the batch contains more than 1 MiB of metadata; send the rest in another batch".to_owned()
            );
        }
        *metadata_len += json.len();
    }
    Ok(Change { key: keys::block(cluster, &id), id, what })
}

fn parse<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

fn used(Heat { amount }: Heat) -> Result<ChangeKind, String> {
    if amount > 0.0 && amount <= MAX_AMOUNT {
        return Ok(ChangeKind::Used(amount));
    }
    Err(format!("invalid amount {amount}: must be greater than 0 and at most 1 billion"))
}

fn known(metadata: &Metadata, stamp_ms: u64) -> Result<ChangeKind, String> {
    let fields = serde_json::to_vec(&metadata.fields).map_err(|error| error.to_string())?.len();
    if fields > MAX_FIELDS_LEN {
        return Err(format!(
            "metadata fields are too large: {fields} bytes as JSON (limit {MAX_FIELDS_LEN})"
        ));
    }
    if metadata.owner.as_ref().is_some_and(|owner| owner.len() > MAX_BLOCK_ID_LEN) {
        return Err(format!("owner is too long (limit {MAX_BLOCK_ID_LEN} bytes)"));
    }
    if metadata.checksum.as_ref().is_some_and(|checksum| !is_checksum(checksum)) {
        return Err("invalid checksum: expected `sha256:` followed by 64 hexadecimal digits".to_owned());
    }
    // Metadata that expires on the way to the server is accepted, and then forgotten.
    metadata.check_times(stamp_ms).map_err(|error| error.to_string())?;
    Ok(ChangeKind::Metadata {
        redundancy: metadata.redundancy,
        expires_ms: metadata.expires.unwrap_or(keys::MAX_TIME_MS),
        json: serde_json::to_string(metadata).map_err(|error| error.to_string())?,
    })
}

fn is_checksum(text: &str) -> bool {
    let digits = text.strip_prefix("sha256:").unwrap_or_default().as_bytes();
    digits.len() == 64 && digits.iter().all(u8::is_ascii_hexdigit)
}

fn shorten(mut reason: String) -> String {
    if reason.len() > MAX_REASON_LEN {
        reason.truncate(reason.floor_char_boundary(MAX_REASON_LEN));
        reason.push_str("...");
    }
    reason
}

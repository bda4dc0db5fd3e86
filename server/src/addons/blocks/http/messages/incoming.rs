//! Incoming messages and their answers. They are handled by the same functions as REST requests, so the same rules apply.

use std::net::IpAddr;

use axum::body::Bytes;
use data_encoding::BASE64URL_NOPAD;
use meetpoint_directory::RawBatch;
use meetpoint_proto::directory::sketch::Sketch;
use meetpoint_proto::directory::sync::Question;
use meetpoint_proto::directory::{Accepted, Announcement, BlockHash};
use meetpoint_proto::{ClusterName, NodeId, number};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{BLOCK_SYNC, METADATA_SYNC, NODE_ANNOUNCE, PING, PONG, text};
use crate::addons::blocks::http::copies::{MetadataSyncBody, MetadataSyncView};
use crate::addons::blocks::http::signed::{SignedBody, batch_id, read};
use crate::addons::blocks::http::{AcceptedView, SyncView};
use crate::addons::blocks::service::MessageOrigin;
use crate::http::App;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;

const ACCEPTED: &str = "system:accepted";
const PROBLEM: &str = "system:problem";
/// The longest signature that is echoed in an answer; a real one has 86 characters.
const MAX_SIGNATURE_LEN: usize = 128;

/// The payload that a node signs.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SignedMessage<'a> {
    r#type: Kind,
    #[serde(borrow)]
    data: &'a RawValue,
    /// When the message was created.
    #[serde(deserialize_with = "number::required")]
    timestamp: u64,
    sender: String,
    /// The cluster that the message is for. Without it, anybody who has seen the message could replay it to another cluster.
    cluster: Option<String>,
}

#[derive(Clone, Copy, Deserialize)]
enum Kind {
    #[serde(rename = "block:location")]
    Location,
    #[serde(rename = "block:temperature")]
    Temperature,
    #[serde(rename = "metadata:update")]
    Metadata,
    #[serde(rename = "block:sync")]
    Sync,
    #[serde(rename = "metadata:sync")]
    MetadataSync,
    #[serde(rename = "node:announce", alias = "node:status")]
    Announce,
    #[serde(rename = "node:leave")]
    Leave,
    #[serde(rename = "system:ping")]
    Ping,
    #[serde(rename = "system:pong")]
    Pong,
}

/// One update, or several of the same type.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Updates<'a> {
    batch_id: Option<String>,
    #[serde(borrow)]
    updates: Option<Vec<&'a RawValue>>,
}

/// A block update in the format of WebSocket messages.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase")]
struct Item<'a> {
    #[serde(borrow)]
    block_id: Option<&'a RawValue>,
    #[serde(borrow)]
    held: Option<&'a RawValue>,
    #[serde(borrow)]
    amount: Option<&'a RawValue>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
}

/// A sketch of a node's blocks in a range of hashes: the JSON form of the body of `POST .../sync/request`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Range {
    first: BlockHash,
    last: BlockHash,
    sketch: String,
}

enum MessageResponse {
    Accepted(AcceptedView),
    Differences(SyncView),
    Metadata(MetadataSyncView),
    /// The node counts as present until then.
    Announced(UnixMs),
    Pong,
}

/// The answer to a message; `None` if the message is an answer itself.
pub(super) async fn answer(app: &App, cluster: &ClusterName, source: IpAddr, message: &str) -> Option<Bytes> {
    let message: Value = match serde_json::from_str(message) {
        Ok(message) => message,
        Err(error) => {
            return Some(text(PROBLEM, Problem::new(ProblemCode::BadJson, error.to_string()), Some(None)));
        }
    };
    let signature = message["signature"].as_str().filter(|signature| signature.len() <= MAX_SIGNATURE_LEN);
    let signature = signature.map(str::to_owned);
    let answer = match dispatch(app, cluster, source, message).await {
        Ok(answer) => answer?,
        Err(problem) => return Some(text(PROBLEM, problem, Some(signature.as_deref()))),
    };
    let to = Some(signature.as_deref());
    Some(match answer {
        MessageResponse::Accepted(accepted) => text(ACCEPTED, accepted, to),
        MessageResponse::Differences(differences) => text(BLOCK_SYNC, differences, to),
        MessageResponse::Metadata(changes) => text(METADATA_SYNC, changes, to),
        MessageResponse::Announced(until) => text(NODE_ANNOUNCE, json!({"until": until.0}), to),
        MessageResponse::Pong => text(PONG, json!({}), to),
    })
}

async fn dispatch(
    app: &App,
    cluster: &ClusterName,
    source: IpAddr,
    message: Value,
) -> Result<Option<MessageResponse>, Problem> {
    if message.get("signature").is_none() {
        return match message["type"].as_str() {
            Some(PING) => Ok(Some(MessageResponse::Pong)),
            Some(PONG) => Ok(None),
            _ => Err(Problem::new(
                ProblemCode::BadSignature,
                "missing node signature; only system:ping and system:pong may be sent unsigned",
            )),
        };
    }
    let message = SignedBody::deserialize(message);
    let message = message.map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))?;
    let now = UnixMs::now();
    let (node, signed) = message.verify(now)?;
    let said: SignedMessage<'_> = read(&signed.payload)?;
    if said.sender != format!("node:{node}") {
        let detail = format!("payload: sender {:?} does not match the signer, node:{node}", said.sender);
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    if said.cluster.as_ref().is_some_and(|named| named != cluster.as_str()) {
        let detail = format!("payload: `cluster` does not match this connection; expected \"{cluster}\"");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let origin = MessageOrigin { node, operator: None, source, at_ms: Some(signed.timestamp) };
    match said.r#type {
        Kind::Location | Kind::Temperature | Kind::Metadata => {
            let batch = batch(&said, &signed.signature)?;
            let accepted = app.blocks().report(cluster.as_str(), node, now, batch).await?;
            Ok(Some(MessageResponse::Accepted(accepted.into())))
        }
        Kind::Sync => differences(app, cluster, node, said.data).await.map(Some),
        Kind::MetadataSync => {
            let question = read::<MetadataSyncBody>(said.data.get())?.try_into()?;
            let changes = app.blocks().changed_metadata(cluster.as_str(), Some(node), question).await?;
            Ok(Some(MessageResponse::Metadata(changes.into())))
        }
        Kind::Announce => announce(app, cluster, origin, said.data).await.map(Some),
        Kind::Leave => {
            app.blocks().depart(cluster.as_str(), origin, now).await?;
            Ok(Some(MessageResponse::Accepted(Accepted { accepted: 1, ..Accepted::default() }.into())))
        }
        Kind::Ping => Ok(Some(MessageResponse::Pong)),
        Kind::Pong => Ok(None),
    }
}

async fn announce(
    app: &App,
    cluster: &ClusterName,
    origin: MessageOrigin,
    data: &RawValue,
) -> Result<MessageResponse, Problem> {
    let said: Announcement = read(data.get())?;
    if said.join.is_some() {
        let detail = "cannot join over a WebSocket; use POST /v1/clusters/{cluster}/peers/announce";
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let until = app.blocks().announce(cluster.as_str(), origin, UnixMs::now(), said).await?;
    Ok(MessageResponse::Announced(until))
}

/// Converts a message's updates to a batch as REST has it.
fn batch(said: &SignedMessage<'_>, signature: &str) -> Result<RawBatch, Problem> {
    let Updates { batch_id: id, updates } = read(said.data.get())?;
    let updates = updates.unwrap_or_else(|| vec![said.data]);
    let updates = updates.into_iter().map(|item| as_in_batch(said.r#type, item)).collect();
    let batch_id = id.unwrap_or_else(|| batch_id(signature));
    Ok(RawBatch { batch_id, timestamp: said.timestamp, updates, cluster: None })
}

/// Converts one update. Missing members stay missing, so that the directory reports the error.
fn as_in_batch(kind: Kind, item: &RawValue) -> Box<RawValue> {
    let Item { block_id, held, amount, metadata } = serde_json::from_str(item.get()).unwrap_or_default();
    let member = |name: &str, value: Option<&RawValue>| value.map(|value| format!("\"{name}\":{value}"));
    let data = |name, value| format!("{{{}}}", member(name, value).unwrap_or_default());
    let (word, data) = match kind {
        Kind::Temperature => ("TEMPERATURE", data("amount", amount)),
        Kind::Metadata => ("METADATA", metadata.map_or("null", RawValue::get).to_owned()),
        _ => ("LOCATION", data("held", held)),
    };
    let id = member("blockId", block_id).map(|id| id + ",").unwrap_or_default();
    let update = format!("{{\"type\":\"{word}\",{id}\"data\":{data}}}");
    RawValue::from_string(update).unwrap_or_else(|_| item.to_owned())
}

async fn differences(
    app: &App,
    cluster: &ClusterName,
    node: NodeId,
    data: &RawValue,
) -> Result<MessageResponse, Problem> {
    let Range { first, last, sketch } = read(data.get())?;
    let sketch = BASE64URL_NOPAD.decode(sketch.as_bytes()).ok().and_then(|bytes| Sketch::decode(&bytes));
    let no_sketch = || {
        Problem::new(ProblemCode::Invalid, "payload: `sketch` must be a valid sketch in unpadded base64url")
    };
    let question = Question { range: first.0..=last.0, sketch: sketch.ok_or_else(no_sketch)? };
    Ok(MessageResponse::Differences(app.blocks().compare(cluster.as_str(), node, question).await?.into()))
}

//! REST: the block directory, which records the holders and the temperature of each block.
//!
//! Nodes authenticate by signature, operators by API token.

mod copies;
mod health;
mod messages;
mod node;
mod node_message;
mod path_alias;
mod peers;
mod signed;
mod update;

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, Uri};
use meetpoint_broker::NotAnnounced;
use meetpoint_directory::{DirectoryError, RawBatch};
use meetpoint_proto::directory::sync::{Question, SyncResponse};
use meetpoint_proto::directory::{Accepted, BlockId, Metadata};
use meetpoint_proto::{Code, NodeId};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

pub(super) use self::messages::UnsubscribedPermits;
use self::path_alias::{BlockPath, ClusterPath, with_alias, with_alias_at};
pub(super) use self::signed::SignatureCache;
use self::signed::{Caller, SignedBody, read, with_body};
use super::service::{BlocksError, Found};
use crate::http::App;
use crate::http::middleware::boxed_handler::routes;
use crate::http::middleware::extract::{Body, Path};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::route_groups::{BulkRoutes, Routes};
use crate::http::middleware::signed::{signature, signer};
use crate::service::broker_channel::Gone;
use crate::util::clock::UnixMs;

/// The largest body of a request that syncs blocks.
const MAX_SYNC_BYTES: usize = meetpoint_proto::directory::sync::MAX_QUESTION_LEN;

pub(crate) fn routes() -> Routes {
    let api = OpenApiRouter::new()
        .routes(routes!(health::list, report))
        .merge(with_alias(routes!(get)))
        .merge(with_alias(routes!(metadata)))
        .merge(with_alias(routes!(update::heat)))
        .merge(with_alias(routes!(update::locate)))
        .merge(with_alias(routes!(peers::announce)))
        .merge(with_alias(routes!(peers::disconnect)))
        .merge(with_alias_at(routes!(peers::list), |_| "/node/peers".to_owned()))
        .routes(routes!(node::info))
        .routes(routes!(node::status))
        .merge(with_alias(routes!(messages::open)));
    let comparisons = BulkRoutes {
        routes: with_alias(routes!(sync))
            .merge(with_alias(routes!(copies::metadata)))
            .merge(with_alias(routes!(copies::temperature))),
        max_body_bytes: MAX_SYNC_BYTES,
        confirms_leader: true,
    };
    Routes { api, bulk: vec![comparisons], ..Routes::default() }
}

/// A block with its holders, temperature and metadata.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BlockView {
    /// The block's id, as the application chose it.
    #[schema(example = "films/1")]
    block_id: String,
    /// The present nodes that have the block, nearest first.
    holders: Vec<HolderView>,
    /// The number of recent uses. A use loses half of its weight per hour.
    temperature: f64,
    /// The metadata that nodes have reported.
    metadata: Option<MetadataView>,
}

/// A node that has a block.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct HolderView {
    /// The node's id.
    node_id: String,
    /// The node's name.
    #[schema(example = "alice")]
    name: String,
    /// The time since which the node has the block.
    since: u64,
    /// Whether the node has a control connection, so that nodes with the SDK can connect to it.
    connected: bool,
    /// The addresses that the node announces, as `host:port`.
    addresses: Vec<String>,
    /// The region that the node announces.
    #[schema(example = "eu-west")]
    region: Option<String>,
}

/// The metadata that nodes have reported for a block. Times are milliseconds since 1970.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct MetadataView {
    /// The block's length in bytes.
    size: Option<u64>,
    /// `sha256:` and the hash of the block's content, in hexadecimal.
    checksum: Option<String>,
    /// When the block was created.
    created: Option<u64>,
    /// When the directory forgets the block.
    expires: Option<u64>,
    /// The block's owner, as the application names it.
    owner: Option<String>,
    /// The required number of holders.
    redundancy: Option<u32>,
    /// Fields that the application defines.
    #[schema(additional_properties, value_type = Object)]
    fields: BTreeMap<String, Value>,
}

/// The result of a batch of updates.
#[derive(Serialize, ToSchema)]
struct AcceptedView {
    /// The batch was known already, and nothing has changed.
    repeated: bool,
    /// The number of accepted updates.
    accepted: usize,
    /// The rejected updates.
    rejected: Vec<RejectedView>,
}

/// A rejected update.
#[derive(Serialize, ToSchema)]
struct RejectedView {
    /// The update's index in the batch, from 0.
    index: usize,
    /// The reason for the rejection.
    reason: String,
}

impl From<Accepted> for AcceptedView {
    fn from(accepted: Accepted) -> Self {
        let rejected = accepted.rejected.into_iter();
        let rejected = rejected.map(|each| RejectedView { index: each.index, reason: each.reason }).collect();
        Self { repeated: accepted.repeated, accepted: accepted.accepted, rejected }
    }
}

impl From<Metadata> for MetadataView {
    fn from(metadata: Metadata) -> Self {
        let Metadata { size, checksum, created, expires, owner, redundancy, fields } = metadata;
        Self { size, checksum, created, expires, owner, redundancy, fields }
    }
}

impl From<Found> for BlockView {
    fn from(Found { block, holders }: Found) -> Self {
        let since = |node| {
            block.holders.iter().find(|holder| holder.node == node).map_or(0, |holder| holder.since_ms)
        };
        let holders = holders.iter().map(|holder| HolderView {
            node_id: holder.node.to_string(),
            name: holder.name.to_string(),
            since: since(holder.node),
            connected: holder.is_connected,
            addresses: holder.said.as_ref().map(|said| said.addresses.clone()).unwrap_or_default(),
            region: holder.region().map(str::to_owned),
        });
        Self {
            holders: holders.collect(),
            block_id: block.id.to_string(),
            temperature: block.temperature,
            metadata: block.metadata.map(Into::into),
        }
    }
}

/// The differences between a node's blocks and the directory's record of them, in a range of hashes.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct SyncView {
    /// The number of the node's blocks that the directory has in the range. If it is 0, the node has to report all.
    known: usize,
    /// The estimated number of differences, if they exceed the sketch's capacity. Both lists are empty then.
    too_many: Option<usize>,
    /// The hashes of the node's blocks that the directory lacks.
    announce: Vec<String>,
    /// The ids of blocks that the node no longer has.
    withdraw: Vec<String>,
}

impl From<SyncResponse> for SyncView {
    fn from(SyncResponse { known, too_many, announce, withdraw }: SyncResponse) -> Self {
        let announce = announce.into_iter().map(String::from).collect();
        Self { known, too_many, announce, withdraw: withdraw.into_iter().map(String::from).collect() }
    }
}

/// Applies a node's batch of block updates.
///
/// An invalid update is reported by its index, and the others are applied. A repeated batch is applied only once.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/blocks", tag = "blocks", operation_id = "report_blocks",
    request_body(content = SignedBody, description = "The payload is `{\"cluster\", \"batchId\", \"timestamp\", \"updates\": [{\"type\", \"blockId\", \"data\"}]}`, with at most 1,000 updates. `data` is `{\"held\": true}` for the type `LOCATION`, `{\"amount\": 1}` for `TEMPERATURE`, and what `metadata` of a block has for `METADATA`"),
    responses(
        (status = OK, body = AcceptedView, description = "Stored")
    )
)]
async fn report(
    State(app): State<App>,
    Path(cluster): Path<String>,
    Body(body): Body<SignedBody>,
) -> Result<Json<AcceptedView>, Problem> {
    let now = UnixMs::now();
    let (node, signed) = body.verify(now)?;
    let batch: RawBatch = read(&signed.payload)?;
    Ok(Json(app.blocks().report(&cluster, node, now, batch).await?.into()))
}

/// Compares a node's blocks with the directory.
///
/// A node that was away then reports only the differences. `Authorization` is as for a block, with the payload `POST /v1/clusters/...
/// HASH`, where HASH is the SHA-256 of the body, in hexadecimal.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/request", tag = "blocks", operation_id = "sync_blocks",
    request_body(content = String, content_type = "application/octet-stream",
        description = "The first and the last hash of a range, and a sketch of the node's blocks within it, as docs/reference/protocol.md has them. At most 256 KiB"),
    responses(
        (status = OK, body = SyncView, description = "The differences, or how many there are")
    )
)]
async fn sync(
    State(app): State<App>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<SyncView>, Problem> {
    let unsigned = || Problem::new(ProblemCode::BadSignature, "there is no signature of a node");
    let node = signer(signature(&headers).ok_or_else(unsigned)?, &with_body(&Method::POST, &uri, &body))?;
    let invalid = || Problem::new(ProblemCode::Invalid, "the body is not a range and a sketch");
    let question = Question::decode(&body).ok_or_else(invalid)?;
    Ok(Json(app.blocks().compare(&cluster, node, question).await?.into()))
}

/// Shows a block with its present holders, nearest first.
///
/// A node authenticates with `Authorization: Node TEXT`. TEXT is a signed body like that of a report, in base64url without padding, whose
/// payload is `GET /v1/clusters/...` as in the request. A node that asks often can sign `GET /v1/clusters/{cluster}/blocks/*` once, which
/// is valid for all blocks for five minutes.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/blocks/{block}", tag = "blocks", operation_id = "get_block", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = BlockView, description = "The block")
    )
)]
async fn get(
    Caller(caller): Caller,
    State(app): State<App>,
    Path(place): Path<BlockPath>,
) -> Result<Json<BlockView>, Problem> {
    Ok(Json(find(&app, caller, &place).await?.into()))
}

/// Shows a block's metadata.
///
/// Fields that no node has reported are `null`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/blocks/{block}/metadata", tag = "blocks", operation_id = "get_block_metadata", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = MetadataView, description = "The block's metadata")
    )
)]
async fn metadata(
    Caller(caller): Caller,
    State(app): State<App>,
    Path(place): Path<BlockPath>,
) -> Result<Json<MetadataView>, Problem> {
    let found = find(&app, caller, &place).await?;
    Ok(Json(found.block.metadata.unwrap_or_default().into()))
}

async fn find(app: &App, caller: Option<NodeId>, place: &BlockPath) -> Result<Found, Problem> {
    let id: BlockId =
        place.block.parse().map_err(|error| Problem::new(ProblemCode::Invalid, format!("block: {error}")))?;
    let found = app.blocks().find(&place.cluster, &id, caller, UnixMs::now()).await?;
    found.ok_or_else(|| Problem::new(ProblemCode::UnknownBlock, format!("no node has said anything of {id}")))
}

impl From<BlocksError> for Problem {
    fn from(error: BlocksError) -> Self {
        match error {
            BlocksError::Service(error) => error.into(),
            BlocksError::Gone => Gone.into(),
            BlocksError::Denied => Self::new(ProblemCode::AccessDenied, error.to_string()),
            BlocksError::Busy => Self::new(ProblemCode::Overloaded, error.to_string()),
            BlocksError::Unregistered => Self::new(ProblemCode::UnknownNode, error.to_string()),
            BlocksError::NotAnnounced(NotAnnounced::Full | NotAnnounced::Refused(Code::SourceFull)) => {
                Self::new(ProblemCode::ClusterFull, error.to_string())
            }
            BlocksError::Announcement(_) | BlocksError::Name(_) | BlocksError::NotAnnounced(_) => {
                Self::new(ProblemCode::Invalid, error.to_string())
            }
            BlocksError::Directory(error) => {
                let code = match &error {
                    DirectoryError::Batch(_) | DirectoryError::Question(_) => ProblemCode::Invalid,
                    DirectoryError::Full { .. } => ProblemCode::DiskFull,
                    DirectoryError::Unavailable(_) => ProblemCode::NotLeading,
                    _ => ProblemCode::Storage,
                };
                if code == ProblemCode::Storage {
                    tracing::error!(%error, "the directory of blocks fails");
                }
                Self::new(code, error.to_string())
            }
        }
    }
}

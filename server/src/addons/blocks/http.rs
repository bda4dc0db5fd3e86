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
use crate::http::web::docs::binary::Binary;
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

/// A block, with the nodes that hold it, its temperature and its metadata.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct BlockView {
    /// The block ID, chosen by the application.
    #[schema(example = "films/1")]
    block_id: String,
    /// The online nodes that hold the block, nearest first.
    holders: Vec<HolderView>,
    /// How heavily the block has been used recently. This is a count of uses that decays with a
    /// half-life of one hour.
    temperature: f64,
    /// The block's metadata, or `null` if no node has reported any.
    metadata: Option<MetadataView>,
}

/// A node that holds a block.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct HolderView {
    /// The node ID.
    node_id: String,
    /// The node name.
    #[schema(example = "alice")]
    name: String,
    /// When the node started holding the block, in milliseconds since the Unix epoch.
    since: u64,
    /// Whether the node has an open control connection. If it does, other nodes can connect to it
    /// using the SDK.
    connected: bool,
    /// The addresses announced by the node, in `host:port` format.
    addresses: Vec<String>,
    /// The region announced by the node.
    #[schema(example = "eu-west")]
    region: Option<String>,
}

/// Block metadata, as reported by nodes. Timestamps are in milliseconds since the Unix epoch.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct MetadataView {
    /// The size of the block in bytes.
    size: Option<u64>,
    /// The hex-encoded SHA-256 hash of the block's content, prefixed with `sha256:`.
    checksum: Option<String>,
    /// When the block was created.
    created: Option<u64>,
    /// When the block expires and is removed from the block directory.
    expires: Option<u64>,
    /// The owner of the block, as defined by the application.
    owner: Option<String>,
    /// The target number of nodes that should hold the block.
    redundancy: Option<u32>,
    /// Custom fields defined by the application.
    fields: BTreeMap<String, Value>,
}

/// The result of applying a batch of updates.
#[derive(Serialize, ToSchema)]
struct AcceptedView {
    /// Whether the batch was a duplicate. A duplicate batch has no effect.
    repeated: bool,
    /// The number of accepted updates.
    accepted: usize,
    /// The rejected updates.
    rejected: Vec<RejectedView>,
}

/// A rejected update.
#[derive(Serialize, ToSchema)]
struct RejectedView {
    /// The zero-based index of the update in the batch.
    index: usize,
    /// Why the update was rejected.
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

/// The differences between the blocks that a node holds and those that the block directory lists
/// for it, within a hash range.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct SyncView {
    /// The number of blocks in the range that the directory lists for the node. If this is 0, the
    /// node must report all of its blocks.
    known: usize,
    /// The estimated number of differences, set only if there are too many to decode from the
    /// sketch. In that case, `announce` and `withdraw` are empty.
    too_many: Option<usize>,
    /// The hashes of blocks that the node holds but that the directory does not list for it.
    announce: Vec<String>,
    /// The IDs of blocks that the directory lists for the node but that the node no longer holds.
    withdraw: Vec<String>,
}

impl From<SyncResponse> for SyncView {
    fn from(SyncResponse { known, too_many, announce, withdraw }: SyncResponse) -> Self {
        let announce = announce.into_iter().map(String::from).collect();
        Self { known, too_many, announce, withdraw: withdraw.into_iter().map(String::from).collect() }
    }
}

/// Submit a batch of block updates
///
/// Invalid updates are reported by index, and the remaining updates are still applied. The request
/// is idempotent: a batch that is sent again is applied only once.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/blocks", tag = "blocks", operation_id = "report_blocks",
    request_body(content = SignedBody, description = "A batch signed by the node. The payload has the form `{\"cluster\", \"batchId\", \
        \"timestamp\", \"updates\": [{\"type\", \"blockId\", \"data\"}]}` and may contain up to 1,000 \
        updates. The `data` field depends on `type`: `{\"held\": true}` for `LOCATION`, `{\"amount\": \
        1}` for `TEMPERATURE`, and a block metadata object for `METADATA`."),
    responses(
        (status = OK, body = AcceptedView, description = "The batch was processed")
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

/// Compare a node's blocks with the block directory
///
/// A node that has been offline uses this operation so that it only has to report what changed.
///
/// The node authenticates with an `Authorization: Node TEXT` header, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`. Here the signed payload is
/// `POST /v1/clusters/... HASH`, where `HASH` is the hex-encoded SHA-256 hash of the request body.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/request", tag = "blocks", operation_id = "sync_blocks",
    request_body(content = inline(Binary), content_type = "application/octet-stream",
        description = "The start and end of a hash range, followed by a compact summary (sketch) of the \
            node's blocks in that range. The protocol specification in the Meetpoint manual defines \
            the encoding. The maximum size is 256 KiB."),
    responses(
        (status = OK, body = SyncView, description = "The differences, or their estimated number if there are too many")
    )
)]
async fn sync(
    State(app): State<App>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<SyncView>, Problem> {
    let unsigned =
        || Problem::new(ProblemCode::BadSignature, "missing node signature in the `Authorization` header");
    let node = signer(signature(&headers).ok_or_else(unsigned)?, &with_body(&Method::POST, &uri, &body))?;
    let invalid =
        || Problem::new(ProblemCode::Invalid, "invalid request body: expected a hash range and a sketch");
    let question = Question::decode(&body).ok_or_else(invalid)?;
    Ok(Json(app.blocks().compare(&cluster, node, question).await?.into()))
}

/// Get a block and the online nodes that hold it
///
/// Holders are sorted nearest first.
///
/// Instead of using an API token, a node can authenticate with the header
/// `Authorization: Node TEXT`. `TEXT` is a `SignedBody` JSON object, encoded as unpadded base64url.
/// Its payload is the method and path of the request, such as `GET /v1/clusters/default/blocks/b1`.
///
/// To avoid signing every request, a node can sign `GET /v1/clusters/{cluster}/blocks/*` once. That
/// signature is valid for all blocks for five minutes.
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

/// Get the metadata of a block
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
    found.ok_or_else(|| Problem::new(ProblemCode::UnknownBlock, format!("block {id} not found")))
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
                    tracing::error!(%error, "block directory operation failed");
                }
                Self::new(code, error.to_string())
            }
        }
    }
}

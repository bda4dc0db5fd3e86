//! REST: changes of metadata and temperatures, for programs that keep a copy.

use axum::Json;
use axum::extract::State;
use meetpoint_proto::directory::copy::{
    BlockHeat, HeatPlace, MetadataAnswer, MetadataQuestion, RangeDigest, TemperatureAnswer,
    TemperatureQuestion, Version, VersionedMetadata,
};
use meetpoint_proto::number::unix_ms;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::MetadataView;
use super::path_alias::ClusterPath;
use super::signed::CallerBody;
use crate::http::App;
use crate::http::middleware::extract::Path;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;

/// The state of the client's local copy of the block metadata. Send either a cursor, to fetch newer
/// changes, or digests of hash ranges, to find differences.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MetadataSyncBody {
    /// The `next` cursor from the previous response. Omit it on the first request.
    #[schema(pattern = "^[0-9a-f]{16}$")]
    after: Option<String>,
    /// The hash ranges to compare after a response in which `stale` was true. You can send up to
    /// 1,000 ranges, and they must not overlap.
    #[serde(default)]
    #[schema(max_items = 1000)]
    ranges: Vec<RangeView>,
}

/// A digest of the client's local copy for one hash range.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RangeView {
    /// The hex prefix shared by all block hashes in the range. An empty prefix matches every block.
    #[schema(pattern = "^[0-9a-f]{0,16}$")]
    range: String,
    /// The digest of the range. To compute it, sort the blocks in the range by hash, concatenate
    /// their versions, and take the first 16 hex digits of the SHA-256 hash of the result.
    digest: String,
}

/// A page of metadata changes.
#[derive(Serialize, ToSchema)]
pub(super) struct MetadataSyncView {
    /// The metadata that was added, changed or deleted.
    items: Vec<VersionedMetadataView>,
    /// The cursor to use as `after` in the next request.
    next: String,
    /// Whether more changes can be fetched immediately.
    more: bool,
    /// Whether the `after` cursor is too old, so that the server no longer has the changes that
    /// follow it. If so, resynchronize by comparing ranges, starting with the full hash range, and
    /// then continue from the `next` cursor in this response.
    stale: bool,
    /// Ranges that differ and are returned in full in `items`. Delete any other blocks in these
    /// ranges from your copy.
    whole: Vec<String>,
    /// Ranges that differ but contain too many blocks to return. Split each one into its 16
    /// subranges and compare those.
    split: Vec<String>,
}

/// The metadata of a block, with its version.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct VersionedMetadataView {
    /// The block hash, which determines the range that the block belongs to.
    hash: String,
    /// A version identifier that changes whenever the metadata changes.
    version: String,
    /// The block ID, or `null` if the block was deleted.
    #[schema(example = "films/1")]
    block_id: Option<String>,
    /// The block metadata, or `null` if the block was deleted.
    metadata: Option<MetadataView>,
}

/// The state of the client's local copy of the block temperatures.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TemperatureSyncBody {
    /// The `next` cursor from the previous response.
    #[schema(pattern = "^[0-9a-f]{40}$")]
    after: Option<String>,
    /// Return only blocks that were used since this time, in milliseconds since the Unix epoch.
    /// This applies only if `after` is omitted.
    #[serde(default, deserialize_with = "crate::http::middleware::extract::whole")]
    #[schema(minimum = 0)]
    since: Option<i64>,
}

/// A page of recently used blocks. Blocks that are never returned have not been used, so their
/// temperatures have simply decayed.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TemperatureSyncView {
    /// The blocks that were used, with their temperatures.
    items: Vec<BlockHeatView>,
    /// The cursor to use as `after` in the next request.
    next: String,
    /// Whether more blocks can be fetched immediately.
    more: bool,
    /// The half-life of the temperature of an unused block, in milliseconds.
    half_life_ms: u64,
}

/// The temperature of a block at the time it was last used.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct BlockHeatView {
    /// The block ID.
    #[schema(example = "films/1")]
    block_id: String,
    /// The temperature at the time given by `at`.
    temperature: f64,
    /// When the block was last used, in milliseconds since the Unix epoch.
    at: u64,
}

impl TryFrom<MetadataSyncBody> for MetadataQuestion {
    type Error = Problem;

    fn try_from(MetadataSyncBody { after, ranges }: MetadataSyncBody) -> Result<Self, Problem> {
        let after = after.map(Version::try_from).transpose().map_err(|error| invalid("after", error))?;
        let range = |RangeView { range, digest }: RangeView| {
            Ok(RangeDigest { range: range.parse().map_err(|error| invalid("range", error))?, digest })
        };
        Ok(Self { after, ranges: ranges.into_iter().map(range).collect::<Result<_, Problem>>()? })
    }
}

impl TryFrom<TemperatureSyncBody> for TemperatureQuestion {
    type Error = Problem;

    fn try_from(TemperatureSyncBody { after, since }: TemperatureSyncBody) -> Result<Self, Problem> {
        let after = after.map(HeatPlace::try_from).transpose().map_err(|error| invalid("after", error))?;
        let since = since.map(i64::unsigned_abs).map(unix_ms).transpose();
        let since = since.map_err(|error| invalid("since", error))?;
        Ok(Self { after, since })
    }
}

fn invalid(member: &str, error: impl std::fmt::Display) -> Problem {
    Problem::new(ProblemCode::Invalid, format!("{member}: {error}"))
}

impl From<VersionedMetadata> for VersionedMetadataView {
    fn from(VersionedMetadata { hash, version, block_id, metadata }: VersionedMetadata) -> Self {
        let (hash, version) = (hash.into(), version.into());
        Self { hash, version, block_id: block_id.map(Into::into), metadata: metadata.map(Into::into) }
    }
}

impl From<MetadataAnswer> for MetadataSyncView {
    fn from(MetadataAnswer { items, next, more, stale, whole, split }: MetadataAnswer) -> Self {
        let [whole, split] = [whole, split].map(|ranges| ranges.into_iter().map(String::from).collect());
        let items = items.into_iter().map(Into::into).collect();
        Self { items, next: next.into(), more, stale, whole, split }
    }
}

impl From<TemperatureAnswer> for TemperatureSyncView {
    fn from(TemperatureAnswer { items, next, more, half_life_ms }: TemperatureAnswer) -> Self {
        let heat = |BlockHeat { block_id, temperature, at }| BlockHeatView {
            block_id: String::from(block_id),
            temperature,
            at,
        };
        Self { items: items.into_iter().map(heat).collect(), next: next.into(), more, half_life_ms }
    }
}

/// List changes to block metadata
///
/// Use this operation to keep a local copy of the metadata up to date. A node can authenticate by
/// signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/metadata", tag = "blocks", operation_id = "sync_metadata", security(("viewer" = []), ("admin" = [])),
    request_body = MetadataSyncBody,
    responses((status = OK, body = MetadataSyncView, description = "A page of changes, limited to 1,000 blocks and about 1 MiB"))
)]
pub(super) async fn metadata(
    State(app): State<App>,
    Path(place): Path<ClusterPath>,
    CallerBody(caller, body): CallerBody<MetadataSyncBody>,
) -> Result<Json<MetadataSyncView>, Problem> {
    Ok(Json(app.blocks().changed_metadata(&place.cluster, caller, body.try_into()?).await?.into()))
}

/// List changes to block temperatures
///
/// Use this operation to keep a local copy of the temperatures up to date. A node can authenticate
/// by signing the request, as described for `POST /v1/clusters/{cluster}/sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/temperature", tag = "blocks", operation_id = "sync_temperatures", security(("viewer" = []), ("admin" = [])),
    request_body = TemperatureSyncBody,
    responses((status = OK, body = TemperatureSyncView, description = "A page of up to 1,000 recently used blocks"))
)]
pub(super) async fn temperature(
    State(app): State<App>,
    Path(place): Path<ClusterPath>,
    CallerBody(caller, body): CallerBody<TemperatureSyncBody>,
) -> Result<Json<TemperatureSyncView>, Problem> {
    let now = UnixMs::now();
    Ok(Json(app.blocks().changed_temperatures(&place.cluster, caller, body.try_into()?, now).await?.into()))
}

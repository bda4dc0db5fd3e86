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

/// The state of a program's copy of the metadata: a version up to which it is complete, or digests of ranges.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MetadataSyncBody {
    /// `next` of the last answer. Leave it out if you have nothing yet.
    #[schema(pattern = "^[0-9a-f]{16}$")]
    after: Option<String>,
    /// The ranges to compare, after an answer with `stale`. At most 1,000, and none inside another one.
    #[serde(default)]
    #[schema(max_items = 1000)]
    ranges: Vec<RangeView>,
}

/// The digest of a program's copy in a range of hashes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RangeView {
    /// The common prefix of the hashes. The empty prefix matches all.
    #[schema(pattern = "^[0-9a-f]{0,16}$")]
    range: String,
    /// The first 16 hexadecimal digits of the SHA-256 of the concatenated versions of the range's blocks, in the order of their hashes.
    digest: String,
}

/// The changes of the metadata.
#[derive(Serialize, ToSchema)]
pub(super) struct MetadataSyncView {
    /// Metadata that is new, has changed or is forgotten.
    items: Vec<VersionedMetadataView>,
    /// Give it as `after` the next time.
    next: String,
    /// Whether more changes are available now.
    more: bool,
    /// Whether the changes after `after` are no longer known. If so, compare ranges, beginning with the range of all hashes, and then
    /// continue with this `next`.
    stale: bool,
    /// Differing ranges whose blocks are all in `items`. Delete any other block that you have in them.
    whole: Vec<String>,
    /// Differing ranges with too many blocks. Ask for the 16 subranges of each.
    split: Vec<String>,
}

/// The metadata of a block.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct VersionedMetadataView {
    /// The hash of the block, by which ranges are compared.
    hash: String,
    /// A version that changes whenever the metadata does.
    version: String,
    /// The block's id; `null` if it is forgotten.
    #[schema(example = "films/1")]
    block_id: Option<String>,
    /// The block's metadata; `null` if the block is forgotten.
    metadata: Option<MetadataView>,
}

/// The state of a program's copy of the temperatures.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TemperatureSyncBody {
    /// `next` of the last answer.
    #[schema(pattern = "^[0-9a-f]{40}$")]
    after: Option<String>,
    /// Without `after`: only blocks that were used since then, in milliseconds since 1970.
    #[serde(default, deserialize_with = "crate::http::middleware::extract::whole")]
    #[schema(minimum = 0)]
    since: Option<i64>,
}

/// The blocks that were used. All other blocks have only cooled down.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TemperatureSyncView {
    /// The blocks that were used.
    items: Vec<BlockHeatView>,
    /// Give it as `after` the next time.
    next: String,
    /// Whether more blocks are available now.
    more: bool,
    /// The time in which an unused block's temperature halves, in milliseconds.
    half_life_ms: u64,
}

/// A block's temperature at its last use.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct BlockHeatView {
    /// The block's id.
    #[schema(example = "films/1")]
    block_id: String,
    /// The temperature at the time `at`.
    temperature: f64,
    /// The time of the last use, in milliseconds since 1970.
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

/// Lists the changes of metadata.
///
/// This is for a program that keeps a copy. A node signs the request as for `sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/metadata", tag = "blocks", operation_id = "sync_metadata", security(("viewer" = []), ("admin" = [])),
    request_body = MetadataSyncBody,
    responses((status = OK, body = MetadataSyncView, description = "The changes: 1,000 blocks and about 1 MiB at most"))
)]
pub(super) async fn metadata(
    State(app): State<App>,
    Path(place): Path<ClusterPath>,
    CallerBody(caller, body): CallerBody<MetadataSyncBody>,
) -> Result<Json<MetadataSyncView>, Problem> {
    Ok(Json(app.blocks().changed_metadata(&place.cluster, caller, body.try_into()?).await?.into()))
}

/// Lists the blocks that were used.
///
/// This is for a program that keeps a copy of the temperatures. A node signs the request as for `sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/temperature", tag = "blocks", operation_id = "sync_temperatures", security(("viewer" = []), ("admin" = [])),
    request_body = TemperatureSyncBody,
    responses((status = OK, body = TemperatureSyncView, description = "The blocks that were used: 1,000 at most"))
)]
pub(super) async fn temperature(
    State(app): State<App>,
    Path(place): Path<ClusterPath>,
    CallerBody(caller, body): CallerBody<TemperatureSyncBody>,
) -> Result<Json<TemperatureSyncView>, Problem> {
    let now = UnixMs::now();
    Ok(Json(app.blocks().changed_temperatures(&place.cluster, caller, body.try_into()?, now).await?.into()))
}

//! Changes of metadata and temperatures, for programs that keep a copy.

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
use crate::clock::UnixMs;
use crate::http::App;
use crate::http::extract::Path;
use crate::http::path_alias::ClusterPlace;
use crate::http::problem::{Problem, ProblemCode};
use crate::http::signed::CallerBody;

/// What a program has of the metadata: all up to a version, or something in ranges.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct MetadataSyncBody {
    /// `next` of the last answer. Leave it out if you have nothing yet.
    #[schema(pattern = "^[0-9a-f]{16}$")]
    after: Option<String>,
    /// To compare ranges, after an answer with `stale`. 1,000 at most, none of them within another one.
    #[serde(default)]
    #[schema(max_items = 1000)]
    ranges: Vec<RangeView>,
}

/// What a program has in a range of hashes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct RangeView {
    /// What the hashes begin with. All begin with nothing.
    #[schema(pattern = "^[0-9a-f]{0,16}$")]
    range: String,
    /// The first 16 hexadecimal digits of the SHA-256 of the versions of the blocks in it, as one text, in the order of the hashes.
    digest: String,
}

/// What has changed of the metadata.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct MetadataSyncView {
    /// Metadata that is new, has changed or is forgotten.
    items: Vec<VersionedMetadataView>,
    /// Give it as `after` the next time.
    next: String,
    /// There are more changes now.
    more: bool,
    /// The changes after `after` are not known any more. Compare ranges, beginning with that of all hashes, and then go on with this `next`.
    stale: bool,
    /// Ranges that differ, of which `items` has all blocks. What else you have there is forgotten.
    whole: Vec<String>,
    /// Ranges that differ and have more blocks. Ask for the 16 ranges that each consists of.
    split: Vec<String>,
}

/// The metadata of a block.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct VersionedMetadataView {
    /// The hash of the block, by which ranges are compared.
    hash: String,
    /// Changes with the metadata.
    version: String,
    /// The block's id; `null` if it is forgotten.
    #[schema(example = "films/1")]
    block_id: Option<String>,
    /// What is known of it; `null` if it is forgotten.
    metadata: Option<MetadataView>,
}

/// Which temperatures a program has.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct TemperatureSyncBody {
    /// `next` of the last answer.
    #[schema(pattern = "^[0-9a-f]{40}$")]
    after: Option<String>,
    /// Without `after`: only blocks that were used since then, in milliseconds since 1970.
    #[serde(default, deserialize_with = "crate::http::extract::whole")]
    #[schema(minimum = 0)]
    since: Option<i64>,
}

/// Which blocks were used. All others have only cooled.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct TemperatureSyncView {
    /// The blocks that were used.
    items: Vec<BlockHeatView>,
    /// Give it as `after` the next time.
    next: String,
    /// There is more now.
    more: bool,
    /// After so many milliseconds without use a block is half as hot.
    half_life_ms: u64,
}

/// How hot a block was when it was used last.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct BlockHeatView {
    /// Its id.
    #[schema(example = "films/1")]
    block_id: String,
    /// Its temperature at that time.
    temperature: f64,
    /// That time, in milliseconds since 1970.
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

/// Tells a program that keeps a copy of the metadata what has changed. A node signs the request as for `sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/metadata", tag = "blocks", operation_id = "sync_metadata", security(("viewer" = []), ("admin" = [])),
    request_body = MetadataSyncBody,
    responses((status = OK, body = MetadataSyncView, description = "The changes: 1,000 blocks and about 1 MiB at most"))
)]
pub(in crate::http) async fn metadata(
    State(app): State<App>,
    Path(place): Path<ClusterPlace>,
    CallerBody(caller, body): CallerBody<MetadataSyncBody>,
) -> Result<Json<MetadataSyncView>, Problem> {
    Ok(Json(app.blocks.changed_metadata(&place.cluster, caller, body.try_into()?).await?.into()))
}

/// Tells a program that keeps a copy of the temperatures which blocks were used. A node signs the request as for `sync/request`.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/sync/temperature", tag = "blocks", operation_id = "sync_temperatures", security(("viewer" = []), ("admin" = [])),
    request_body = TemperatureSyncBody,
    responses((status = OK, body = TemperatureSyncView, description = "The blocks that were used: 1,000 at most"))
)]
pub(in crate::http) async fn temperature(
    State(app): State<App>,
    Path(place): Path<ClusterPlace>,
    CallerBody(caller, body): CallerBody<TemperatureSyncBody>,
) -> Result<Json<TemperatureSyncView>, Problem> {
    let now = UnixMs::now();
    Ok(Json(app.blocks.changed_temperatures(&place.cluster, caller, body.try_into()?, now).await?.into()))
}

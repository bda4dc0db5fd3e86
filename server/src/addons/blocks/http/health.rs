//! REST: the distribution of a cluster's blocks, and the rare blocks.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use meetpoint_proto::directory::BlockId;
use serde::Serialize;
use utoipa::ToSchema;

use super::Caller;
use super::peers::MetricsView;
use crate::addons::blocks::service::{Holding, Rare};
use crate::http::App;
use crate::http::middleware::extract::{PageQuery, Path, Query};
use crate::http::middleware::problem::Problem;
use crate::util::page::Page;

/// Replication statistics for a cluster, and a page of its under-replicated blocks.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RareBlockPage {
    /// The number of online nodes, including those that hold no blocks.
    active_nodes: usize,
    /// The number of online nodes in each region. A node that has not announced a region is counted
    /// under its data center. Only the 100 largest regions are included.
    #[schema(example = json!({"eu-west": 2}))]
    region_distribution: BTreeMap<String, usize>,
    /// The number of blocks held by at least one node, whether online or offline.
    total_blocks: u64,
    /// The average number of online nodes that hold each block.
    average_redundancy: f64,
    /// Up to 500 online nodes that have reported blocks, sorted by block count in descending order.
    /// The list is empty if the caller is a node.
    nodes: Vec<HoldingView>,
    /// The under-replicated blocks, in an order chosen by the server.
    items: Vec<RareBlockView>,
    /// The cursor to use as `after` to fetch the next page, or `null` on the last page.
    next: Option<String>,
}

/// The block count, region and metrics of a node.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct HoldingView {
    /// The node ID.
    node_id: String,
    /// The node name.
    #[schema(example = "alice")]
    name: String,
    /// The number of blocks that the node holds.
    blocks: u64,
    /// The region announced by the node.
    #[schema(example = "eu-west")]
    region: Option<String>,
    /// The metrics reported by the node, counted since it started.
    metrics: Option<MetricsView>,
}

/// An under-replicated block: one that is held by too few online nodes.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RareBlockView {
    /// The block ID.
    #[schema(example = "films/1")]
    block_id: String,
    /// The number of online nodes that hold the block.
    active_holders: usize,
    /// The target number of holders. This is the `redundancy` field of the block's metadata, or 3
    /// if that is not set.
    redundancy: u32,
}

impl From<&Holding> for HoldingView {
    fn from(Holding { node, name, blocks, said }: &Holding) -> Self {
        let said = said.as_deref();
        Self {
            node_id: node.to_string(),
            name: name.to_string(),
            blocks: *blocks,
            region: said.and_then(|said| said.region.clone()),
            metrics: said.and_then(|said| said.metrics).map(MetricsView::from),
        }
    }
}

impl From<Rare> for RareBlockView {
    fn from(Rare { id, holders, wanted }: Rare) -> Self {
        Self { block_id: id.into(), active_holders: holders, redundancy: wanted }
    }
}

/// List under-replicated blocks
///
/// Returns the blocks that are held by too few online nodes, along with replication statistics for
/// the whole cluster. Results are cached and may be several seconds old.
///
/// A node can authenticate by signing the request, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/blocks", tag = "blocks", operation_id = "list_rare_blocks", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<BlockId>),
    responses(
        (status = OK, body = RareBlockPage, description = "A page of under-replicated blocks")
    )
)]
pub(super) async fn list(
    Caller(caller): Caller,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<BlockId>>,
) -> Result<Json<RareBlockPage>, Problem> {
    let (after, limit) = page.parse::<BlockId>()?;
    let health = app.blocks().health(&cluster, caller, after).await?;
    let rare = health.rare.iter().take(limit as usize + 1).cloned().collect();
    let Page { items, next } = Page::of(rare, limit, |rare: &Rare| rare.id.to_string());
    // A node asks every few seconds, and does not need the others' numbers.
    let nodes =
        if caller.is_none() { health.nodes.iter().map(HoldingView::from).collect() } else { Vec::new() };
    Ok(Json(RareBlockPage {
        active_nodes: health.active_nodes,
        region_distribution: health.regions.clone(),
        total_blocks: health.total_blocks,
        average_redundancy: health.average_redundancy,
        nodes,
        items: items.into_iter().map(RareBlockView::from).collect(),
        next,
    }))
}

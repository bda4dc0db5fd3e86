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

/// The distribution of a cluster's blocks, and a page of the rare ones, which have too few present holders.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RareBlockPage {
    /// Nodes that are present, with blocks or without.
    active_nodes: usize,
    /// Present nodes per announced region, or else per data center. Limited to the 100 regions with the most nodes.
    #[schema(example = json!({"eu-west": 2}))]
    region_distribution: BTreeMap<String, usize>,
    /// Blocks that at least one node has, present or not.
    total_blocks: u64,
    /// The average number of present holders per block.
    average_redundancy: f64,
    /// The present nodes that have reported blocks, those with the most blocks first. At most 500; empty if the caller is a node.
    nodes: Vec<HoldingView>,
    /// The rare blocks, in the server's own order.
    items: Vec<RareBlockView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

/// A node with its number of blocks, its region and its metrics.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct HoldingView {
    /// The node's id.
    node_id: String,
    /// The node's name.
    #[schema(example = "alice")]
    name: String,
    /// The number of blocks that the node has.
    blocks: u64,
    /// The region that the node announces.
    #[schema(example = "eu-west")]
    region: Option<String>,
    /// The counters that the node reports, since its start.
    metrics: Option<MetricsView>,
}

/// A block with too few present holders.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RareBlockView {
    /// The block's id.
    #[schema(example = "films/1")]
    block_id: String,
    /// The number of present holders.
    active_holders: usize,
    /// The required number of holders: `redundancy` of the block's metadata, else 3.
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

/// Lists the blocks with too few present holders.
///
/// The answer also shows the distribution of all blocks. An answer may be some seconds old. A node authenticates as for a single block.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/blocks", tag = "blocks", operation_id = "list_rare_blocks", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<BlockId>),
    responses(
        (status = OK, body = RareBlockPage, description = "A page of rare blocks")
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

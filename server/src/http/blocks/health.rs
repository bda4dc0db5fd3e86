//! How a cluster's blocks are spread, and the blocks that are rare.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use meetpoint_proto::directory::BlockId;
use serde::Serialize;
use utoipa::ToSchema;

use super::Caller;
use crate::blocks::{Holding, Rare};
use crate::http::App;
use crate::http::extract::{PageQuery, Path, Query};
use crate::http::peers::MetricsView;
use crate::http::problem::Problem;
use crate::page::Page;

/// How a cluster's blocks are spread, and a page of those that fewer present nodes have than should.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct RareBlockPage {
    /// Nodes that are present, with blocks or without.
    active_nodes: usize,
    /// How many of them are in each region, of those that say where they are: the 100 regions with the most nodes.
    #[schema(example = json!({"eu-west": 2}))]
    region_distribution: BTreeMap<String, usize>,
    /// Blocks that at least one node has, present or not.
    total_blocks: u64,
    /// How many present nodes have a block, on the average.
    average_redundancy: f64,
    /// The present nodes that have reported, and how many blocks each has: those with the most first, 500 at most. Empty if a node asks.
    nodes: Vec<HoldingView>,
    /// The rare blocks, in the server's own order.
    items: Vec<RareBlockView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

/// A node, how many blocks it has, and what it says of itself.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct HoldingView {
    /// Its id.
    node_id: String,
    /// Its name.
    #[schema(example = "alice")]
    name: String,
    /// How many blocks it has.
    blocks: u64,
    /// Where it says that it is.
    #[schema(example = "eu-west")]
    region: Option<String>,
    /// What it has done since its start, as it says.
    metrics: Option<MetricsView>,
}

/// A block that fewer present nodes have than should.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(in crate::http) struct RareBlockView {
    /// Its id.
    #[schema(example = "films/1")]
    block_id: String,
    /// How many present nodes have it.
    active_holders: usize,
    /// How many should have it: `redundancy` of its metadata, else 3.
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

/// Shows how the blocks are spread, and lists those that fewer present nodes have than should. An answer may be some seconds old. A node can ask
/// as for a single block.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/blocks", tag = "blocks", operation_id = "list_rare_blocks", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<BlockId>),
    responses(
        (status = OK, body = RareBlockPage, description = "A page of rare blocks")
    )
)]
pub(in crate::http) async fn list(
    Caller(caller): Caller,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<BlockId>>,
) -> Result<Json<RareBlockPage>, Problem> {
    let (after, limit) = page.parse::<BlockId>()?;
    let health = app.blocks.health(&cluster, caller, after).await?;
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

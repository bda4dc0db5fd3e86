//! Endpoint for listing the network paths between a cluster's nodes.

use std::fmt;
use std::str::FromStr;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use meetpoint_broker::PathView as Known;
use meetpoint_proto::NodeId;
use serde::Serialize;
use utoipa::ToSchema;

use crate::broker::{elapsed_ms, path_word};
use crate::http::App;
use crate::http::middleware::extract::{Cursor, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// The most recently reported network path between two connected nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct PathView {
    /// The lower of the two node IDs.
    a: String,
    /// The higher of the two node IDs.
    b: String,
    /// The type of path: `direct`, `relay`, or `none` if the most recent connection attempt failed.
    #[schema(example = "direct")]
    path: &'static str,
    /// The path's round-trip time when it was reported, in milliseconds.
    rtt_ms: Option<f64>,
    /// The time from the introduction to the first verified packet, in milliseconds. `null` unless
    /// a direct path was found.
    elapsed_ms: Option<u32>,
    /// When the path was reported, in milliseconds since the Unix epoch.
    said_unix_ms: i64,
}

/// A page of paths.
#[derive(Serialize, ToSchema)]
pub(crate) struct PathPage {
    /// The paths, sorted by `a` and then by `b`.
    items: Vec<PathView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

/// The cursor of the list: a pair of node ids.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pair([NodeId; 2]);

/// Two ids of 256 bits in base32.
impl Cursor for Pair {
    const PATTERN: Option<&str> = Some("^[a-z2-7]{51}[aq]-[a-z2-7]{51}[aq]$");
}

/// The text is not two ids.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NoPair;

impl FromStr for Pair {
    type Err = NoPair;

    fn from_str(text: &str) -> Result<Self, NoPair> {
        let (a, b) = text.split_once('-').ok_or(NoPair)?;
        Ok(Self([a.parse().map_err(|_| NoPair)?, b.parse().map_err(|_| NoPair)?]))
    }
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0[0], self.0[1])
    }
}

impl PathView {
    fn new(known: &Known, now: UnixMs) -> Self {
        let [a, b] = known.nodes.map(|node| node.to_string());
        Self {
            a,
            b,
            path: path_word(known.outcome),
            rtt_ms: known.rtt.map(|rtt| rtt.as_secs_f64() * 1000.0),
            elapsed_ms: elapsed_ms(known.outcome),
            said_unix_ms: now.minus(known.ago).0,
        }
    }
}

/// List the paths between connected nodes
///
/// Each entry reflects the most recent report from the two nodes. A pair is listed only if the
/// server has introduced the two nodes to each other during their current sessions.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/paths", tag = "nodes", operation_id = "list_paths", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<Pair>),
    responses(
        (status = OK, body = PathPage, description = "A page of paths")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<Pair>>,
) -> Result<Json<PathPage>, Problem> {
    let (after, limit) = page.parse::<Pair>()?;
    let name = app.service.cluster_name(&cluster)?;
    app.service.effective(&name)?;
    let look_up = move |broker: &meetpoint_broker::Broker| {
        broker.paths(Instant::now(), &name, after.map(|pair| pair.0), limit as usize + 1)
    };
    let rows = app.broker.query(look_up).await?;
    let Page { items: rows, next } = Page::of(rows, limit, |row| Pair(row.nodes).to_string());
    let now = UnixMs::now();
    Ok(Json(PathPage { items: rows.iter().map(|row| PathView::new(row, now)).collect(), next }))
}

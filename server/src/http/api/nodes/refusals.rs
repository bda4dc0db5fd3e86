//! Endpoint for listing rejected nodes, with the reason and a suggested fix for each.

use axum::Json;
use axum::extract::State;
use meetpoint_broker::{Broker, RefusedView};
use meetpoint_proto::NodeId;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// The reason why the server rejected a node.
#[derive(Serialize, ToSchema)]
pub(crate) struct Refusal {
    /// A machine-readable reason code.
    #[schema(example = "bad_token")]
    code: &'static str,
    /// A human-readable description of the reason.
    #[schema(example = "the join token has expired")]
    reason: String,
    /// A suggested fix.
    #[schema(example = "ask the operator for a new one (`meetpoint tokens create`)")]
    remedy: &'static str,
    /// The node's source address.
    #[schema(example = "20.0.0.7")]
    source: String,
    /// When the node was first rejected for this reason, in milliseconds since the Unix epoch.
    since_unix_ms: i64,
    /// When the node was most recently rejected, in milliseconds since the Unix epoch.
    last_unix_ms: i64,
}

/// A node that was rejected and has not joined since. The node is not necessarily registered.
#[derive(Serialize, ToSchema)]
pub(crate) struct RefusedNode {
    /// The public key that the node presented, in base32. The node may not have proven that it owns
    /// this key.
    id: String,
    /// The name requested by the node.
    #[schema(example = "alice")]
    name: String,
    /// The most recent rejection.
    refused: Refusal,
}

/// A page of rejected nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct RefusedPage {
    /// The rejected nodes, sorted by ID.
    items: Vec<RefusedNode>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl Refusal {
    pub(crate) fn new(refused: &RefusedView, now: UnixMs) -> Self {
        let (reason, remedy) = refused.code.reason_and_remedy();
        Self {
            code: refused.code.as_str(),
            reason: refused.detail.clone().unwrap_or_else(|| reason.to_owned()),
            remedy,
            source: refused.source.to_string(),
            since_unix_ms: now.minus(refused.since.elapsed()).0,
            last_unix_ms: now.minus(refused.last.elapsed()).0,
        }
    }

    /// The end of a sentence that begins with the node's name.
    pub(crate) fn sentence(&self) -> String {
        format!("was rejected ({}): {}; {}", self.code, self.reason, self.remedy)
    }
}

/// List rejected nodes
///
/// Returns the nodes that were rejected and have not joined since. The server keeps up to 1,024
/// entries, and the list is cleared when the server restarts.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/refusals", tag = "nodes", operation_id = "list_refusals", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = RefusedPage, description = "A page of rejected nodes")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<RefusedPage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let name = app.service.cluster_name(&cluster)?;
    app.service.effective(&name)?;
    let look_up = move |broker: &Broker| -> Vec<RefusedView> {
        broker.refused_after(&name, after).take(limit as usize + 1).cloned().collect()
    };
    let refused = app.broker.query(look_up).await?;
    let Page { items, next } = Page::of(refused, limit, |refused| refused.node.to_string());
    let now = UnixMs::now();
    let item = |refused: RefusedView| RefusedNode {
        id: refused.node.to_string(),
        name: refused.name.to_string(),
        refused: Refusal::new(&refused, now),
    };
    Ok(Json(RefusedPage { items: items.into_iter().map(item).collect(), next }))
}

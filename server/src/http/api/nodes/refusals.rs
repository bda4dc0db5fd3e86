//! REST: lists refused nodes, with reason and remedy.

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

/// Why a node was refused.
#[derive(Serialize, ToSchema)]
pub(crate) struct Refusal {
    /// The reason code.
    #[schema(example = "bad_token")]
    code: &'static str,
    /// The reason, for people.
    #[schema(example = "the join token has expired")]
    reason: String,
    /// Advice on what to do, for people.
    #[schema(example = "ask the operator for another one (`meetpoint tokens create`)")]
    remedy: &'static str,
    /// The node's source address.
    #[schema(example = "20.0.0.7")]
    source: String,
    /// When the node was first refused for this reason.
    since_unix_ms: i64,
    /// When the node was last refused.
    last_unix_ms: i64,
}

/// A node that was refused and has not joined since, registered or not.
#[derive(Serialize, ToSchema)]
pub(crate) struct RefusedNode {
    /// The node's public key, in base32. The node may not have proven it.
    id: String,
    /// The name that the node wants to have.
    #[schema(example = "alice")]
    name: String,
    /// The last refusal.
    refused: Refusal,
}

/// A page of refused nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct RefusedPage {
    /// Ordered by id.
    items: Vec<RefusedNode>,
    /// Give it as `after` for the next page. Absent on the last one.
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
        format!("was refused ({}): {}; {}", self.code, self.reason, self.remedy)
    }
}

/// Lists the nodes that were refused and have not joined since.
///
/// The server keeps at most 1,024, since its start.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/refusals", tag = "nodes", operation_id = "list_refusals", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = RefusedPage, description = "A page of refused nodes")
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

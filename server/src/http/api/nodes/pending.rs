//! REST: lists, approves and denies the machines that wait for approval.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::NodeId;
use serde::Serialize;
use utoipa::ToSchema;

use super::parse_id;
use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;
use crate::store::pending::{PendingRow, Waiting};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// A machine that waits for approval.
#[derive(Serialize, ToSchema)]
pub(crate) struct PendingView {
    /// A public key that the machine has proven, in base32. The machine prints the first eight characters.
    id: String,
    /// The name that the machine gives itself.
    #[schema(example = "laptop")]
    name: String,
    /// The machine's source address.
    #[schema(example = "20.0.0.7")]
    source: String,
    /// The id of the join token that the machine has shown.
    join_token: String,
    /// That token's label.
    token_label: String,
    /// Whether `meetpoint login` waits, which gets a join token of its own for any number of nodes. Otherwise one node waits.
    login: bool,
    /// Since when the machine waits.
    since_unix_ms: i64,
    /// When the machine last asked, to the minute. It leaves the list five minutes later.
    last_unix_ms: i64,
}

/// A page of machines that wait for approval.
#[derive(Serialize, ToSchema)]
pub(crate) struct PendingPage {
    /// Ordered by id.
    items: Vec<PendingView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

impl From<Waiting> for PendingView {
    fn from(Waiting { row, token_label }: Waiting) -> Self {
        let PendingRow { candidate, since_ms, last_ms, .. } = row;
        Self {
            id: candidate.id.to_string(),
            name: candidate.name.to_string(),
            source: candidate.source.to_string(),
            join_token: candidate.token.to_string(),
            token_label,
            login: candidate.is_login,
            since_unix_ms: since_ms,
            last_unix_ms: last_ms,
        }
    }
}

/// Lists the machines that wait for approval.
///
/// At most 256 wait for each join token.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/pending", tag = "nodes", operation_id = "list_pending", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = PendingPage, description = "A page of machines that wait")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<PendingPage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let Page { items, next } = app.service.pending(UnixMs::now(), &cluster, after, limit).await?;
    Ok(Json(PendingPage { items: items.into_iter().map(PendingView::from).collect(), next }))
}

/// Approves a machine that waits.
///
/// It joins when it next asks, which it does every five seconds.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/pending/{id}/approve", tag = "nodes", operation_id = "approve_pending", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Approved")
    )
)]
pub(crate) async fn approve(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.approve(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Denies a machine that waits.
///
/// Its key is refused until its revocation is lifted; with another key it can ask again while its join token is valid.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/pending/{id}/deny", tag = "nodes", operation_id = "deny_pending", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Denied")
    )
)]
pub(crate) async fn deny(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.deny(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

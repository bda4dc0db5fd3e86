//! Endpoints for listing, approving and denying machines that are waiting for approval.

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

/// A machine that is waiting for approval.
#[derive(Serialize, ToSchema)]
pub(crate) struct PendingView {
    /// The machine's public key in base32. The machine has proven that it owns this key, and it
    /// displays the first eight characters while it waits.
    id: String,
    /// The name requested by the machine.
    #[schema(example = "laptop")]
    name: String,
    /// The machine's source address.
    #[schema(example = "20.0.0.7")]
    source: String,
    /// The ID of the join token that the machine presented.
    join_token: String,
    /// The label of the join token.
    token_label: String,
    /// Whether the request comes from `meetpoint login`. If `true`, approval gives the machine its
    /// own join token, which is valid for any number of nodes. If `false`, approval admits a single
    /// node.
    login: bool,
    /// When the machine first requested approval, in milliseconds since the Unix epoch.
    since_unix_ms: i64,
    /// When the machine last retried its request, in milliseconds since the Unix epoch. Accurate to
    /// one minute. A machine is removed from the list five minutes after its last request.
    last_unix_ms: i64,
}

/// A page of machines that are waiting for approval.
#[derive(Serialize, ToSchema)]
pub(crate) struct PendingPage {
    /// The machines, sorted by ID.
    items: Vec<PendingView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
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

/// List machines waiting for approval
///
/// Up to 256 machines can be waiting per join token.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/pending", tag = "nodes", operation_id = "list_pending", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = PendingPage, description = "A page of machines waiting for approval")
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

/// Approve a pending machine
///
/// A pending machine retries every five seconds, and joins on its next attempt.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/pending/{id}/approve", tag = "nodes", operation_id = "approve_pending", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The machine was approved")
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

/// Deny a pending machine
///
/// The machine's key is revoked and cannot be used until the revocation is lifted. The machine can
/// still request approval with a different key for as long as its join token is valid.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/pending/{id}/deny", tag = "nodes", operation_id = "deny_pending", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The machine was denied")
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

//! Endpoints for listing and force-releasing leases (named locks that expire unless renewed).

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;
use crate::store::leases::LeaseRow;
use crate::util::clock::{UnixMs, millis};
use crate::util::page::Page;

/// A named lease, which can be held by at most one node at a time.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeaseView {
    /// The lease's name.
    #[schema(example = "scheduler")]
    name: String,
    /// The node that holds the lease. `null` if the lease is free and is retained only because it
    /// has stored state.
    holder: Option<LeaseHolderView>,
    /// The fencing token from the last time the lease was granted. It increases with every grant.
    token: u64,
    /// The size of the state stored with the lease, in bytes.
    state_bytes: i64,
}

/// The node that holds a lease.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeaseHolderView {
    /// The node's ID, which is its public key in base32.
    id: String,
    /// The node's name at the time it acquired the lease.
    name: String,
    /// How long the lease remains valid after each renewal, in milliseconds.
    ttl_ms: u64,
}

/// A page of leases.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeasePage {
    /// The leases, sorted by name.
    items: Vec<LeaseView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl From<LeaseRow> for LeaseView {
    fn from(row: LeaseRow) -> Self {
        let holder = row.holder.map(|holder| LeaseHolderView {
            id: holder.node.to_string(),
            name: holder.name.to_string(),
            ttl_ms: millis(holder.ttl),
        });
        Self { name: row.name.to_string(), holder, token: row.token, state_bytes: row.state_bytes }
    }
}

/// List leases
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/leases", tag = "nodes", operation_id = "list_leases", security(("viewer" = []), ("admin" = [])),
    params(PageQuery),
    responses(
        (status = OK, body = LeasePage, description = "A page of leases")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery>,
) -> Result<Json<LeasePage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    let Page { items: rows, next } = app.service.leases(&cluster, after, limit).await?;
    Ok(Json(LeasePage { items: rows.into_iter().map(LeaseView::from).collect(), next }))
}

/// Break a lease
///
/// The lease is forcibly released and its holder is notified. If another node is waiting for the
/// lease, that node acquires it. The lease's stored state is preserved.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/leases/{name}", tag = "nodes", operation_id = "break_lease", security(("admin" = [])),
    params(("name" = String, Path, description = "The lease's name")),
    responses(
        (status = NO_CONTENT, description = "The lease was released")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.break_lease(UnixMs::now(), &actor, &cluster, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

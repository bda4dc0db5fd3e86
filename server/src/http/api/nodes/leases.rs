//! REST: lists and breaks leases.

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

/// A name that at most one node holds at a time.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeaseView {
    /// The lease's name.
    #[schema(example = "scheduler")]
    name: String,
    /// The node that holds the lease. `null` if the lease is free and is kept only for its stored state.
    holder: Option<LeaseHolderView>,
    /// The fencing token of the last grant. It grows with each grant.
    token: u64,
    /// The size of the state that the holders have stored, in bytes.
    state_bytes: i64,
}

/// The node that holds a lease.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeaseHolderView {
    /// The node's public key, in base32.
    id: String,
    /// The node's name when it took the lease.
    name: String,
    /// The lease ends this long after its last renewal.
    ttl_ms: u64,
}

/// A page of leases.
#[derive(Serialize, ToSchema)]
pub(crate) struct LeasePage {
    /// Ordered by name.
    items: Vec<LeaseView>,
    /// Give it as `after` for the next page. Absent on the last one.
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

/// Lists the leases of a cluster.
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

/// Breaks a lease.
///
/// The lease is taken from its holder, which is notified, and given to the node that waits for it. The lease's stored state is kept.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/leases/{name}", tag = "nodes", operation_id = "break_lease", security(("admin" = [])),
    params(("name" = String, Path, description = "The lease's name")),
    responses(
        (status = NO_CONTENT, description = "Broken")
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

//! REST: locks users out, and lets them in again.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::access::Attributes;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// A user who is locked out.
#[derive(Serialize, ToSchema)]
pub(crate) struct LockoutView {
    /// The owner of nodes, and the subject of passes.
    owner: String,
    /// Since when the user is locked out.
    since_unix_ms: i64,
}

/// A page of lock-outs.
#[derive(Serialize, ToSchema)]
pub(crate) struct LockoutPage {
    /// Ordered by owner.
    items: Vec<LockoutView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

/// Lists the users who are locked out.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/lockouts", tag = "access", operation_id = "list_lockouts", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<String>),
    responses(
        (status = OK, body = LockoutPage, description = "A page of lock-outs")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<String>>,
) -> Result<Json<LockoutPage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    let Page { items, next } = app.service.lockouts(&cluster, &after.unwrap_or_default(), limit).await?;
    let items =
        items.into_iter().map(|(owner, since_unix_ms)| LockoutView { owner, since_unix_ms }).collect();
    Ok(Json(LockoutPage { items, next }))
}

/// Locks a user out.
///
/// All nodes with this owner lose their connections at once, and can't join. The user's relay credentials end too.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/lockouts/{owner}", tag = "access", operation_id = "put_lockout", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Locked out")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, owner)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    Attributes::new(Some(owner.clone()), Vec::new())
        .map_err(|error| Problem::new(ProblemCode::Invalid, error.to_string()))?;
    app.service.lock_out(UnixMs::now(), actor, &cluster, owner).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lets a user in again.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/lockouts/{owner}", tag = "access", operation_id = "remove_lockout", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Lifted")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, owner)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.unlock(UnixMs::now(), actor, &cluster, owner).await?;
    Ok(StatusCode::NO_CONTENT)
}

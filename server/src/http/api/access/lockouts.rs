//! Endpoints for locking users out of a cluster and restoring their access.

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

/// A user who is locked out of the cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct LockoutView {
    /// The user. This matches the `owner` of nodes and the subject of passes (JWTs).
    owner: String,
    /// When the user was locked out, in milliseconds since the Unix epoch.
    since_unix_ms: i64,
}

/// A page of lockouts.
#[derive(Serialize, ToSchema)]
pub(crate) struct LockoutPage {
    /// The lockouts, sorted by owner.
    items: Vec<LockoutView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

/// List locked-out users
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/lockouts", tag = "access", operation_id = "list_lockouts", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<String>),
    responses(
        (status = OK, body = LockoutPage, description = "A page of lockouts")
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

/// Get a user's lockout
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/lockouts/{owner}", tag = "access", operation_id = "get_lockout", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = LockoutView, description = "The lockout"))
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, owner)): Path<(String, String)>,
) -> Result<Json<LockoutView>, Problem> {
    let since_unix_ms = app.service.locked_out_since(&cluster, &owner).await?;
    Ok(Json(LockoutView { owner, since_unix_ms }))
}

/// Lock out a user
///
/// All nodes owned by this user are disconnected immediately and cannot rejoin. The user's relay
/// credentials are also revoked.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/lockouts/{owner}", tag = "access", operation_id = "put_lockout", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The user is locked out")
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

/// Unlock a user
///
/// The user's nodes can join the cluster again.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/lockouts/{owner}", tag = "access", operation_id = "remove_lockout", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The user was unlocked")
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

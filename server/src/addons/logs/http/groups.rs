//! REST: deletes a group, and handles the entries that it has set aside.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::logs::{Aside, Change};
use serde::Serialize;
use utoipa::ToSchema;

use super::operate;
use super::query::AsideQuery;
use crate::http::App;
use crate::http::extract::{Admin, PageQuery, Path, Query};
use crate::http::problem::Problem;

/// Deletes a group.
///
/// Its readers get an error, and the next one that joins creates it anew.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}", tag = "logs", operation_id = "delete_group", security(("admin" = [])),
    responses((status = NO_CONTENT, description = "Deleted"))
)]
pub(super) async fn delete(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::DeleteGroup { log, group }).await
}

/// An entry on which a group has failed too often.
#[derive(Serialize, ToSchema)]
pub(super) struct AsideView {
    /// The entry's number.
    number: u64,
    /// How often the group has failed on it.
    failures: u32,
    /// The reason of the last failure, as the reader gave it.
    reason: String,
}

/// A page of entries that are set aside.
#[derive(Serialize, ToSchema)]
pub(super) struct AsidePage {
    /// Ordered by number.
    items: Vec<AsideView>,
    /// Give it as `after` for the next page. `null` if no further one can follow.
    next: Option<String>,
}

/// Lists the entries that a group has set aside.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/aside", tag = "logs", operation_id = "list_aside", security(("admin" = [])),
    params(PageQuery<u64>),
    responses((status = OK, body = AsidePage, description = "A page of entries"))
)]
pub(super) async fn aside(
    _: Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(page): Query<PageQuery<u64>>,
) -> Result<Json<AsidePage>, Problem> {
    let (after, limit) = page.parse::<u64>()?;
    let cluster = app.service.log_operator(&cluster)?.cluster;
    let aside = app.logs().aside(cluster, &log, &group, after.unwrap_or(0), limit as usize).await?;
    let next = aside.last().filter(|_| aside.len() == limit as usize).map(|last| last.number.to_string());
    let items =
        aside.into_iter().map(|Aside { number, failures, reason }| AsideView { number, failures, reason });
    Ok(Json(AsidePage { items: items.collect(), next }))
}

/// Retries entries that are set aside.
///
/// The group's readers get them again.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/aside/retry", tag = "logs", operation_id = "retry_aside",
    security(("admin" = [])), params(AsideQuery),
    responses((status = NO_CONTENT, description = "The entries wait for a reader"))
)]
pub(super) async fn retry(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(AsideQuery { number }): Query<AsideQuery>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::Retry { log, group, number }).await
}

/// Counts entries that are set aside as done.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/aside", tag = "logs", operation_id = "dismiss_aside",
    security(("admin" = [])), params(AsideQuery),
    responses((status = NO_CONTENT, description = "The entries count as done"))
)]
pub(super) async fn dismiss(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(AsideQuery { number }): Query<AsideQuery>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::Dismiss { log, group, number }).await
}

//! REST: deletes a group, and handles its dead letters.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::logs::{Change, DeadLetter};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::Deprecated;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

use super::operate;
use super::query::DeadLetterQuery;
use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query};
use crate::http::middleware::problem::Problem;
use crate::http::web::path_item::operations;

/// Delete a consumer group
///
/// Connected readers receive an error. The group is created again when the next reader joins it.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}", tag = "logs", operation_id = "delete_group", security(("admin" = [])),
    responses((status = NO_CONTENT, description = "The group was deleted"))
)]
pub(super) async fn delete(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::DeleteGroup { log, group }).await
}

/// A dead letter: an entry that a consumer group failed to process too many times.
#[derive(Serialize, ToSchema)]
pub(super) struct DeadLetterView {
    /// The entry number.
    number: u64,
    /// The number of failed attempts to process the entry.
    failures: u32,
    /// The reason that the reader reported for the most recent failure.
    reason: String,
}

/// A page of dead letters.
#[derive(Serialize, ToSchema)]
pub(super) struct DeadLetterPage {
    /// The dead letters, sorted by entry number.
    items: Vec<DeadLetterView>,
    /// The cursor to use as `after` to fetch the next page, or `null` if there are no more results.
    next: Option<String>,
}

/// List the dead letters of a consumer group
///
/// A dead letter is an entry that the group failed to process too many times.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters", tag = "logs", operation_id = "list_dead_letters", security(("admin" = [])),
    params(PageQuery<u64>),
    responses((status = OK, body = DeadLetterPage, description = "A page of dead letters"))
)]
pub(super) async fn dead_letters(
    _: Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(page): Query<PageQuery<u64>>,
) -> Result<Json<DeadLetterPage>, Problem> {
    let (after, limit) = page.parse::<u64>()?;
    let cluster = app.service.log_operator(&cluster)?.cluster;
    let dead_letters =
        app.logs().dead_letters(cluster, &log, &group, after.unwrap_or(0), limit as usize).await?;
    let next = dead_letters
        .last()
        .filter(|_| dead_letters.len() == limit as usize)
        .map(|last| last.number.to_string());
    let items = dead_letters.into_iter().map(|DeadLetter { number, failures, reason }| DeadLetterView {
        number,
        failures,
        reason,
    });
    Ok(Json(DeadLetterPage { items: items.collect(), next }))
}

/// Retry dead letters
///
/// The entries are delivered to the group's readers again.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters/retry", tag = "logs", operation_id = "retry_dead_letters",
    security(("admin" = [])), params(DeadLetterQuery),
    responses((status = NO_CONTENT, description = "The entries were queued for redelivery"))
)]
pub(super) async fn retry(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(DeadLetterQuery { number }): Query<DeadLetterQuery>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::Retry { log, group, number }).await
}

/// Dismiss dead letters
///
/// The entries are marked as processed and are not delivered to the group again.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}/groups/{group}/dead-letters", tag = "logs", operation_id = "dismiss_dead_letters",
    security(("admin" = [])), params(DeadLetterQuery),
    responses((status = NO_CONTENT, description = "The entries were marked as processed"))
)]
pub(super) async fn dismiss(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log, group)): Path<(String, String, String)>,
    Query(DeadLetterQuery { number }): Query<DeadLetterQuery>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::Dismiss { log, group, number }).await
}

/// Adds to each route of dead letters a deprecated alias, with the former name `aside` in its path and its operation ids.
pub(super) fn with_former_path(routes: UtoipaMethodRouter<App>) -> OpenApiRouter<App> {
    let mut alias = routes.clone();
    for (path, mut item) in std::mem::take(&mut alias.1.paths) {
        for (_, operation) in operations(&mut item) {
            operation.operation_id =
                operation.operation_id.take().map(|id| id.replace("dead_letters", "aside"));
            operation.description = Some(format!("Use `{path}` instead."));
            operation.deprecated = Some(Deprecated::True);
        }
        alias.1.paths.insert(path.replace("dead-letters", "aside"), item);
    }
    OpenApiRouter::new().routes(routes).routes(alias)
}

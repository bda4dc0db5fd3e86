//! REST: a cluster's logs. Their state needs the viewer token; their entries are the users' data, and need the admin token.
//!
//! * `entries`, `groups`, `mailboxes`: further routes. `query`, `views`: the parameters and the JSON of all of them.
//! * `session`: the connection of the SDK. `access`: the access rules for it. `socket`: the WebSocket of other programs.

mod access;
mod audit;
mod entries;
mod groups;
mod mailboxes;
mod query;
mod session;
mod socket;
mod views;

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Json, Router, routing};
use meetpoint_logs::ChangeError;
use meetpoint_proto::logs::{Change, Limit, Refusal, session_path};
use utoipa_axum::router::OpenApiRouter;

use self::audit::Audited;
pub(super) use self::session::NodeSessions;
use self::views::{LogPage, LogSettings, LogView};
use crate::http::App;
use crate::http::control::polling_sessions;
use crate::http::middleware::boxed_handler::routes;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
use crate::http::middleware::route_groups::{BulkRoutes, Routes};
use crate::service::Actor;
use crate::util::clock::UnixMs;

/// The largest body or WebSocket message with an entry of a log. JSON may spell each character in six bytes, which makes eight
/// for each byte of a payload in base64.
const MAX_ENTRY_BYTES: usize = 9 * meetpoint_proto::logs::MAX_PAYLOAD_LEN;
/// The header of an accepted session that lets a forwarding server answer its reads. That server decodes and encodes the whole session, so
/// a release that extends the session's types has to rename the header.
pub(crate) const CLUSTER_KEY_HEADER: &str = "meetpoint-cluster-key";

pub(crate) fn routes() -> Routes {
    let api = OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, delete))
        .routes(routes!(socket::open))
        .routes(routes!(groups::delete))
        .merge(groups::with_former_path(routes!(groups::dead_letters, groups::dismiss)))
        .merge(groups::with_former_path(routes!(groups::retry)))
        .routes(routes!(mailboxes::list))
        .routes(routes!(mailboxes::delete));
    // Entries wait for no request about the registry.
    let entries = BulkRoutes {
        routes: OpenApiRouter::new().routes(routes!(entries::append, entries::read, entries::trim)),
        max_body_bytes: MAX_ENTRY_BYTES,
        confirms_leader: false,
    };
    let path = session_path("{cluster}");
    Routes {
        api,
        polling: polling_sessions::routes(&path, routing::post(session::open_polled)).into(),
        upgrades: Router::new().route(&path, routing::get(session::upgrade)),
        bulk: vec![entries],
        ..Routes::default()
    }
}

/// List the logs of a cluster and their consumer groups
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs", tag = "logs", operation_id = "list_logs", security(("viewer" = []), ("admin" = [])),
    params(PageQuery),
    responses((status = OK, body = LogPage, description = "A page of logs"))
)]
async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery>,
) -> Result<Json<LogPage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    let cluster = app.service.log_operator(&cluster)?.cluster;
    let logs = app.logs().list(cluster, &after.unwrap_or_default(), limit as usize).await?;
    let mut next = logs.last().map(|last| last.name.clone());
    if let Some(last) = &next
        && app.logs().list(cluster, last, 1).await?.is_empty()
    {
        next = None;
    }
    Ok(Json(LogPage { items: logs.into_iter().map(LogView::from).collect(), next }))
}

/// Get a log's size, settings and consumer group lag
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs/{log}", tag = "logs", operation_id = "get_log", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = LogView, description = "The log"))
)]
async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
) -> Result<Json<LogView>, Problem> {
    Ok(Json(app.logs().describe(app.service.log_operator(&cluster)?.cluster, &log).await?.into()))
}

/// Create a log or replace its settings
///
/// Omitted settings are reset to their defaults. The `compacted` setting cannot be changed after
/// the log is created.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/logs/{log}", tag = "logs", operation_id = "put_log", security(("admin" = [])),
    request_body = LogSettings,
    responses((status = OK, body = LogView, description = "The created or updated log"))
)]
async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
    replacement: Replacement<LogSettings, LogView>,
) -> Result<Json<LogView>, Problem> {
    let settings = LogSettings::of(replacement)?;
    operate(&app, actor, &cluster, Change::Configure { log: log.clone(), settings: settings.into() }).await?;
    get(Reader, State(app), Path((cluster, log))).await
}

/// Delete a log, including its entries and consumer groups
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}", tag = "logs", operation_id = "delete_log", security(("admin" = [])),
    responses((status = NO_CONTENT, description = "The log was deleted"))
)]
async fn delete(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    operate(&app, actor, &cluster, Change::Delete { log }).await
}

/// Makes an operator's change, and then writes its audit entry. Logs and registry have no common transaction.
async fn operate(app: &App, actor: Actor, cluster: &str, change: Change) -> Result<StatusCode, Problem> {
    let caller = app.service.log_operator(cluster)?;
    let audited = Audited::of(app.service.cluster(cluster)?.name.as_str(), &change);
    let logs = app.logs().clone();
    let service = Arc::clone(&app.service);
    let done = app.finish(async move {
        logs.change(&caller, change).await?;
        let Some(Audited { action, target, detail }) = audited else { return Ok(()) };
        service.note(UnixMs::now(), actor, action, target, detail).await.map_err(Problem::from)
    });
    done.await.map(|()| StatusCode::NO_CONTENT)
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal {
            Refusal::TooLong { .. } => ProblemCode::TooLarge,
            Refusal::NoLog(_) => ProblemCode::UnknownLog,
            Refusal::NoGroup(_) => ProblemCode::UnknownGroup,
            Refusal::NotAside(_) => ProblemCode::NotDeadLetter,
            Refusal::Replaced | Refusal::BeyondEnd { .. } | Refusal::Conflict { .. } => {
                ProblemCode::OtherNumber
            }
            Refusal::Full(Limit::Disk) => ProblemCode::DiskFull,
            Refusal::Full(_) => ProblemCode::LogFull,
            Refusal::Unavailable(_) => ProblemCode::NotLeading,
            Refusal::Unreadable(_) => ProblemCode::Storage,
            _ => ProblemCode::Invalid,
        };
        Self::new(code, refusal.to_string())
    }
}

impl From<ChangeError> for Problem {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Refused(refusal) => refusal.into(),
            ChangeError::Unknown => Self::new(ProblemCode::NotLeading, error.to_string()),
        }
    }
}

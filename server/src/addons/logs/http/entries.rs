//! REST: appends, reads and removes the entries of a log.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_logs::{Caller, ChangeError, Logs};
use meetpoint_proto::logs::{Append, Change, MAX_PAGE_ENTRIES, Read, Refusal, Settings, Source};
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::operate;
use super::query::{EntriesQuery, TrimQuery};
use super::views::{AppendedView, EntryView, NewEntry};
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Query};
use crate::http::middleware::problem::{Problem, ProblemCode};

/// The entries of a page if the request has no `limit`.
const DEFAULT_LIMIT: u32 = 100;
/// How long a request with `wait` waits for an entry: less than any request may take.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Append an entry to a log
///
/// The server responds once a majority of the servers have written the entry to disk. If the log
/// does not exist, it is created with the default settings. Set `id` to make the request safe to
/// retry.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/logs/{log}/entries", tag = "logs", operation_id = "append_entry", security(("admin" = [])),
    request_body = NewEntry,
    responses((status = OK, body = AppendedView, description = "The entry was stored"))
)]
pub(super) async fn append(
    _: Admin,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
    Body(entry): Body<NewEntry>,
) -> Result<Json<AppendedView>, Problem> {
    let caller = app.service.log_operator(&cluster)?;
    let change = Change::Append { log: log.clone(), entry: Append::try_from(entry)? };
    let outcome = match app.logs().change(&caller, change.clone()).await {
        Err(ChangeError::Refused(Refusal::NoLog(_))) => {
            create(app.logs(), &caller, log).await?;
            app.logs().change(&caller, change).await
        }
        outcome => outcome,
    };
    outcome?.try_into().map(Json)
}

/// Creates a log with the default settings, unless it exists.
pub(super) async fn create(logs: &Logs, caller: &Caller, log: String) -> Result<(), ChangeError> {
    logs.change(caller, Change::Create { log, settings: Settings::default() }).await.map(drop)
}

/// A page of consecutive log entries.
#[derive(Serialize, ToSchema)]
pub(super) struct EntryPage {
    /// The entries, sorted by entry number. The list is empty at the end of the log.
    items: Vec<EntryView>,
    /// The value to use as `from` to fetch the next page.
    next: u64,
    /// Explains gaps in the entry numbers. Missing entries below this number were removed by
    /// retention. Any other missing entries were replaced by a newer entry with the same key.
    missed_below: u64,
    /// How stale this page may be: the number of milliseconds since this server last received a
    /// change. It is `null` if a majority of the servers confirmed that the page is up to date.
    age_ms: Option<u64>,
}

/// Read entries from a log
///
/// Within the range that it covers, the page includes every entry that was acknowledged before the
/// request. If the server cannot confirm this, it sets `age_ms` to indicate that the page may be
/// stale.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/logs/{log}/entries", tag = "logs", operation_id = "read_entries", security(("admin" = [])),
    params(EntriesQuery),
    responses((status = OK, body = EntryPage, description = "A page of entries"))
)]
pub(super) async fn read(
    _: Admin,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
    Query(EntriesQuery { from, limit, wait }): Query<EntriesQuery>,
) -> Result<Json<EntryPage>, Problem> {
    let (caller, max) = (app.service.log_operator(&cluster)?, limit.unwrap_or(DEFAULT_LIMIT));
    if !(1..=MAX_PAGE_ENTRIES).contains(&(max as usize)) {
        return Err(Problem::new(
            ProblemCode::BadLimit,
            format!("invalid limit {max}: must be between 1 and {MAX_PAGE_ENTRIES}"),
        ));
    }
    let read =
        Read { source: Source::Log(log), created_ms: None, from: from.unwrap_or(0), max, waits: false };
    let mut page = app.logs().read(&caller, read.clone()).await?;
    if page.entries.is_empty() && wait == Some(true) {
        let arrival = timeout(WAIT_TIMEOUT, app.logs().read(&caller, Read { waits: true, ..read }));
        if let Some(Ok(later)) = app.lifecycle.shutdown.run_until_cancelled(arrival).await {
            page = later?;
        }
    }
    let items = page.entries.into_iter().map(EntryView::from).collect();
    Ok(Json(EntryPage { items, next: page.next, missed_below: page.missed_below, age_ms: page.age_ms }))
}

/// Remove the oldest entries from a log
///
/// If there are many entries to remove, removal continues in the background after the response is
/// sent.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/logs/{log}/entries", tag = "logs", operation_id = "trim_log", security(("admin" = [])),
    params(TrimQuery),
    responses((status = NO_CONTENT, description = "The entries are being removed"))
)]
pub(super) async fn trim(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, log)): Path<(String, String)>,
    Query(TrimQuery { before }): Query<TrimQuery>,
) -> Result<StatusCode, Problem> {
    let change = Change::Trim { log, before };
    operate(&app, actor, &cluster, change).await
}

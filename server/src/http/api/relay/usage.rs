//! Endpoints that report relay usage per user per day, as JSON or CSV.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::try_unfold;
use meetpoint_proto::shown::printable;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::query::UsageQuery;
use crate::http::App;
use crate::http::control::right::Right;
use crate::http::middleware::extract::{PageQuery, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::api_tokens::VerifiedToken;
use crate::service::{Service, ServiceError};
use crate::store::relay_usage::{UsageFilter, UsageRow};
use crate::util::page::{MAX_LIMIT, Page};

const CSV_HEADER: &str = "day,user,bytes_to_peer,bytes_to_client\r\n";

/// [`UsageQuery`] and [`PageQuery`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsagePageQuery {
    period: Option<String>,
    user: Option<String>,
    limit: Option<u32>,
    after: Option<String>,
}

/// The traffic relayed for one user on one day, summed across all servers.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayUsageView {
    /// The date, in UTC.
    day: String,
    /// The relay user.
    user: String,
    /// The number of payload bytes relayed from the user's clients to peers.
    bytes_to_peer: i64,
    /// The number of payload bytes relayed from peers to the user's clients.
    bytes_to_client: i64,
}

/// A page of relay usage records.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayUsagePage {
    /// The records, sorted by day and then by user.
    items: Vec<RelayUsageView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl TryFrom<UsageQuery> for UsageFilter {
    type Error = Problem;

    fn try_from(query: UsageQuery) -> Result<Self, Problem> {
        let period = query.period.unwrap_or_default();
        if !period.is_empty() && !is_period(&period) {
            let detail = format!(
                "invalid period `{}`: expected a year, month or day with leading zeros, such as 2027, \
                 2027-01 or 2027-01-05",
                printable(&period)
            );
            return Err(Problem::new(ProblemCode::BadQuery, detail));
        }

        Ok(Self { period, user: query.user.unwrap_or_default() })
    }
}

/// Returns whether the text is `YYYY`, `YYYY-MM` or `YYYY-MM-DD`. The store compares prefixes, so
/// `2027-1` would select October to December.
fn is_period(text: &str) -> bool {
    let mut parts = text.splitn(3, '-');
    let year = parts.next().unwrap_or_default();
    let month = parts.next().unwrap_or("01");
    let day = parts.next().unwrap_or("01");
    let last_day = match month {
        "02" => "29",
        "04" | "06" | "09" | "11" => "30",
        _ => "31",
    };

    [(year, "0000", "9999"), (month, "01", "12"), (day, "01", last_day)].into_iter().all(
        |(part, first, last)| {
            part.len() == last.len()
                && part.bytes().all(|byte| byte.is_ascii_digit())
                && (first..=last).contains(&part)
        },
    )
}

impl From<UsageRow> for RelayUsageView {
    fn from((day, user, bytes_to_peer, bytes_to_client): UsageRow) -> Self {
        Self { day, user, bytes_to_peer, bytes_to_client }
    }
}

/// List relay usage by day and user
///
/// Usage records are updated every 5 seconds and retained for 100 days. Traffic from Meetpoint
/// nodes is listed as the user `CLUSTER/OWNER`. Nodes without an owner are not included.
#[utoipa::path(
    get, path = "/v1/relay/usage", tag = "relay", operation_id = "list_relay_usage", security(("viewer" = []), ("admin" = [])),
    params(UsageQuery, PageQuery),
    responses(
        (status = OK, body = RelayUsagePage, description = "A page of usage records")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Query(query): Query<UsagePageQuery>,
) -> Result<Json<RelayUsagePage>, Problem> {
    let UsagePageQuery { period, user, limit, after } = query;
    let (after, limit) = PageQuery::<String>::new(limit, after).parse::<String>()?;
    let filter = UsageFilter::try_from(UsageQuery { period, user })?;
    let Page { items, next } = app.service.relay_usage(&filter, &after.unwrap_or_default(), limit).await?;
    Ok(Json(RelayUsagePage { items: items.into_iter().map(RelayUsageView::from).collect(), next }))
}

/// Export relay usage as CSV
///
/// Values that a spreadsheet could interpret as formulas are prefixed with an apostrophe.
#[utoipa::path(
    get, path = "/v1/relay/usage.csv", tag = "relay", operation_id = "export_relay_usage", security(("viewer" = []), ("admin" = [])),
    params(UsageQuery),
    responses(
        (status = OK, body = String, content_type = "text/csv", description = "All matching usage records",
            example = json!("day,user,bytes_to_peer,bytes_to_client\r\n2026-11-22,\"alice\",1200,3400\r\n"))
    )
)]
pub(crate) async fn export(
    token: VerifiedToken,
    State(app): State<App>,
    Query(query): Query<UsageQuery>,
) -> Result<Response, Problem> {
    let filter = Arc::new(UsageFilter::try_from(query)?);
    let service = Arc::clone(&app.service);
    let pages = try_unfold(Some(String::new()), move |after| {
        csv_page(Arc::clone(&service), Arc::clone(&filter), after)
    });
    let body = Right::Token(token).limit_body(app, Body::from_stream(pages));
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], body).into_response())
}

/// The lines behind a cursor, and the next cursor. The first cursor is empty.
async fn csv_page(
    service: Arc<Service>,
    filter: Arc<UsageFilter>,
    after: Option<String>,
) -> Result<Option<(String, Option<String>)>, ServiceError> {
    let Some(after) = after else { return Ok(None) };
    let Page { items, next } = service.relay_usage(&filter, &after, MAX_LIMIT).await?;
    let mut text = String::from(if after.is_empty() { CSV_HEADER } else { "" });
    text.extend(
        items
            .iter()
            .map(|(day, user, to_peer, to_client)| format!("{day},{},{to_peer},{to_client}\r\n", cell(user))),
    );
    Ok(Some((text, next)))
}

/// Quotes a text (RFC 4180), and disarms formulas. In many locales a spreadsheet also begins a cell at each semicolon.
fn cell(text: &str) -> String {
    let text = printable(text).replace('"', "\"\"").replace(';', ";'");
    let guard = if text.starts_with(char::is_alphanumeric) { "" } else { "'" };
    format!("\"{guard}{text}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_is_a_formula() {
        for (text, expected) in [
            ("default/zoë", "default/zoë"),
            ("=1+1", "'=1+1"),
            (" @a", "' @a"),
            ("a\",=1", "a\"\",=1"),
            ("a\u{202e}b", "a\u{fffd}b"),
            ("a;=1", "a;'=1"),
            ("a\n=1", "a\u{fffd}=1"),
        ] {
            assert_eq!(cell(text), format!("\"{expected}\""));
        }
    }
}

//! Query parameters and request headers for the event stream endpoint.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::header::{ACCEPT, UPGRADE};
use axum::http::{HeaderMap, HeaderName};
use serde::Deserialize;
use utoipa::IntoParams;

use super::EVENT_STREAM;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::Service;
use crate::telemetry::events::{Cursor, Filter, Kind};

/// The header in which a reconnecting client names its last event (WHATWG HTML, section 9.2.3).
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// The longest `for_s`. A client that wants to watch for longer omits the parameter.
const MAX_SECONDS: u64 = 3600;

/// Parameters that control which events are streamed, and for how long.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct WatchQuery {
    /// A comma-separated list of event types to receive. Stream control events (`system:*`) are
    /// always sent.
    #[param(example = "node:announce,node:leave")]
    types: Option<String>,
    /// Receive only events from this cluster. A token that is restricted to one cluster never
    /// receives events from other clusters.
    #[param(example = "default")]
    pub(super) cluster: Option<String>,
    /// The `id` or `seq` of the event to resume after. Use 0 to start from the first event. If
    /// omitted, only new events are sent.
    after: Option<String>,
    /// Start by replaying up to this many of the most recent events that match the filters. Ignored
    /// when resuming with `after` or `Last-Event-ID`.
    #[param(format = Int64, maximum = 4_294_967_295_u32, example = 10)]
    pub(super) last: Option<u32>,
    /// Close the stream after this many seconds. If omitted, the stream stays open indefinitely.
    #[param(minimum = 1, maximum = 3600, example = 5)]
    for_s: Option<u64>,
    /// A ticket from `POST /v1/events/tickets`. It authenticates a WebSocket connection in place of
    /// an API token.
    pub(super) ticket: Option<String>,
}

impl WatchQuery {
    /// The events asked for.
    pub(super) fn filter(&self, service: &Service) -> Result<Filter, Problem> {
        let words = self.types.as_deref().unwrap_or_default().split(',').filter(|word| !word.is_empty());
        let kinds = words.map(str::parse::<Kind>).collect::<Result<BTreeSet<_>, _>>();
        let kinds = kinds.map_err(|error| Problem::new(ProblemCode::BadQuery, format!("types: {error}")))?;
        let cluster = self.cluster.as_deref().map(|name| service.cluster(name)).transpose()?;
        Ok(Filter { kinds, cluster: cluster.map(|cluster| cluster.name.clone()) })
    }

    /// How long the stream is to last.
    pub(super) fn lasts(&self) -> Result<Option<Duration>, Problem> {
        let Some(seconds) = self.for_s else { return Ok(None) };
        if !(1..=MAX_SECONDS).contains(&seconds) {
            let detail = format!("for_s: must be between 1 and {MAX_SECONDS}, got {seconds}");
            return Err(Problem::new(ProblemCode::BadQuery, detail));
        }
        Ok(Some(Duration::from_secs(seconds)))
    }

    /// The position to resume from. The header names the client's latest event, so it takes precedence over the original URL.
    pub(super) fn after(&self, headers: &HeaderMap) -> Result<Option<Cursor>, Problem> {
        let header = headers.get(LAST_EVENT_ID).map(|value| value.to_str().unwrap_or("?"));
        let after = header.filter(|text| !text.is_empty()).or(self.after.as_deref());
        let bad = |text: &str| {
            let detail = format!("invalid event ID {text:?} in `after` or the Last-Event-ID header");
            Problem::new(ProblemCode::BadEventId, detail)
        };
        after.map(|text| text.parse().map_err(|_| bad(text))).transpose()
    }
}

/// Whether the request asks for a WebSocket.
pub(super) fn wants_socket(headers: &HeaderMap) -> bool {
    headers.get(UPGRADE).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// Whether the request accepts an event stream, or states no preference (RFC 9110, section 12.5.1). Weights do not matter for a single
/// type.
pub(super) fn accepts_event_stream(headers: &HeaderMap) -> bool {
    let mut lists = headers.get_all(ACCEPT).into_iter().filter_map(|list| list.to_str().ok()).peekable();
    if lists.peek().is_none() {
        return true;
    }
    let ranges = lists.flat_map(|list| list.split(',')).filter_map(|range| range.split(';').next());
    ranges
        .map(str::trim)
        .any(|range| ["*/*", "text/*", EVENT_STREAM].iter().any(|t| t.eq_ignore_ascii_case(range)))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn accept_header_selects_event_stream() {
        let check = |values: &[&'static str], expect: bool| {
            let values = values.iter().map(|value| (ACCEPT, HeaderValue::from_static(value)));
            assert_eq!(accepts_event_stream(&values.collect()), expect);
        };
        check(&[], true);
        check(&["*/*"], true);
        check(&["text/event-stream"], true);
        check(&["Text/Event-Stream; charset=utf-8"], true);
        check(&["application/json, text/*;q=0.1"], true);
        check(&["application/json", "text/event-stream"], true);
        check(&["application/json"], false);
        check(&["text/html, application/json"], false);
        check(&[""], false);
    }
}

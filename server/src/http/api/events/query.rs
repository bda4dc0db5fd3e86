//! Query parameters and headers of a request for events.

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

/// The filter, start and duration of an event stream.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct WatchQuery {
    /// Only events of these types, separated by commas. Events of the stream itself (`system:`) always come.
    #[param(example = "node:announce,node:leave")]
    types: Option<String>,
    /// Only events of this cluster. A token that is bound to a cluster gets no others.
    #[param(example = "default")]
    pub(super) cluster: Option<String>,
    /// Resume after this event: its `id` or its `seq`; 0 is before the first one. If absent, the stream begins with new events.
    after: Option<String>,
    /// Begin with the newest stored events, at most this many of those asked for. Ignored if the request says after which event it resumes.
    #[param(example = 10)]
    pub(super) last: Option<u32>,
    /// End the stream after this many seconds. If absent, the stream does not end.
    #[param(minimum = 1, maximum = 3600, example = 5)]
    for_s: Option<u64>,
    /// A ticket, for a WebSocket.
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
            return Err(Problem::new(ProblemCode::BadQuery, format!("for_s: from 1 to {MAX_SECONDS}")));
        }
        Ok(Some(Duration::from_secs(seconds)))
    }

    /// The position to resume from. The header names the client's latest event, so it takes precedence over the original URL.
    pub(super) fn after(&self, headers: &HeaderMap) -> Result<Option<Cursor>, Problem> {
        let header = headers.get(LAST_EVENT_ID).map(|value| value.to_str().unwrap_or("?"));
        let after = header.filter(|text| !text.is_empty()).or(self.after.as_deref());
        let bad = |_| Problem::new(ProblemCode::BadEventId, "`after` or Last-Event-ID");
        after.map(|text| text.parse().map_err(bad)).transpose()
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

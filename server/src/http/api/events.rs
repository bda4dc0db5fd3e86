//! The `GET /v1/events` endpoint, which streams events over a WebSocket or as server-sent events.
//! The protocol is specified in `asyncapi.yaml`.
//!
//! Each stream tracks its own position in the event hub's ring buffer, so a slow client does not
//! delay other clients. Streams are closed when the server shuts down. The number of concurrent
//! streams is limited separately from the number of requests.

mod query;
mod socket;
mod tickets;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::{FromRequestParts, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

use self::query::{WatchQuery, accepts_event_stream, wants_socket};
use self::tickets::Tickets;
use crate::http::App;
use crate::http::control::NoUpgrade;
use crate::http::control::right::Right;
use crate::http::middleware::extract::{Denied, Query};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::scopes;
use crate::service::ServiceError;
use crate::service::api_tokens::VerifiedToken;
use crate::telemetry::events::{Event, Frame, Subscription};
use crate::util::clock::UnixMs;

/// Concurrent event streams: enough for some dashboards and watching programs. Every event wakes each of them.
const MAX_STREAMS: usize = 256;
/// How often a stream sends a ping, with the number of the last event: often enough for proxies that close connections after
/// half a minute of silence.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(15);
/// The media type of an event stream (WHATWG HTML, section 9.2).
const EVENT_STREAM: &str = "text/event-stream";
/// Keeps proxies from buffering an event stream.
const NO_BUFFERING: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));

/// The limit on concurrent streams, and the tickets that open them.
pub(crate) struct Streams {
    permits: Arc<Semaphore>,
    tickets: Tickets<VerifiedToken>,
}

impl Streams {
    pub(crate) fn new() -> Self {
        Self { permits: Arc::new(Semaphore::new(MAX_STREAMS)), tickets: Tickets::new() }
    }

    /// Takes a permit for one more stream.
    pub(crate) fn permit(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let full = |_| {
            let detail = format!("too many open event streams (limit {MAX_STREAMS})");
            Problem::new(ProblemCode::Overloaded, detail)
        };
        Arc::clone(&self.permits).try_acquire_owned().map_err(full)
    }
}

/// A single-use ticket for authenticating a WebSocket connection.
#[derive(Serialize, ToSchema)]
pub(crate) struct Ticket {
    /// The value to send in the `ticket` query parameter. It can be used only once.
    ticket: String,
    /// When the ticket expires, in milliseconds since the Unix epoch. Tickets are valid for 30
    /// seconds.
    expires_unix_ms: i64,
}

/// Extractor: the request has an API token, or opens a WebSocket with a ticket, which stands for the token that has made it.
pub(crate) struct Watcher(pub(crate) VerifiedToken);

impl FromRequestParts<App> for Watcher {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Response> {
        let denied = match VerifiedToken::from_request_parts(parts, app).await {
            Ok(token) => return Ok(Self(token)),
            Err(denied) => denied,
        };
        let query = axum::extract::Query::<WatchQuery>::try_from_uri(&parts.uri);
        let ticket = query.ok().and_then(|query| query.0.ticket);
        let Some(ticket) = ticket.filter(|_| wants_socket(&parts.headers)) else { return Err(denied) };
        app.access.admin_networks.check(&parts.extensions).map_err(Denied::into_response)?;
        match app.access.streams.tickets.redeem(Instant::now(), &ticket) {
            Some(token) if app.keys.api_tokens.holds(UnixMs::now(), token) => {
                scopes::authorize(app, parts, token).await.map_err(Denied::into_response)?;
                Ok(Self(token))
            }
            _ => Err(Denied::Unauthorized("the ticket is invalid, has expired or has already been used")
                .into_response()),
        }
    }
}

/// Create a single-use WebSocket ticket
///
/// Clients that cannot set the `Authorization` header, such as browsers, can authenticate a
/// WebSocket connection by putting a ticket in the URL. Never put an API token in a URL.
#[utoipa::path(
    post, path = "/v1/events/tickets", tag = "events", operation_id = "create_event_ticket", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = CREATED, body = Ticket, description = "The new ticket")
    )
)]
pub(crate) async fn create_ticket(
    token: VerifiedToken,
    State(app): State<App>,
) -> Result<(StatusCode, Json<Ticket>), Problem> {
    let ticket = app.access.streams.tickets.issue(Instant::now(), token).map_err(ServiceError::from)?;
    let ticket = ticket
        .ok_or_else(|| Problem::new(ProblemCode::Overloaded, "too many unused tickets; try again later"))?;
    let expires_unix_ms = UnixMs::now().plus(tickets::TICKET_LIFETIME).0;
    Ok((StatusCode::CREATED, Json(Ticket { ticket, expires_unix_ms })))
}

/// Stream events
///
/// Events are delivered as server-sent events, or over a WebSocket if the client requests an
/// upgrade. The event types are documented in `/asyncapi.yaml`.
///
/// To resume a stream, use the `after` parameter or the `Last-Event-ID` header. If some of the
/// missed events are no longer available, the server sends a `system:gap` event.
#[utoipa::path(
    get, path = "/v1/events", tag = "events", operation_id = "watch_events", security(("viewer" = []), ("admin" = [])),
    params(
        WatchQuery,
        ("Last-Event-ID" = Option<String>, Header, nullable = false,
            description = "The `id` of the last event that the client received")
    ),
    responses(
        (status = OK, body = String, content_type = "text/event-stream", description = "A continuous stream of server-sent events"),
        (status = SWITCHING_PROTOCOLS, description = "The connection was upgraded to a WebSocket")
    )
)]
pub(crate) async fn watch(
    Watcher(token): Watcher,
    State(app): State<App>,
    Query(query): Query<WatchQuery>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Problem> {
    let own = scopes::confine(&app, token, query.cluster.as_deref())?;
    let mut filter = query.filter(&app.service)?;
    filter.cluster = own.or(filter.cluster);
    let after = query.after(&headers)?;
    let is_socket = wants_socket(&headers);
    if !is_socket && !accepts_event_stream(&headers) {
        let detail = "the Accept header must allow text/event-stream";
        return Err(Problem::new(ProblemCode::NotAcceptable, detail));
    }
    let permit = app.access.streams.permit()?;
    let events = match (after, query.last) {
        (None, Some(last)) => app.service.events().subscribe_to_last(last as usize, filter),
        (after, _) => app.service.events().subscribe(after, filter),
    };
    let mut stream = Stream::new(&app, events, permit);
    stream.over = query.lasts()?.map(|lasts| tokio::time::Instant::now() + lasts);
    let right = Right::Token(token);
    if !is_socket {
        return Ok(stream.into_response().map(|body| right.limit_body(app, body)));
    }
    match upgrade {
        Ok(upgrade) => Ok(socket::upgrade(upgrade, &app, right, stream)),
        Err(error) => Ok(NoUpgrade(error.body_text()).into_response()),
    }
}

/// A stream of events, independent of its transport.
struct Stream {
    events: Subscription,
    has_begun: bool,
    pings: Interval,
    /// When the stream ends, if the request limits its duration.
    over: Option<tokio::time::Instant>,
    shutdown: CancellationToken,
    _permit: OwnedSemaphorePermit,
}

impl Stream {
    fn new(app: &App, events: Subscription, permit: OwnedSemaphorePermit) -> Self {
        let mut pings = tokio::time::interval_at(tokio::time::Instant::now() + PING_INTERVAL, PING_INTERVAL);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            events,
            has_begun: false,
            pings,
            over: None,
            shutdown: app.lifecycle.shutdown.clone(),
            _permit: permit,
        }
    }

    /// The next frame; `None` at the shutdown or at the end of the requested duration. Cancel safe.
    async fn next(&mut self) -> Option<Frame> {
        // The first ping is sent at once, to tell the client the stream's starting position.
        if !std::mem::replace(&mut self.has_begun, true) {
            return Some(self.events.say(&Event::Ping {}));
        }
        let over = async {
            match self.over {
                Some(over) => tokio::time::sleep_until(over).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.shutdown.cancelled() => None,
            () = over => None,
            _ = self.pings.tick() => Some(self.events.say(&Event::Ping {})),
            frame = self.events.next() => Some(frame),
        }
    }
}

impl IntoResponse for Stream {
    fn into_response(self) -> Response {
        let bytes = futures_util::stream::unfold(self, async |mut stream| {
            let frame = stream.next().await?;
            Some((Ok::<Bytes, Infallible>(frame.sse()), stream))
        });
        let media_type = (CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
        ([media_type, NO_BUFFERING], Body::from_stream(bytes)).into_response()
    }
}

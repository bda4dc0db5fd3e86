//! The `/metrics` endpoint.
//!
//! On the main listener, remote requests require a token, but local ones do not. The dedicated
//! `--metrics` listener never requires one.

use std::net::SocketAddr;
use std::time::Instant;

use axum::Router;
use axum::extract::{ConnectInfo, FromRequestParts, MatchedPath, Request, State};
use axum::http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, FORWARDED, VARY, VIA, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use data_encoding::BASE64;

use crate::addons;
use crate::http::App;
use crate::http::middleware::extract::{Denied, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::scopes;
use crate::telemetry::metrics::{Format, Members, ProcessState, Snapshot, registry};

/// The route label of requests that match no route.
const NO_ROUTE: &str = "none";
const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// Extractor: the request comes from this machine, or has a token.
pub(crate) struct Scraper;

impl FromRequestParts<App> for Scraper {
    type Rejection = ScrapeDenied;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ScrapeDenied> {
        if is_from_here(parts) {
            return Ok(Self);
        }
        let granted = match basic_password(&parts.headers) {
            Some(password) => scopes::admit(app, parts, &password).await.map(|_| Self),
            None => Reader::from_request_parts(parts, app).await.map(|_| Self),
        };
        granted.map_err(ScrapeDenied)
    }
}

/// The password of Basic authentication (RFC 7617), with any user name. Many scrapers can send a token in no other way.
fn basic_password(headers: &HeaderMap) -> Option<String> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let decoded = BASE64.decode(encoded.trim().as_bytes()).ok()?;
    let decoded = String::from_utf8(decoded).ok()?;
    let (_, password) = decoded.split_once(':').filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some(password.to_owned())
}

/// A scrape without a valid token.
pub(crate) struct ScrapeDenied(Denied);

impl IntoResponse for ScrapeDenied {
    /// Offers Basic authentication too: some scrapers send a password only after they were asked for one.
    fn into_response(self) -> Response {
        let mut response = self.0.into_response();
        let basic = HeaderValue::from_static("Basic realm=\"meetpoint\"");
        response.headers_mut().append(WWW_AUTHENTICATE, basic);
        response
    }
}

/// Whether the request comes from this machine, and not through a proxy.
pub(crate) fn is_from_here(parts: &Parts) -> bool {
    let source = parts.extensions.get::<ConnectInfo<SocketAddr>>();
    let is_here = source.is_some_and(|ConnectInfo(source)| source.ip().to_canonical().is_loopback());
    // A local reverse proxy that `--trusted-proxy` does not name forwards requests from anywhere.
    let headers = &parts.headers;
    let is_passed_on =
        headers.contains_key(X_FORWARDED_FOR) || headers.contains_key(FORWARDED) || headers.contains_key(VIA);
    is_here && !is_passed_on
}

/// Get Prometheus metrics
///
/// The metrics cover joins, sessions, introductions and their outcomes, STUN, TURN, the registry,
/// HTTP and the server process. They are returned in the Prometheus text format, or in the
/// OpenMetrics format if the `Accept` header prefers it.
///
/// Requests from the local machine do not require a token. Other clients can send the token either
/// as a bearer token or as the password in HTTP Basic authentication, with any user name.
#[utoipa::path(
    get, path = "/metrics", tag = "status", operation_id = "metrics", security((), ("viewer" = []), ("admin" = [])),
    responses(
        (
            status = OK, description = "The current metrics",
            content((String = "text/plain"), (String = "application/openmetrics-text"))
        )
    )
)]
pub(crate) async fn metrics(_: Scraper, app: State<App>, headers: HeaderMap) -> Result<Response, Problem> {
    scrape(app, headers).await
}

/// The router of the `--metrics` listener.
pub(crate) fn own_listener() -> Router<App> {
    Router::new().route("/metrics", get(scrape))
}

async fn scrape(State(app): State<App>, headers: HeaderMap) -> Result<Response, Problem> {
    let gone = || Problem::new(ProblemCode::NotReady, "the server is shutting down");
    let members = app.broker.query(Members::of).await?;

    let mut machines = Vec::new();
    for relay in app.local_relays() {
        machines.extend(relay.states().await.unwrap_or_default());
    }
    if machines.is_empty() {
        return Err(gone());
    }

    let is_leading = app.raft_group.leaderless_since.is_none();
    let lag = match &app.raft_group.servers {
        Some(servers) if is_leading => servers.own_lag().await.ok(),
        _ => None,
    };
    let certificate_ends_s = app.keys.identity.not_after_s();
    let mut of_addons = registry();
    addons::register_metrics(&app, &mut of_addons).await;
    let snapshot = Snapshot {
        machines,
        members,
        seed_allocations: app.service.fleet().seed_allocations(),
        seed_bytes: app.service.fleet().seed_bytes(),
        process: ProcessState {
            is_draining: app.controls.drain().is_on(),
            is_leading,
            lag,
            certificate_ends_s,
            joins_shed: app.controls.gate().joins.shed(),
        },
        troubles: app.raft_group.troubles.clone(),
        warnings: super::warnings::current(&app).await?,
        of_addons,
    };
    let format = wanted(&headers);
    text_response(format, app.diagnostics.metrics.text(format, &snapshot))
}

/// The format that the scraper asks for.
pub(crate) fn wanted(headers: &HeaderMap) -> Format {
    let values: Vec<&str> = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok()).collect();
    Format::accepted(&values.join(","))
}

pub(crate) fn text_response(
    format: Format,
    text: Result<String, std::fmt::Error>,
) -> Result<Response, Problem> {
    let failed = |_| Problem::new(ProblemCode::Internal, "failed to encode metrics");
    Ok(([(CONTENT_TYPE, format.media_type()), (VARY, "accept")], text.map_err(failed)?).into_response())
}

/// Middleware: counts each request by its route.
pub(crate) async fn count(State(app): State<App>, request: Request, next: Next) -> Response {
    let begun = Instant::now();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let method = request.method().clone();
    let response = next.run(request).await;
    let route = route.as_ref().map_or(NO_ROUTE, MatchedPath::as_str);
    app.diagnostics.metrics.requests().note(&method, route, response.status().as_u16(), begun.elapsed());
    response
}

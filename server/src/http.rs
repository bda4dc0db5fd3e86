//! The HTTP layer: the REST API and its OpenAPI documentation, the dashboard, and the control
//! channel.
//!
//! Handlers only extract parameters, authorize the request and convert the result into a response.
//! They contain no SQL, and they leave business logic to the service layer and the broker. The
//! router and the OpenAPI specification are generated from the same list of routes.

pub(crate) mod api;
pub(crate) mod control;
pub(crate) mod listener;
pub(crate) mod middleware;
pub(crate) mod state;
pub(crate) mod web;

use std::time::Duration;

use axum::Router;
use axum::error_handling::HandleErrorLayer;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{any, post};
use meetpoint_proto::host_proof;
use meetpoint_proto::wire::{CONTROL_PATH, polling};
use tower::ServiceBuilder;
use tower::limit::GlobalConcurrencyLimitLayer;
use tower_http::catch_panic::CatchPanicLayer;
use tower_http::classify::ServerErrorsFailureClass;
use tower_http::limit::RequestBodyLimitLayer;
use tower_http::request_id::{MakeRequestUuid, PropagateRequestIdLayer, RequestId, SetRequestIdLayer};
use tower_http::set_header::SetResponseHeaderLayer;
use tower_http::timeout::TimeoutLayer;
use tower_http::trace::TraceLayer;
use utoipa_axum::router::OpenApiRouter;

use self::api::access::rules;
use self::api::status::metrics;
use self::api::{backup, relay, servers};
use self::control::{polling_sessions, seed_links, turn_socket};
use self::middleware::boxed_handler::routes;
use self::middleware::route_groups::{BulkRoutes, Routes};
use self::middleware::{forwarded, limit, problem};
pub(crate) use self::state::App;
use self::web::{dashboard, docs, install};
use crate::addons;

/// The largest request body. The largest valid one, a new join token, has under 1 KiB.
pub(crate) const MAX_BODY_BYTES: usize = 64 * 1024;
/// Time from the request's headers to the response's headers. The body does not count, so event streams stay open.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Concurrent requests, each counted until its response begins. They are short, so further ones are refused instead of queued.
const MAX_REQUESTS: usize = 512;
/// Timeout of requests that wait for other services, or whose duration grows with the size of files: some GB a minute on a slow disk.
const SLOW_REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// Concurrent slow requests. The handler of backups refuses one while another is running.
const MAX_SLOW_REQUESTS: usize = 4;
/// Timeout of the requests of long-polling channels: the longest wait for messages, and time to read the request.
const POLL_TIMEOUT: Duration = Duration::from_millis(polling::MAX_WAIT_MS as u64 + 5_000);
/// Concurrent requests on the `--metrics` listener.
const MAX_SCRAPES: usize = 4;

/// The contract's routes for control channels by long polling. Each such node has a request that waits.
fn polling_api() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(control::polling::open))
        .routes(routes!(control::polling::send))
        .routes(routes!(control::polling::receive))
}

/// The routes of the core and of the add-ons.
fn all_routes() -> Routes {
    let relay_sessions = polling_sessions::routes(polling::RELAY_PATH, post(turn_socket::open_polled));
    let core = Routes {
        api: api::routes(),
        slow: OpenApiRouter::new().routes(routes!(backup::make)),
        polling: polling_api().merge(relay_sessions.into()),
        upgrades: Router::new().route(CONTROL_PATH, any(control::upgrade)),
        bulk: vec![BulkRoutes {
            routes: OpenApiRouter::new().routes(routes!(rules::get, rules::put, rules::remove)),
            max_body_bytes: rules::MAX_BODY_BYTES,
            confirms_leader: true,
        }],
    };
    addons::routes().into_iter().fold(core, Routes::merge)
}

/// The REST contract, as YAML.
pub(crate) fn contract() -> String {
    let mut contract = all_routes().into_openapi();
    docs::complete(&mut contract);
    docs::yaml(&contract)
}

/// The router of the listener for clients.
fn router(app: App) -> Router {
    let Routes { api, slow, polling: polls, upgrades, bulk } = all_routes();
    let no_store = header(CACHE_CONTROL, "no-store");
    let confirm = from_fn_with_state(app.clone(), servers::confirm);
    let api = Router::from(api).layer(confirm.clone());
    let api = api.layer(from_fn_with_state(app.clone(), servers::ask_forwarding_server));
    let [api, slow, polls] = [api, slow.into(), polls.into()].map(|routes| routes.layer(no_store.clone()));
    let bulk = bulk.into_iter().map(|BulkRoutes { routes, max_body_bytes, confirms_leader }| {
        let routes = Router::from(routes);
        let routes = if confirms_leader { routes.layer(confirm.clone()) } else { routes };
        bounded(routes.layer(no_store.clone()), MAX_REQUESTS, REQUEST_TIMEOUT, max_body_bytes)
    });
    let outer = ServiceBuilder::new()
        .layer(from_fn_with_state(app.clone(), metrics::count))
        .layer(SetRequestIdLayer::x_request_id(MakeRequestUuid))
        .layer(TraceLayer::new_for_http().make_span_with(span).on_failure(log_failure))
        .layer(PropagateRequestIdLayer::x_request_id())
        .layer(header(X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .layer(from_fn(relay::credentials::allow_pages))
        .layer(header(X_FRAME_OPTIONS, "DENY"))
        .layer(header(REFERRER_POLICY, "no-referrer"))
        .layer(header(CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"))
        .layer(from_fn(problem::normalise))
        .layer(CatchPanicLayer::custom(problem::panicked));
    let routes = api
        .merge(docs::routes())
        .merge(dashboard::routes())
        .merge(seed_links::routes())
        .route(host_proof::PATH, axum::routing::get(control::host_proof::prove))
        .merge(problem::pages::routes())
        .merge(upgrades);
    let caller = ServiceBuilder::new()
        .layer(from_fn(limit::head))
        .layer(from_fn_with_state(app.access.gate.proxies.clone(), forwarded::resolve))
        .layer(from_fn_with_state(app.clone(), limit::rest));
    let routes = bounded(routes, MAX_REQUESTS, REQUEST_TIMEOUT, MAX_BODY_BYTES);
    bulk.fold(routes, Router::merge)
        .merge(bounded(slow, MAX_SLOW_REQUESTS, SLOW_REQUEST_TIMEOUT, MAX_BODY_BYTES))
        .merge(bounded(install::routes(), MAX_REQUESTS, SLOW_REQUEST_TIMEOUT, MAX_BODY_BYTES))
        .merge(bounded(polls, app.access.max_connections, POLL_TIMEOUT, polling::MAX_BODY_BYTES))
        .layer(caller)
        .layer(outer)
        .with_state(app)
}

/// The router of the `--metrics` listener.
fn metrics_router(app: App) -> Router {
    let outer = ServiceBuilder::new()
        .layer(from_fn_with_state(app.clone(), metrics::count))
        .layer(header(CACHE_CONTROL, "no-store"))
        .layer(header(X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .layer(from_fn(problem::normalise))
        .layer(CatchPanicLayer::custom(problem::panicked));
    bounded(metrics::own_listener(), MAX_SCRAPES, REQUEST_TIMEOUT, MAX_BODY_BYTES)
        .layer(outer)
        .with_state(app)
}

/// Limits concurrency, duration and body size of requests, until their response begins. Streamed response bodies and upgraded
/// connections are not cut; they have limits of their own.
fn bounded<S: Clone + Send + Sync + 'static>(
    router: Router<S>,
    at_once: usize,
    time: Duration,
    body_bytes: usize,
) -> Router<S> {
    let bounds = ServiceBuilder::new()
        .layer(HandleErrorLayer::new(problem::overloaded))
        .load_shed()
        .layer(GlobalConcurrencyLimitLayer::new(at_once))
        .layer(TimeoutLayer::with_status_code(StatusCode::REQUEST_TIMEOUT, time))
        .layer(RequestBodyLimitLayer::new(body_bytes));
    router.layer(DefaultBodyLimit::disable()).layer(bounds)
}

/// Sets a header that a handler has not set itself.
fn header(name: axum::http::HeaderName, value: &'static str) -> SetResponseHeaderLayer<HeaderValue> {
    SetResponseHeaderLayer::if_not_present(name, HeaderValue::from_static(value))
}

/// A request's span. It has only method, path and id, because a query or a header may hold secrets.
fn span(request: &Request) -> tracing::Span {
    let id = request.extensions().get::<RequestId>();
    let id = id.and_then(|id| id.header_value().to_str().ok()).unwrap_or_default();
    tracing::debug_span!("http", method = %request.method(), path = request.uri().path(), request_id = id)
}

/// A 503 is the normal response of a server that is starting or draining, so it is not an error.
#[allow(clippy::needless_pass_by_value, reason = "tower-http prescribes the signature")]
fn log_failure(failure: ServerErrorsFailureClass, latency: Duration, _: &tracing::Span) {
    if matches!(failure, ServerErrorsFailureClass::StatusCode(StatusCode::SERVICE_UNAVAILABLE)) {
        tracing::debug!(%failure, ?latency, "request failed");
    } else {
        tracing::error!(%failure, ?latency, "request failed");
    }
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, Bytes};
    use axum::http::StatusCode;
    use axum::routing::get;
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn streamed_body_is_neither_timed_out_nor_counted() {
        const TIME: Duration = Duration::from_secs(15);
        let ticks = || async {
            let ticks = futures_util::stream::unfold((), |()| async {
                tokio::time::sleep(TIME * 2).await;
                Some((Ok::<_, std::convert::Infallible>(Bytes::from_static(b"tick")), ()))
            });
            Body::from_stream(ticks)
        };
        let slow = || tokio::time::sleep(TIME * 2);
        let router = Router::new().route("/ticks", get(ticks)).route("/slow", get(slow));
        let router = bounded(router, 1, TIME, MAX_BODY_BYTES);
        let ask = |path| router.clone().oneshot(Request::get(path).body(Body::empty()).unwrap());
        let mut streams = Vec::new();
        for _ in 0..3 {
            streams.push(ask("/ticks").await.unwrap().into_body());
        }
        for stream in &mut streams {
            for _ in 0..3 {
                let frame = stream.frame().await.unwrap().unwrap();
                assert_eq!(frame.into_data().unwrap(), "tick");
            }
        }
        // A request whose response has not begun is both timed out and counted.
        let (slow, beside) = tokio::join!(ask("/slow"), ask("/ticks"));
        assert_eq!(slow.unwrap().status(), StatusCode::REQUEST_TIMEOUT);
        assert_eq!(beside.unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}

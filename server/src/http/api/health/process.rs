//! Endpoints that report on an individual server in a replicated deployment: `/healthz`, `/readyz`
//! and `/metrics`.
//!
//! The leader serves these endpoints as part of the REST API. A follower forwards requests for them
//! to the leader, as it does all API requests. However, the response has to describe the follower,
//! so the leader calls back to the follower to get the data (see
//! [`crate::http::api::servers::ask_forwarding_server`]). When there is no leader, each server
//! handles these three endpoints itself and rejects all other requests.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, RawQuery, Request, State};
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http_body_util::BodyExt as _;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use meetpoint_raft_types::ProcessResponse;
use meetpoint_relay::{RelayHandle, TLS_HANDSHAKE};
use meetpoint_turn::{Usage, is_node_user};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tower::ServiceExt as _;

use super::{Ready, healthz};
use crate::http::api::servers;
use crate::http::api::status::StunPorts;
use crate::http::api::status::metrics::{is_from_here, text_response, wanted};
use crate::http::api::status::operations;
use crate::http::header;
use crate::http::listener::tls::TlsTerminator;
use crate::http::middleware::probes;
use crate::http::middleware::problem::{self, Problem, ProblemCode};
use crate::http::state::process_summary::{ProcessSummary, SUMMARY_PATH};
use crate::http::state::raft_group::{RELAY_USAGE_PATH, Servers};
use crate::lifecycle::controls::Controls;
use crate::telemetry::metrics::{self, ProcessState};
use crate::types::warning::{Trouble, Troubles};

/// The path of this server's troubles, which only other servers can request.
pub(crate) const TROUBLES_PATH: &str = "/troubles";
/// Timeout for a TLS handshake, and for the head of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the endpoints about this process. Clones share their state.
#[derive(Clone)]
pub(crate) struct Process(Arc<Parts>);

/// The parts of a process that its endpoints report on.
pub(crate) struct Parts {
    /// The STUN and TURN server.
    pub(crate) machines: RelayHandle,
    /// The STUN server's address, as the server itself reaches it.
    pub(crate) stun_probe: SocketAddr,
    pub(crate) data: PathBuf,
    pub(crate) troubles: Arc<Troubles>,
    pub(crate) servers: Arc<dyn Servers>,
    pub(crate) tls: TlsTerminator,
    pub(crate) controls: Controls,
    pub(crate) http_port: u16,
    pub(crate) stun_ports: StunPorts,
}

impl Process {
    pub(crate) fn new(parts: Parts) -> Self {
        Self(Arc::new(parts))
    }

    fn routes(&self) -> Router {
        let routes = Router::new().route("/healthz", get(healthz)).route("/readyz", get(readyz));
        routes.route("/metrics", get(scrape)).with_state(self.clone())
    }

    /// Answers a request from the leader, which has authorised the client already.
    pub(crate) async fn tell(&self, path: &str) -> Result<ProcessResponse, axum::Error> {
        let request = Request::get(path).body(Body::empty()).map_err(axum::Error::new)?;
        let routes = self.routes().route(TROUBLES_PATH, get(own_troubles).with_state(self.clone()));
        let routes = routes.route(RELAY_USAGE_PATH, get(take_relay_usage).with_state(self.clone()));
        let routes = routes.route(SUMMARY_PATH, get(summary).with_state(self.clone()));
        let routes = routes.merge(operations::follower_routes(self.0.controls.clone()));
        let Ok(response) = routes.oneshot(request).await;
        let media_type = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        let (status, media_type) = (response.status().as_u16(), media_type.unwrap_or_default().to_owned());
        Ok(ProcessResponse {
            status,
            media_type,
            body: response.into_body().collect().await?.to_bytes().into(),
        })
    }

    /// Serves a client while no server leads.
    pub(crate) async fn serve(&self, stream: TcpStream, client: SocketAddr) {
        let routes = self.routes().fallback(no_leader).layer(from_fn(only_from_here));
        self.answer(routes, stream, client).await;
    }

    /// Serves a client of the listener that is for `/metrics` alone.
    pub(crate) async fn serve_metrics(&self, stream: TcpStream, client: SocketAddr) {
        let routes = Router::new().route("/metrics", get(scrape)).with_state(self.clone());
        self.answer(routes, stream, client).await;
    }

    async fn answer(&self, routes: Router, stream: TcpStream, client: SocketAddr) {
        let mut first = [0];
        if !matches!(timeout(HEAD_TIMEOUT, stream.peek(&mut first)).await, Ok(Ok(1))) {
            return;
        }
        let routes = routes.layer(from_fn(problem::normalise)).layer(header(CACHE_CONTROL, "no-store"));
        if first != [TLS_HANDSHAKE] {
            return exchange(stream, routes, client).await;
        }
        if let Ok(Ok((stream, _))) = timeout(HEAD_TIMEOUT, self.0.tls.accept(stream)).await {
            exchange(stream, routes, client).await;
        }
    }
}

/// Serves one request only, because the next one may belong to a server that leads by then.
async fn exchange<S>(stream: S, routes: Router, client: SocketAddr)
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
{
    let service = hyper::service::service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
        probes::trim_slash(&mut request);
        request.extensions_mut().insert(ConnectInfo(client));
        routes.clone().oneshot(request.map(Body::new))
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).keep_alive(false);
    // A client that hangs up needs no answer.
    let _ = http.serve_connection(TokioIo::new(stream), service).await;
}

async fn readyz(State(process): State<Process>) -> Result<Json<Ready>, Problem> {
    let Parts { stun_probe, data, servers, troubles, .. } = &*process.0;
    super::check_disk_answers(troubles)?;
    super::check_not_draining(process.0.controls.drain())?;
    super::check_caught_up(servers.own_lag().await)?;
    super::of_process(*stun_probe, data).await
}

async fn summary(State(process): State<Process>) -> Json<ProcessSummary> {
    let Parts { controls, http_port, stun_ports, .. } = &*process.0;
    Json(ProcessSummary::new(controls, *http_port, *stun_ports))
}

async fn own_troubles(State(process): State<Process>) -> Json<Vec<Trouble>> {
    Json(process.0.troubles.own())
}

async fn take_relay_usage(State(process): State<Process>, RawQuery(query): RawQuery) -> Json<Usage> {
    let mut usage = process.0.machines.take_usage().await;
    if query.as_deref() != Some("nodes") {
        // An older leader would store each node's session as a separate user.
        usage.retain(|user, _| !is_node_user(user));
    }
    Json(usage)
}

async fn scrape(State(process): State<Process>, headers: HeaderMap) -> Result<Response, Problem> {
    let Parts { machines, data, troubles, controls, servers, .. } = &*process.0;
    let gone = || Problem::new(ProblemCode::NotReady, "the server is shutting down");
    let machines = machines.states().await.ok_or_else(gone)?;
    let format = wanted(&headers);
    let certificate_ends_s = controls.reloader().process().identity.not_after_s();
    let lag = servers.own_lag().await.ok();
    let state = ProcessState {
        is_leading: false,
        lag,
        is_draining: controls.drain().is_on(),
        certificate_ends_s,
        joins_shed: controls.gate().joins.shed(),
    };
    text_response(format, metrics::of_process(format, &machines, data, troubles, state))
}

/// Restricts `/metrics` to this machine, because tokens can't be checked while no server leads.
async fn only_from_here(request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    if parts.uri.path() == servers::METRICS && !is_from_here(&parts) {
        return no_leader().await.into_response();
    }
    next.run(Request::from_parts(parts, body)).await
}

async fn no_leader() -> Problem {
    Problem::new(ProblemCode::NotLeading, "no leader is currently elected")
}

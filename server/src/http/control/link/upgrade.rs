//! A minimal HTTP server that lets each replicated server handle WebSocket upgrades for the control
//! channel locally.
//!
//! It does not handle any other kind of request.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::header::{CONNECTION, HOST};
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode};
use axum::middleware::{from_fn, from_fn_with_state, map_response};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Router};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioIo, TokioTimer};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::addr;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{CONTROL_PATH, EARLY_CHALLENGE_QUERY};
use meetpoint_relay::RelayHandle;
use tokio::time::timeout;
use tower::ServiceExt as _;

use super::HeldConnections;
use crate::http::control::turn_socket;
use crate::http::control::{
    InlineRelay, JoinProgress, Preamble, Route, Socket, Upgrade, refuse, run_connection, secret_proof,
};
use crate::http::listener::arrival::{ByteStream, Security};
use crate::http::listener::serve::MAX_HEAD_BYTES;
use crate::http::middleware::problem::{self, Problem, ProblemCode};
use crate::http::middleware::{forwarded, limit};
use crate::lifecycle::controls::Controls;
use crate::lifecycle::drain::Drain;
use crate::net::hop::Hop;
use crate::net::join_queue::JoinQueue;
use crate::net::trusted_proxies::TrustedProxies;

/// How long a request waits for a leader and its verdict. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a connection that begins with these bytes asks for a control channel.
pub(crate) fn is_control_request(start: &[u8]) -> bool {
    match start.strip_prefix(b"GET ").and_then(|rest| rest.strip_prefix(CONTROL_PATH.as_bytes())) {
        Some([b' ', ..]) => true,
        Some([b'?', query @ ..]) => query.starts_with(EARLY_CHALLENGE_QUERY.as_bytes()),
        _ => false,
    }
}

/// Opens the control connections that this server holds. Clones share their state.
#[derive(Clone)]
pub(crate) struct ControlUpgrade {
    router: Router,
    proxies: Arc<TrustedProxies>,
    head_timeout: Duration,
}

#[derive(Clone)]
struct Holder {
    held: HeldConnections,
    tasks: Tasks,
    relay: RelayHandle,
    drain: Drain,
    joins: Arc<JoinQueue>,
}

/// The facts of the connection on which a request has come.
#[derive(Clone, Copy)]
struct Transport {
    binding: Option<ChannelBinding>,
    /// The connection has neither TLS nor a trusted proxy.
    is_exposed: bool,
}

impl ControlUpgrade {
    pub(crate) fn new(
        held: HeldConnections,
        tasks: Tasks,
        relay: RelayHandle,
        controls: &Controls,
        head_timeout: Duration,
    ) -> Self {
        let proxies = Arc::clone(&controls.gate().proxies);
        let joins = Arc::clone(&controls.gate().joins);
        let router = Router::new()
            .route(CONTROL_PATH, get(upgrade))
            .layer(from_fn_with_state(Arc::clone(&proxies), forwarded::resolve))
            .layer(from_fn(limit::head))
            .layer(from_fn(problem::normalise))
            .layer(map_response(close_after_refusal))
            .with_state(Holder { held, tasks, relay, drain: controls.drain().clone(), joins });
        Self { router, proxies, head_timeout }
    }

    /// Answers the request with which a connection begins. The WebSocket goes on in a task of its own.
    pub(crate) async fn serve(
        &self,
        stream: impl ByteStream + 'static,
        peer: SocketAddr,
        security: Security,
    ) -> io::Result<()> {
        let transport = match security {
            Security::Terminated(binding) => Transport { binding, is_exposed: false },
            _ => Transport { binding: None, is_exposed: !self.proxies.has(peer.ip()) },
        };
        let hop = self.proxies.hop(peer.ip());
        let router = self.router.clone();
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(ConnectInfo(peer));
            request.extensions_mut().insert(transport);
            if let Some(hop) = &hop {
                request.extensions_mut().insert(hop.clone());
            }
            router.clone().oneshot(request.map(Body::new))
        });
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(self.head_timeout).max_buf_size(MAX_HEAD_BYTES);
        http.serve_connection(TokioIo::new(stream), service).with_upgrades().await.map_err(io::Error::other)
    }
}

/// The client's next request may be for the leader.
async fn close_after_refusal(mut response: Response) -> Response {
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        response.headers_mut().append(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

async fn upgrade(
    State(holder): State<Holder>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Extension(Transport { binding, is_exposed }): Extension<Transport>,
    hop: Option<Extension<Hop>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> Result<Response, Response> {
    let Holder { held, tasks, relay, .. } = &holder;
    if turn_socket::is_requested(&headers) {
        let relay = turn_socket::Destination::local(relay, source).await.map_err(Problem::into_response)?;
        return Ok(turn_socket::open(upgrade.buffered, relay, &headers));
    }

    let join = JoinProgress::new(holder.joins.occupy(), None);
    let source = addr::unmap(source);
    let verdict = async {
        let link = held.link().await;
        match secret_proof::proofs(&headers) {
            Some(proofs) => held.prove(&link, source, binding, proofs).await.map(Some),
            None => Ok(None),
        }
    };
    let verdict = timeout(LEADER_TIMEOUT, verdict).await;
    let verdict = verdict.unwrap_or_else(|_| Err("no leader is currently available".to_owned()));
    let verdict = verdict.map_err(|reason| Problem::new(ProblemCode::NotLeading, reason).into_response())?;
    let proof = match verdict {
        Some(verdict) => verdict.into_headers()?,
        None => HeaderMap::new(),
    };

    if let Some(host) = headers.get(HOST).and_then(|host| host.to_str().ok()) {
        held.report_arrival(source.ip(), host).await;
    }

    let preamble = Preamble::parse(&upgrade.uri, &headers, binding);
    let (response, pending) = upgrade.accept(proof);
    tasks.spawn(
        "control connection",
        Box::pin(hold(pending, holder.clone(), source, is_exposed, Route::new(None, hop), preamble, join)),
    );
    Ok(response)
}

async fn hold(
    pending: OnUpgrade,
    holder: Holder,
    source: SocketAddr,
    is_exposed: bool,
    route: Route,
    preamble: Box<Preamble>,
    join: Box<JoinProgress>,
) {
    let Holder { held, relay, drain, .. } = &holder;
    let Some(socket) = Socket::open(pending).await else { return };
    if let Err(refusal) = drain.check_join() {
        return Box::pin(refuse(&socket, refusal)).await;
    }

    let Ok(connection) = Box::pin(held.open(source, is_exposed)).await else { return };
    let id = connection.id;

    let relay = InlineRelay { relay, source: source.ip() };
    let cause = run_connection(&socket, join, connection, held, preamble, &relay).await;
    drop(socket);

    let cause = Box::pin(route.verify(cause)).await;
    Box::pin(held.closed(id, cause)).await;
}

//! A member's HTTP interfaces. `/health` and `/metrics` are for load balancers and Prometheus, at any address. A socket file adds the
//! routes for operators and scripts: the members and their events (`status`), the `quorum`, and messages (`send`, `receive`). Only the user that the
//! member runs as can open it.
//!
//! Deliberately absent: TLS and tokens. The answers of `/health` and `/metrics` name no member.

mod quorum;
mod receive;
mod reply;
mod send;
mod status;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use meetpoint::tasks::Tasks;
use meetpoint_io::local;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, ToSocketAddrs};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::cluster::{Cluster, Inner};

/// The maximum number of concurrent requests. Further connections wait to be accepted.
const MAX_REQUESTS: usize = 32;
/// The maximum number of concurrent requests on the socket file, where some last as long as their client runs.
const MAX_OPERATOR_REQUESTS: usize = 1_024;
/// Timeout for reading a request's head. On the public listener it also limits sending the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which an idle listener checks whether its member is gone.
const LISTENER_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Cluster {
    /// Answers `GET /health` with 200 while this member should get requests ([`Status::is_healthy`](crate::Status::is_healthy)),
    /// else with 503; and `GET /metrics`. Both end with this member. Returns the bound address, which is useful with port 0.
    ///
    /// # Errors
    /// If the address can't be used.
    pub async fn serve_health(&self, addr: impl ToSocketAddrs) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind(addr).await?;
        let addr = listener.local_addr()?;
        self.listen("health listener", Listener::Anyone(listener), status::for_anyone());
        Ok(addr)
    }

    /// Lets `meetpoint cluster` look at this member, use its messages and stop it, by a socket file. One that a killed process has left
    /// behind is replaced. The file is removed with this member.
    ///
    /// # Errors
    /// If the file can't be made, or another process answers there.
    pub async fn serve_control(&self, file: impl Into<PathBuf>) -> io::Result<()> {
        let listener = local::Listener::bind(file.into()).await?;
        let routes =
            status::for_anyone().merge(status::for_operator()).merge(quorum::routes()).merge(send::routes());
        self.listen("control socket", Listener::Operator(listener), routes);
        Ok(())
    }

    fn listen(&self, name: &'static str, listener: Listener, routes: Router<Weak<Inner>>) {
        // A group that is never cancelled: a member that has stopped still answers with its state until the program drops it.
        let tasks = self.core().tasks.new_group();
        tasks.spawn(name, serve(Arc::downgrade(&self.0), listener, routes, tasks.new_group()));
    }
}

enum Listener {
    Anyone(TcpListener),
    Operator(local::Listener),
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

impl Listener {
    async fn accept(&self) -> io::Result<Box<dyn Stream>> {
        Ok(match self {
            Self::Anyone(listener) => Box::new(listener.accept().await?.0),
            Self::Operator(listener) => Box::new(listener.accept().await?),
        })
    }

    /// How many requests there may be at a time, and how long one may take.
    const fn limits(&self) -> (usize, Duration) {
        match self {
            Self::Anyone(_) => (MAX_REQUESTS, REQUEST_TIMEOUT),
            Self::Operator(_) => (MAX_OPERATOR_REQUESTS, Duration::MAX),
        }
    }
}

/// Answers one request on each connection, until the program drops the member and the last request has ended.
async fn serve(member: Weak<Inner>, listener: Listener, routes: Router<Weak<Inner>>, requests: Tasks) {
    let (most, longest) = listener.limits();
    let permits = Arc::new(Semaphore::new(most));
    let routes = TowerToHyperService::new(routes.with_state(member.clone()));
    while member.strong_count() > 0 {
        let Ok(Ok(permit)) = timeout(LISTENER_POLL_INTERVAL, permits.clone().acquire_owned()).await else {
            continue;
        };
        match timeout(LISTENER_POLL_INTERVAL, listener.accept()).await {
            Ok(Ok(stream)) => {
                let mut http = http1::Builder::new();
                http.timer(TokioTimer::new()).header_read_timeout(REQUEST_TIMEOUT).keep_alive(false);
                let served = http.serve_connection(TokioIo::new(stream), routes.clone());
                requests.spawn_isolated("HTTP request", async move {
                    let _permit = permit;
                    // The client may have gone.
                    let _ = timeout(longest, served).await;
                });
            }
            // Too many open files, for example.
            Ok(Err(_)) => tokio::time::sleep(LISTENER_POLL_INTERVAL).await,
            Err(_) => {}
        }
    }
    drop(listener);
    requests.wait().await;
}

/// Extracts the member that a request is about. The extractor keeps it alive until the handler returns; response streams don't.
struct CurrentMember(Cluster);

impl FromRequestParts<Weak<Inner>> for CurrentMember {
    type Rejection = (StatusCode, &'static str);

    async fn from_request_parts(_: &mut Parts, member: &Weak<Inner>) -> Result<Self, Self::Rejection> {
        let member = member.upgrade().ok_or((StatusCode::SERVICE_UNAVAILABLE, "the member has stopped\n"))?;
        Ok(Self(Cluster(member)))
    }
}

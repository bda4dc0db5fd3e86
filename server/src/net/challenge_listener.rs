//! The listener of `--acme-http`, which responds to HTTP-01 challenges and serves nothing else.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use meetpoint_acme::Challenges;
use meetpoint_relay::has_ipv6;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{info, trace, warn};

use super::gate::Gate;
use super::listen::{bind_http, overlaps};
use crate::config::{ConfigError, HTTPS_PORT, ServeConfig};

/// A validation uses a few short connections from several locations.
const MAX_CONNECTIONS: usize = 512;
const MAX_CONNECTIONS_PER_SOURCE: usize = 32;
const MAX_REQUEST_BYTES: usize = 16 * 1024;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The listener, or nothing if the process does not need one.
#[derive(Default)]
pub(crate) struct ChallengeListener(Option<(TcpListener, Gate)>);

impl ChallengeListener {
    /// Binds the listener, unless the HTTP listener or that for published services (`ingress`)
    /// already responds on its port. Only an explicitly configured address must be available.
    pub(crate) fn bind(config: &ServeConfig, ingress: Option<SocketAddr>) -> Result<Self, ConfigError> {
        let Some(mut addr) = config.acme_http() else { return Ok(Self(None)) };
        if ingress.into_iter().chain([config.http]).any(|other| overlaps(addr, other)) {
            return Ok(Self(None));
        }
        if addr.ip().is_unspecified() && !has_ipv6() {
            addr.set_ip(Ipv4Addr::UNSPECIFIED.into());
        }

        match bind_http(addr).and_then(TcpListener::from_std) {
            Ok(socket) => {
                let proxies = &config.access_limits.trusted_proxies;
                let gate = Gate::new(MAX_CONNECTIONS, MAX_CONNECTIONS_PER_SOURCE, proxies);
                return Ok(Self(Some((socket, gate))));
            }
            Err(source) if config.acme.acme_http.is_some() => {
                return Err(ConfigError::Bind { flag: "--acme-http", addr, source });
            }
            Err(error) if config.web_port() == Some(HTTPS_PORT) => {
                info!(%addr, %error, "not listening for HTTP-01 challenges; port 443 is sufficient");
            }
            Err(error) => warn!(
                %addr, %error,
                "failed to listen for HTTP-01 challenges; make port 80 available (it requires \
                 CAP_NET_BIND_SERVICE), or forward port 443 or 80 to the --http address"
            ),
        }
        Ok(Self(None))
    }

    /// Serves clients until the future is dropped.
    pub(crate) async fn run(self, challenges: Challenges) -> Infallible {
        let Some((socket, gate)) = self.0 else { std::future::pending::<!>().await };
        let mut connections = JoinSet::new();
        loop {
            let (mut stream, peer, mut permit) = gate.accept(&socket).await;
            while connections.try_join_next().is_some() {}

            let gate = gate.clone();
            let challenges = challenges.clone();
            connections.spawn(async move {
                let served = async {
                    gate.identify(&mut stream, peer, &mut permit).await?;
                    serve(stream, &challenges).await
                };
                if let Err(error) = served.await {
                    trace!(%peer, %error, "connection closed with an error");
                }
            });
        }
    }
}

/// Returns the response to an HTTP-01 request for this path.
pub(crate) fn respond(challenges: &Challenges, path: &str) -> Response {
    match challenges.http_response(path) {
        Some(body) => body.into_response(),
        None => (
            StatusCode::NOT_FOUND,
            "No ACME challenge is pending at this URL. Use HTTPS to reach Meetpoint.\n",
        )
            .into_response(),
    }
}

async fn serve(stream: TcpStream, challenges: &Challenges) -> io::Result<()> {
    let service = service_fn(|request: Request<Incoming>| {
        std::future::ready(Ok::<_, Infallible>(respond(challenges, request.uri().path())))
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(MAX_REQUEST_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    timeout(REQUEST_TIMEOUT, connection).await?.map_err(io::Error::other)
}

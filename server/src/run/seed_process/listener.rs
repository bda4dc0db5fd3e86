//! Accepts and routes connections on the seed's TCP port.
//!
//! TLS connections are forwarded to the home server without being decrypted, unless the
//! `ClientHello` identifies a seed link, a TURN client or an ACME validation. Plain HTTP is never
//! forwarded, because the seed would be able to read the traffic. The seed only uses plain HTTP for
//! its health endpoints and ACME challenges.

use std::convert::Infallible;
use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use meetpoint_acme::{ACME_PROTOCOL, CHALLENGE_PATH};
use meetpoint_io::frame_queue::tune_socket;
use meetpoint_proto::seed::HOME_OFFLINE;
use meetpoint_relay::{
    ConnectionPermit, HandshakeQueue, RelayHandle, STUN_ALPN, StreamKind, TLS_HANDSHAKE, TURN_ALPN,
    next_connection,
};
use parking_lot::Mutex;
use rustls::server::Acceptor;
use serde_json::json;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tracing::trace;

use super::home::Home;
use crate::http::listener::serve::PROTOCOLS;
use crate::http::listener::tls::SHED_ALERT;
use crate::http::listener::write_timeout::TimeoutWriter;
use crate::lifecycle::controls::Controls;
use crate::net::challenge_listener;
use crate::net::identity::{Identity, IdentityError};
use crate::relay::seed_link::messages::send;
use crate::relay::seed_link::transport::{PROTOCOL, is_requested, switching_protocols, upgraded};

/// Timeout for each step before a connection is passed on or upgraded.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// A TLS record with the fatal alert `internal_error` (RFC 8446, section 6). A node that receives it
/// requests `/readyz` to learn that the home server is offline.
const NO_LINK_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 80];

pub(super) struct Listener {
    socket: TcpListener,
    shared: Arc<Shared>,
}

/// The component that handles a TLS connection.
enum Destination {
    Home,
    Link,
    Relay,
    Challenge,
}

struct Shared {
    home: Arc<Home>,
    relay: RelayHandle,
    tls: TlsAcceptor,
    handshakes: HandshakeQueue,
    controls: Controls,
}

impl Listener {
    pub(super) fn new(
        socket: TcpListener,
        home: &Arc<Home>,
        relay: RelayHandle,
        controls: &Controls,
    ) -> Result<Self, IdentityError> {
        let tls = home.homes.identity.server_config(&PROTOCOLS)?.into();
        Ok(Self {
            socket,
            shared: Arc::new(Shared {
                home: Arc::clone(home),
                relay,
                tls,
                handshakes: HandshakeQueue::default(),
                controls: controls.clone(),
            }),
        })
    }

    /// Accepts connections. Never returns; dropping the future ends them all.
    pub(super) async fn run(self) {
        let mut connections = JoinSet::new();
        loop {
            let (stream, peer) = next_connection(&self.socket).await;
            let Some(permit) = self.shared.controls.gate().admit(peer) else {
                // Tokio does not know yet that the socket is writable, so it is used directly.
                let _ = SockRef::from(&stream).send(&SHED_ALERT);
                continue;
            };

            while connections.try_join_next().is_some() {}
            let shared = Arc::clone(&self.shared);
            connections.spawn(async move {
                if let Err(error) = shared.serve(stream, peer, permit).await {
                    trace!(%peer, %error, "connection closed with an error");
                }
            });
        }
    }
}

impl Shared {
    async fn serve(
        &self,
        mut stream: TcpStream,
        peer: SocketAddr,
        mut permit: ConnectionPermit,
    ) -> io::Result<()> {
        stream.set_nodelay(true)?;
        tune_socket(&SockRef::from(&stream));
        let source = self.controls.gate().identify(&mut stream, peer, &mut permit).await?;
        let Some(record) = timeout(OPEN_TIMEOUT, first_tls_record(&mut stream)).await?? else {
            let health = service_fn(|request| std::future::ready(Ok::<_, Infallible>(self.health(&request))));
            let served =
                http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), health);
            return timeout(OPEN_TIMEOUT, served).await?.map_err(io::Error::other);
        };

        let destination = destination(&record, &self.home.homes.identity).unwrap_or(Destination::Home);
        let (reader, writer) = stream.into_split();
        let reader = Cursor::new(record).chain(reader);
        match destination {
            Destination::Home => self.pass_on(source, reader, writer).await,
            Destination::Link => Box::pin(self.link(tokio::io::join(reader, writer))).await,
            Destination::Relay | Destination::Challenge => {
                let handshake = self.handshakes.run(self.tls.accept(tokio::io::join(reader, writer)));
                let stream = timeout(OPEN_TIMEOUT, handshake).await??;
                if matches!(destination, Destination::Relay) {
                    self.relay.adopt(stream, source, StreamKind::Tls).await;
                }
                Ok(())
            }
        }
    }

    fn health(&self, request: &Request<Incoming>) -> Response {
        let (status, detail) = match request.uri().path() {
            path if path.starts_with(CHALLENGE_PATH) => {
                return challenge_listener::respond(&self.home.homes.identity.automatic().challenges, path);
            }
            "/healthz" => (StatusCode::OK, "the seed is running"),
            "/readyz" if self.controls.drain().is_on() => {
                (StatusCode::SERVICE_UNAVAILABLE, "the seed is draining")
            }
            "/readyz" if self.home.opener().is_some() => {
                (StatusCode::OK, "the seed is connected to its home server")
            }
            "/readyz" => {
                let body =
                    json!({ "code": HOME_OFFLINE, "detail": "the seed is not connected to its home server" });
                return (StatusCode::SERVICE_UNAVAILABLE, Json(body)).into_response();
            }
            _ => (
                StatusCode::BAD_REQUEST,
                "this seed only forwards TLS connections; use https://, and if the seed is behind \
                 a proxy, enable TCP passthrough",
            ),
        };
        (status, Json(json!({ "detail": detail }))).into_response()
    }

    /// Upgrades the home server's request, and serves the link. Its handshake checks the cluster.
    async fn link(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> io::Result<()> {
        let stream = timeout(OPEN_TIMEOUT, self.handshakes.run(self.tls.accept(stream))).await??;
        let upgrade = Mutex::new(None);
        let accept = service_fn(|request: Request<Incoming>| {
            if !is_requested(request.headers()) {
                let headers = [("connection", "upgrade, close"), ("upgrade", PROTOCOL)];
                return std::future::ready(Ok((StatusCode::UPGRADE_REQUIRED, headers).into_response()));
            }

            *upgrade.lock() = Some(hyper::upgrade::on(request));
            std::future::ready(Ok::<_, Infallible>(switching_protocols()))
        });
        let served = http1::Builder::new().serve_connection(TokioIo::new(stream), accept).with_upgrades();
        timeout(OPEN_TIMEOUT, served).await?.map_err(io::Error::other)?;
        let upgrade = upgrade.into_inner().ok_or(io::ErrorKind::UnexpectedEof)?;
        self.home.serve(upgraded(upgrade).await?).await.map_err(io::Error::other)
    }

    /// Copies between a client and the home server. The home server has the timeouts, so its end is the connection's.
    async fn pass_on(
        &self,
        source: SocketAddr,
        mut reader: impl AsyncRead + Unpin,
        mut writer: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let Some(opener) = self.home.opener() else { return writer.write_all(&NO_LINK_ALERT).await };
        let (mut from_home, mut to_home) = tokio::io::split(timeout(OPEN_TIMEOUT, opener.open()).await??);
        let upstream = async {
            send(&mut to_home, &source).await?;
            tokio::io::copy(&mut reader, &mut to_home).await?;
            to_home.shutdown().await?;
            std::future::pending().await
        };
        let downstream = async {
            // The home server's first byte only accepts the stream.
            if from_home.read_u8().await.is_err() {
                return writer.write_all(&NO_LINK_ALERT).await;
            }
            tokio::io::copy(&mut from_home, &mut TimeoutWriter::new(writer)).await.map(drop)
        };
        tokio::select! {
            ended = upstream => ended,
            ended = downstream => ended,
        }
    }
}

/// Reads the first record of TLS (RFC 8446, section 5.1). `None`, with nothing read, if the connection begins otherwise.
async fn first_tls_record(stream: &mut TcpStream) -> io::Result<Option<Vec<u8>>> {
    let mut header = [0; 5];
    stream.peek(&mut header).await?;
    if header[0] != TLS_HANDSHAKE {
        return Ok(None);
    }
    stream.read_exact(&mut header).await?;
    let mut record = header.to_vec();
    stream.take(u16::from_be_bytes([header[3], header[4]]).into()).read_to_end(&mut record).await?;
    Ok(Some(record))
}

/// Routes a connection by its first record. Returns `None` if that is not a complete `ClientHello`.
fn destination(mut record: &[u8], identity: &Identity) -> Option<Destination> {
    let mut acceptor = Acceptor::default();
    while !record.is_empty() && acceptor.read_tls(&mut record).ok()? > 0 {}
    let accepted = acceptor.accept().ok()??;

    let hello = accepted.client_hello();
    let offered: Vec<&[u8]> = hello.alpn().into_iter().flatten().collect();
    let automatic = identity.automatic();
    Some(match offered[..] {
        _ if offered.contains(&PROTOCOL.as_bytes()) => Destination::Link,
        // Nodes offer TURN after HTTP for their control channel, but they never offer STUN.
        [TURN_ALPN, ..] => Destination::Relay,
        _ if offered.contains(&STUN_ALPN) => Destination::Relay,
        [ACME_PROTOCOL] if automatic.challenges.tls_response(&hello).is_some() => Destination::Challenge,
        // Browsers use ALPN for HTTPS, as do nodes and the CLI, but Chromium omits it for TURN.
        [] if hello.server_name().is_some_and(|name| automatic.certificate(name).is_some()) => {
            Destination::Relay
        }
        [] if hello.server_name().is_none() && automatic.name().is_some() => Destination::Relay,
        _ => Destination::Home,
    })
}

//! Serves HTTP and TURN, with or without TLS, on a single port.
//!
//! TLS is detected from the first byte of a connection: a TLS handshake record starts with 0x16
//! (RFC 8446, section 5.1), whereas an HTTP method never does. Any resources that an
//! unauthenticated client can tie up are bounded and subject to a timeout.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::{Request, Uri};
use axum::routing::get;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use meetpoint_acme::{ACME_PROTOCOL, CHALLENGE_PATH};
use meetpoint_io::frame_queue::tune_socket;
use meetpoint_relay::{
    ConnectionPermit, RelayHandle, STUN_ALPN, STUN_REQUEST, StreamKind, TLS_HANDSHAKE, TURN_ALPN,
};
use socket2::SockRef;
use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use tracing::trace;

use super::arrival::{Arrival, Security, Wire};
use super::handoff::Handoff;
use super::tls::{TlsStream, TlsTerminator};
use super::write_timeout::TimeoutWriter;
use crate::config::AccessLimits;
use crate::http::App;
use crate::http::middleware::plain::PlainHttp;
use crate::http::middleware::probes;
use crate::net::challenge_listener;
use crate::net::gate::Gate;

/// Timeout from accept to the end of the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the rest of a refused request's body is read and discarded.
const LINGER_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest request head that is read. Beyond it the connection ends with a bare 431; a head that is somewhat smaller but still too
/// long gets a problem detail.
pub(crate) const MAX_HEAD_BYTES: usize = 48 * 1024;
const MAX_HEADERS: usize = 100;
/// The ALPN protocols, the preferred one first. WebSockets start with an HTTP/1.1 request.
pub(crate) const PROTOCOLS: [&[u8]; 5] = [b"http/1.1", b"http/1.0", TURN_ALPN, STUN_ALPN, ACME_PROTOCOL];

/// The address that the client connected to, on this server or on the one that forwarded the connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ArrivedAt(pub(crate) SocketAddr);

type Stream = Either<Wire, Box<TlsStream<Wire>>>;

/// A listening socket with its router. All listeners share the limit on connections in [`App`].
pub(crate) struct Listener {
    app: App,
    socket: TcpListener,
    tls: Arc<rustls::ServerConfig>,
    router: Router,
    handoff: Handoff<Arrival>,
    /// Takes the connections of TURN clients, if this port serves them.
    relay: Option<RelayHandle>,
    /// Timeout for the head of a connection's first request.
    head_timeout: Duration,
    /// Timeout for the head of each further request.
    idle_timeout: Duration,
}

#[derive(Clone)]
struct Shared {
    tls: TlsTerminator,
    plain: Arc<PlainHttp>,
    gate: Gate,
    router: Router,
    relay: Option<RelayHandle>,
    head_timeout: Duration,
    idle_timeout: Duration,
    /// The listener's address.
    local: SocketAddr,
    stop: CancellationToken,
}

impl Listener {
    /// The listener for clients. It also serves the connections that other servers forward.
    pub(crate) fn for_clients(
        app: &App,
        socket: TcpListener,
        tls: Arc<rustls::ServerConfig>,
        limits: &AccessLimits,
    ) -> Self {
        // A proxy or a port mapping may forward port 80 to this listener.
        let challenges = app.keys.identity.automatic().challenges.clone();
        let respond =
            move |uri: Uri| std::future::ready(challenge_listener::respond(&challenges, uri.path()));
        let router =
            crate::http::router(app.clone()).route(&format!("{CHALLENGE_PATH}{{token}}"), get(respond));

        let handoff = app.raft_group.handoff.clone();
        Self {
            app: app.clone(),
            socket,
            tls,
            router,
            handoff,
            relay: Some(app.stun.machines.clone()),
            head_timeout: limits.head_timeout,
            idle_timeout: limits.idle_timeout,
        }
    }

    /// The listener of `--metrics`.
    pub(crate) fn for_metrics(
        app: &App,
        socket: TcpListener,
        tls: Arc<rustls::ServerConfig>,
        limits: &AccessLimits,
    ) -> Self {
        let router = crate::http::metrics_router(app.clone());
        let handoff = Handoff::default();
        Self {
            app: app.clone(),
            socket,
            tls,
            router,
            handoff,
            relay: None,
            head_timeout: limits.head_timeout,
            idle_timeout: limits.idle_timeout,
        }
    }

    /// Accepts connections until the shutdown begins.
    pub(crate) async fn run(self) {
        let (access, lifecycle) = (&self.app.access, &self.app.lifecycle);
        let Ok(local) = self.socket.local_addr() else { return };
        let mut handoff = self.handoff.listen();
        let shared = Shared {
            tls: TlsTerminator::new(self.tls, &access.gate.joins, self.app.raft_group.servers.is_some()),
            plain: Arc::clone(&self.app.diagnostics.plain),
            gate: access.gate.clone(),
            router: self.router,
            relay: self.relay,
            head_timeout: self.head_timeout,
            idle_timeout: self.idle_timeout,
            local,
            stop: lifecycle.shutdown.clone(),
        };
        loop {
            let (arrival, permit) = tokio::select! {
                () = lifecycle.shutdown.cancelled() => return,
                (stream, peer, permit) = access.gate.accept(&self.socket) => (Arrival::from((stream, peer)), permit),
                Some(arrival) = handoff.recv() => match access.gate.admit(arrival.source) {
                    Some(permit) => (arrival, permit),
                    None => continue,
                },
            };

            let source = arrival.source;
            let (shared, halt) = (shared.clone(), lifecycle.halt.clone());
            lifecycle.tasks.spawn(async move {
                let served = halt.run_until_cancelled(shared.serve(arrival, permit)).await;
                if let Some(Err(error)) = served {
                    trace!(%source, %error, "connection closed with an error");
                }
            });
        }
    }
}

impl Shared {
    async fn serve(self, arrival: Arrival, mut permit: ConnectionPermit) -> io::Result<()> {
        let Arrival { mut wire, security, source, at, via, hop } = arrival;
        let is_proxy = self.gate.proxies.has(source.ip());
        let hop = hop.or_else(|| self.gate.proxies.hop(source.ip()));
        let mut arrived_at = ArrivedAt(at.unwrap_or(self.local));
        if let Either::Left(tcp) = &wire {
            // Control messages are small and must not wait for each other.
            tcp.set_nodelay(true)?;
            // Any connection may turn out to carry relayed packets.
            tune_socket(&SockRef::from(tcp));
            arrived_at = ArrivedAt(tcp.local_addr()?);
        }
        let opening = async {
            let source = match &mut wire {
                Either::Left(tcp) => self.gate.identify(tcp, source, &mut permit).await?,
                Either::Right(_) => source,
            };
            io::Result::Ok((self.open(wire, security).await?, source))
        };
        let ((mut stream, security), source) = tokio::select! {
            () = self.stop.cancelled() => return Ok(()),
            opened = timeout(HANDSHAKE_TIMEOUT, opening) => opened.map_err(io::Error::from)??,
        };
        if let Some(relay) = &self.relay
            && let Some(kind) = self.turn_transport(&mut stream).await?
        {
            relay.adopt(stream, source, kind).await;
            return Ok(());
        }
        if matches!(&stream, Either::Right(tls) if tls.negotiated().alpn_protocol() == Some(ACME_PROTOCOL)) {
            // The handshake has completed the validation (RFC 8737, section 3).
            return Ok(());
        }

        let is_exposed = !is_proxy && matches!(security, Security::Plain);
        let plain = &self.plain;
        self.serve_http(TimeoutWriter::new(stream), move |request| {
            if is_exposed && !request.uri().path().starts_with(CHALLENGE_PATH) {
                plain.note(Instant::now(), source.ip());
            }
            probes::trim_slash(request);
            request.extensions_mut().insert(ConnectInfo(source));
            request.extensions_mut().insert(arrived_at);
            if let Some(via) = &via {
                request.extensions_mut().insert(via.clone());
            }
            if let Some(hop) = &hop {
                request.extensions_mut().insert(hop.clone());
            }
            if let Security::Terminated(Some(binding)) = security {
                request.extensions_mut().insert(binding);
            }
        })
        .await
    }

    /// Answers the requests of a connection. `prepare` completes each one for the router.
    async fn serve_http(
        &self,
        stream: TimeoutWriter<Stream>,
        prepare: impl Fn(&mut Request<Incoming>) + Send + Sync,
    ) -> io::Result<()> {
        let requested = Notify::new();
        let has_body = AtomicBool::new(false);
        let service = hyper::service::service_fn(|mut request: Request<Incoming>| {
            requested.notify_one();
            has_body.store(!request.body().is_end_stream(), Ordering::Relaxed);
            prepare(&mut request);
            self.router.clone().oneshot(request.map(Body::new))
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.idle_timeout)
            .max_buf_size(MAX_HEAD_BYTES)
            .max_headers(MAX_HEADERS)
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        let mut serving = Pin::new(&mut connection);
        let served = tokio::select! {
            biased;
            () = self.stop.cancelled() => {
                serving.as_mut().graceful_shutdown();
                serving.await
            }
            served = &mut serving => served,
            Err(late) = timeout(self.head_timeout, requested.notified()) => return Err(late.into()),
        };
        served.map_err(io::Error::other)?;
        let unread = connection.into_parts().filter(|_| has_body.load(Ordering::Relaxed));
        let Some(mut stream) = unread.map(|parts| parts.io.into_inner()) else { return Ok(()) };
        // Closing with unread data resets the connection, and a client that still sends would miss the answer (RFC 9112, section 9.6).
        let discard = async { tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop) };
        timeout(LINGER_TIMEOUT, self.stop.run_until_cancelled(discard)).await?.unwrap_or(Ok(()))
    }

    /// The transport of a client that speaks TURN. Not all of them say so by ALPN, so the first byte decides.
    async fn turn_transport(&self, stream: &mut Stream) -> io::Result<Option<StreamKind>> {
        match stream {
            Either::Left(Either::Left(tcp)) => {
                let mut first = [0];
                Ok((tcp.peek(&mut first).await? == 1 && first == [STUN_REQUEST]).then_some(StreamKind::Tcp))
            }
            // coturn's clients also offer HTTP, so the negotiated protocol does not identify them.
            Either::Right(tls) if tls.negotiated().alpn_protocol() != Some(ACME_PROTOCOL) => {
                let read = self.stop.run_until_cancelled(timeout(self.head_timeout, tls.fill_buf())).await;
                let start = read.ok_or(io::ErrorKind::Interrupted)???;
                Ok((start.first() == Some(&STUN_REQUEST)).then_some(StreamKind::Tls))
            }
            Either::Left(Either::Right(_)) | Either::Right(_) => Ok(None),
        }
    }

    /// Peeks at the first byte, and does the TLS handshake if the client begins one.
    async fn open(&self, stream: Wire, mut security: Security) -> io::Result<(Stream, Security)> {
        if let (Either::Left(tcp), Security::Unknown) = (&stream, security) {
            let mut first = [0];
            if tcp.peek(&mut first).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            security = if first == [TLS_HANDSHAKE] { Security::Handshake } else { Security::Plain };
        }
        if !matches!(security, Security::Handshake) {
            return Ok((Either::Left(stream), security));
        }
        let (stream, binding) = self.tls.accept(stream).await?;
        Ok((Either::Right(stream), Security::Terminated(binding)))
    }
}

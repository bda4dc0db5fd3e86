//! Accepts STUN and TURN connections and performs a TLS handshake if the client starts one.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_io::frame_queue::tune_socket;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_turn::{Cidr, ListenerId};
use parking_lot::Mutex;
use rustls::{AlertDescription, ServerConfig};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, trace, warn};

use super::connection::{self, ConnectionInfo};
use super::limiter::{StreamLimiter, StreamLimits, StreamPermit};
use super::{ListenerContext, TLS_HANDSHAKE};
use crate::adopted::Adopted;
use crate::handshake_queue::HandshakeQueue;
use crate::listener::next_connection;
use crate::proxy_protocol;
use crate::sockets::StreamKind;
use crate::udp::Inboxes;

/// The longest time from accept to the end of the TLS handshake, or to the first byte of a client without TLS.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// After this time without data TCP checks whether the client is still there. So a client that has disappeared, or whose NAT has
/// forgotten the connection, is noticed after some minutes and not only when its allocation expires.
const KEEPALIVE_TIME: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
const KEEPALIVE_RETRIES: u32 = 4;
/// The shortest time between two log lines about clients that refuse the certificate.
const CERTIFICATE_LOG_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The state that the connections of all listeners share.
pub(super) struct Shared {
    inboxes: Inboxes,
    tls: TlsAcceptor,
    trusted_proxies: Vec<Cidr>,
    limiter: Arc<StreamLimiter>,
    handshakes: HandshakeQueue,
    tasks: TaskTracker,
    stop: CancellationToken,
    certificate_log: Mutex<TokenBucket>,
}

/// The ids of a port's listeners.
#[derive(Clone, Copy)]
pub(super) struct Port {
    /// The transport that the port is for.
    pub(super) kind: StreamKind,
    /// The listener of that transport.
    pub(super) listener: ListenerId,
    /// The listener of the other transport, unless that is switched off.
    pub(super) other: Option<ListenerId>,
}

/// The accept loop of one port.
pub(super) struct Acceptor {
    pub(super) socket: TcpListener,
    pub(super) port: Port,
    pub(super) shared: Arc<Shared>,
}

impl Port {
    fn listener(&self, kind: StreamKind) -> Option<ListenerId> {
        if kind == self.kind { Some(self.listener) } else { self.other }
    }
}

impl Shared {
    pub(super) fn new(
        context: ListenerContext,
        tls: Arc<ServerConfig>,
        trusted_proxies: Vec<Cidr>,
        limits: StreamLimits,
    ) -> Self {
        let ListenerContext { inboxes, tasks, stop } = context;
        Self {
            inboxes,
            tls: TlsAcceptor::from(tls),
            trusted_proxies,
            limiter: StreamLimiter::new(limits),
            handshakes: HandshakeQueue::default(),
            tasks,
            stop,
            certificate_log: Mutex::new(TokenBucket::new(1, CERTIFICATE_LOG_INTERVAL)),
        }
    }
}

impl Acceptor {
    /// Accepts until told to stop.
    pub(super) async fn run(self) {
        loop {
            let (stream, source) = tokio::select! {
                () = self.shared.stop.cancelled() => return,
                accepted = next_connection(&self.socket) => accepted,
            };
            if self.shared.is_trusted_proxy(source) {
                let shared = Arc::clone(&self.shared);
                self.shared.tasks.spawn(shared.admit_behind_proxy(stream, source, self.port));
            } else {
                self.shared.admit(stream, source, self.port);
            }
        }
    }
}

impl Shared {
    fn is_trusted_proxy(&self, source: SocketAddr) -> bool {
        let ip = source.ip().to_canonical();
        self.trusted_proxies.iter().any(|network| network.contains(ip))
    }

    /// Admits the client whose connection a trusted proxy passes on.
    async fn admit_behind_proxy(self: Arc<Self>, mut stream: TcpStream, proxy: SocketAddr, port: Port) {
        match timeout(HANDSHAKE_TIMEOUT, proxy_protocol::read_client_addr(&mut stream, proxy, true)).await {
            Ok(Ok(client)) => self.admit(stream, client, port),
            Ok(Err(error)) => debug!(%proxy, %error, "failed to read PROXY protocol header"),
            Err(_) => trace!(%proxy, "timed out waiting for PROXY protocol header"),
        }
    }

    fn admit(self: &Arc<Self>, stream: TcpStream, source: SocketAddr, port: Port) {
        let Some(permit) = self.permit(port.listener, source) else { return };
        let shared = Arc::clone(self);
        self.tasks.spawn(async move {
            if let Err(error) = shared.open(stream, source, port).await {
                trace!(%source, %error, "connection failed before the first frame");
                shared.log_refused_certificate(source, &error);
            }
            // The permit is held until here, because until here the shard can get messages about this connection.
            drop(permit);
        });
    }

    /// Serves the connections that the HTTP listener hands over, until told to stop.
    pub(super) async fn adopt_all(self: Arc<Self>, port: Port, mut queue: mpsc::Receiver<Adopted>) {
        // The machine tells the clients of a listener apart by address and port.
        let mut substitute_ports = (1024..=u16::MAX).cycle();
        while let Some(Adopted { stream, mut source, kind, admitted }) = queue.recv().await {
            source.set_ip(source.ip().to_canonical());
            if source.port() == 0 {
                source.set_port(substitute_ports.next().unwrap_or_default());
            }

            let listener = port.listener(kind).unwrap_or(port.listener);
            let Some(permit) = self.permit(port.listener, source) else {
                let reason = "too many relay connections, either in total or from this address";
                let _ = admitted.send(Err(io::Error::other(reason)));
                continue;
            };
            let _ = admitted.send(Ok(()));

            let shared = Arc::clone(&self);
            self.tasks.spawn(async move {
                shared.serve(stream, ConnectionInfo { listener, source, kind }).await;
                drop(permit);
            });
        }
        self.stop.cancelled().await;
    }

    fn permit(&self, listener: ListenerId, source: SocketAddr) -> Option<StreamPermit> {
        let permit = self.limiter.acquire(listener, source);
        permit.inspect_err(|refused| debug!(%source, reason = %refused, "connection rejected")).ok()
    }

    /// Serves a connection, after a TLS handshake if the client begins one.
    async fn open(&self, stream: TcpStream, source: SocketAddr, port: Port) -> io::Result<()> {
        set_options(&stream)?;
        let opening = async {
            let mut first = [0];
            if stream.peek(&mut first).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let kind = if first == [TLS_HANDSHAKE] { StreamKind::Tls } else { StreamKind::Tcp };
            let listener = port.listener(kind).ok_or(io::ErrorKind::Unsupported)?;
            let stream = match kind {
                StreamKind::Tcp => Either::Left(stream),
                StreamKind::Tls => {
                    let handshake = async { self.tls.accept(stream).await.map(Box::new) };
                    Either::Right(self.handshakes.run(handshake).await?)
                }
            };
            io::Result::Ok((stream, ConnectionInfo { listener, source, kind }))
        };
        let (stream, info) = tokio::select! {
            () = self.stop.cancelled() => return Ok(()),
            opened = timeout(HANDSHAKE_TIMEOUT, opening) => opened.map_err(io::Error::from)??,
        };
        self.serve(stream, info).await;
        Ok(())
    }

    /// Tells the operator that clients refuse the certificate. A browser tells its user only that there is no relayed candidate.
    fn log_refused_certificate(&self, source: SocketAddr, error: &io::Error) {
        let Some(alert) = certificate_alert(error) else { return };
        let mut log = self.certificate_log.lock();
        if let Some(left_out) = log.pass(Instant::now()) {
            let times = left_out + 1;
            warn!(
                %source,
                ?alert,
                times,
                "client rejected the TLS certificate for TURN; browsers require a publicly trusted \
                 certificate that matches the host in the `turns:` URL (see --acme), and native WebRTC \
                 apps may only trust some authorities (see --acme-directory)"
            );
        }
    }

    async fn serve<S>(&self, stream: S, info: ConnectionInfo)
    where
        S: tokio::io::AsyncRead + tokio::io::AsyncWrite,
    {
        // An inbox is missing only while the server shuts down.
        let Some(inbox) = self.inboxes.of(info.source) else { return };
        let end = connection::serve(stream, info, inbox, &self.tasks, &self.stop).await;
        trace!(source = %info.source, reason = %end, "connection closed");
    }
}

/// The alert by which a client refuses a certificate (RFC 8446, section 6.2).
fn certificate_alert(error: &io::Error) -> Option<AlertDescription> {
    use AlertDescription::{
        BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA, UnsupportedCertificate,
    };
    let rustls::Error::AlertReceived(alert) = error.get_ref()?.downcast_ref()? else { return None };
    let is_about_certificate = matches!(
        alert,
        BadCertificate | CertificateExpired | CertificateUnknown | UnknownCA | UnsupportedCertificate
    );
    is_about_certificate.then_some(*alert)
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    // Small packets are sent at once.
    stream.set_nodelay(true)?;
    tune_socket(&SockRef::from(stream));
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_TIME).with_interval(KEEPALIVE_INTERVAL);
    // Windows sends ten probes, and its early versions refuse another number.
    let keepalive = if cfg!(windows) { keepalive } else { keepalive.with_retries(KEEPALIVE_RETRIES) };
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

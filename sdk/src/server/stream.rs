//! Opens TCP connections to a server, with or without TLS.
//!
//! The server accepts TLS and plain HTTP on the same port. If the node knows the server's
//! certificate fingerprint, it always uses TLS, even for an `http://` URL. By default, plain HTTP
//! is limited to servers on the local machine. The user can explicitly allow it for remote servers.
//!
//! An attempt times out after 10 seconds, and errors include a suggested fix. Retrying is left to
//! the caller.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
pub(crate) use meetpoint_io::ByteStream;
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::secret::channel::ChannelBinding;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::secret_trust::{self, Unproven};
use super::tls::{self, Pins, Unverified};
use super::url::ServerUrl;
use crate::network::egress::Egress;
use crate::network::interfaces;

mod error;
mod host_proof;
mod options;
mod seed;
mod tcp;

pub(crate) use error::CONTROL_PATH;
pub use error::{OpenError, OpenStage};
pub(crate) use options::{ClosesConnections, OPEN_TIMEOUT, OpenOptions};
use tcp::Connected;

impl OpenOptions {
    /// The options of a program that is no node.
    pub(super) fn new(egress: Arc<Egress>, server: &ServerUrl, pins: Pins, insecure_http: bool) -> Self {
        Self { server: server.clone(), tls_name: None, pins, insecure_http, secrets: Arc::default(), egress }
    }

    /// Returns the name that the server's certificate must be valid for.
    fn name(&self) -> &str {
        self.tls_name.as_deref().unwrap_or(&self.server.host)
    }
}

/// A byte stream to a server, before anything is said on it.
pub(crate) struct Link {
    pub(crate) stream: Box<dyn ByteStream>,
    /// The node's address towards the server.
    pub(crate) local: SocketAddr,
    /// The server's address.
    pub(crate) remote: SocketAddr,
    /// Whether TLS protects it.
    pub(crate) secure: bool,
    /// The channel binding, if the stream uses TLS 1.3.
    pub(crate) binding: Option<ChannelBinding>,
    /// The server still has to prove the cluster secret, before anything is said on the stream.
    pub(crate) unproven: Option<Unproven>,
}

/// Opens a connection to a rendezvous server, for example to call its REST API.
///
/// The connection follows the same security rules as a node's control channel:
///
/// * TLS is used if the URL scheme is `https`, or if `pin` is set.
/// * `pin` is the fingerprint of the server's public key. The server is trusted if its key matches
///   `pin`. A host with another key needs a certificate that the system trusts, and must relay a
///   proof from the pinned server that it is not a seed.
/// * Without TLS, the server must be on the local machine, unless `insecure_http` is `true`.
///
/// # Errors
///
/// Returns an [`OpenError`] if the server cannot be reached or authenticated, or if the connection
/// would use plain HTTP where that is not allowed.
///
/// # Examples
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let server: meetpoint::ServerUrl = "https://rendezvous.example:8080".parse()?;
/// let stream = meetpoint::open_stream(&server, None, false).await?;
/// # Ok(())
/// # }
/// ```
pub async fn open_stream(
    server: &ServerUrl,
    pin: Option<Fingerprint>,
    insecure_http: bool,
) -> Result<ServerStream, OpenError> {
    open_pinned_stream(server, &Pins::of_server(pin.as_slice(), None), insecure_http).await
}

/// Like [`open_stream`], but accepts a server in the same way as a node that has these pins.
///
/// # Errors
///
/// Fails in the same cases as [`open_stream`].
#[doc(hidden)]
pub async fn open_pinned_stream(
    server: &ServerUrl,
    pins: &Pins,
    insecure_http: bool,
) -> Result<ServerStream, OpenError> {
    open_through(Arc::default(), server, pins.clone(), insecure_http).await
}

/// Like [`open_stream`], but never sends anything outside the private network.
///
/// This is for applications whose node requires a PRIVATE cluster. Plain HTTP is allowed.
///
/// # Errors
///
/// Returns [`OpenError::Sealed`] if reaching the server would require traffic to a public address,
/// and otherwise fails in the same cases as [`open_stream`].
#[doc(hidden)]
pub async fn open_private_stream(server: &ServerUrl) -> Result<ServerStream, OpenError> {
    open_through(Arc::new(Egress::new(true)), server, Pins::default(), true).await
}

async fn open_through(
    egress: Arc<Egress>,
    server: &ServerUrl,
    pins: Pins,
    insecure_http: bool,
) -> Result<ServerStream, OpenError> {
    let options = OpenOptions::new(egress, server, pins, insecure_http);
    let mut opened = stream(&options).await;
    if matches!(opened, Err(OpenError::TimedOut { stage: OpenStage::Resolve, .. })) {
        // The look-up goes on, and its answer serves the second attempt.
        opened = stream(&options).await;
    }
    Ok(opened?.0)
}

/// Opens a byte stream with a node's own gate and settings. Also returns whether TLS protects the stream. A server that
/// the node trusts by the cluster secret has proven it on the control channel.
///
/// # Errors
/// See [`OpenError`].
pub(crate) async fn stream(options: &OpenOptions) -> Result<(ServerStream, bool), OpenError> {
    let link = connect_offering(options, tls::REQUEST_ALPN, Instant::now() + OPEN_TIMEOUT).await?;
    match link.unproven {
        Some(_) => Err(OpenError::SecretUnproven { server: options.server.clone() }),
        None => Ok((ServerStream(link.stream), link.secure)),
    }
}

/// A TCP or TLS connection to a server, returned by [`open_stream`].
///
/// It implements [`AsyncRead`] and [`AsyncWrite`].
pub struct ServerStream(Box<dyn ByteStream>);

impl std::fmt::Debug for ServerStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ServerStream")
    }
}

impl AsyncRead for ServerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for ServerStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Opens the connection for a control channel before the deadline.
pub(crate) fn connect_with_deadline(
    options: &OpenOptions,
    deadline: Instant,
) -> BoxFuture<'_, Result<Link, OpenError>> {
    connect_offering(options, tls::CONTROL_ALPN, deadline)
}

fn connect_offering<'a>(
    options: &'a OpenOptions,
    protocols: &'static [&'static [u8]],
    deadline: Instant,
) -> BoxFuture<'a, Result<Link, OpenError>> {
    Box::pin(async move {
        let mut is_tolerated = false;
        loop {
            let (link, key) = open_link(options, protocols, deadline).await?;
            let key = match key {
                Some(key) if !is_tolerated && !host_proof::is_accepted(options, key) => key,
                _ => return Ok(link),
            };

            let late =
                |_elapsed| OpenError::TimedOut { server: options.server.clone(), stage: OpenStage::Tls };
            let check = Box::pin(host_proof::check(options, link.stream, key));
            is_tolerated = timeout_at(deadline, check).await.map_err(late)??;
        }
    })
}

/// Opens one connection. If it uses TLS, also returns the fingerprint of the host's key.
async fn open_link(
    options: &OpenOptions,
    protocols: &'static [&'static [u8]],
    deadline: Instant,
) -> Result<(Link, Option<Fingerprint>), OpenError> {
    let server = &options.server;
    let secure = server.tls || !options.pins.is_empty();
    let stays_local = !secure && !options.insecure_http;
    let Connected { tcp, local, remote } =
        tcp::connect(&options.egress, server, secure, stays_local, deadline).await?;
    if !secure {
        return Ok((Link { stream: tcp, local, remote, secure, binding: None, unproven: None }, None));
    }

    let late = |_elapsed| OpenError::TimedOut { server: server.clone(), stage: OpenStage::Tls };
    let (stream, unproven) =
        match timeout_at(deadline, secured(options, tcp, protocols)).await.map_err(late)? {
            Ok(opened) => opened,
            Err(error) => return Err(seed::diagnose(options, error, deadline).await),
        };

    let session = stream.get_ref().1;
    let binding = secret_trust::channel_binding(session);
    let certificate = session.peer_certificates().and_then(<[_]>::first);
    let key = certificate.ok_or(rustls::Error::NoCertificatesPresented).and_then(tls::fingerprint);
    let key = key.map_err(|source| OpenError::Untrusted { server: server.clone(), source })?;

    Ok((Link { stream: Box::new(stream), local, remote, secure, binding, unproven }, Some(key)))
}

/// One address elsewhere is enough to refuse: which of them answers first is chance.
pub(crate) fn refuse_remote(addresses: &[SocketAddr]) -> Result<(), OpenError> {
    match addresses.iter().find(|addr| !interfaces::is_own(addr.ip())) {
        Some(&remote) => Err(OpenError::PlainRefused { remote }),
        None => Ok(()),
    }
}

/// Connects to a TURN port, with or without TLS. The relayed data is encrypted already, and TURN
/// does not reveal its password, so a trusted certificate needs no host proof here.
///
/// # Errors
/// [`OpenError`]; nothing stays open.
pub(crate) async fn connect_beside(
    options: &OpenOptions,
    to: &ServerUrl,
    protocols: &[&[u8]],
) -> Result<Box<dyn ByteStream>, OpenError> {
    let Connected { tcp, .. } =
        tcp::connect(&options.egress, to, true, false, Instant::now() + OPEN_TIMEOUT).await?;
    if !to.tls {
        return Ok(tcp);
    }
    // The control channel's server has proven the secret, if that is what the node trusts it by.
    let pins = if options.pins.is_empty() { options.secrets.proven() } else { options.pins.clone() };
    Ok(Box::new(secured_as(options, tcp, (protocols, pins, None)).await?))
}

/// TLS for the control channel, and whether the server still has to prove the cluster secret on it.
async fn secured(
    options: &OpenOptions,
    tcp: Box<dyn ByteStream>,
    protocols: &'static [&'static [u8]],
) -> Result<(TlsStream<Box<dyn ByteStream>>, Option<Unproven>), OpenError> {
    let unverified: Option<Arc<Unverified>> = (!options.secrets.keys().is_empty()).then(Arc::default);
    let how = (protocols, options.pins.clone(), unverified.clone());
    let stream = secured_as(options, tcp, how).await?;
    let unverified = unverified.as_deref().and_then(Unverified::get).copied();
    let Some(fingerprint) = unverified.filter(|found| !options.secrets.has_proven(*found)) else {
        return Ok((stream, None));
    };
    match secret_trust::channel_binding(stream.get_ref().1) {
        Some(binding) => Ok((stream, Some(Unproven { binding, fingerprint }))),
        None => Err(OpenError::SecretUnproven { server: options.server.clone() }),
    }
}

async fn secured_as(
    options: &OpenOptions,
    tcp: Box<dyn ByteStream>,
    (protocols, pins, unverified): (&[&[u8]], Pins, Option<Arc<Unverified>>),
) -> Result<TlsStream<Box<dyn ByteStream>>, OpenError> {
    let server = &options.server;
    let failed = |source: io::Error| OpenError::Tls { server: server.clone(), source };
    let config = tls::client_config(pins, options.egress.roots.clone(), protocols, unverified)
        .map_err(|error| failed(io::Error::other(error)))?;
    let name =
        ServerName::try_from(options.name().to_owned()).map_err(|error| failed(io::Error::other(error)))?;
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await.map_err(|error| tls_error(server, error))
}

fn tls_error(server: &ServerUrl, error: io::Error) -> OpenError {
    let server = server.clone();
    let Some(cause) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) else {
        return OpenError::Tls { server, source: error };
    };
    if let Some(mismatch) = tls::pin_mismatch(cause) {
        return OpenError::PinMismatch { expected: mismatch.expected.clone(), found: mismatch.found };
    }
    match cause {
        rustls::Error::InvalidCertificate(_) => OpenError::Untrusted { server, source: cause.clone() },
        _ => OpenError::Tls { server, source: error },
    }
}

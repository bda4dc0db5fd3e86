//! The dialer that servers, nodes and CLI commands use for outbound TCP connections.
//!
//! A [`Dial`] resolves the host, translates its addresses if the machine is behind NAT64, and races
//! connection attempts to those addresses. If a proxy is configured, it tunnels through the proxy.
//! All network access goes through a [`Gate`], which lets the SDK apply its egress filter to every
//! step.

mod gate;
mod race;
#[cfg(test)]
mod tests;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use crate::nat64::{self, Nat64, Prefix};
use crate::proxy::Proxy;
use crate::{ByteStream, route};
pub use gate::{Gate, GateFuture};
pub use race::{first, interleave};

/// The default timeout for the look-up and the TCP handshake together.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many addresses of one host are tried.
const MAX_ADDRESSES: usize = 8;
/// How long a proxy is tried before a direct connection is tried concurrently.
const PROXY_HEAD_START: Duration = Duration::from_secs(2);
/// How long the direct attempt may take after the proxy has failed.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of the look-up that reveals a NAT64 prefix.
const NAT64_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a connection could not be opened. The caller adds the host, unless that is confidential.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The host name has no usable address.
    #[error("failed to resolve host name: {0}; check the name and this machine's DNS settings")]
    Resolve(io::Error),
    /// The look-up did not finish in time.
    #[error("DNS lookup timed out after {0:.0?}; check this machine's DNS settings")]
    ResolveTimeout(Duration),
    /// Connecting to this port failed at every address.
    #[error("failed to connect to port {0}: {1}")]
    Connect(u16, io::Error),
    /// No TCP handshake with this port finished in time.
    #[error(
        "connection to port {0} timed out after {1:.0?}; check the address and any firewalls, and set \
         HTTPS_PROXY if this network requires a proxy"
    )]
    ConnectTimeout(u16, Duration),
    /// The host has only IPv4, this machine has only IPv6, and no NAT64 translates between them.
    #[error(
        "this machine has no IPv4 connectivity and could not reach the host through NAT64; give the host an \
         IPv6 address"
    )]
    NoIpv4,
    /// The proxy did not open a tunnel. The error names the proxy.
    #[error("{0}")]
    Proxy(io::Error),
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Resolve(ref cause) | DialError::Connect(_, ref cause) => {
                Self::new(cause.kind(), error)
            }
            DialError::ResolveTimeout(_) | DialError::ConnectTimeout(..) => {
                Self::new(io::ErrorKind::TimedOut, error)
            }
            DialError::NoIpv4 => Self::new(io::ErrorKind::NetworkUnreachable, error),
            DialError::Proxy(error) => error,
        }
    }
}

/// An open connection, possibly tunnelled through a proxy.
pub struct Connection {
    /// The bytes to and from the host.
    pub stream: Box<dyn ByteStream>,
    /// The local address of the socket.
    pub local: SocketAddr,
    /// The host's address on the wire, or `None` if a proxy has connected to it.
    pub remote: Option<SocketAddr>,
}

/// An open connection for HTTP requests.
pub struct HttpConnection {
    /// The bytes to and from the host, or to and from `forwarder`.
    pub stream: Box<dyn ByteStream>,
    /// The proxy that forwards each request. Pass it to
    /// [`Request::via`](crate::http::Request::via).
    pub forwarder: Option<Proxy>,
}

/// An outbound connection that has not been opened yet.
#[derive(Clone, Copy)]
#[must_use]
pub struct Dial<'a> {
    gate: &'a dyn Gate,
    host: &'a str,
    port: u16,
    addresses: Option<&'a [SocketAddr]>,
    timeout: Duration,
    always_discovers_nat64: bool,
}

impl<'a> Dial<'a> {
    /// Prepares a connection of a server or a command. `host` is a name or an IP address.
    pub fn new(host: &'a str, port: u16) -> Self {
        Self::through(&gate::System, host, port)
    }

    /// Prepares a connection that reaches the network only through `gate`.
    pub fn through(gate: &'a dyn Gate, host: &'a str, port: u16) -> Self {
        let host = host.trim_matches(['[', ']']);
        Self { gate, host, port, addresses: None, timeout: DEFAULT_TIMEOUT, always_discovers_nat64: false }
    }

    /// Uses these addresses instead of resolving the host. A proxy still receives the host's name.
    pub fn addresses(self, addresses: &'a [SocketAddr]) -> Self {
        Self { addresses: Some(addresses), ..self }
    }

    /// Sets the timeout of a direct connection. A proxy's tunnel has its own timeout.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Discovers the NAT64 prefix even if this connection does not need it.
    pub fn discovering_nat64(self) -> Self {
        Self { always_discovers_nat64: true, ..self }
    }

    /// Connects through the proxy for this host, or directly if there is none. `is_tls` selects
    /// the proxy variable.
    ///
    /// Unless the gate requires the proxy, a direct connection is also tried when the proxy fails
    /// or is slow: a laptop keeps its variables when it leaves the office, and few `NO_PROXY` lists
    /// are complete.
    ///
    /// # Errors
    /// See [`DialError`]. If both attempts fail, the proxy's error is returned.
    pub async fn connect(self, is_tls: bool) -> Result<Connection, DialError> {
        let direct = async {
            let tcp = self.direct().await?;
            let failed = |error| DialError::Connect(self.port, error);
            let local = tcp.local_addr().map_err(failed)?;
            let remote = tcp.peer_addr().map_err(failed)?;
            Ok(Connection { stream: Box::new(tcp), local, remote: Some(remote) })
        };
        let Some(proxy) = self.gate.proxy_for(self.host, is_tls).transpose() else {
            return direct.await;
        };

        let mut proxied = pin!(async { self.tunnel(&proxy?).await }.boxed());
        if self.gate.requires_proxy() {
            return proxied.await.map_err(DialError::Proxy);
        }

        let outcome = match timeout(PROXY_HEAD_START, &mut proxied).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => timeout(FALLBACK_TIMEOUT, direct).await.ok().and_then(Result::ok).ok_or(error),
            Err(_) => tokio::select! {
                outcome = proxied => outcome,
                Ok(connection) = direct => Ok(connection),
            },
        };
        outcome.map_err(DialError::Proxy)
    }

    /// Like [`connect`](Self::connect), for HTTP requests that do not upgrade the connection.
    ///
    /// Many proxies allow tunnels only to port 443, but forward plain HTTP requests. Forwarding is
    /// the last resort, because the proxy's errors then look like the host's responses, and a
    /// direct connection could not be tried without the risk of sending a request twice.
    ///
    /// # Errors
    /// See [`DialError`].
    pub async fn connect_http(self, is_tls: bool) -> Result<HttpConnection, DialError> {
        let rejection = match self.connect(is_tls).await {
            Ok(connection) => return Ok(HttpConnection { stream: connection.stream, forwarder: None }),
            Err(DialError::Proxy(error)) if !is_tls && error.kind() == io::ErrorKind::Unsupported => error,
            Err(error) => return Err(error),
        };
        let Ok(Some(proxy)) = self.gate.proxy_for(self.host, is_tls) else {
            return Err(DialError::Proxy(rejection));
        };

        let connecting = async { Ok(Dial::through(self.gate, &proxy.host, proxy.port).direct().await?) };
        let stream = proxy.with_timeout(proxy.open(connecting)).await.map_err(DialError::Proxy)?;
        Ok(HttpConnection { stream, forwarder: Some(proxy) })
    }

    /// Connects without a proxy.
    ///
    /// # Errors
    /// See [`DialError`].
    pub fn direct(self) -> impl Future<Output = Result<TcpStream, DialError>> + Send + Sync + 'a {
        Box::pin(async move {
            let deadline = Instant::now() + self.timeout;
            let resolved = timeout_at(deadline, self.resolve()).await;
            let addresses = resolved.map_err(|_| DialError::ResolveTimeout(self.timeout))??;

            let lacks_route = |to: &SocketAddr| to.is_ipv4() && route::source_towards(*to).is_none();
            let needs_nat64 = addresses.iter().all(lacks_route);
            let nat64 = self.gate.nat64();
            let source = match nat64 {
                Some(nat64) if needs_nat64 || self.always_discovers_nat64 => self.discover(nat64).await,
                _ => None,
            };

            // The network may have NAT64 although this machine's name server has no DNS64.
            let is_guess = needs_nat64 && source.is_some() && !nat64.is_some_and(Nat64::is_active);
            let open = |to| match nat64 {
                Some(_) if is_guess => self.gate.open(Prefix::WELL_KNOWN.translate(to)),
                Some(nat64) if lacks_route(&to) => self.gate.open(nat64.outgoing(to)),
                _ => self.gate.open(to),
            };
            let failed = |error| DialError::Connect(self.port, error);
            let tcp = match timeout_at(deadline, first(&addresses, open)).await {
                Ok(Ok(tcp)) => tcp,
                _ if is_guess => return Err(DialError::NoIpv4),
                Ok(Err(error)) => return Err(failed(error)),
                Err(_) => return Err(DialError::ConnectTimeout(self.port, self.timeout)),
            };

            if let (Some(nat64), Some(source)) = (nat64, source) {
                nat64.note_connection(
                    Instant::now().into_std(),
                    source,
                    tcp.peer_addr().map_err(failed)?.ip(),
                );
            }
            // Our messages are small and awaited, so they must not be delayed to be merged.
            tcp.set_nodelay(true).map_err(failed)?;
            Ok(tcp)
        })
    }

    async fn resolve(self) -> Result<Vec<SocketAddr>, DialError> {
        let found = match self.addresses {
            Some(given) => given.to_vec(),
            None => self.gate.addresses(self.host, self.port).await.map_err(DialError::Resolve)?,
        };
        let mut addresses = interleave(found);
        addresses.truncate(MAX_ADDRESSES);
        Ok(addresses)
    }

    /// Looks the NAT64 prefix up if that is due. Returns the machine's address if it has only IPv6.
    async fn discover(self, nat64: &Nat64) -> Option<IpAddr> {
        let source = route::ipv6_only_source();
        if nat64.review(Instant::now().into_std(), source) {
            let found = timeout(NAT64_DISCOVERY_TIMEOUT, self.gate.addresses(nat64::DISCOVERY_NAME, 0)).await;
            let prefix = found.into_iter().flatten().flatten().find_map(|addr| Prefix::discovered(addr.ip()));
            nat64.learn(Instant::now().into_std(), source?, prefix);
        }
        source
    }

    async fn tunnel(self, proxy: &Proxy) -> io::Result<Connection> {
        let mut local = SocketAddr::from(([0; 4], 0));
        let connecting = async {
            let tcp = Dial::through(self.gate, &proxy.host, proxy.port).direct().await?;
            local = tcp.local_addr()?;
            Ok(tcp)
        };
        let stream = proxy.tunnel(connecting, self.host, self.port).await?;
        Ok(Connection { stream, local, remote: None })
    }
}

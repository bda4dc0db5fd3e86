//! The listeners for visitors. One of several servers keeps them open whether or not it leads.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::sync::{Arc, Once};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{self, FuturesUnordered};
use meetpoint_ingress::{Ends, Entrypoint, Front, tune_visitor_socket};
use meetpoint_relay::{has_ipv6, next_connection};
use rustls::ContentType;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tracing::warn;

use crate::addons::publish::config::{PublicProxy, PublicSettings};
use crate::config::{ConfigError, ServeConfig};
use crate::net::listen::bind_http;
use crate::net::trusted_proxies::TrustedProxies;

/// Timeout for the PROXY header of a trusted proxy.
const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The connections of trusted proxies whose header has not arrived yet.
const MAX_PENDING_HEADERS: usize = 4_096;

/// The listeners for visitors; none if nothing can be published. Clones share the sockets.
#[derive(Clone, Default)]
pub(crate) struct PublicSockets {
    listeners: Arc<Vec<(Entrypoint, TcpListener)>>,
    proxy: Option<PublicProxy>,
}

impl PublicSockets {
    pub(crate) fn bind(settings: Option<&PublicSettings>) -> Result<Self, ConfigError> {
        let Some(settings) = settings else { return Ok(Self::default()) };
        let bind = |(flag, entrypoint, mut addr): (_, _, SocketAddr)| {
            if addr.ip().is_unspecified() && !has_ipv6() {
                addr.set_ip(Ipv4Addr::UNSPECIFIED.into());
            }
            let socket = bind_http(addr).and_then(TcpListener::from_std);
            socket.map(|socket| (entrypoint, socket)).map_err(|source| ConfigError::Bind {
                flag,
                addr,
                source,
            })
        };
        let listeners = Self::addrs(settings).map(bind).collect::<Result<_, _>>()?;
        Ok(Self { listeners: Arc::new(listeners), proxy: settings.proxy })
    }

    /// Returns the flag, the purpose and the address of each listener.
    pub(crate) fn addrs(
        settings: &PublicSettings,
    ) -> impl Iterator<Item = (&'static str, Entrypoint, SocketAddr)> {
        let https = settings.https.map(|addr| ("--public-https", Entrypoint::Https, addr));
        let http = settings.http.map(|addr| ("--public-http", Entrypoint::Http, addr));
        let ports =
            settings.ports.iter().flat_map(|range| range.first..=range.last).filter_map(NonZeroU16::new);
        let ports =
            ports.map(|port| ("--public-ports", Entrypoint::Port(port), (settings.ip(), port.get()).into()));
        https.into_iter().chain(http).chain(ports)
    }

    /// Whether a proxy ends TLS, and so has the certificates.
    pub(crate) fn proxy_ends_tls(&self) -> bool {
        self.proxy == Some(PublicProxy::Http)
    }

    /// How visitors reach these listeners.
    pub(crate) fn front(&self, config: &ServeConfig) -> Front {
        Front {
            https_port: self.addr(Entrypoint::Https).filter(|_| self.proxy.is_none()).map(|addr| addr.port()),
            proxies: Some(Box::new(TrustedProxies::new(config.access_limits.trusted_proxies.clone()))),
            ends_tls: self.proxy_ends_tls(),
        }
    }

    /// The bound address of a listener.
    pub(crate) fn addr(&self, entrypoint: Entrypoint) -> Option<SocketAddr> {
        self.listeners.iter().find(|(own, _)| *own == entrypoint)?.1.local_addr().ok()
    }

    /// Gives each visitor to `admit`, until it is dropped. At the ports for HTTPS and HTTP, a trusted proxy may name the visitor by the
    /// PROXY protocol, unless `--public-proxy` says that it sends no such header.
    pub(crate) async fn accept(
        &self,
        proxies: &TrustedProxies,
        admit: impl Fn(Entrypoint, TcpStream, Ends),
    ) -> Infallible {
        let mut arrivals = stream::select_all(
            self.listeners.iter().map(|listener| Box::pin(stream::unfold(listener, next_arrival))),
        );
        let reads_headers = matches!(self.proxy, None | Some(PublicProxy::ProxyProtocol));
        let mut headers = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some((entrypoint, tcp, ends)) = arrivals.next(), if headers.len() < MAX_PENDING_HEADERS => {
                    tune_visitor_socket(&tcp);
                    if !reads_headers || matches!(entrypoint, Entrypoint::Port(_)) || !proxies.has(ends.visitor.ip()) {
                        admit(entrypoint, tcp, ends);
                    } else {
                        let is_required = self.proxy.is_some() && entrypoint == Entrypoint::Https;
                        headers.push(read_header(proxies, (entrypoint, tcp, ends), is_required));
                    }
                }
                Some(read) = headers.next() => {
                    if let Ok((entrypoint, tcp, ends)) = read {
                        admit(entrypoint, tcp, ends);
                    }
                }
                else => std::future::pending::<!>().await,
            }
        }
    }
}

type Arrival = (Entrypoint, TcpStream, Ends);

async fn next_arrival(listener: &(Entrypoint, TcpListener)) -> Option<(Arrival, &(Entrypoint, TcpListener))> {
    loop {
        let (tcp, visitor) = next_connection(&listener.1).await;
        if let Ok(ingress) = tcp.local_addr() {
            return Some(((listener.0, tcp, Ends::new(visitor, ingress)), listener));
        }
    }
}

async fn read_header(
    proxies: &TrustedProxies,
    (entrypoint, mut tcp, ends): Arrival,
    is_required: bool,
) -> io::Result<Arrival> {
    let read = async {
        if is_required {
            refuse_bare_tls(&tcp, ends.visitor).await?;
        }
        proxies.read_client_addr(&mut tcp, ends.visitor).await
    };
    let visitor = timeout(PROXY_HEADER_TIMEOUT, read).await??;
    Ok((entrypoint, tcp, Ends::new(visitor, ends.ingress)))
}

/// Fails if a proxy begins with TLS instead of its header. Its visitors could otherwise send headers of their own unnoticed.
async fn refuse_bare_tls(tcp: &TcpStream, proxy: SocketAddr) -> io::Result<()> {
    static WARNING: Once = Once::new();
    let mut first = [0];
    tcp.peek(&mut first).await?;
    if ContentType::from(first[0]) != ContentType::Handshake {
        return Ok(());
    }
    WARNING.call_once(
        || warn!(%proxy, "rejected connection without a PROXY header; enable the PROXY protocol on the proxy, or \
            change --public-proxy"),
    );
    Err(io::ErrorKind::InvalidData.into())
}

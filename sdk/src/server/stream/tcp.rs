//! The TCP connection to a server: direct, through NAT64, or through a proxy.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use meetpoint_agent::UNKNOWN_SERVER_IP;
use meetpoint_io::dial;
use meetpoint_io::proxy::{self, Proxy};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::{ByteStream, OpenError, OpenStage, refuse_remote};
use crate::network::egress::{Egress, ProxySetting, ResolveError};
use crate::network::interfaces;
use crate::network::nat64::Prefix;
use crate::server::url::ServerUrl;

/// Addresses of one name that are tried.
const MAX_ADDRESSES: usize = 8;
/// The limit on looking up a name that the proxy resolves anyway. Many networks with a proxy have no public DNS.
const OPTIONAL_LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// A connection, and the addresses that it would have without a proxy.
pub(super) struct Connected {
    pub(super) tcp: Box<dyn ByteStream>,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
}

/// Connects to a server. With `stays_local` the connection must not leave this machine.
pub(super) async fn connect(
    egress: &Arc<Egress>,
    server: &ServerUrl,
    is_tls: bool,
    stays_local: bool,
    deadline: Instant,
) -> Result<Connected, OpenError> {
    let direct = direct(egress, server, stays_local, deadline).boxed();
    let Some(proxy) = egress.proxy_for(&server.host, is_tls).transpose().filter(|_| !stays_local) else {
        return direct.await;
    };
    let proxied = async { proxied(egress, server, &proxy?).await }.boxed();
    let is_optional = egress.proxy == ProxySetting::Environment;
    let connected = if is_optional { proxy::or_direct(proxied, direct).await } else { proxied.await };
    connected.map_err(|source| OpenError::Proxy { server: server.clone(), source })
}

async fn direct(
    egress: &Arc<Egress>,
    server: &ServerUrl,
    stays_local: bool,
    deadline: Instant,
) -> Result<Connected, OpenError> {
    let late = |stage| move |_elapsed| OpenError::TimedOut { server: server.clone(), stage };
    let failed = |source| OpenError::Connect { server: server.clone(), source };
    let mut addresses =
        timeout_at(deadline, resolve(egress, server)).await.map_err(late(OpenStage::Resolve))??;
    if stays_local {
        refuse_remote(&addresses)?;
    }
    let without_prefix = if stays_local { None } else { egress.discover_nat64().await };
    let lacks_family = without_prefix.is_some()
        && addresses.iter().all(|to| to.is_ipv4() && interfaces::source_towards(*to).is_none());
    if lacks_family {
        // The network may have NAT64 although this machine's name server knows nothing of it.
        addresses = addresses.into_iter().map(|to| Prefix::WELL_KNOWN.embed(to)).collect();
    }
    let tcp = match timeout_at(deadline, egress.connect_first(&addresses)).await {
        Ok(Ok(tcp)) => tcp,
        _ if lacks_family => return Err(OpenError::NoIpv4 { server: server.clone() }),
        Ok(Err(source)) => return Err(failed(source)),
        Err(elapsed) => return Err(late(OpenStage::Connect)(elapsed)),
    };
    let connected = with_endpoints(tcp).map_err(failed)?;
    if let Some(source) =
        without_prefix.filter(|_| Prefix::WELL_KNOWN.extract(connected.remote.ip()).is_some())
    {
        egress.nat64.learn(std::time::Instant::now(), source, Some(Prefix::WELL_KNOWN));
    }
    Ok(connected)
}

async fn proxied(egress: &Arc<Egress>, server: &ServerUrl, proxy: &Proxy) -> io::Result<Connected> {
    let mut local = SocketAddr::from(([0; 4], 0));
    let connecting = async {
        let addresses = egress.resolve(&proxy.host, proxy.port).await.map_err(io::Error::other)?;
        let to_proxy = with_endpoints(egress.connect_first(&dial::interleave(addresses)).await?)?;
        local = to_proxy.local;
        Ok(to_proxy.tcp)
    };
    // The server's address is for UDP, which the node still tries.
    let looking_up = async { Ok(timeout(OPTIONAL_LOOKUP_TIMEOUT, resolve(egress, server)).await) };
    let (tcp, addresses) = tokio::try_join!(proxy.tunnel(connecting, &server.host, server.port), looking_up)?;
    let remote =
        addresses.into_iter().flatten().flatten().next().unwrap_or((UNKNOWN_SERVER_IP, server.port).into());
    if let Some(source) = interfaces::source_towards(remote) {
        local.set_ip(source);
    }
    Ok(Connected { tcp, local, remote })
}

async fn resolve(egress: &Egress, server: &ServerUrl) -> Result<Vec<SocketAddr>, OpenError> {
    let found = egress.resolve(&server.host, server.port).await.map_err(|error| match error {
        ResolveError::Blocked(source) => OpenError::Sealed { server: server.clone(), source },
        ResolveError::Failed(source) => OpenError::Resolve { host: server.host.clone(), source },
    })?;
    let mut addresses = dial::interleave(found);
    addresses.truncate(MAX_ADDRESSES);
    Ok(addresses)
}

fn with_endpoints(tcp: TcpStream) -> io::Result<Connected> {
    // Messages are small and awaited, so they are not held back to be merged.
    tcp.set_nodelay(true)?;
    // Without this option, a message behind bulk data is merely delayed.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let _ = socket2::SockRef::from(&tcp).set_tcp_notsent_lowat(128 * 1024);
    Ok(Connected { local: tcp.local_addr()?, remote: tcp.peer_addr()?, tcp: Box::new(tcp) })
}

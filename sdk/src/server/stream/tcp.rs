//! Opens the TCP connection to a server. This wraps the shared dialer in `meetpoint-io` with the
//! SDK's address restrictions and error types.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::UNKNOWN_SERVER_IP;
use meetpoint_io::dial::{Connection, DialError, Gate as _};
use tokio::time::{Instant, timeout, timeout_at};

use super::{ByteStream, OpenError, OpenStage, refuse_remote};
use crate::network::egress::{Blocked, Egress};
use crate::network::interfaces;
use crate::server::url::ServerUrl;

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
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        return connect_simulated(&*host, server, deadline).await;
    }

    let failed = |error| open_error(server, error);
    let remaining = || deadline.saturating_duration_since(Instant::now());
    let dial = egress.dial(&server.host, server.port);

    if stays_local {
        let resolved = timeout_at(deadline, egress.resolve(&server.host, server.port)).await;
        let resolved = resolved.map_err(|_| failed(DialError::ResolveTimeout(remaining())))?;
        let addresses = resolved.map_err(|error| failed(DialError::Resolve(error)))?;
        refuse_remote(&addresses)?;

        let tcp = dial.addresses(&addresses).timeout(remaining()).direct().await.map_err(failed)?;
        let broken = |source| OpenError::Connect { server: server.clone(), source };
        let local = tcp.local_addr().map_err(broken)?;
        let remote = tcp.peer_addr().map_err(broken)?;
        return Ok(Connected { tcp: Box::new(tcp), local, remote });
    }

    // Peers may need NAT64 even if the server does not.
    let connecting = dial.timeout(remaining()).discovering_nat64().connect(is_tls);
    let looking_up = async { Ok(address_behind_proxy(egress, server, is_tls).await) };
    let (Connection { stream, mut local, remote }, address) =
        tokio::try_join!(connecting, looking_up).map_err(failed)?;
    if let Some(remote) = remote {
        return Ok(Connected { tcp: stream, local, remote });
    }

    let remote = address.unwrap_or((UNKNOWN_SERVER_IP, server.port).into());
    if let Some(source) = interfaces::source_towards(remote) {
        local.set_ip(source);
    }
    Ok(Connected { tcp: stream, local, remote })
}

#[cfg(feature = "simulation")]
async fn connect_simulated(
    host: &dyn crate::simulation::Host,
    server: &ServerUrl,
    deadline: Instant,
) -> Result<Connected, OpenError> {
    let Ok(ip) = server.host.parse() else {
        return Err(open_error(server, DialError::Resolve(std::io::ErrorKind::NotFound.into())));
    };

    let remote = SocketAddr::new(ip, server.port);
    match timeout_at(deadline, host.connect(remote)).await {
        Ok(Ok((tcp, local))) => Ok(Connected { tcp, local, remote }),
        Ok(Err(source)) => Err(OpenError::Connect { server: server.clone(), source }),
        Err(_) => Err(OpenError::TimedOut { server: server.clone(), stage: OpenStage::Connect }),
    }
}

/// Resolves a server that is reached through a proxy, because the node still tries UDP to it.
async fn address_behind_proxy(egress: &Egress, server: &ServerUrl, is_tls: bool) -> Option<SocketAddr> {
    egress.proxy_for(&server.host, is_tls).ok()??;
    let found = timeout(OPTIONAL_LOOKUP_TIMEOUT, egress.resolve(&server.host, server.port)).await;
    found.ok()?.ok()?.first().copied()
}

fn open_error(server: &ServerUrl, error: DialError) -> OpenError {
    let server = server.clone();
    match error {
        DialError::Resolve(source) => match source.downcast::<Blocked>() {
            Ok(source) => OpenError::Sealed { server, source },
            Err(source) => OpenError::Resolve { host: server.host, source },
        },
        DialError::ResolveTimeout(_) => OpenError::TimedOut { server, stage: OpenStage::Resolve },
        DialError::Connect(_, source) => OpenError::Connect { server, source },
        DialError::ConnectTimeout(..) => OpenError::TimedOut { server, stage: OpenStage::Connect },
        DialError::NoIpv4 => OpenError::NoIpv4 { server },
        DialError::Proxy(source) => OpenError::Proxy { server, source },
    }
}

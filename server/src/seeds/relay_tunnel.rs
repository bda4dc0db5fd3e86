//! Tunnels a node's TURN stream to a seed when the node cannot reach any of the seed's ports.
//!
//! This is needed on networks that only allow access to the server, and behind proxies that inspect
//! TLS. The seed authenticates the node as usual. The server checks the same credential first, so
//! only cluster members can open a tunnel.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_io::ByteStream;
use meetpoint_io::dial::Dial;
use meetpoint_proto::{SeedAddr, addr};
use meetpoint_relay::TURN_ALPN;
use rustls::pki_types::ServerName;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use tracing::warn;

use super::linker::Linker;
use crate::net::unverified_tls::unverified_connector;
use crate::types::seed_host::lookup;
use crate::util::clock::UnixMs;

/// The maximum number of tunnels. A seed limits the connections from one address, and this
/// server's link to it must still fit.
pub(super) const MAX_TUNNELS: usize = 512;
/// The minimum interval between two warnings about [`MAX_TUNNELS`].
pub(super) const TUNNEL_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout for connecting to the seed, which is shorter than the node's own.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// A connection to a seed's relay.
pub(crate) struct RelayTunnel {
    pub(crate) stream: Box<dyn ByteStream>,
    _permit: OwnedSemaphorePermit,
}

/// Why a tunnel could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TunnelError {
    #[error("the credentials do not match any of this server's linked seeds")]
    Unauthorized,
    #[error(
        "too many streams forwarded to seeds (limit {MAX_TUNNELS}); allow the node to connect to the seed \
         directly"
    )]
    Full,
    #[error("the server failed to connect to seed {seed}: {source}")]
    Connect { seed: SeedAddr, source: io::Error },
}

impl Linker {
    /// Opens a tunnel for `login`, the value of [`meetpoint_proto::wire::SEED_RELAY_HEADER`].
    pub(crate) async fn open_tunnel(&self, now: UnixMs, login: &str) -> Result<RelayTunnel, TunnelError> {
        let seed = self.seed_for_login(now, login).ok_or(TunnelError::Unauthorized)?;
        let Ok(permit) = Arc::clone(&self.sites.tunnels).try_acquire_owned() else {
            if let Some(suppressed) = self.sites.tunnel_warnings.lock().pass(Instant::now()) {
                warn!(%seed, suppressed, "{}", TunnelError::Full);
            }
            return Err(TunnelError::Full);
        };

        match timeout(CONNECT_TIMEOUT, connect(&seed)).await.unwrap_or_else(|late| Err(late.into())) {
            Ok(stream) => Ok(RelayTunnel { stream, _permit: permit }),
            Err(source) => Err(TunnelError::Connect { seed, source }),
        }
    }

    fn seed_for_login(&self, now: UnixMs, login: &str) -> Option<SeedAddr> {
        let (seed, credential) = login.split_once(' ')?;
        let (username, password) = credential.split_once(' ')?;
        let expires_unix_s: u64 = username.split_once(':')?.0.parse().ok()?;
        if expires_unix_s < now.unsigned() / 1000 {
            return None;
        }

        let cluster = self.sites.links.cluster_of_login(seed, username, password)?;
        Some(self.service.seed(cluster.as_str(), seed).ok()?.addr)
    }
}

/// TURN authenticates both ends and carries encrypted data, so the certificate is not verified.
async fn connect(seed: &SeedAddr) -> io::Result<Box<dyn ByteStream>> {
    let ips = lookup(seed).await.into_iter().filter(|ip| addr::is_public(*ip));
    let ip = ips.min_by_key(std::net::IpAddr::is_ipv6).ok_or(io::ErrorKind::AddrNotAvailable)?;
    let host = seed.host.to_string();
    let address = [(ip, seed.port).into()];
    let tcp = Dial::new(&host, seed.port).addresses(&address).connect(true).await?.stream;

    let name = ServerName::try_from(host).unwrap_or_else(|_| ip.into());
    Ok(Box::new(unverified_connector()?.with_alpn(vec![TURN_ALPN.into()]).connect(name, tcp).await?))
}

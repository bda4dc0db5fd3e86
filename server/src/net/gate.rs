//! Enforces a listener's total and per-source TCP connection limits.
//!
//! A connection counts toward the limits as soon as it is accepted, so a client that never sends
//! anything can only exhaust its own per-source limit. Trusted proxies carry traffic for many
//! clients and are exempt from the per-source limit. If a proxy reports the client address using
//! the PROXY protocol, the connection counts against that client.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_relay::{ConnectionLimiter, ConnectionPermit, LimitReached, next_connection};
use meetpoint_turn::Cidr;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::net::join_queue::JoinQueue;
use crate::net::trusted_proxies::TrustedProxies;

/// How long a client may take to send its first bytes.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum interval between two warnings about rejected connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The connection limits and the trusted proxies of a listener. Clones share the limits.
#[derive(Clone)]
pub(crate) struct Gate {
    pub(crate) connections: Arc<ConnectionLimiter>,
    pub(crate) joins: Arc<JoinQueue>,
    pub(crate) proxies: Arc<TrustedProxies>,
    warnings: Arc<Mutex<TokenBucket>>,
}

impl Gate {
    pub(crate) fn new(max: usize, max_per_source: usize, proxies: &[Cidr]) -> Self {
        Self {
            connections: ConnectionLimiter::new(max, max_per_source),
            joins: JoinQueue::new(),
            proxies: Arc::new(TrustedProxies::new(proxies.to_vec())),
            warnings: Arc::new(Mutex::new(TokenBucket::new(1, WARNING_INTERVAL))),
        }
    }

    /// Returns the next connection that is within the limits, and closes all others. This method
    /// is cancel safe.
    pub(crate) async fn accept(&self, listener: &TcpListener) -> (TcpStream, SocketAddr, ConnectionPermit) {
        loop {
            let (stream, peer) = next_connection(listener).await;
            if let Some(permit) = self.admit(peer) {
                return (stream, peer, permit);
            }
        }
    }

    /// Counts a connection. Returns `None` if it exceeds a limit.
    pub(crate) fn admit(&self, peer: SocketAddr) -> Option<ConnectionPermit> {
        let permit = self.connections.acquire(self.source(peer));
        permit.inspect_err(|reason| self.report(peer, *reason)).ok()
    }

    /// Waits for the first bytes, and returns the client's address: `peer`, or the address in the
    /// PROXY header of a trusted proxy.
    pub(crate) async fn identify(
        &self,
        stream: &mut TcpStream,
        peer: SocketAddr,
        permit: &mut ConnectionPermit,
    ) -> io::Result<SocketAddr> {
        let client = timeout(FIRST_BYTES_TIMEOUT, self.proxies.read_client_addr(stream, peer)).await??;
        if client != peer {
            permit
                .set_source(self.source(client))
                .inspect_err(|reason| self.report(client, *reason))
                .map_err(io::Error::other)?;
        }
        Ok(client)
    }

    fn report(&self, peer: SocketAddr, reason: LimitReached) {
        debug!(%peer, %reason, "connection rejected");

        let Some(suppressed) = self.warnings.lock().pass(Instant::now()) else { return };
        let limit = self.connections.value_of(reason);
        warn!(source = %peer.ip(), limit, suppressed, "rejecting new connections: {reason}");
    }

    fn source(&self, addr: SocketAddr) -> Option<IpAddr> {
        (!self.proxies.has(addr.ip())).then_some(addr.ip())
    }
}

//! Connection limits for STUN and TURN over TCP and TLS.
//!
//! In addition to the limits of [`ConnectionLimiter`], each listener allows only one connection at
//! a time from a given address and port.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_turn::ListenerId;
use parking_lot::Mutex;

use crate::connection_limiter::{ConnectionLimiter, ConnectionPermit, LimitReached};

/// The most connections at once: as many as the relay's allocations by default, and a reserve for clients without one. Each takes
/// a file descriptor and some kilobytes.
const MAX_CONNECTIONS: usize = 10_000;
/// The most connections of one source, which is an IPv4 address or an IPv6 /64: as many as the allocations that it may have, for
/// the clients behind a carrier's NAT.
const MAX_CONNECTIONS_PER_SOURCE: usize = 512;

/// Why a connection is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refused {
    #[error(transparent)]
    Limit(#[from] LimitReached),
    /// The shard has not yet processed `Closed` of an earlier connection between the same two addresses, and would close this one
    /// instead.
    #[error("a previous connection from the same address is still closing")]
    Lingering,
}

/// The most connections at once.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamLimits {
    pub(super) total: usize,
    pub(super) per_source: usize,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self { total: MAX_CONNECTIONS, per_source: MAX_CONNECTIONS_PER_SOURCE }
    }
}

/// Limits the connections of all listeners.
pub(super) struct StreamLimiter {
    connections: Arc<ConnectionLimiter>,
    open: Mutex<BTreeSet<(ListenerId, SocketAddr)>>,
}

/// The permission for one connection. Dropping it makes room for another one.
pub(super) struct StreamPermit {
    limiter: Arc<StreamLimiter>,
    listener: ListenerId,
    source: SocketAddr,
    _counted: ConnectionPermit,
}

impl StreamLimiter {
    pub(super) fn new(limits: StreamLimits) -> Arc<Self> {
        let connections = ConnectionLimiter::new(limits.total, limits.per_source);
        Arc::new(Self { connections, open: Mutex::default() })
    }

    pub(super) fn acquire(
        self: &Arc<Self>,
        listener: ListenerId,
        source: SocketAddr,
    ) -> Result<StreamPermit, Refused> {
        let counted = self.connections.acquire(Some(source.ip()))?;
        if !self.open.lock().insert((listener, source)) {
            return Err(Refused::Lingering);
        }
        Ok(StreamPermit { limiter: Arc::clone(self), listener, source, _counted: counted })
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.limiter.open.lock().remove(&(self.listener, self.source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_connection_between_the_same_addresses_is_refused() {
        let limiter = StreamLimiter::new(StreamLimits { total: 2, per_source: 2 });
        let acquire = |listener| limiter.acquire(ListenerId(listener), "20.0.0.1:1".parse().unwrap());
        let first = acquire(0).unwrap();
        assert_eq!(acquire(0).err(), Some(Refused::Lingering));
        let second = acquire(1).unwrap();
        drop(first);
        drop((acquire(0).unwrap(), second));
        assert!(limiter.open.lock().is_empty());
    }
}

//! Limits the number of connections, in all and from one source.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_turn::ListenerId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

use crate::source::Source;

/// The most connections at once: as many as the relay's allocations by default, and a reserve for clients without one. Each takes
/// a file descriptor and some kilobytes.
const MAX_CONNECTIONS: usize = 10_000;
/// The most connections of one source, which is an IPv4 address or an IPv6 /64: as many as the allocations that it may have, for
/// the clients behind a carrier's NAT.
const MAX_CONNECTIONS_PER_SOURCE: usize = 512;
/// The most TLS handshakes of one source at once; others of that source wait. So one source alone cannot use up all handshakes.
const MAX_HANDSHAKES_PER_SOURCE: usize = 32;

/// Why a connection is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refused {
    #[error("too many connections")]
    Full,
    #[error("too many connections of its source")]
    SourceFull,
    /// The shard has not yet processed `Closed` of an earlier connection between the same two addresses, and would close this one
    /// instead.
    #[error("an earlier connection from there is still ending")]
    Lingering,
}

/// The limits.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamLimits {
    pub(super) in_all: usize,
    pub(super) per_source: usize,
}

impl Default for StreamLimits {
    fn default() -> Self {
        Self { in_all: MAX_CONNECTIONS, per_source: MAX_CONNECTIONS_PER_SOURCE }
    }
}

/// Limits the connections, in all and of each source, and the TLS handshakes of each source.
pub(super) struct StreamLimiter {
    limits: StreamLimits,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    count: usize,
    /// Sources with at least one connection.
    sources: HashMap<Source, Held>,
}

struct Held {
    connections: BTreeSet<(ListenerId, SocketAddr)>,
    handshakes: Arc<Semaphore>,
}

impl Default for Held {
    fn default() -> Self {
        let handshakes = Arc::new(Semaphore::new(MAX_HANDSHAKES_PER_SOURCE));
        Self { connections: BTreeSet::new(), handshakes }
    }
}

/// The permission for one connection. Dropping it makes room for another one.
pub(super) struct StreamPermit {
    limiter: Arc<StreamLimiter>,
    listener: ListenerId,
    source: SocketAddr,
    /// The handshake permits of its source.
    pub(super) handshakes: Arc<Semaphore>,
}

impl StreamLimiter {
    pub(super) fn new(limits: StreamLimits) -> Arc<Self> {
        Arc::new(Self { limits, taken: Mutex::default() })
    }

    pub(super) fn take(
        self: &Arc<Self>,
        listener: ListenerId,
        source: SocketAddr,
    ) -> Result<StreamPermit, Refused> {
        let mut taken = self.lock();
        if taken.count >= self.limits.in_all {
            return Err(Refused::Full);
        }
        let held = taken.sources.entry(Source::of(source.ip())).or_default();
        // A source without connections is not refused here, so a new entry always gets one.
        if held.connections.len() >= self.limits.per_source {
            return Err(Refused::SourceFull);
        }
        if !held.connections.insert((listener, source)) {
            return Err(Refused::Lingering);
        }
        let handshakes = Arc::clone(&held.handshakes);
        taken.count += 1;
        Ok(StreamPermit { limiter: Arc::clone(self), listener, source, handshakes })
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock()
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let source = Source::of(self.source.ip());
        let mut taken = self.limiter.lock();
        taken.count -= 1;
        if let Some(held) = taken.sources.get_mut(&source) {
            held.connections.remove(&(self.listener, self.source));
            if held.connections.is_empty() {
                taken.sources.remove(&source);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: StreamLimits = StreamLimits { in_all: 4, per_source: 2 };

    #[test]
    fn connections_are_counted_by_source_and_in_all() {
        let limiter = StreamLimiter::new(BOUNDS);
        let take = |listener: u8, source: &str| limiter.take(ListenerId(listener), source.parse().unwrap());
        let refused = |listener, source| take(listener, source).err();
        let first = take(0, "20.0.0.1:1").unwrap();
        assert_eq!(refused(0, "20.0.0.1:1"), Some(Refused::Lingering));
        let second = take(1, "20.0.0.1:1").unwrap();
        assert_eq!(refused(0, "20.0.0.1:2"), Some(Refused::SourceFull));
        let third = take(0, "[2a00::1]:1").unwrap();
        let fourth = take(0, "[2a00::2]:1").unwrap();
        assert_eq!(refused(0, "20.0.0.2:1"), Some(Refused::Full));
        drop(first);
        assert_eq!(refused(0, "[2a00::3]:1"), Some(Refused::SourceFull), "one /64 is one source");
        let fifth = take(0, "[2a00:0:0:1::3]:1").unwrap();
        drop((second, third, fourth, fifth));
        let taken = limiter.lock();
        assert_eq!((taken.count, taken.sources.len()), (0, 0));
    }
}

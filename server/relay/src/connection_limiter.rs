//! Limits how many connections are open at once, in total and from one source. The listeners of STUN, TURN and HTTP all use it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::source::Source;

/// Limits the number of connections, in total and for each [`Source`].
pub struct ConnectionLimiter {
    max: usize,
    max_per_source: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    total: usize,
    /// Never has more entries than there are connections.
    by_source: HashMap<Source, usize>,
}

/// The permission for one connection. Dropping it makes room for another one.
pub struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    source: Option<Source>,
}

/// The limit that leaves no room for another connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LimitReached {
    /// The limit for all connections.
    #[error("too many connections")]
    Total,
    /// The limit for the connections of one source.
    #[error("too many connections of its source")]
    PerSource,
}

impl ConnectionLimiter {
    /// Allows `max` connections in total, and `max_per_source` from one source.
    #[must_use]
    pub fn new(max: usize, max_per_source: usize) -> Arc<Self> {
        Arc::new(Self { max, max_per_source: AtomicUsize::new(max_per_source), state: Mutex::default() })
    }

    /// Sets the limit for one source. Open connections are not affected.
    pub fn set_max_per_source(&self, max: usize) {
        self.max_per_source.store(max, Ordering::Relaxed);
    }

    /// The number of connections.
    #[must_use]
    pub fn count(&self) -> usize {
        self.state.lock().total
    }

    /// Counts a connection until the permit is dropped. Without a source only the total limit applies.
    ///
    /// # Errors
    /// A limit is reached; nothing is counted.
    pub fn acquire(self: &Arc<Self>, source: Option<IpAddr>) -> Result<ConnectionPermit, LimitReached> {
        let source = source.map(Source::of);
        let mut state = self.state.lock();
        if state.total >= self.max {
            return Err(LimitReached::Total);
        }
        if let Some(source) = source {
            let of_source = state.by_source.get(&source).copied().unwrap_or(0);
            if of_source >= self.max_per_source.load(Ordering::Relaxed) {
                return Err(LimitReached::PerSource);
            }
            state.by_source.insert(source, of_source + 1);
        }
        state.total += 1;
        Ok(ConnectionPermit { limiter: Arc::clone(self), source })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.limiter.state.lock();
        state.total -= 1;
        let Some(source) = self.source else { return };
        match state.by_source.get_mut(&source) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                state.by_source.remove(&source);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_counted_by_source_and_in_total() {
        let limiter = ConnectionLimiter::new(4, 2);
        let acquire = |ip: &str| limiter.acquire(Some(ip.parse().unwrap()));
        let mut permits = vec![acquire("2a00::1").unwrap(), acquire("2a00::2").unwrap()];
        assert_eq!(acquire("2a00::3").err(), Some(LimitReached::PerSource), "one /64 is one source");
        permits.extend([acquire("20.0.0.1").unwrap(), acquire("20.0.0.1").unwrap()]);
        assert_eq!(acquire("20.0.0.2").err(), Some(LimitReached::Total));
        assert_eq!(limiter.acquire(None).err(), Some(LimitReached::Total));
        permits.pop();
        assert!(acquire("20.0.0.1").is_ok(), "a dropped permit makes room");
        permits.clear();
        permits.extend((0..5).filter_map(|_| limiter.acquire(None).ok()));
        assert_eq!(permits.len(), 4, "connections without a source count only in total");
        permits.clear();
        let state = limiter.state.lock();
        assert_eq!((state.total, state.by_source.len()), (0, 0));
    }
}

//! Limits how many connections there are at once, in all and from one source: HTTP connections, and control connections whose
//! node has not joined yet.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::source::Source;

/// Limits the number of connections, in all and for each source.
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

impl ConnectionLimiter {
    /// `max` connections in all, and `max_per_source` of one source.
    pub fn new(max: usize, max_per_source: usize) -> Arc<Self> {
        Arc::new(Self { max, max_per_source: AtomicUsize::new(max_per_source), state: Mutex::default() })
    }

    /// Sets the limit for one source. Present connections are not affected.
    pub fn set_max_per_source(&self, max: usize) {
        self.max_per_source.store(max, Ordering::Relaxed);
    }

    /// A permit, unless a limit is reached. Without a source only the limit for all connections counts.
    pub fn acquire(self: &Arc<Self>, source: Option<IpAddr>) -> Option<ConnectionPermit> {
        let source = source.map(Source::of);
        let mut state = self.state.lock();
        if state.total >= self.max {
            return None;
        }
        if let Some(source) = source {
            let of_source = state.by_source.get(&source).copied().unwrap_or(0);
            if of_source >= self.max_per_source.load(Ordering::Relaxed) {
                return None;
            }
            state.by_source.insert(source, of_source + 1);
        }
        state.total += 1;
        Some(ConnectionPermit { limiter: Arc::clone(self), source })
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
    fn places_end_and_come_back() {
        let limiter = ConnectionLimiter::new(8, 3);
        let of = |n: u8| limiter.acquire(Some(IpAddr::from([20, 0, n, 1])));
        let mut places: Vec<ConnectionPermit> = (0..3).filter_map(|_| of(1)).collect();
        assert_eq!(places.len(), 3);
        assert!(of(1).is_none());
        for n in 2..9 {
            places.extend((0..3).filter_map(|_| of(n)));
        }
        assert_eq!(places.len(), 8);
        assert!(of(9).is_none());
        assert!(limiter.acquire(None).is_none());
        places.clear();
        assert!(of(1).is_some());
        // Those that are counted only in all are no source's.
        places.extend((0..8).filter_map(|_| limiter.acquire(None)));
        assert_eq!(places.len(), 8);
        places.clear();
        let state = limiter.state.lock();
        assert_eq!((state.total, state.by_source.len()), (0, 0));
    }
}

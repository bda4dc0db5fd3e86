//! Limits the number of concurrent connections, in total and per source.
//!
//! All of the server's listeners use this limiter. A source is an IPv4 address or an IPv6 /64.
//!
//! An IPv6 /48 contains 65,536 sources, which could belong to a single attacker or to many
//! legitimate users. As a compromise, one /48 may use most of the available connections, but never
//! all of them.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::source::Source;

/// The total divided by this is out of reach for any one IPv6 /48.
const SITE_RESERVE_DIVISOR: usize = 8;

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
    /// The connections of each IPv6 /48.
    by_site: HashMap<u64, usize>,
}

impl State {
    fn release(&mut self, source: Option<Source>) {
        let Some(source) = source else { return };
        decrement(&mut self.by_source, &source);
        if let Some(site) = source.site() {
            decrement(&mut self.by_site, &site);
        }
    }
}

fn decrement<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => {
            counts.remove(key);
        }
    }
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
    #[error("too many connections from this source address")]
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

    /// Returns the current value of a limit.
    #[must_use]
    pub fn value_of(&self, limit: LimitReached) -> usize {
        match limit {
            LimitReached::Total => self.max,
            LimitReached::PerSource => self.max_per_source.load(Ordering::Relaxed),
        }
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
        self.charge(&mut state, source)?;
        state.total += 1;
        Ok(ConnectionPermit { limiter: Arc::clone(self), source })
    }

    fn charge(&self, state: &mut State, source: Option<Source>) -> Result<(), LimitReached> {
        let Some(source) = source else { return Ok(()) };
        let max_per_source = self.max_per_source.load(Ordering::Relaxed);
        let max_per_site = max_per_source.max(self.max - self.max / SITE_RESERVE_DIVISOR);
        let of_source = state.by_source.get(&source).copied().unwrap_or(0);
        let of_site = source.site().and_then(|site| state.by_site.get(&site)).copied().unwrap_or(0);
        if of_source >= max_per_source || of_site >= max_per_site {
            return Err(LimitReached::PerSource);
        }

        state.by_source.insert(source, of_source + 1);
        if let Some(site) = source.site() {
            state.by_site.insert(site, of_site + 1);
        }
        Ok(())
    }
}

impl ConnectionPermit {
    /// Counts the connection against another source, for example the client that a proxy reports.
    /// With `None` it counts only against the total.
    ///
    /// # Errors
    /// That source is at its limit. The permit then counts only against the total.
    pub fn set_source(&mut self, source: Option<IpAddr>) -> Result<(), LimitReached> {
        let source = source.map(Source::of);
        let mut state = self.limiter.state.lock();
        state.release(self.source.take());
        self.limiter.charge(&mut state, source)?;
        self.source = source;
        Ok(())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.limiter.state.lock();
        state.total -= 1;
        state.release(self.source);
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
        assert_eq!((state.total, state.by_source.len(), state.by_site.len()), (0, 0, 0));
    }

    #[test]
    fn one_ipv6_site_cannot_take_all_connections() {
        let limiter = ConnectionLimiter::new(64, 2);
        let acquire = |ip: String| limiter.acquire(Some(ip.parse().unwrap())).ok();

        let crowd: Vec<_> = (0..64).filter_map(|subnet| acquire(format!("2a00:0:1:{subnet:x}::1"))).collect();
        assert_eq!(crowd.len(), 56);
        assert!(acquire("2a00:0:2::1".to_owned()).is_some());
        assert!(acquire("20.0.0.1".to_owned()).is_some());
    }

    #[test]
    fn a_permit_can_move_to_another_source() {
        let limiter = ConnectionLimiter::new(4, 1);
        let client = Some("20.0.0.1".parse().unwrap());
        let mut first = limiter.acquire(None).unwrap();
        let mut second = limiter.acquire(None).unwrap();

        assert_eq!(first.set_source(client), Ok(()));
        assert_eq!(second.set_source(client), Err(LimitReached::PerSource));
        assert_eq!(first.set_source(None), Ok(()));
        assert_eq!(second.set_source(client), Ok(()));
        assert_eq!(limiter.count(), 2);
    }
}

//! Filters out most node keep-alives so that they are not forwarded over the seed link.
//!
//! Nodes send STUN Binding requests as keep-alives, and the broker does not need them if it already
//! knows the node's source address. A request is dropped when it comes from the same address as the
//! previous one and arrives at the normal keep-alive interval. Any other timing means the node is
//! either discovering its address or switching back from another server. In both cases the broker
//! may have a different address on record, so the request is forwarded.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The times between two keep-alives.
const KEEPALIVE_GAPS: RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(30);
/// After so many dropped Bindings one is passed on, in case that the last one was lost.
const MAX_DROPPED: u8 = 9;

/// The last Binding of one presence in each address family.
#[derive(Default)]
pub(super) struct RepeatFilter([Option<Seen>; 2]);

#[derive(Clone, Copy)]
struct Seen {
    source: SocketAddr,
    at: Instant,
    dropped: u8,
}

impl RepeatFilter {
    /// Notes a Binding, and returns whether the home server needs it.
    pub(super) fn passes(&mut self, now: Instant, source: SocketAddr) -> bool {
        let last = &mut self.0[usize::from(source.is_ipv6())];
        let repeated = last.filter(|seen| {
            seen.source == source && seen.dropped < MAX_DROPPED && KEEPALIVE_GAPS.contains(&(now - seen.at))
        });
        *last = Some(Seen { source, at: now, dropped: repeated.map_or(0, |seen| seen.dropped + 1) });
        repeated.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keepalives_from_the_same_source_are_dropped() {
        let mut filter = RepeatFilter::default();
        let mut now = Instant::now();
        let mut passes = |gap_s: u64, port: u16| {
            now += Duration::from_secs(gap_s);
            filter.passes(now, SocketAddr::from(([20, 0, 0, 7], port)))
        };
        assert_eq!((0..25).filter(|_| passes(20, 1)).count(), 3);
        assert_eq!([passes(20, 2), passes(20, 2), passes(1, 2), passes(60, 2)], [true, false, true, true]);
    }
}

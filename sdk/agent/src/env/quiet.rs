//! Lets stale NAT entries expire by suppressing the retries that would keep them alive.

use std::net::SocketAddr;

use meetpoint_proto::SortedMap;
use web_time::{Duration, Instant};

/// How long a destination has to respond. This is enough for a STUN request or for hole punching.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of tracked destinations. Datagrams to any others are always sent.
const MAX_DESTINATIONS: usize = 1_024;

/// A period in which the main socket stops sending to destinations that do not respond. Working
/// paths and first attempts to reach a new address are not affected.
#[derive(Debug)]
pub(crate) struct QuietPeriod {
    ipv6: bool,
    until: Instant,
    /// When each destination is muted, or `None` if it has responded.
    muted_at: SortedMap<SocketAddr, Option<Instant>>,
}

impl QuietPeriod {
    pub(crate) fn new(ipv6: bool, until: Instant) -> Self {
        Self { ipv6, until, muted_at: SortedMap::default() }
    }

    /// Records an attempt to send to `to`, and returns whether the datagram must be dropped.
    pub(super) fn suppresses(&mut self, now: Instant, to: SocketAddr) -> bool {
        if now >= self.until || to.is_ipv6() != self.ipv6 {
            return false;
        }

        if self.muted_at.len() < MAX_DESTINATIONS {
            self.muted_at.get_or_insert(to, Some(now + RESPONSE_TIMEOUT));
        }
        matches!(self.muted_at.get(&to), Some(Some(at)) if *at <= now)
    }

    /// Records that the main socket has received a datagram from `source`.
    pub(crate) fn on_received(&mut self, source: SocketAddr) {
        if self.muted_at.len() < MAX_DESTINATIONS || self.muted_at.contains_key(&source) {
            self.muted_at.insert(source, None);
        }
    }
}

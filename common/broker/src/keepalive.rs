//! Keepalive logic for a single control connection.
//!
//! This module decides when to send a ping and when to close the connection, and measures the
//! round-trip time. The broker uses it for its own connections. When a node is connected through
//! another server, that server runs the same logic on the broker's behalf.

use std::time::{Duration, Instant};

/// The weight of a new sample in the smoothed round trip is one in this many, as in RFC 6298.
const RTT_WEIGHT: u32 = 8;
/// The time between two measurements of the round trip to a node that is never silent.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(120);

/// The intervals of a keep-alive.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct KeepaliveTiming {
    /// The silence after which the node is pinged.
    pub ping_after_ms: u32,
    /// The silence after which the connection is closed.
    pub close_after_ms: u32,
}

/// An action that a node's silence calls for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepaliveAction {
    /// Send a ping with this number.
    Ping(u64),
    /// Close the connection.
    Close,
}

/// The keep-alive of one connection.
#[derive(Debug)]
pub struct Keepalive {
    pub(crate) timing: KeepaliveTiming,
    pub(crate) heard_at: Instant,
    pinged_at: Instant,
    seq: u64,
    pub(crate) is_unanswered: bool,
    pub(crate) rtt: Option<Duration>,
}

impl Keepalive {
    /// The keep-alive of a node that was just heard. The numbers of its pings follow `seq`.
    #[must_use]
    pub const fn new(now: Instant, timing: KeepaliveTiming, seq: u64, rtt: Option<Duration>) -> Self {
        Self { timing, heard_at: now, pinged_at: now, seq, is_unanswered: false, rtt }
    }

    /// Notes a message of the node. Returns the number of a ping if a measurement is due, because the node's radio is awake now.
    pub fn heard(&mut self, now: Instant) -> Option<u64> {
        self.heard_at = now;
        (self.pinged_at + SAMPLE_INTERVAL <= now).then(|| self.ping(now))
    }

    /// Returns the smoothed round trip, if the pong answers the last ping.
    pub fn pong(&mut self, now: Instant, seq: u64) -> Option<Duration> {
        if seq != self.seq || !std::mem::take(&mut self.is_unanswered) {
            return None;
        }
        let sample = now.saturating_duration_since(self.pinged_at);
        let smooth = |old: Duration| old - old / RTT_WEIGHT + sample / RTT_WEIGHT;
        self.rtt = Some(self.rtt.map_or(sample, smooth));
        self.rtt
    }

    /// The action that is due.
    pub fn poll(&mut self, now: Instant) -> Option<KeepaliveAction> {
        if self.close_at() <= now {
            return Some(KeepaliveAction::Close);
        }
        (self.due_at() <= now).then(|| KeepaliveAction::Ping(self.ping(now)))
    }

    pub(crate) fn ping(&mut self, now: Instant) -> u64 {
        self.seq += 1;
        self.pinged_at = now;
        self.is_unanswered = true;
        self.seq
    }

    pub(crate) fn due_at(&self) -> Instant {
        let pause = Duration::from_millis(self.timing.ping_after_ms.into());
        self.close_at().min(self.heard_at.max(self.pinged_at) + pause)
    }

    fn close_at(&self) -> Instant {
        self.heard_at + Duration::from_millis(self.timing.close_after_ms.into())
    }
}

//! Detects a link that is too slow for even the smallest windows of its connections.
//!
//! CUBIC keeps at least three packets in flight. If many connections do so on a slow link, half of
//! all packets are lost, including those of handshakes and connectivity checks. Like TCP after a
//! timeout, a connection then sends one packet at a time.

/// A link is crowded if it keeps losing a packet for every so many that it delivers.
const DELIVERED_PER_LOSS: u64 = 7;
/// The excess at which a link counts as crowded. Two losses in a row stay below it.
const THRESHOLD: u64 = 16 * 1_200;
/// A larger window has room to shrink in the usual way.
const MAX_WINDOW: u64 = 6 * 1_200;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Crowding {
    /// A leaky bucket that losses fill and acknowledgements drain.
    excess: u64,
}

impl Crowding {
    pub(super) fn on_ack(&mut self, bytes: u64) {
        self.excess = self.excess.saturating_sub(bytes);
    }

    pub(super) fn on_loss(&mut self, bytes: u64) {
        self.excess = (self.excess + DELIVERED_PER_LOSS * bytes).min(2 * THRESHOLD);
    }

    /// Returns whether a connection with this CUBIC window must send one packet at a time.
    pub(super) const fn is_limiting(self, window: u64) -> bool {
        self.excess > THRESHOLD && window <= MAX_WINDOW
    }
}

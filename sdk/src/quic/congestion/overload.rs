//! Detects a queue that is so long that connectivity checks and the server connection time out.
//!
//! A link whose buffer never overflows causes no loss, so nothing else would shrink the window if
//! that link slows down.

use web_time::{Duration, Instant};

/// No route is this long, and it exceeds the queues that TCP causes in most routers.
const MAX_RTT: Duration = Duration::from_secs(4);
/// An outage delays packets too, but their acknowledgments then arrive together.
const MIN_DURATION: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Overload {
    /// Since when all round trips have been too long.
    since: Option<Instant>,
}

impl Overload {
    /// Takes a packet's round trip. Returns whether the link is overloaded.
    pub(super) fn on_ack(&mut self, now: Instant, rtt: Duration) -> bool {
        if rtt < MAX_RTT {
            self.since = None;
            return false;
        }

        now >= *self.since.get_or_insert(now) + MIN_DURATION
    }
}

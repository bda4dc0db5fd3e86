//! Detects that a connection's large packets are not being acknowledged.
//!
//! Acknowledgments of small packets do not count, because a path may drop only the large ones.

use web_time::{Duration, Instant};

use super::delivery::MIN_DATA_PACKET_LEN;

/// How long large packets may go unacknowledged.
const STALL_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StallDetector {
    /// When the first large packet was sent after the last one was acknowledged.
    since: Option<Instant>,
}

impl StallDetector {
    /// Records a transmission, and returns whether it is part of a stall.
    pub(super) fn on_sent(&mut self, now: Instant, bytes: u64) -> bool {
        bytes >= MIN_DATA_PACKET_LEN && now >= *self.since.get_or_insert(now) + STALL_TIME
    }

    pub(super) fn on_ack(&mut self, bytes: u64) {
        if bytes >= MIN_DATA_PACKET_LEN {
            self.since = None;
        }
    }
}

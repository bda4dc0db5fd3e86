//! Decides when a backlog is caused by a sender that has to slow down.
//!
//! As in CoDel (RFC 8289), only a delay that persists counts. CoDel would also drop packets in two
//! situations that resolve themselves, so this module makes exceptions for them:
//!
//! * The backlog is shrinking. This happens after a burst such as a video key frame, which can take
//!   many intervals to write to a slow stream and is useless if a part of it is missing.
//! * The stream is speeding up. On a long path, TCP's slow start takes seconds, and a loss would end
//!   the sender's own slow start far below the capacity of the path.

use std::time::Duration;

use crate::time::Instant;

/// A frame that waits for less than this ends a backlog. The value can be small because frames only
/// wait at all while the stream's own buffers are full.
pub(super) const TARGET_DELAY: Duration = Duration::from_millis(5);
/// How often a backlog is reviewed. This is longer than most round trips, so that the stream makes
/// progress in each interval and the sender has time to react to a drop.
const INTERVAL: Duration = Duration::from_millis(250);
/// The stream is speeding up if an interval exceeds the best earlier one by this fraction.
const SPEEDUP_DIVISOR: usize = 4;
/// Frames up to this size are not dropped to slow a sender down. They carry acknowledgments,
/// connectivity checks, audio and short requests, which contribute little to a backlog.
const MAX_SMALL_FRAME_BYTES: usize = 512;
/// Large frames keep at least this multiple of the capacity that small frames use.
const LARGE_TO_SMALL_RATIO: usize = 4;

/// A period during which every frame has waited for at least [`TARGET_DELAY`].
#[derive(Debug)]
pub(super) struct Backlog {
    review_at: Instant,
    /// The bytes that have left the queue in this interval, and in the best earlier one.
    drained_bytes: usize,
    most_drained_bytes: usize,
    /// The smallest size that the queue has had, and whether it was reached in this interval.
    least_queued_bytes: usize,
    has_shrunk: bool,
    /// The bytes of the large and the small frames that were written in this interval.
    large_bytes: usize,
    small_bytes: usize,
    pending_drops: usize,
    /// This doubles each time, in case there are many senders or they do not react.
    next_drops: usize,
}

impl Backlog {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            review_at: now + INTERVAL,
            drained_bytes: 0,
            most_drained_bytes: 0,
            least_queued_bytes: usize::MAX,
            has_shrunk: false,
            large_bytes: 0,
            small_bytes: 0,
            pending_drops: 0,
            next_drops: 1,
        }
    }

    /// Records that a frame of `len` bytes has left the queue, and that `queued_bytes` remain.
    pub(super) fn record(&mut self, now: Instant, len: usize, queued_bytes: usize) {
        if now >= self.review_at {
            self.review(now);
        }

        self.drained_bytes += len;
        if queued_bytes < self.least_queued_bytes {
            self.least_queued_bytes = queued_bytes;
            self.has_shrunk = true;
        }
    }

    /// Returns whether a frame should be dropped now, and if so counts it as dropped.
    pub(super) fn take_drop(&mut self, len: usize) -> bool {
        if len <= MAX_SMALL_FRAME_BYTES {
            self.small_bytes += len;
            return false;
        }

        // Losses cause connectivity checks, which must not displace the data that they protect.
        let is_due = self.pending_drops > 0 && self.large_bytes >= LARGE_TO_SMALL_RATIO * self.small_bytes;
        if is_due {
            self.pending_drops -= 1;
        } else {
            self.large_bytes += len;
        }
        is_due
    }

    fn review(&mut self, now: Instant) {
        let is_speeding_up =
            self.drained_bytes > self.most_drained_bytes + self.most_drained_bytes / SPEEDUP_DIVISOR;
        if !self.has_shrunk && !is_speeding_up {
            self.pending_drops = self.next_drops;
            self.next_drops = self.next_drops.saturating_mul(2);
        }

        self.review_at = now + INTERVAL;
        self.most_drained_bytes = self.most_drained_bytes.max(self.drained_bytes);
        self.drained_bytes = 0;
        self.large_bytes = 0;
        self.small_bytes = 0;
        self.has_shrunk = false;
    }
}

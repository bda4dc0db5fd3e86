//! Distinguishes random packet loss from loss that is caused by congestion.
//!
//! CUBIC treats every loss as congestion, so it uses only a fraction of a link that drops packets
//! for other reasons, such as radio interference. This module classifies a loss as random unless
//! one of the following applies:
//!
//! * There is a standing queue. A router drops packets when its queue is full, and a full queue
//!   delays even the fastest packet of a round trip.
//! * Losses are too frequent, or come in a burst. This catches policers and queues that are too
//!   short to measure, and it limits the harm of a wrong classification.
//! * The loss follows a long period without any. That is how a link behaves when several flows grow
//!   until they fill it. Backing off for such rare losses costs little, even if they are random.

use std::time::{Duration, Instant};

/// Queuing delays below this, or below this fraction of the base RTT, are treated as noise.
const MIN_QUEUE_DELAY: Duration = Duration::from_micros(1_500);
const MIN_QUEUE_DELAY_DIVISOR: u32 = 16;
/// A standing delay above this is never attributed to jitter.
const MAX_JITTER: Duration = Duration::from_millis(12);

/// The highest sustained loss rate that counts as random.
const MAX_RANDOM_LOSS_PERMILLE: u64 = 25;
/// The largest burst that counts as random: four packets, or this fraction of the window.
const MIN_BURST_BYTES: u64 = 4 * 1_200;
const BURST_DIVISOR: u64 = 200;

/// A loss-free period is long if it covers 400 packets and this many windows. At 1% random loss,
/// fewer than 2% of the gaps are that long.
const LONG_GAP_BYTES: u64 = 400 * 1_200;
const LONG_GAP_WINDOWS: u64 = 5;

/// Classifies the losses on one path.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LossClassifier {
    /// The shortest round trip. If the route becomes longer, all losses count as congestion.
    base_rtt: Option<Duration>,
    current_round: Option<Round>,
    previous_round: Option<Round>,
    /// A leaky bucket of lost bytes, which drains at [`MAX_RANDOM_LOSS_PERMILLE`].
    excess_loss: u64,
    /// The bytes that were acknowledged since the last loss, or `None` before the first loss.
    gap: Option<u64>,
}

impl LossClassifier {
    pub(super) fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64) {
        let rtt = now - sent;
        self.base_rtt = Some(self.base_rtt.map_or(rtt, |base| base.min(rtt)));

        match &mut self.current_round {
            Some(round) if sent < round.start => {
                round.min_rtt = round.min_rtt.min(rtt);
                round.max_rtt = round.max_rtt.max(rtt);
            }
            round => self.previous_round = round.replace(Round { start: now, min_rtt: rtt, max_rtt: rtt }),
        }

        self.excess_loss = self.excess_loss.saturating_sub(bytes * MAX_RANDOM_LOSS_PERMILLE / 1_000);
        self.gap = self.gap.map(|gap| gap + bytes);
    }

    /// Records a loss, and returns whether it is likely to be random.
    pub(super) fn on_loss(&mut self, bytes: u64, window: u64) -> bool {
        let max_burst = MIN_BURST_BYTES.max(window / BURST_DIVISOR);
        self.excess_loss = (self.excess_loss + bytes).min(2 * max_burst);
        let is_frequent = self.excess_loss > max_burst;

        let long_gap = LONG_GAP_BYTES.max(window * LONG_GAP_WINDOWS);
        let follows_long_gap = self.gap.replace(0).is_some_and(|gap| gap > long_gap);

        let (Some(base_rtt), Some(round)) = (self.base_rtt, self.previous_round) else { return false };
        !is_frequent && !follows_long_gap && !round.has_standing_queue(base_rtt)
    }
}

/// The packets that were acknowledged during one round trip.
#[derive(Debug, Clone, Copy)]
struct Round {
    start: Instant,
    min_rtt: Duration,
    max_rtt: Duration,
}

impl Round {
    /// Returns whether all packets were delayed by more than their jitter can explain.
    fn has_standing_queue(&self, base_rtt: Duration) -> bool {
        let jitter = (self.max_rtt.saturating_sub(self.min_rtt) * 6 / 5).min(MAX_JITTER);
        let noise = MIN_QUEUE_DELAY.max(base_rtt / MIN_QUEUE_DELAY_DIVISOR);

        self.min_rtt > base_rtt + jitter.max(noise)
    }
}

//! Distinguishes random packet loss from loss that is caused by congestion.
//!
//! CUBIC treats every loss as congestion, so it uses only a fraction of a link that drops packets
//! for other reasons, such as radio interference. This module classifies a loss as random unless
//! one of the following applies:
//!
//! * There is a standing queue. A router drops packets when its queue is full, and a full queue
//!   delays even the fastest packet of a round trip.
//! * Losses are too frequent, or come in a burst. This catches policers and queues that are too
//!   short to measure, and it limits the harm of a wrong classification. The limit is higher on a
//!   link that loses packets even directly after the sender has slowed down.
//! * The loss follows a long period without any. That is how a link behaves when several flows grow
//!   until they fill it. Backing off for such rare losses costs little, even if they are random.

use web_time::{Duration, Instant};

/// Queuing delays below this, or below this fraction of the base RTT, are treated as noise.
const MIN_QUEUE_DELAY: Duration = Duration::from_micros(1_500);
const MIN_QUEUE_DELAY_DIVISOR: u32 = 16;
/// A standing delay above this is never attributed to jitter.
const MAX_JITTER: Duration = Duration::from_millis(12);

/// The sustained loss rate that counts as random on any link.
const MIN_TOLERATED_PERMILLE: u64 = 25;
/// The highest loss rate that is attributed to the link itself. Twice the measured rate is
/// tolerated in addition.
const MAX_LINK_LOSS_PERMILLE: u64 = 50;
/// The link's own loss is measured on this many windows after each reduction of the window.
const SAMPLE_WINDOWS: u64 = 2;
/// The measurement starts with this many bytes without loss, so that first estimates are cautious.
const PRIOR_BYTES: u64 = 50 * 1_200;
/// The measurement halves its totals when they reach this size.
const MAX_MEASURED_BYTES: u64 = 800 * 1_200;
/// The largest burst that counts as random: four packets, or this fraction of the window.
const MIN_BURST_BYTES: u64 = 4 * 1_200;
const BURST_DIVISOR: u64 = 200;
/// A random burst may be four packets longer for each multiple of this in the link's own loss rate.
const BURST_PERMILLE: u64 = 15;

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
    /// A leaky bucket of lost bytes, which drains at the tolerated rate.
    excess_loss: u64,
    link_loss: LinkLoss,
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

        self.link_loss.record(sent, bytes, 0);
        let tolerated_permille = MIN_TOLERATED_PERMILLE + 2 * self.link_loss.permille();
        self.excess_loss = self.excess_loss.saturating_sub(bytes * tolerated_permille / 1_000);
        self.gap = self.gap.map(|gap| gap + bytes);
    }

    /// Records a loss, and returns whether it is likely to be random.
    pub(super) fn on_loss(&mut self, now: Instant, sent: Instant, bytes: u64, window: u64) -> bool {
        self.link_loss.record(sent, 0, bytes);

        let is_random = self.classify(bytes, window);
        if !is_random {
            self.link_loss.start_sample(now, window * SAMPLE_WINDOWS);
        }
        is_random
    }

    fn classify(&mut self, bytes: u64, window: u64) -> bool {
        // Random losses come close together more often if there are more of them.
        let min_burst = MIN_BURST_BYTES + MIN_BURST_BYTES * self.link_loss.permille() / BURST_PERMILLE;
        let max_burst = min_burst.max(window / BURST_DIVISOR);
        self.excess_loss = (self.excess_loss + bytes).min(2 * max_burst);
        let is_frequent = self.excess_loss > max_burst;

        let long_gap = LONG_GAP_BYTES.max(window * LONG_GAP_WINDOWS);
        let follows_long_gap = self.gap.replace(0).is_some_and(|gap| gap > long_gap);

        self.previous_round.is_some() && !is_frequent && !follows_long_gap && !self.has_standing_queue()
    }

    /// Returns the shortest round trip on this path.
    pub(super) const fn base_rtt(&self) -> Option<Duration> {
        self.base_rtt
    }

    /// Returns whether a queue delayed all packets of the last complete round trip.
    pub(super) fn has_standing_queue(&self) -> bool {
        self.base_rtt.zip(self.previous_round).is_some_and(|(base, round)| round.has_standing_queue(base))
    }
}

/// Measures the loss that remains when the sender has just slowed down.
#[derive(Debug, Clone, Copy, Default)]
struct LinkLoss {
    sample: Option<Sample>,
    /// The totals of the recent samples.
    bytes: u64,
    lost: u64,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    start: Instant,
    length: u64,
    bytes: u64,
    lost: u64,
}

impl LinkLoss {
    /// Returns the loss rate.
    fn permille(&self) -> u64 {
        (1_000 * self.lost / (self.bytes + PRIOR_BYTES)).min(MAX_LINK_LOSS_PERMILLE)
    }

    fn start_sample(&mut self, now: Instant, length: u64) {
        self.sample.get_or_insert(Sample { start: now, length, bytes: 0, lost: 0 });
    }

    fn record(&mut self, sent: Instant, acknowledged: u64, lost: u64) {
        let Some(sample) = self.sample.as_mut().filter(|sample| sent > sample.start) else { return };
        sample.bytes += acknowledged + lost;
        sample.lost += lost;
        let Some(sample) = self.sample.take_if(|sample| sample.bytes >= sample.length) else { return };

        // Heavier loss means that the sender was still too fast, as at the end of slow start.
        if 1_000 * sample.lost / (sample.bytes + PRIOR_BYTES) > MAX_LINK_LOSS_PERMILLE {
            return;
        }

        if self.bytes >= MAX_MEASURED_BYTES {
            self.bytes /= 2;
            self.lost /= 2;
        }
        self.bytes += sample.bytes;
        self.lost += sample.lost;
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

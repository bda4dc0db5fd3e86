//! Detects packet loss that persists despite congestion control, for example behind a firewall that
//! throttles UDP.

use web_time::{Duration, Instant};

/// The length and the bytes that complete a period: twenty packets, or five if data hardly flows.
const PERIODS: [(Duration, u64); 2] = [(Duration::from_secs(1), 24_000), (Duration::from_secs(2), 6_000)];
/// The share of lost bytes that makes a period lossy.
const LOSSY_PERCENT: u64 = 40;
/// Lossy periods in a row that make heavy loss. An outage, or the end of slow start, spoils one or two.
const MAX_LOSSY_PERIODS: u32 = 3;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LossMeter {
    since: Option<Instant>,
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    lossy_periods: u32,
}

impl LossMeter {
    /// Ends the period if it is complete. Returns whether the loss is heavy, and then counts anew.
    pub(super) fn review(&mut self, now: Instant) -> bool {
        let bytes = self.acknowledged + self.lost;
        let since = *self.since.get_or_insert(now);
        if !PERIODS.into_iter().any(|(length, min_bytes)| now >= since + length && bytes >= min_bytes) {
            return false;
        }
        let in_a_row = if 100 * self.lost >= LOSSY_PERCENT * bytes { self.lossy_periods + 1 } else { 0 };
        *self = Self { since: Some(now), lossy_periods: in_a_row % MAX_LOSSY_PERIODS, ..Self::default() };
        in_a_row == MAX_LOSSY_PERIODS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_loss_is_heavy() {
        let start = crate::clock::now();
        let mut meter = LossMeter { since: Some(start), ..LossMeter::default() };
        let mut heavy_at = Vec::new();
        for (second, percent) in (1..).zip([100, 90, 0, 25, 25, 25, 50, 50, 50, 50]) {
            meter.lost += 1_000 * percent;
            meter.acknowledged += 1_000 * (100 - percent);
            heavy_at.extend(meter.review(start + Duration::from_secs(second)).then_some(second));
        }
        assert_eq!(heavy_at, [9]);
    }
}

//! The health of the connection to a member, from measurements every few seconds.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The number of recent round trips from which the average and the percentile are computed.
const MAX_ROUND_TRIPS: usize = 100;
/// The round trip that halves the score.
const HALF_SCORE_ROUND_TRIP: Duration = Duration::from_millis(100);
/// A connection with a smaller score is poor.
const POOR_SCORE: u8 = 30;
/// A connection is poor no longer after this many good round trips. The percentile remembers a single slow one for eight minutes.
const RECOVERY_ROUND_TRIPS: usize = 4;
/// Fewer packets than this hardly renew QUIC's estimate of the round trip: each counts for an eighth (RFC 9002, section 5.3).
const IDLE_PACKETS: u64 = 16;
/// The loss is that of the newest measurements which together have this many packets.
const LOSS_WINDOW_PACKETS: u64 = 100;
/// An idle link is judged by at most this many counts, which cover two minutes.
const MAX_LOSS_COUNTS: usize = 48;
/// With fewer packets, a single loss would make a link look useless.
const MIN_LOSS_PACKETS: u64 = 20;

/// The traffic of a connection since it was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LinkTraffic {
    /// Packets sent.
    pub packets: u64,
    /// Packets lost, of those sent.
    pub lost: u64,
    /// Bytes in both directions.
    pub bytes: u64,
}

/// How good the connection to a member is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkHealth {
    /// The average of the last 100 round trips; one is measured every five seconds.
    pub average: Duration,
    /// The 99th percentile of those round trips.
    pub p99: Duration,
    /// Packets lost per 1,000, in the last five seconds, or in up to two minutes on an idle link.
    pub lost_per_mille: u16,
    /// Bytes a second in both directions, in the last five seconds.
    pub bytes_per_second: u64,
    /// From 0 (useless) to 100: `100 * 100 ms / (100 ms + p99) * (1 - loss)^8`.
    pub score: u8,
}

/// Measurements of one connection.
#[derive(Debug, Default)]
pub struct Link {
    round_trips: VecDeque<Duration>,
    last: Option<(Instant, LinkTraffic)>,
    last_probes: LinkTraffic,
    /// The packets that were sent and lost between measurements, newest first.
    losses: VecDeque<(u64, u64)>,
    bytes_per_second: u64,
}

impl Link {
    /// Takes a new measurement.
    pub fn measured(&mut self, now: Instant, round_trip: Duration, carried: LinkTraffic) {
        if self.round_trips.len() >= MAX_ROUND_TRIPS {
            self.round_trips.pop_front();
        }
        self.round_trips.push_back(round_trip);
        // A reopened connection counts from zero.
        let since =
            self.last.filter(|(_, last)| last.packets <= carried.packets && last.bytes <= carried.bytes);
        if let Some((at, last)) = since {
            self.count_losses(last, carried);
            let passed = now.saturating_duration_since(at).as_secs_f64().max(f64::EPSILON);
            self.bytes_per_second = ((carried.bytes - last.bytes) as f64 / passed) as u64;
        }
        self.last = Some((now, carried));
    }

    /// Adds the losses of the connection that carries the probes, which is never idle.
    pub fn probed(&mut self, carried: LinkTraffic) {
        let last = std::mem::replace(&mut self.last_probes, carried);
        if last.packets <= carried.packets {
            self.count_losses(last, carried);
        }
    }

    /// Whether so little was sent since the last measurement that the connection's own estimate of the round trip is an old one.
    #[must_use]
    pub fn is_idle(&self, carried: LinkTraffic) -> bool {
        self.last.is_some_and(|(_, last)| last.packets.abs_diff(carried.packets) < IDLE_PACKETS)
    }

    /// `None`: nothing was measured yet.
    #[must_use]
    pub fn health(&self) -> Option<LinkHealth> {
        let mut sorted: Vec<Duration> = self.round_trips.iter().copied().collect();
        sorted.sort_unstable();
        let p99 = *sorted.get((sorted.len() * 99).div_ceil(100).checked_sub(1)?)?;
        let average = sorted.iter().sum::<Duration>() / u32::try_from(sorted.len()).unwrap_or(u32::MAX);
        Some(LinkHealth {
            average,
            p99,
            lost_per_mille: (self.loss() * 1_000.0) as u16,
            bytes_per_second: self.bytes_per_second,
            score: self.score(p99),
        })
    }

    /// Whether the score is low, and the newest measurements confirm it.
    #[must_use]
    pub fn is_poor(&self) -> bool {
        let mut newest = self.round_trips.iter().rev().take(RECOVERY_ROUND_TRIPS);
        newest.any(|round_trip| self.score(*round_trip) < POOR_SCORE)
            && self.health().is_some_and(|health| health.score < POOR_SCORE)
    }

    fn count_losses(&mut self, before: LinkTraffic, after: LinkTraffic) {
        self.losses.truncate(MAX_LOSS_COUNTS - 1);
        self.losses.push_front((after.packets - before.packets, after.lost.saturating_sub(before.lost)));
    }

    fn loss(&self) -> f64 {
        let mut packets = 0;
        let mut lost = 0;
        for count in &self.losses {
            packets += count.0;
            lost += count.1;
            if packets >= LOSS_WINDOW_PACKETS {
                break;
            }
        }

        (lost as f64 / packets.max(MIN_LOSS_PACKETS) as f64).min(1.0)
    }

    fn score(&self, round_trip: Duration) -> u8 {
        let speed = HALF_SCORE_ROUND_TRIP.as_secs_f64() / (HALF_SCORE_ROUND_TRIP + round_trip).as_secs_f64();
        (100.0 * speed * (1.0 - self.loss()).powi(8)).round() as u8
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    #[test]
    fn health_uses_the_last_hundred_round_trips() {
        let (mut link, begun) = (Link::default(), start_of_time());
        assert_eq!(link.health(), None);
        for sample in 0..200_u64 {
            let carried = LinkTraffic { packets: sample * 100, lost: sample * 10, bytes: sample * 5_000 };
            let round_trip = Duration::from_millis(if sample < 100 || sample == 150 { 500 } else { 100 });
            link.measured(begun + Duration::from_secs(5) * sample as u32, round_trip, carried);
        }
        let health = link.health().expect("it was measured");
        assert_eq!((health.average, health.p99), (Duration::from_millis(104), Duration::from_millis(100)));
        assert_eq!((health.lost_per_mille, health.bytes_per_second), (100, 1_000));
        assert_eq!(health.score, 22, "half for the round trip, and 0.9 to the 8th of it");
        // The connection was reopened.
        link.measured(begun + Duration::from_secs(1_001), Duration::from_millis(100), LinkTraffic::default());
        assert_eq!(link.health(), Some(health));
    }

    #[test]
    fn loss_of_an_idle_link_is_that_of_its_probes() {
        let mut link = Link::default();
        for round in 1..=30 {
            link.measured(start_of_time(), Duration::from_millis(1), LinkTraffic::default());
            link.probed(LinkTraffic { packets: 5 * round, lost: round / 2, bytes: 0 });
        }
        assert_eq!(link.health().map(|health| health.lost_per_mille), Some(100));
    }

    #[test]
    fn link_with_a_few_packets_is_idle() {
        let (mut link, sent) = (Link::default(), |packets| LinkTraffic { packets, ..LinkTraffic::default() });
        assert!(!link.is_idle(sent(3)), "a new connection has a new estimate");
        link.measured(start_of_time(), Duration::from_millis(1), sent(100));
        assert_eq!([100, 102, 200].map(|packets| link.is_idle(sent(packets))), [true, true, false]);
    }

    #[test]
    fn link_is_poor_while_it_is_slow_or_lossy_and_recovers_after_a_pause() {
        let (mut link, mut now, mut carried) = (Link::default(), start_of_time(), LinkTraffic::default());
        let mut is_poor_after = |measurements: usize, round_trip_ms: u64, lost: u64| {
            for _ in 0..measurements {
                now += Duration::from_secs(5);
                carried = LinkTraffic { packets: carried.packets + 100, lost: carried.lost + lost, bytes: 0 };
                link.measured(now, Duration::from_millis(round_trip_ms), carried);
            }
            link.is_poor()
        };
        assert!(!is_poor_after(10, 1, 0));
        assert!(is_poor_after(1, 400, 0), "a pause");
        assert!(is_poor_after(RECOVERY_ROUND_TRIPS - 1, 1, 0));
        assert!(!is_poor_after(1, 1, 0), "the percentile still has the pause");
        assert!(is_poor_after(1, 1, 20), "a fifth is lost");
        assert!(!is_poor_after(MAX_ROUND_TRIPS, 1, 0));
        assert!(!is_poor_after(1, 400, 0), "one in a hundred is above the percentile");
        assert!(is_poor_after(1, 400, 0));
    }
}

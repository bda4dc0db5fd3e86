//! A model of a network link, shared by the benchmarks and by simulations in virtual time.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

/// The extra delay of a reordered frame.
const REORDER_DELAY: Duration = Duration::from_millis(5);
/// Shorter frames are never lost or reordered, so that every download loses the same data frames.
const MIN_DATA_LEN: usize = 1_000;

/// The properties of a link.
#[derive(Debug, Clone, Copy)]
pub struct Line {
    pub mbit_per_s: u32,
    pub round_trip: Duration,
    /// The capacity of the router's queue, or of its token bucket, as a time at the full rate.
    pub buffer: Duration,
    /// Whether the rate is enforced by a token bucket, which drops frames instead of queuing them.
    pub is_policed: bool,
    pub lost_permille: u64,
    /// The share of frames that arrive after later ones.
    pub late_permille: u64,
    /// The largest random delay of a frame. It does not reorder frames.
    pub jitter: Duration,
}

impl Line {
    /// Returns a link without impairments, whose buffer holds one round trip.
    pub const fn clean(mbit_per_s: u32, round_trip_ms: u64) -> Self {
        let round_trip = Duration::from_millis(round_trip_ms);
        Self {
            mbit_per_s,
            round_trip,
            buffer: round_trip,
            is_policed: false,
            lost_permille: 0,
            late_permille: 0,
            jitter: Duration::ZERO,
        }
    }
}

/// The congested direction of a link.
#[derive(Debug)]
pub struct Bottleneck {
    line: Line,
    seed: usize,
    frames: u64,
    data_frames: u64,
    overflows: u64,
    /// When the queue will be empty, or the token bucket full.
    free_at: Instant,
    /// When the most recent frame leaves the link, without the propagation delay.
    last_departure: Instant,
}

impl Bottleneck {
    pub const fn new(line: Line, seed: usize, now: Instant) -> Self {
        Self { line, seed, frames: 0, data_frames: 0, overflows: 0, free_at: now, last_departure: now }
    }

    /// Returns the one-way delay of the opposite direction.
    pub fn propagation_delay(&self) -> Duration {
        self.line.round_trip / 2
    }

    /// Returns the percentage of frames that were dropped for exceeding the link's rate.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
    pub fn overflow_percent(&self) -> f64 {
        100.0 * self.overflows as f64 / self.frames.max(1) as f64
    }

    /// Returns the one-way delay of a frame that enters the link now, or `None` if it is lost.
    pub fn transit(&mut self, now: Instant, len: usize) -> Option<Duration> {
        let Line { mbit_per_s, buffer, is_policed, lost_permille, late_permille, jitter, .. } = self.line;
        let mut delay = self.propagation_delay();
        self.frames += 1;

        if len >= MIN_DATA_LEN {
            self.data_frames += 1;
            let draw = self.draw_permille(self.data_frames);
            if draw < lost_permille {
                return None;
            }
            if draw < lost_permille + late_permille {
                delay += REORDER_DELAY;
            }
        }

        if self.free_at > now + buffer {
            self.overflows += 1;
            return None;
        }
        self.free_at = self.free_at.max(now) + Duration::from_micros(8 * len as u64) / mbit_per_s;

        let departure = if is_policed { now } else { self.free_at };
        let jitter = jitter * u32::try_from(self.draw_permille(!self.frames)).unwrap_or(0) / 1_000;
        self.last_departure = self.last_departure.max(departure + jitter);
        Some(self.last_departure - now + delay)
    }

    fn draw_permille(&self, index: u64) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((self.seed, index)) % 1_000
    }
}

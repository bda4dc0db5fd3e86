//! The downlink of one machine: a rate, a queue that drops its tail, random loss, and reordering.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::{ETHERTYPE, IPV4, IPV4_ENDS};

/// The extra delay of a reordered frame.
const LATENESS: Duration = Duration::from_millis(5);
/// Only frames of this length are lost or reordered, so that the same ones of each download are.
const MIN_DATA_LEN: usize = 1_000;

/// The properties of a line.
#[derive(Debug, Clone, Copy)]
pub struct Line {
    pub mbit_per_s: u32,
    pub round_trip: Duration,
    /// The longest wait in the queue.
    pub buffer: Duration,
    pub lost_permille: u64,
    pub late_permille: u64,
}

/// A line in use.
#[derive(Debug)]
pub struct Bottleneck {
    line: Line,
    to: Ipv4Addr,
    seed: usize,
    data_frames: u64,
    /// When the queue is empty.
    free_at: Instant,
}

impl Bottleneck {
    pub fn new(line: Line, to: Ipv4Addr, seed: usize) -> Self {
        Self { line, to, seed, data_frames: 0, free_at: Instant::now() }
    }

    pub(super) fn delay(&mut self, now: Instant, frame: &[u8]) -> Option<Duration> {
        let mut one_way = self.line.round_trip / 2;
        let [_, destination] = IPV4_ENDS;
        if frame.get(ETHERTYPE) != Some(&IPV4) || frame.get(destination) != Some(&self.to.octets()) {
            return Some(one_way);
        }
        if frame.len() >= MIN_DATA_LEN {
            self.data_frames += 1;
            let draw =
                BuildHasherDefault::<DefaultHasher>::new().hash_one((self.seed, self.data_frames)) % 1_000;
            if draw.checked_sub(self.line.lost_permille)? < self.line.late_permille {
                one_way += LATENESS;
            }
        }
        if self.free_at > now + self.line.buffer {
            return None;
        }
        self.free_at =
            self.free_at.max(now) + Duration::from_micros(8 * frame.len() as u64) / self.line.mbit_per_s;
        Some(self.free_at - now + one_way)
    }
}

//! Keys that get so many calls that one member is not enough for them.
//!
//! Calls are counted over the last minute, in a sketch of fixed size (count-min, Cormode and Muthukrishnan, 2005), so any number
//! of keys can be watched. The sketch may overestimate a key by a few thousandths of all calls.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::rank::{hash, mix};

const WINDOW: Duration = Duration::from_secs(60);
const ROWS: usize = 2;
const COLUMNS: usize = 4_096;
/// Keys that can be hot at the same time.
const MAX_HOT: usize = 256;

/// A key with too many calls for one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hotspot {
    /// Calls a second, on average over the last minute, at all members together.
    pub calls_per_second: u32,
    /// The number of members that should share the key.
    pub members: u8,
    /// The key needs more members than before.
    pub is_news: bool,
}

/// The calls of a service by key, as one member sees them.
#[derive(Debug)]
pub struct Hotspots {
    threshold: u32,
    /// The minute before, and this one; each has `ROWS * COLUMNS` counts. Empty as long as there was no key.
    counts: [Vec<u32>; 2],
    began: Option<Instant>,
    hot: BTreeMap<u64, u8>,
}

impl Hotspots {
    /// With more calls a second than `threshold` a key is hot.
    #[must_use]
    pub fn new(threshold: u32) -> Self {
        Self {
            threshold: threshold.max(1),
            counts: [const { Vec::new() }; 2],
            began: None,
            hot: BTreeMap::new(),
        }
    }

    /// Counts a call with this key. `members` share the key, and the others are assumed to get as many calls.
    pub fn count(&mut self, now: Instant, key: &[u8], members: u8) -> Option<Hotspot> {
        let key = hash(key);
        let began = self.turn(now);
        let passed = now.saturating_duration_since(began).as_secs_f64() / WINDOW.as_secs_f64();
        let [before, present] = &mut self.counts;
        let cells = (0..ROWS).map(|row| row * COLUMNS + mix(key ^ row as u64) as usize % COLUMNS);
        let mut calls = f64::MAX;
        for cell in cells {
            present[cell] = present[cell].saturating_add(members.max(1).into());
            calls = calls.min(f64::from(before[cell]) * (1.0 - passed) + f64::from(present[cell]));
        }
        self.judge(key, calls / WINDOW.as_secs_f64())
    }

    /// Returns whether the last call with this key found it to be hot.
    #[must_use]
    pub fn is_hot(&self, key: &[u8]) -> bool {
        self.hot.contains_key(&hash(key))
    }

    /// Advances the window if a minute has passed, and returns the start of the current minute.
    fn turn(&mut self, now: Instant) -> Instant {
        let began = *self.began.get_or_insert(now);
        let windows = now.saturating_duration_since(began).as_secs() / WINDOW.as_secs();
        if windows == 0 && !self.counts[0].is_empty() {
            return began;
        }
        self.counts.swap(0, 1);
        self.counts[1] = vec![0; ROWS * COLUMNS];
        if windows != 1 {
            self.counts[0] = vec![0; ROWS * COLUMNS];
        }
        let began = began + WINDOW * u32::try_from(windows).unwrap_or(u32::MAX);
        self.began = Some(began);
        began
    }

    fn judge(&mut self, key: u64, rate: f64) -> Option<Hotspot> {
        let known = self.hot.get(&key).copied();
        // Hysteresis: a hot key stays hot slightly below the threshold, so that it does not flap.
        let least = if known.is_some() { 0.8 } else { 1.0 } * f64::from(self.threshold);
        if rate < least || (known.is_none() && self.hot.len() >= MAX_HOT) {
            self.hot.remove(&key);
            return None;
        }
        let members = (1.0 + rate / f64::from(self.threshold)) as u8;
        let members = members.max(known.unwrap_or(2));
        self.hot.insert(key, members);
        Some(Hotspot { calls_per_second: rate as u32, members, is_news: Some(members) != known })
    }
}

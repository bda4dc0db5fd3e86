//! Derives the limit on joins in progress from the time that the service takes to complete them.
//!
//! There is no limit until many joins are in progress and even the fastest one is slow. The limit
//! is then cut in proportion to the delay, and grows exponentially until the next cut. Only the
//! service's share of a successful join is measured, so slow or idle clients can neither cause a
//! cut nor keep the limit from growing.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// A join that the service takes longer than this to complete has queued. This is well below the
/// time at which the leader's join limiter starts rejecting nodes.
const TARGET_TIME: Duration = Duration::from_millis(500);
/// The time over which joins are measured.
const PERIOD: Duration = Duration::from_millis(500);
/// The time in which the limit doubles. It must be long compared to the delay of a measurement.
const DOUBLING_TIME: Duration = Duration::from_secs(4);
/// The lowest limit, which still lets many joins share a commit.
pub(super) const MIN_LIMIT: usize = 32;
/// How long a slot counts at most, so that a stalled client cannot keep it.
const SLOT_LIFETIME: Duration = Duration::from_secs(3);

pub(super) struct Window {
    /// When each slot was occupied, oldest first.
    slots: BTreeMap<u64, Instant>,
    last_id: u64,
    /// The limit as of `cut_at`. No join may start before that time.
    base: f64,
    cut_at: Instant,
    period_start: Instant,
    /// The shortest service time in this period.
    fastest: Duration,
}

impl Window {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            slots: BTreeMap::new(),
            last_id: 0,
            base: f64::INFINITY,
            cut_at: now,
            period_start: now,
            fastest: Duration::MAX,
        }
    }

    pub(super) fn has_room(&mut self, now: Instant) -> bool {
        self.expire(now);
        now >= self.cut_at && (self.slots.len() + 1) as f64 <= self.limit(now)
    }

    /// Admits no joins before `until`, and then starts from the lowest limit.
    #[cfg(any(test, feature = "replication"))]
    pub(super) fn pause(&mut self, until: Instant) {
        self.base = MIN_LIMIT as f64;
        self.cut_at = until;
    }

    pub(super) fn occupy(&mut self, now: Instant) -> u64 {
        self.expire(now);
        self.last_id += 1;
        self.slots.insert(self.last_id, now);
        self.last_id
    }

    pub(super) fn release(&mut self, id: u64) {
        self.slots.remove(&id);
    }

    /// Records a successful join.
    pub(super) fn record(&mut self, now: Instant, service_time: Duration) {
        self.fastest = self.fastest.min(service_time);
        if now.duration_since(self.period_start) < PERIOD {
            return;
        }

        // If only a few joins are in progress, they are not the cause of the delay.
        if self.fastest > TARGET_TIME && self.slots.len() >= MIN_LIMIT / 2 {
            let used = self.limit(now).min(self.slots.len() as f64);
            self.base = (used * TARGET_TIME.div_duration_f64(self.fastest)).max(MIN_LIMIT as f64);
            self.cut_at = self.cut_at.max(now);
        }

        self.period_start = now;
        self.fastest = Duration::MAX;
    }

    fn limit(&self, now: Instant) -> f64 {
        self.base * now.duration_since(self.cut_at).div_duration_f64(DOUBLING_TIME).exp2()
    }

    fn expire(&mut self, now: Instant) {
        while self.slots.first_key_value().is_some_and(|(_, since)| *since + SLOT_LIFETIME <= now) {
            self.slots.pop_first();
        }
    }
}

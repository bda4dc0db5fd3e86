//! Counts and logs the limits that a node reaches.

use meetpoint_agent::Limit;
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use web_time::{Duration, Instant};

use crate::clock;

/// The shortest time between two warnings about the same limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// How often a node has reached each of its limits.
#[derive(Debug, Default)]
pub(crate) struct LimitLog(Mutex<SortedMap<Limit, Record>>);

#[derive(Debug, Default)]
struct Record {
    count: u64,
    warned_at: Option<Instant>,
}

impl LimitLog {
    /// Returns each limit that has been reached, and how often.
    pub(crate) fn counts(&self) -> Vec<(Limit, u64)> {
        self.0.lock().iter().map(|(limit, record)| (*limit, record.count)).collect()
    }

    /// Counts that `limit` was reached, for a caller that logs its own warning.
    pub(crate) fn count(&self, limit: Limit) {
        self.0.lock().get_or_default(limit).count += 1;
    }

    /// Counts that `limit` was reached, and logs a rate-limited warning.
    pub(crate) fn reached(&self, limit: Limit) {
        let count = self.0.lock().get_or_default(limit).add(clock::now());

        if let Some(count) = count {
            tracing::warn!(count, "reached the limit `{}`: {}", limit.name(), limit.advice());
        }
    }
}

impl Record {
    /// Counts one occurrence, and returns the total if a warning is due.
    fn add(&mut self, now: Instant) -> Option<u64> {
        self.count += 1;
        if self.warned_at.is_some_and(|at| now < at + WARNING_INTERVAL) {
            return None;
        }

        self.warned_at = Some(now);
        Some(self.count)
    }
}

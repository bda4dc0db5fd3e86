//! Samples of key metrics from the last 24 hours, used for the charts in the dashboard.
//!
//! The samples are kept in the leader's memory, so they require no disk writes or replication. The
//! history starts over after a restart or a failover.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

/// The time between two samples.
pub(crate) const INTERVAL: Duration = Duration::from_secs(60);
/// The samples of one day.
const MAX_SAMPLES: usize = 24 * 60;

/// The figures of all clusters at the end of an interval.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    pub(crate) unix_ms: i64,
    pub(crate) nodes: u64,
    pub(crate) direct_pairs: u64,
    pub(crate) relayed_pairs: u64,
    /// The joins during the interval.
    pub(crate) joins: u64,
    /// The bytes that were relayed during the interval.
    pub(crate) relayed_bytes: u64,
}

/// The latest samples, in the order of their times.
#[derive(Default)]
pub(crate) struct History(Mutex<VecDeque<Sample>>);

impl History {
    pub(crate) fn record(&self, sample: Sample) {
        let mut samples = self.0.lock();
        // The clock may have been set back.
        samples.retain(|earlier| earlier.unix_ms < sample.unix_ms);
        if samples.len() == MAX_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    pub(crate) fn after(&self, unix_ms: i64) -> Vec<Sample> {
        self.0.lock().iter().filter(|sample| sample.unix_ms > unix_ms).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_bounded_and_stay_ordered_when_the_clock_is_set_back() {
        let history = History::default();
        for unix_ms in 1..=2000 {
            history.record(Sample { unix_ms, ..Sample::default() });
        }
        assert_eq!(history.after(0).len(), MAX_SAMPLES);
        history.record(Sample { unix_ms: 1990, ..Sample::default() });
        let times: Vec<i64> = history.after(1988).iter().map(|sample| sample.unix_ms).collect();
        assert_eq!(times, [1989, 1990]);
    }
}

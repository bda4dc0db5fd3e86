//! The averages of a member's calls: of the last minutes, and of each hour on the last two days that had calls at that hour.

use std::time::Duration;

/// The calls that an average is taken over, at most.
const MAX_SAMPLES: f64 = 64.0;
/// The age at which a call counts half.
const HALF_LIFE: Duration = Duration::from_secs(600);
/// The width of a confidence bound, in standard errors.
const STANDARD_ERRORS: f64 = 2.0;
/// The weight of the newest call in the short averages, by which a member recovers.
const NEWEST_LATENCY_WEIGHT: f64 = 0.25;
const NEWEST_ERROR_WEIGHT: f64 = 0.1;
/// The number of today's calls after which the earlier days count half.
const EARLIER_DAYS_HALF_LIFE_CALLS: f64 = 4.0;
pub(super) const HOUR_S: u64 = 3_600;
const HOURS: usize = 24;

/// The confidence bounds of a member's averages. Latencies are natural logarithms of microseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    pub(super) min_latency: f64,
    pub(super) max_latency: f64,
    pub(super) min_errors: f64,
    pub(super) max_errors: f64,
}

/// What an answer shows. Times are natural logarithms of microseconds, so that one slow answer counts little.
#[derive(Debug, Clone, Copy)]
pub(super) struct LatencySample {
    /// The time that the call took.
    pub(super) latency: f64,
    /// That time divided by this caller's calls at the member. A call alone would take this long at a member that works on one at a
    /// time, and `latency` at one that works on all at once.
    pub(super) latency_per_call: f64,
    /// Calls of others at the member.
    pub(super) load: f64,
}

/// A moving average. Its count is not whole, since samples count less with age.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Average {
    pub(super) count: f64,
    pub(super) mean: f64,
    variance: f64,
}

impl Average {
    fn add(&mut self, sample: f64) {
        self.count = self.count.min(MAX_SAMPLES - 1.0);
        *self = self.pooled(Self { count: 1.0, mean: sample, variance: 0.0 });
    }

    fn pooled(self, other: Self) -> Self {
        let count = self.count + other.count;
        if other.count == 0.0 {
            return self;
        }
        let (share, difference) = (other.count / count, other.mean - self.mean);
        let variance =
            (1.0 - share) * (self.variance + share * difference * difference) + share * other.variance;
        Self { count, mean: self.mean + share * difference, variance }
    }

    /// The distance of the confidence bounds from the mean; infinite without samples. A few samples may agree by chance, so one sample's
    /// worth of variance is added.
    fn margin(self) -> f64 {
        STANDARD_ERRORS * ((self.variance + self.count.recip()) / self.count).sqrt()
    }
}

/// The averages of one span of time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Averages {
    pub(super) latency: Average,
    latency_per_call: Average,
    pub(super) load: Average,
    /// The error rate: a failed call counts as 1, any other as 0.
    pub(super) errors: Average,
}

impl Averages {
    fn add(&mut self, answer: Option<LatencySample>) {
        self.errors.add(if answer.is_some() { 0.0 } else { 1.0 });
        if let Some(LatencySample { latency, latency_per_call, load }) = answer {
            self.latency_per_call.add(latency_per_call);
            self.latency.add(latency);
            self.load.add(load);
        }
    }

    fn discounted(self, factor: f64) -> Self {
        self.combined(self, |average, _| Average { count: average.count * factor, ..average })
    }

    fn combined(self, other: Self, combine: impl Fn(Average, Average) -> Average) -> Self {
        Self {
            latency: combine(self.latency, other.latency),
            latency_per_call: combine(self.latency_per_call, other.latency_per_call),
            load: combine(self.load, other.load),
            errors: combine(self.errors, other.errors),
        }
    }
}

/// All that is kept of a member's calls.
#[derive(Debug, Default)]
pub(super) struct Samples {
    /// The time since 1970 up to which the samples have aged.
    updated: Duration,
    recent: Averages,
    /// The short averages of the latency per call and the errors.
    newest_latency: Option<f64>,
    newest_errors: Option<f64>,
    this_hour: Averages,
    /// For each hour of the day, its last two days. Empty until the first hour with calls has ended.
    days: Vec<[Averages; 2]>,
}

impl Samples {
    /// Ages the samples, and files those of an hour that has ended.
    pub(super) fn advance(&mut self, now: Duration) {
        let Some(passed) = now.checked_sub(self.updated) else { return };
        self.recent = self.recent.discounted((-passed.div_duration_f64(HALF_LIFE)).exp2());
        if now.as_secs() / HOUR_S != self.updated.as_secs() / HOUR_S {
            let (hour, ended) = (self.hour(), std::mem::take(&mut self.this_hour));
            if ended.errors.count > 0.0 {
                self.days.resize(HOURS, Default::default());
                self.days[hour] = [ended, self.days[hour][0]];
            }
            self.updated = now;
            if self.earlier_days().errors.count > 0.0 {
                // The earlier days say more about this hour than the hour before it does.
                self.recent = self.recent.discounted(0.0);
                (self.newest_latency, self.newest_errors) = (None, None);
            }
        }
        self.updated = now;
    }

    /// Adds a call: its answer, or `None` if it failed.
    pub(super) fn add(&mut self, answer: Option<LatencySample>) {
        let Averages { latency_per_call, errors, .. } = self.present();
        let follow = |newest: Option<f64>, usual: Average, sample: f64, weight: f64| {
            let before = newest.unwrap_or(if usual.count > 0.0 { usual.mean } else { sample });
            Some(before + weight * (sample - before))
        };
        let error = if answer.is_some() { 0.0 } else { 1.0 };
        self.newest_errors = follow(self.newest_errors, errors, error, NEWEST_ERROR_WEIGHT);
        if let Some(LatencySample { latency_per_call: sample, .. }) = answer {
            self.newest_latency =
                follow(self.newest_latency, latency_per_call, sample, NEWEST_LATENCY_WEIGHT);
        }
        self.recent.add(answer);
        self.this_hour.add(answer);
    }

    /// The averages that hold now: the recent ones together with those of the earlier days.
    pub(super) fn present(&self) -> Averages {
        self.recent.combined(self.earlier_days(), Average::pooled)
    }

    /// The better of this hour's last two days, as far as it still counts.
    pub(super) fn earlier_days(&self) -> Averages {
        let Some([last, before]) = self.days.get(self.hour()) else { return Averages::default() };
        let better =
            last.combined(*before, |last, before| if last.mean < before.mean { last } else { before });
        better.discounted((-self.this_hour.errors.count / EARLIER_DAYS_HALF_LIFE_CALLS).exp2())
    }

    pub(super) fn bounds(&self) -> Bounds {
        let Averages { latency, latency_per_call, errors, .. } = self.present();
        let lower = |usual: Average, newest: Option<f64>| {
            (usual.mean - usual.margin()).min(newest.unwrap_or(f64::MAX))
        };
        Bounds {
            min_latency: lower(latency_per_call, self.newest_latency),
            max_latency: latency.mean + latency.margin(),
            min_errors: lower(errors, self.newest_errors).max(0.0),
            max_errors: (errors.mean + errors.margin()).min(1.0),
        }
    }

    fn hour(&self) -> usize {
        (self.updated.as_secs() / HOUR_S) as usize % HOURS
    }
}

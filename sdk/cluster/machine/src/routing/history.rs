//! What a caller has learned of one member from its calls: latency, errors and load, lately and at each hour of the day.
//!
//! A [`Target`](super::Target) forgets within seconds, and knows nothing of errors that come as answers. A history keeps averages with
//! confidence bounds, and lowers a member's weight only by as much as the member is certainly worse than the best one. So errors
//! that all members have alike lower no weight. Four rules limit the harm of a wrong lesson:
//!
//! * A weight is never below [`MIN_WEIGHT`], so a member still gets calls when the others are busy.
//! * A member that is passed over again and again gets a trial call.
//! * A few good answers outweigh a long bad history.
//! * An hour of the day counts only if the member was bad at that hour on its last two days, and only until today's calls say more.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::samples::{Averages, Bounds, HOUR_S, LatencySample, Samples};

/// The smallest weight that learning gives a member. The largest is 1.
const MIN_WEIGHT: f64 = 1.0 / 16.0;
/// The excess error rate, compared with the best member, that halves a member's weight. It counts squared: under high load, the
/// capacity of a member that rarely fails is worth more than its errors cost.
const HALVING_ERROR_SHARE: f64 = 0.2;
/// A member with a lowered weight gets a trial call after it has missed its turn so many times.
const TURNS_PER_TRIAL: usize = 64;
/// How long the bounds are used without a call before they are computed again.
const BOUNDS_TTL: Duration = Duration::from_secs(10);

/// The calls of one service at one member. Reading it takes no lock, except once in ten seconds.
#[derive(Debug)]
pub struct History {
    /// All times here count from this, which is `since_unix` after 1970.
    since: Instant,
    since_unix: Duration,
    samples: Mutex<Samples>,
    /// The fields of [`Bounds`].
    bounds: [AtomicU32; 4],
    bounds_expire_s: AtomicU64,
    /// Choices since the last call in which the member had a lowered weight.
    passed_over: AtomicU32,
}

/// The weight that a member has for calls of a service, and the reasons.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Assessment {
    /// From 1/16 to 1. A member with half the weight is chosen as if it had twice the calls.
    pub weight: f64,
    /// The member is at least so many times slower than the best one; 1 if that is not certain.
    pub slowdown: f64,
    /// The member fails at least this share of the calls more than the best one.
    pub excess_errors: f64,
    /// The usual time of a call. `None` if none was answered.
    pub latency: Option<Duration>,
    /// The share of the calls that have failed.
    pub errors: f64,
    /// The usual number of other callers' calls at the member.
    pub load: f64,
    /// The figures are mostly those of this hour on earlier days.
    pub is_from_earlier_days: bool,
}

impl Bounds {
    /// The bounds of a member without calls.
    pub(super) const UNKNOWN: Self =
        Self { min_latency: f64::NEG_INFINITY, max_latency: f64::INFINITY, min_errors: 0.0, max_errors: 1.0 };

    /// The bounds of the better of two members, in each respect.
    pub(super) fn best(self, other: Self) -> Self {
        Self {
            min_latency: self.min_latency.min(other.min_latency),
            max_latency: self.max_latency.min(other.max_latency),
            min_errors: self.min_errors.min(other.min_errors),
            max_errors: self.max_errors.min(other.max_errors),
        }
    }

    /// By how much this member is certainly worse than the best.
    pub(super) fn handicap(self, best: Self) -> Handicap {
        let excess_errors = (self.min_errors - best.max_errors).max(0.0);
        let excess_latency = self.min_latency - best.max_latency;
        let slowdown = if excess_latency > 0.0 { excess_latency.exp() } else { 1.0 };
        Handicap { slowdown, excess_errors }
    }
}

/// See [`Assessment`] for the fields.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Handicap {
    pub(super) slowdown: f64,
    excess_errors: f64,
}

impl Handicap {
    pub(super) const NONE: Self = Self { slowdown: 1.0, excess_errors: 0.0 };

    pub(super) fn weight(self) -> f64 {
        (self.slowdown * (1.0 + (self.excess_errors / HALVING_ERROR_SHARE).powi(2))).recip().max(MIN_WEIGHT)
    }
}

impl History {
    /// A history without calls. `unix` is the time since 1970 at `now`, by which hours begin.
    #[must_use]
    pub fn new(now: Instant, unix: Duration) -> Self {
        Self {
            since: now,
            since_unix: unix,
            samples: Mutex::new(Samples::default()),
            bounds: Default::default(),
            bounds_expire_s: AtomicU64::new(0),
            passed_over: AtomicU32::new(0),
        }
    }

    /// Records an answer that took `latency` while the member had `own` calls of this caller, and `others`.
    pub(super) fn answered(&self, now: Instant, latency: Duration, own: u32, others: u32) {
        let latency = (latency.as_secs_f64() * 1e6).max(1.0).ln();
        let latency_per_call = latency - f64::from(own.max(1)).ln();
        self.update(now, |samples| {
            samples.add(Some(LatencySample { latency, latency_per_call, load: others.into() }));
        });
    }

    /// Records a call that got an error, or no answer.
    pub(super) fn failed(&self, now: Instant) {
        self.update(now, |samples| samples.add(None));
    }

    pub(super) fn called(&self) {
        self.passed_over.store(0, Relaxed);
    }

    /// Counts a choice among `members` in which this one has a lowered weight. True if a trial call is due.
    pub(super) fn pass_over(&self, members: usize) -> bool {
        self.passed_over.fetch_add(1, Relaxed) as usize >= TURNS_PER_TRIAL * members
    }

    pub(super) fn bounds(&self, now: Instant) -> Bounds {
        if self.unix(now).as_secs() >= self.bounds_expire_s.load(Relaxed) {
            self.update(now, |_| {});
        }
        let [min_latency, max_latency, min_errors, max_errors] =
            self.bounds.each_ref().map(|bits| f32::from_bits(bits.load(Relaxed)).into());
        Bounds { min_latency, max_latency, min_errors, max_errors }
    }

    /// `None` if the member has had no calls lately, nor at this hour.
    pub(super) fn assess(&self, now: Instant, best: Bounds) -> Option<Assessment> {
        let handicap = self.bounds(now).handicap(best);
        let samples = self.lock();
        let Averages { latency, load, errors, .. } = samples.present();
        let earlier = samples.earlier_days();
        (errors.count >= 0.5).then(|| Assessment {
            weight: handicap.weight(),
            slowdown: handicap.slowdown,
            excess_errors: handicap.excess_errors,
            latency: (latency.count > 0.0).then(|| Duration::from_secs_f64(latency.mean.exp() / 1e6)),
            errors: errors.mean,
            load: load.mean,
            is_from_earlier_days: earlier.errors.count * 2.0 > errors.count,
        })
    }

    fn update(&self, now: Instant, change: impl FnOnce(&mut Samples)) {
        let mut samples = self.lock();
        samples.advance(self.unix(now));
        change(&mut samples);
        let Bounds { min_latency, max_latency, min_errors, max_errors } = samples.bounds();
        for (bits, bound) in self.bounds.iter().zip([min_latency, max_latency, min_errors, max_errors]) {
            bits.store((bound as f32).to_bits(), Relaxed);
        }
        let now_s = self.unix(now).as_secs();
        self.bounds_expire_s
            .store((now_s + BOUNDS_TTL.as_secs()).min((now_s / HOUR_S + 1) * HOUR_S), Relaxed);
    }

    fn unix(&self, now: Instant) -> Duration {
        self.since_unix + now.saturating_duration_since(self.since)
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

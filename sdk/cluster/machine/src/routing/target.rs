//! One member that offers a service, as a caller sees it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use super::history::History;
use crate::rank::hash;

/// Failures in a row after which a member gets no calls for a while.
const MAX_FAILURES: u32 = 5;
/// How long a member that fails gets no calls: at first, and at most. The time doubles with each further failure.
const MIN_FAILURE_BACKOFF: Duration = Duration::from_secs(1);
const MAX_FAILURE_BACKOFF: Duration = Duration::from_secs(30);
/// How long an overloaded member gets no calls.
const OVERLOAD_BACKOFF: Duration = Duration::from_millis(20);
/// How long a member that leaves gets no calls, unless there is no other.
const LEAVING_BACKOFF: Duration = Duration::from_secs(60);
/// Time until a new member gets its full share of the calls. It begins with a tenth.
const SLOW_START: Duration = Duration::from_secs(10);
/// The weight of other callers' load. It is older than this caller's own count, and all callers see the same value. The weight
/// halves with each half-life.
const OTHERS_WEIGHT: f64 = 0.5;
const OTHERS_HALF_LIFE: Duration = Duration::from_millis(30);
/// The age at which a measured service time counts half.
const SERVICE_TIME_HALF_LIFE: Duration = Duration::from_secs(1);
/// The weight of the newest answer in the average service time: a single slow answer must not keep callers away.
const NEWEST_SERVICE_TIME_WEIGHT: f64 = 0.03;

/// Where a member is, seen from the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Nearness {
    /// In the same rack, or the caller itself.
    Rack,
    /// In the same data center.
    Datacenter,
    /// Elsewhere, or the member does not publish its location.
    Elsewhere,
}

/// The capacity and location that a member publishes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Capacity {
    /// The member's capacity, relative to the others.
    pub capacity: f64,
    /// The share of the capacity that the member's program reports as in use, from 0 to 1.
    pub used: f64,
    /// The member's location relative to the caller.
    pub near: Nearness,
}

/// How a call has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The call was answered.
    Answered {
        /// Calls that the member is working on, by all callers.
        load: u32,
    },
    /// The member refused the call because it is overloaded.
    Overloaded,
    /// The handler has answered with an error.
    HandlerFailed,
    /// There was no answer.
    Failed,
    /// The caller has given up.
    Cancelled,
}

/// A member that offers a service. All changes are single atomic steps, so a reader may see one measurement new and another old.
#[derive(Debug)]
pub struct Target {
    /// The member.
    pub id: NodeId,
    /// The hash of the member's name.
    pub(super) name: u64,
    pub(super) history: Arc<History>,
    capacity: AtomicU32,
    used: AtomicU32,
    near: AtomicU8,
    /// All times here count from this.
    since: Instant,
    /// The member was there when the caller began, so it gets its full share at once.
    is_known: bool,
    in_flight: AtomicU32,
    pace_us: AtomicU32,
    /// Calls of others that the member was working on, and when it said so.
    others: AtomicU32,
    reported_us: AtomicU64,
    failures: AtomicU32,
    closed_until_us: AtomicU64,
}

impl Target {
    /// A member that has not answered any call yet. `is_known`: it has been offering the service for a while. The `history` may
    /// be that of an earlier member of this name.
    #[must_use]
    pub fn new(
        now: Instant,
        id: NodeId,
        name: &str,
        capacity: Capacity,
        is_known: bool,
        history: Arc<History>,
    ) -> Self {
        let target = Self {
            id,
            name: hash(name.as_bytes()),
            history,
            capacity: AtomicU32::new(0),
            used: AtomicU32::new(0),
            near: AtomicU8::new(0),
            since: now,
            is_known,
            in_flight: AtomicU32::new(0),
            pace_us: AtomicU32::new(0),
            others: AtomicU32::new(0),
            reported_us: AtomicU64::new(0),
            failures: AtomicU32::new(0),
            closed_until_us: AtomicU64::new(0),
        };
        target.set_capacity(capacity);
        target
    }

    /// The capacity and location that the member publishes.
    #[must_use]
    pub fn capacity(&self) -> Capacity {
        let number = |bits: &AtomicU32| f32::from_bits(bits.load(Relaxed)).into();
        let near = match self.near.load(Relaxed) {
            0 => Nearness::Rack,
            1 => Nearness::Datacenter,
            _ => Nearness::Elsewhere,
        };
        Capacity { capacity: number(&self.capacity), used: number(&self.used), near }
    }

    /// Updates the member's capacity and location.
    pub fn set_capacity(&self, Capacity { capacity, used, near }: Capacity) {
        self.capacity.store((capacity as f32).to_bits(), Relaxed);
        self.used.store((used as f32).to_bits(), Relaxed);
        self.near.store(near as u8, Relaxed);
    }

    /// The former name of [`Target::capacity`].
    #[deprecated(note = "use capacity")]
    #[must_use]
    pub fn offer(&self) -> Capacity {
        self.capacity()
    }

    /// The former name of [`Target::set_capacity`].
    #[deprecated(note = "use set_capacity")]
    pub fn set_offer(&self, capacity: Capacity) {
        self.set_capacity(capacity);
    }

    fn micros(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.since).as_micros()).unwrap_or(u64::MAX)
    }

    /// This caller's calls that the member has not answered yet.
    #[must_use]
    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Relaxed)
    }

    /// The member's time for one call when it has no other. Zero before its first answer.
    #[must_use]
    pub fn pace(&self) -> Duration {
        Duration::from_micros(self.pace_us.load(Relaxed).into())
    }

    /// Whether the member may get calls: it did not refuse or fail lately. After failures it is tried by one call first.
    #[must_use]
    pub fn is_open(&self, now: Instant) -> bool {
        let until = self.closed_until_us.load(Relaxed);
        let is_on_trial = self.failures.load(Relaxed) >= MAX_FAILURES;
        until == 0 || (until <= self.micros(now) && (!is_on_trial || self.in_flight() == 0))
    }

    /// The service time in microseconds, which counts less the older it is, so that a member that was slow once gets another call
    /// eventually. Without a measurement the member counts as the quickest.
    pub(super) fn pace_now(&self, now: Instant, quickest: Duration) -> f64 {
        let (pace, quickest) = (f64::from(self.pace_us.load(Relaxed)), quickest.as_micros() as f64);
        let age = self.micros(now).saturating_sub(self.reported_us.load(Relaxed)) as f64;
        let trust = (-age / SERVICE_TIME_HALF_LIFE.as_micros() as f64).exp2();
        if pace <= quickest { quickest } else { quickest + (pace - quickest) * trust }
    }

    /// The member's estimated calls plus one, relative to its capacity.
    pub(super) fn load(&self, now: Instant) -> f64 {
        let age = self.micros(now).saturating_sub(self.reported_us.load(Relaxed)) as f64;
        let trust = OTHERS_WEIGHT * (-age / OTHERS_HALF_LIFE.as_micros() as f64).exp2();
        let others = f64::from(self.others.load(Relaxed)) * trust;
        (f64::from(self.in_flight()) + others + 1.0)
            / (self.capacity().capacity.max(f64::EPSILON) * self.share(now))
    }

    /// How much of its share a new member gets.
    pub(super) fn share(&self, now: Instant) -> f64 {
        let begun = self.micros(now) as f64 / SLOW_START.as_micros() as f64;
        if self.is_known { 1.0 } else { begun.clamp(0.1, 1.0) }
    }

    /// A call begins.
    pub fn begin(&self) {
        self.in_flight.fetch_add(1, Relaxed);
        self.history.called();
    }

    /// A call that has begun at `begun` has ended.
    pub fn end(&self, begun: Instant, now: Instant, outcome: Outcome) {
        let in_flight = self.in_flight.fetch_sub(1, Relaxed);
        match outcome {
            Outcome::Answered { load } => {
                self.failures.store(0, Relaxed);
                self.closed_until_us.store(0, Relaxed);
                let latency = now.saturating_duration_since(begun);
                self.took(latency, in_flight.max(load.saturating_add(1)));
                self.history.answered(
                    now,
                    latency,
                    in_flight,
                    load.saturating_add(1).saturating_sub(in_flight),
                );
                self.others.store(load.saturating_sub(in_flight), Relaxed);
                self.reported_us.store(self.micros(now), Relaxed);
            }
            Outcome::Overloaded => self.close(now + OVERLOAD_BACKOFF),
            Outcome::HandlerFailed => self.history.failed(now),
            Outcome::Failed => {
                self.history.failed(now);
                let failures = self.failures.fetch_add(1, Relaxed) + 1;
                if let Some(more) = failures.checked_sub(MAX_FAILURES) {
                    self.close(
                        now + (MIN_FAILURE_BACKOFF * 2_u32.saturating_pow(more.min(8)))
                            .min(MAX_FAILURE_BACKOFF),
                    );
                }
            }
            Outcome::Cancelled => {}
        }
    }

    /// The member says that it is about to leave.
    pub fn leaves(&self, now: Instant) {
        self.close(now + LEAVING_BACKOFF);
    }

    fn close(&self, until: Instant) {
        self.closed_until_us.store(self.micros(until).max(1), Relaxed);
    }

    /// Records the latency of an answer while the member had `calls` calls. The average is of the time for one call.
    fn took(&self, latency: Duration, calls: u32) {
        let new = (latency.as_micros() as f64 / f64::from(calls.max(1))).clamp(1.0, u32::MAX.into());
        let before = f64::from(self.pace_us.load(Relaxed));
        let mean = if before == 0.0 { new } else { before + NEWEST_SERVICE_TIME_WEIGHT * (new - before) };
        self.pace_us.store(mean.max(1.0) as u32, Relaxed);
    }
}

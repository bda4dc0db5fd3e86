//! The weights that routing learns, beside the fixed ones.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::{Assessment, Outcome, Router, Strategy, Target, Weights};

use crate::calls::{self, SCHEDULES, Schedule};

const MS: Duration = Duration::from_millis(1);
const HOUR: Duration = Duration::from_secs(3_600);
const ANSWERED: Outcome = Outcome::Answered { load: 0 };

/// A router to two members, and the time.
fn two() -> (Router, Instant) {
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    let now = Instant::now();
    (calls::router(now, 2, 1), now)
}

/// Makes calls one after the other, which end so after this time.
fn call(target: &Target, now: Instant, calls: usize, took: Duration, outcome: Outcome) {
    for _ in 0..calls {
        target.begin();
        target.end(now, now + took, outcome);
    }
}

fn assess(router: &Router, now: Instant, target: &Arc<Target>) -> Assessment {
    router.assess(now, &target.id).expect("it has had calls")
}

#[test]
fn learning_is_never_worse_than_fixed_weights() {
    /// Two runs of one strategy that differ in a single choice differ by this much too.
    const NOISE: f64 = 1.03;
    for (schedule, what) in SCHEDULES {
        let [learned, fixed] = [Strategy::Adaptive, Strategy::Weighing(Weights::default())]
            .map(|strategy| calls::run(schedule, &strategy, 1, Duration::from_secs(20)));
        let at_most = match schedule {
            Schedule::FailsAtOnce => 0.2,
            Schedule::RareCalls | Schedule::OthersLoad | Schedule::SlowHours => 0.6,
            Schedule::FailsOften | Schedule::RandomHours => 0.9,
            _ => NOISE,
        };
        let figures = format!("{what}: {learned:?} {fixed:?}");
        assert!(learned.mean_ms <= fixed.mean_ms * at_most, "{figures}");
        assert!(
            learned.p99_ms <= fixed.p99_ms * NOISE && learned.errors <= fixed.errors * NOISE,
            "{figures}"
        );
    }
}

#[test]
fn a_weight_has_bounds_and_comes_back() {
    let (router, now) = two();
    let [bad, good] = router.targets() else { unreachable!() };
    call(good, now, 100, MS, ANSWERED);
    call(bad, now, 100, 1_000 * MS, ANSWERED);
    let later = now + 60_000 * MS;
    assert_eq!([bad, good].map(|target| assess(&router, later, target).weight), [1.0 / 16.0, 1.0]);
    // The member is well again. Only trial calls can show that.
    let mut calls = 0;
    while assess(&router, later, bad).weight < 0.9 {
        let at = later + calls * 100 * MS;
        call(&router.choose(at, &Strategy::Adaptive, None, &[]).expect("a member"), at, 1, MS, ANSWERED);
        calls += 1;
        assert!(calls < 3_000, "{:?}", assess(&router, later, bad));
    }
}

/// A member that works on its calls at once answers each as fast, however many it has.
#[test]
fn a_member_with_fewer_calls_is_not_taken_for_slow() {
    let (router, now) = two();
    let [idle, busy] = router.targets() else { unreachable!() };
    (0..50).for_each(|_| busy.begin());
    [idle, busy].into_iter().for_each(|target| call(target, now, 100, 10 * MS, ANSWERED));
    assert_eq!([idle, busy].map(|target| assess(&router, now, target).weight), [1.0, 1.0]);
}

#[test]
fn an_hour_counts_after_two_days_and_until_today_says_otherwise() {
    let (router, start) = two();
    let [nightly, other] = router.targets() else { unreachable!() };
    let mut weights = Vec::new();
    for hour in 0..=2 * 24 + 3 {
        let now = start + HOUR * hour + 1_000 * MS;
        if hour % 24 == 3 {
            weights.push(router.assess(now, &nightly.id).is_some_and(|it| it.weight < 0.5));
        }
        if hour < 2 * 24 + 3 {
            call(nightly, now, 20, if hour % 24 == 3 { 100 * MS } else { 10 * MS }, ANSWERED);
            call(other, now, 20, 10 * MS, ANSWERED);
        }
    }
    assert_eq!(weights, [false, false, true], "before the first call of that hour, on each day");
    let now = start + HOUR * (2 * 24 + 3) + 2_000 * MS;
    assert!(assess(&router, now, nightly).is_from_earlier_days);
    call(nightly, now, 10, 10 * MS, ANSWERED);
    let today = assess(&router, now, nightly);
    assert!(today.weight == 1.0 && !today.is_from_earlier_days, "{today:?}");
}

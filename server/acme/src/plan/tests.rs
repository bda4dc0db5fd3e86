//! Tests of the schedule for orders and renewals.

use super::*;

const DAY_S: u64 = 24 * 3_600;
const START_S: u64 = 1_000 * DAY_S;

fn name(number: usize) -> HostName {
    format!("n{number:02}.test").parse().unwrap()
}

fn plan(names: usize) -> Plan {
    let mut plan = Plan::new(Some("ca".to_owned()));
    plan.set_names((0..names).map(name).collect());
    plan
}

/// Lets all due orders succeed with certificates of 90 days, and returns their number.
fn issue(plan: &mut Plan, now_s: u64) -> usize {
    std::iter::from_fn(|| {
        let name = plan.start_next(now_s, 1)?.name;
        let chain = String::new();
        let directory = "ca".to_owned();
        plan.succeeded(
            now_s,
            &name,
            Issued { chain, key: None, directory, not_before_s: now_s, not_after_s: now_s + 90 * DAY_S },
        );
        Some(())
    })
    .count()
}

#[test]
fn certificate_is_renewed_after_two_thirds_while_its_name_is_published() {
    let mut plan = plan(2);
    assert_eq!(issue(&mut plan, START_S), 2);
    plan.set_names([name(0)].into());
    assert_eq!(plan.next_due_s(START_S), Some(START_S + 60 * DAY_S));
    assert_eq!(issue(&mut plan, START_S + 60 * DAY_S), 1);
    assert_eq!(plan.take_expired(START_S + 89 * DAY_S), []);
    assert_eq!(plan.take_expired(START_S + 90 * DAY_S), [name(1)]);
    plan.directory = Some("another".to_owned());
    assert!(plan.start_next(START_S + 61 * DAY_S, 1).is_some());
}

#[test]
fn failing_name_is_tried_five_times_in_an_hour_and_not_sooner_after_a_restart() {
    let mut plan = plan(1);
    let mut attempts = 0;
    for now_s in START_S..START_S + 3_600 {
        if let Some(Attempt { name, .. }) = plan.start_next(now_s, 1) {
            plan.failed(now_s, &name, "no such host".to_owned().into());
            attempts += 1;
        }
    }
    assert_eq!(attempts, 5);
    assert!(plan.status(START_S, &name(0)).keeps_failing);
    plan.restore(START_S + 1, name(0), Record { tried_s: START_S, ..Record::default() });
    assert_eq!(plan.next_due_s(START_S + 1), Some(START_S + RESTART_DELAY_S));
}

fn restart(plan: &mut Plan, now_s: u64) {
    let stored = serde_json::to_string(plan.record(&name(0)).unwrap()).unwrap();
    plan.restore(now_s, name(0), serde_json::from_str(&stored).unwrap());
}

#[test]
fn failures_count_across_restarts() {
    let mut plan = plan(1);
    let of_earlier_release = r#"{"issued":null,"first_issued_s":null,"tried_s":0}"#;
    plan.restore(START_S, name(0), serde_json::from_str(of_earlier_release).unwrap());
    let mut attempts = Vec::new();
    for now_s in (START_S..START_S + HOUR_S).step_by(60) {
        restart(&mut plan, now_s);
        if let Some(Attempt { name, .. }) = plan.start_next(now_s, 1) {
            attempts.push(plan.entries[&name].record.attempts.failures);
            plan.failed(now_s, &name, "no such host".to_owned().into());
        }
    }
    assert_eq!(attempts, [0, 1, 2, 3, 4]);
    assert!(plan.status(START_S, &name(0)).keeps_failing);
}

#[test]
fn delay_of_the_authority_replaces_shorter_and_longer_ones() {
    let mut plan = plan(1);
    let mut now_s = START_S;
    for _ in RETRY_DELAYS_S {
        now_s += HOUR_S;
        plan.start_next(now_s, 1).unwrap();
        plan.failed(now_s, &name(0), OrderError { retry_after_s: Some(HOUR_S), ..String::new().into() });
        assert_eq!(plan.next_due_s(now_s), Some(now_s + HOUR_S));
    }
    restart(&mut plan, now_s);
    assert_eq!(plan.next_due_s(now_s), Some(now_s + HOUR_S));
    plan.directory = Some("another".to_owned());
    restart(&mut plan, now_s);
    assert_eq!(plan.next_due_s(now_s), Some(now_s + RESTART_DELAY_S));
}

#[test]
fn advice_about_the_current_certificate_brings_its_renewal_forward() {
    let mut plan = plan(1);
    issue(&mut plan, START_S);
    let advice = || Some(Advice { renewal_s: START_S + DAY_S, retry_after_s: Some(u64::MAX) });
    for (chain, days) in [("replaced", 60), ("", 1)] {
        assert!(plan.start_query(START_S).is_some());
        assert!(plan.start_query(START_S).is_none());
        plan.advised(START_S, &name(0), chain, advice());
        assert_eq!(plan.next_due_s(START_S), Some(START_S + days * DAY_S));
    }
    assert!(plan.start_query(START_S + MAX_QUERY_DELAY_S - 1).is_none());
    assert!(plan.start_query(START_S + MAX_QUERY_DELAY_S).is_some());
}

#[test]
fn new_names_are_limited_each_week() {
    let mut plan = plan(MAX_NEW_NAMES_PER_WEEK + 5);
    assert_eq!(issue(&mut plan, START_S), MAX_NEW_NAMES_PER_WEEK);
    assert!(plan.status(START_S, &name(MAX_NEW_NAMES_PER_WEEK)).error.unwrap().contains("per week"));
    assert_eq!(issue(&mut plan, START_S + WEEK_S), 5);
}

/// Fails the next attempt, and returns when it started and whether it used the other port.
fn fail_next(plan: &mut Plan, after_s: u64, kind: OrderErrorKind) -> (u64, bool) {
    let now_s = plan.next_due_s(after_s).unwrap_or(after_s);
    let attempt = plan.start_next(now_s, 1).unwrap();

    plan.failed(now_s, &attempt.name, OrderError { kind, ..format!("at {now_s}").into() });
    (now_s, attempt.is_fallback)
}

#[test]
fn the_other_port_is_only_tried_right_after_the_preferred_one_was_unreachable() {
    use OrderErrorKind::{Rejected, Unreachable};
    let mut plan = plan(1);

    assert_eq!(fail_next(&mut plan, START_S, Rejected), (START_S, false));
    assert_eq!(fail_next(&mut plan, START_S, Unreachable), (START_S + 10, false));
    assert_eq!(fail_next(&mut plan, START_S, Unreachable), (START_S + 20, true));
    let error = plan.status(START_S, &name(0)).error.unwrap();
    assert!(error.starts_with(&format!("at {}", START_S + 10)), "{error}");
    assert_eq!(fail_next(&mut plan, START_S, Unreachable), (START_S + 320, false));

    restart(&mut plan, START_S + 321);
    assert_eq!(fail_next(&mut plan, START_S, Rejected), (START_S + 380, false));
}

#[test]
fn an_interrupted_order_is_resumed_after_a_restart() {
    let mut plan = plan(1);
    let order = r#"{"url":"https://ca.test/order/1","key":null,"by_http":false}"#;

    for (hours, kind, is_resumed) in
        [(0, OrderErrorKind::Interrupted, true), (2, OrderErrorKind::Rejected, false)]
    {
        let now_s = START_S + hours * HOUR_S;
        plan.start_next(now_s, 1).unwrap();
        plan.placed(&name(0), serde_json::from_str(order).unwrap());
        plan.failed(now_s, &name(0), OrderError { kind, ..String::new().into() });

        restart(&mut plan, now_s);
        assert_eq!(plan.start_next(now_s + HOUR_S, 1).unwrap().pending.is_some(), is_resumed);
        restart(&mut plan, now_s + HOUR_S);
    }
}

#[test]
fn a_short_lived_certificate_is_renewed_after_half_of_its_lifetime() {
    let mut plan = plan(1);
    let not_after_s = START_S + 160 * HOUR_S;
    let directory = "ca".to_owned();

    let issued = Issued { chain: String::new(), key: None, directory, not_before_s: START_S, not_after_s };
    plan.succeeded(START_S, &name(0), issued);
    assert_eq!(plan.next_due_s(START_S), Some(START_S + 80 * HOUR_S));
}

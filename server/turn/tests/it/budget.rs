//! Response budgets: a spoofer can make the server send only so much, and other clients are not affected.

use std::time::Duration;

use meetpoint_turn::{Config, IntegrityKey, IntegrityKind, Limits, ListenerRole, Output, Rate, attr};

use crate::common::{
    CLIENT, PRIMARY_MAIN, Rig, config, error, kinds, listeners, login, plain, request_with, square,
};

/// How many of `count` requests are answered at once.
fn answered(rig: &mut Rig, source: &str, question: &[u8], count: usize) -> usize {
    (0..count).map(|_| rig.give(PRIMARY_MAIN, source, question).len()).sum()
}

fn with_limits(change: impl FnOnce(&mut Limits)) -> Config {
    let mut config = config(square());
    change(&mut config.limits);
    config
}

#[test]
fn a_source_gets_its_burst_and_then_its_rate() {
    let mut rig = Rig::with(with_limits(|l| l.source = Rate::new(10, 25)));
    assert_eq!(answered(&mut rig, CLIENT, &plain(), 100), 25);
    assert_eq!(rig.counters().dropped.source_budget, 75);
    rig.pass(Duration::from_millis(99));
    assert_eq!(answered(&mut rig, CLIENT, &plain(), 10), 0);
    rig.pass(Duration::from_millis(1));
    assert_eq!(answered(&mut rig, CLIENT, &plain(), 10), 1);
    rig.pass(Duration::from_secs(1));
    assert_eq!(answered(&mut rig, CLIENT, &plain(), 100), 10);
    rig.pass(Duration::from_secs(3600));
    assert_eq!(answered(&mut rig, CLIENT, &plain(), 100), 25, "no more than the burst");
}

#[test]
fn a_source_is_an_ipv4_address_or_an_ipv6_network() {
    let check = |first: &str, second: &str, is_same: bool| {
        let mut rig = Rig::with(with_limits(|l| l.source = Rate::new(1, 5)));
        assert_eq!(answered(&mut rig, first, &plain(), 10), 5);
        let left = answered(&mut rig, second, &plain(), 10);
        assert_eq!(left, if is_same { 0 } else { 5 }, "{first} {second}");
    };
    check("20.0.1.1:1", "20.0.1.1:2", true);
    check("20.0.1.1:1", "[::ffff:20.0.1.1]:1", true);
    check("20.0.1.1:1", "20.0.1.2:1", false);
    check("[2a00:1:2:3::1]:1", "[2a00:1:2:3:ffff::9]:1", true);
    check("[2a00:1:2:3::1]:1", "[2a00:1:2:4::1]:1", false);
}

/// Spoofing an address spends only its unproven budget. Requests with a nonce that was delivered there have a separate, bounded budget.
#[test]
fn a_proven_source_has_a_budget_of_its_own() {
    let mut rig = Rig::with(with_limits(|l| l.source = Rate::new(1, 5)));
    let mut login = login(&mut rig, CLIENT);
    let good = login.request();
    login.key = IntegrityKey::new(IntegrityKind::Sha1, b"guessed");
    let forged = login.request();
    let observed = |rig: &mut Rig, count: usize| {
        let outputs = (0..count).flat_map(|_| rig.give(PRIMARY_MAIN, CLIENT, &good));
        outputs.filter(|output| matches!(output, Output::Observed { .. })).count()
    };

    assert_eq!(answered(&mut rig, CLIENT, &plain(), 100), 4, "the challenge was the fifth");
    assert_eq!(observed(&mut rig, 100), 5);
    assert_eq!(answered(&mut rig, CLIENT, &forged, 100), 0, "guessing is paid from the same");
    rig.pass(Duration::from_secs(1));
    assert_eq!(observed(&mut rig, 100), 1);

    // Another source's nonce proves nothing, and all ports of an address are one source then.
    let asked = (1..=100).map(|port| rig.ask(&format!("20.0.1.2:{port}"), &good));
    let codes: Vec<_> = asked.flatten().map(|answer| error(&answer)).collect();
    assert_eq!(codes, [Some(438); 5]);
}

#[test]
fn only_loopback_to_loopback_is_exempt_from_budgets() {
    let check = |listener: &str, source: &str, is_free: bool| {
        let all = listeners(&[(ListenerRole::PrimaryMain, listener)]);
        let limits = Limits { source: Rate::new(1, 5), ..Limits::default() };
        let mut rig = Rig::with(Config { limits, ..config(all) });
        let count = answered(&mut rig, source, &plain(), 100);
        assert_eq!(count, if is_free { 100 } else { 5 }, "{listener} {source}");
    };
    check("127.0.0.1:3478", "127.0.0.1:9", true);
    check("127.0.0.1:3478", "[::ffff:127.0.0.1]:9", true);
    check("[::1]:3478", "[::1]:9", true);
    check("127.0.0.1:3478", "20.0.1.1:9", false);
    check("20.0.0.1:3478", "127.0.0.1:9", false);
    check("0.0.0.0:3478", "127.0.0.1:9", false);
}

/// Beyond the budget a Binding response only loses the attributes of RFC 5780.
#[test]
fn amplified_responses_are_trimmed_beyond_the_budget() {
    let mut rig = Rig::with(with_limits(|l| l.amplified = Rate::new(1, 3)));
    let mut lens = vec![];
    for _ in 0..5 {
        lens.push(rig.ask(CLIENT, &plain()).expect("an answer").len());
    }
    assert_eq!(lens, [68, 68, 68, 32, 32]);
    assert_eq!(rig.counters().binding.trimmed, 2);

    // A request as long as its response is not charged to this budget.
    let long = request_with(&[(0xC000, &[0; 44])]);
    let answer = rig.ask(CLIENT, &long).expect("an answer");
    assert_eq!((answer.len(), long.len()), (68, 68));
    rig.pass(Duration::from_secs(1));
    assert_eq!(kinds(&rig.ask(CLIENT, &plain()).expect("an answer")).len(), 4);
}

#[test]
fn amplified_challenges_are_dropped_beyond_the_budget() {
    let mut rig = Rig::with(with_limits(|l| l.amplified = Rate::new(1, 3)));
    let short = request_with(&[(attr::USERNAME, b"1:a")]);
    assert_eq!(answered(&mut rig, CLIENT, &short, 10), 3);
    assert_eq!(rig.counters().dropped.amplified_budget, 7);
    // A node's username makes the request as long as the challenge.
    let long = request_with(&[(attr::USERNAME, &[b'n'; 60])]);
    assert_eq!(answered(&mut rig, CLIENT, &long, 10), 10);
}

#[test]
fn redirected_responses_share_one_budget() {
    let mut rig = Rig::with(with_limits(|l| l.redirected = Rate::new(1, 4)));
    let change = request_with(&[(attr::CHANGE_REQUEST, &[0, 0, 0, 6])]);
    let port = request_with(&[(attr::RESPONSE_PORT, &[9, 9, 0, 0])]);
    assert_eq!(answered(&mut rig, "20.0.1.1:1", &change, 3), 3);
    assert_eq!(answered(&mut rig, "20.0.1.2:1", &port, 3), 1);
    // The server does not fall back to responding from the wrong listener.
    assert_eq!(answered(&mut rig, "20.0.1.3:1", &change, 1), 0);
    assert_eq!(rig.counters().dropped.redirected_budget, 3);
    assert_eq!(answered(&mut rig, "20.0.1.3:1", &plain(), 1), 1);
}

//! Tests of the selection and the consent of the pairs to one peer.

use super::*;
use crate::testing::start_of_time;

const MS: Duration = Duration::from_millis(1);
const KEEPALIVE: Duration = Duration::from_secs(20);

fn pairs() -> Pairs {
    Pairs::new(true)
}

fn pair(n: u8) -> CandidatePair {
    CandidatePair::main(SocketAddr::from(([20, 0, 0, n], 4000)))
}

fn answer(n: u8, rtt_ms: u32) -> CheckResponse {
    CheckResponse {
        via: Via::default(),
        pair: pair(n),
        is_ready: true,
        is_stream: false,
        peer_avoidance: None,
        rtt: MS * rtt_ms,
        keepalive: KEEPALIVE,
        random: 0,
    }
}

#[test]
fn only_a_clearly_quicker_pair_is_selected_at_once() {
    let cases: &[(&[(u8, u32)], u8)] = &[
        (&[(1, 40)], 1),
        (&[(1, 40), (2, 39)], 1),
        (&[(1, 40), (2, 34)], 1),
        (&[(1, 40), (2, 2)], 2),
        (&[(1, 4), (2, 1)], 1),
        (&[(1, 40), (2, 2), (1, 30)], 2),
        (&[(1, 40), (2, 1000), (2, 2)], 2),
    ];
    for (answers, expect) in cases {
        let (mut pairs, now) = (pairs(), start_of_time());
        for &(n, rtt_ms) in *answers {
            pairs.on_response(now, &answer(n, rtt_ms), MS);
        }
        assert_eq!(pairs.selected, Some(pair(*expect)), "{answers:?}");
    }
}

/// A pair through another relay may be such a pair.
#[test]
fn slightly_quicker_pair_is_selected_after_a_while() {
    for (rtt_ms, expect) in [(34, 2), (37, 1)] {
        let (mut pairs, start) = (pairs(), start_of_time());
        pairs.on_response(start, &by(relayed(1), 40), MS);
        for second in 0..=60 {
            assert_eq!(pairs.selected, Some(relayed(1)), "after {second} s");
            pairs.on_response(start + Duration::from_secs(second), &by(relayed(2), rtt_ms), MS);
        }
        assert_eq!(pairs.selected, Some(relayed(expect)), "{rtt_ms} ms");
    }
}

#[test]
fn a_slow_peer_is_not_mistaken_for_an_unreachable_one() {
    let mut pairs = pairs();
    let start = start_of_time();
    pairs.on_response(start, &answer(1, 3_000), MS);
    pairs.mark_busy(start);

    let mut checks = Vec::new();
    while let Some(now) = pairs.deadline() {
        pairs.next_consent(now, Duration::ZERO, false);
        checks.push(now - start);
    }

    assert!(checks[FAILOVER_THRESHOLD as usize - 1] > checks[0] + 6_000 * MS);
    assert!(checks[MAX_UNANSWERED as usize] <= 30_000 * MS && !pairs.is_valid(pair(1)));
}

/// Within ten seconds where data flows; elsewhere within a keepalive and the five seconds of repetitions.
#[test]
fn silent_pair_is_dropped_and_another_takes_over() {
    dies_within(true, Duration::from_secs(10));
    dies_within(false, KEEPALIVE + Duration::from_secs(5));
}

fn dies_within(is_busy: bool, most: Duration) {
    let (mut pairs, start) = (pairs(), start_of_time());
    let first = pairs.on_response(start, &answer(1, 20), 7 * MS);
    assert!(matches!(first, Change::Selected(path) if path.pair == pair(1) && path.elapsed == 7 * MS));
    pairs.on_response(start, &answer(2, 25), MS);
    if is_busy {
        pairs.mark_busy(start);
    }
    let mut now = start;
    while pairs.is_valid(pair(1)) {
        now = pairs.deadline().unwrap();
        while let Some((due, _)) = pairs.next_consent(now, Duration::ZERO, false) {
            if due == pair(2) {
                pairs.on_response(now, &answer(2, 25), MS);
            }
        }
    }
    assert!(now - start <= most, "{:?}", now - start);
    pairs.select();
    assert_eq!(pairs.selected, Some(pair(2)));
    while pairs.is_valid(pair(2)) {
        now = pairs.deadline().unwrap();
        while pairs.next_consent(now, Duration::ZERO, false).is_some() {}
    }
    assert_eq!(pairs.select(), Change::Lost);
    assert!(pairs.selected().is_none());
    assert_eq!(pairs.deadline(), None);
}

fn relayed(n: u8) -> CandidatePair {
    CandidatePair { base: Base::Relay(AllocationId(1)), ..pair(n) }
}

fn by(pair: CandidatePair, rtt_ms: u32) -> CheckResponse {
    CheckResponse { pair, ..answer(1, rtt_ms) }
}

/// By the own relay to the peer, and from here to the peer's: both nodes let go of the same one, unless data flows.
#[test]
fn idle_nodes_keep_the_same_one_of_two_relayed_pairs() {
    for (own, peer, is_busy) in [(0, 1, false), (1, 0, false), (0, 1, true)] {
        let mut pairs = Pairs::new(own < peer);
        let (by_own, by_peers) = (relayed(1), pair(9));
        pairs.add_relay(by_peers.remote);
        let mut now = start_of_time();
        for (pair, rtt_ms) in [(by_own, 40), (by_peers, 41)] {
            pairs.on_response(now, &by(pair, rtt_ms), MS);
        }
        for _ in 0..8 {
            if is_busy {
                pairs.mark_busy(now);
            }
            now = pairs.deadline().unwrap();
            while let Some((due, _)) = pairs.next_consent(now, Duration::ZERO, false) {
                pairs.on_response(now, &by(due, 40), MS);
            }
        }
        let kept = [by_own, by_peers].map(|pair| pairs.is_valid(pair));
        assert_eq!(kept, [own == 1 || is_busy, own == 0 || is_busy], "{own}");
        pairs.select();
        assert!(pairs.selected().is_some());
    }
}

#[test]
fn direct_beats_relayed_and_ipv6_beats_ipv4_at_equal_cost() {
    let v6 = CandidatePair::main("[2606:4700::1]:4000".parse().unwrap());
    let cases: &[(&[(CandidatePair, u32)], CandidatePair)] = &[
        (&[(relayed(1), 5), (pair(2), 200)], pair(2)),
        (&[(pair(2), 200), (relayed(1), 5)], pair(2)),
        (&[(relayed(1), 40), (relayed(2), 5)], relayed(2)),
        (&[(relayed(1), 40), (relayed(2), 38)], relayed(1)),
        (&[(pair(1), 20), (v6, 20)], v6),
        (&[(v6, 20), (pair(1), 18)], v6),
        (&[(pair(1), 20), (v6, 30)], pair(1)),
        (&[(relayed(1), 5), (v6, 90), (pair(2), 80)], v6),
    ];
    for (answers, expect) in cases {
        let (mut pairs, now) = (pairs(), start_of_time());
        for &(pair, rtt_ms) in *answers {
            pairs.on_response(now, &by(pair, rtt_ms), MS);
        }
        assert_eq!(pairs.selected, Some(*expect), "{answers:?}");
    }
}

/// A pair to the peer's own relay is relayed too, whichever socket it uses.
#[test]
fn pair_to_the_peers_relay_counts_as_relayed() {
    let (mut pairs, now) = (pairs(), start_of_time());
    pairs.add_relay(pair(1).remote);
    let change = pairs.on_response(now, &by(pair(1), 5), MS);
    assert!(matches!(change, Change::Selected(path) if path.kind == PathKind::Relayed), "{change:?}");
    let change = pairs.on_response(now, &by(pair(2), 50), 9 * MS);
    let is_direct = |path: Path| (path.kind, path.elapsed) == (PathKind::Direct, 9 * MS);
    assert!(matches!(change, Change::Selected(path) if is_direct(path)), "{change:?}");
}

#[test]
fn relayed_pair_is_used_once_it_has_a_channel() {
    let (mut pairs, now) = (pairs(), start_of_time());
    let unready = CheckResponse { is_ready: false, ..by(relayed(1), 5) };
    assert_eq!((pairs.on_response(now, &unready, MS), pairs.selected().is_some()), (Change::None, false));
    assert!(matches!(pairs.mark_ready(relayed(1)), Change::Selected(path) if path.pair == relayed(1)));
    assert_eq!(pairs.allocation_lost(AllocationId(1)), Change::Lost);
}

/// The relay takes over within two seconds of the first unanswered check, and gives way to the next answer.
#[test]
fn relay_takes_over_while_the_direct_pair_is_silent() {
    let (mut pairs, start) = (pairs(), start_of_time());
    pairs.on_response(start, &by(relayed(1), 50), MS);
    pairs.on_response(start, &by(pair(2), 20), MS);
    let (mut now, mut first) = (start, None);
    while pairs.kind() == Some(PathKind::Direct) {
        now = pairs.deadline().unwrap();
        while let Some((due, _)) = pairs.next_consent(now, Duration::ZERO, false) {
            if due == pair(2) {
                first.get_or_insert(now);
            } else {
                pairs.on_response(now, &by(due, 50), MS);
            }
        }
        pairs.select();
    }
    assert!(now - first.unwrap() <= 2000 * MS, "{:?}", now - first.unwrap());
    assert_eq!(pairs.selected, Some(relayed(1)));
    pairs.on_response(now, &by(pair(2), 20), MS);
    assert_eq!(pairs.selected, Some(pair(2)));
}

#[test]
fn relayed_pairs_end_when_a_direct_one_has_lasted() {
    let (mut pairs, start) = (pairs(), start_of_time());
    pairs.on_response(start, &by(relayed(1), 50), MS);
    pairs.on_response(start, &by(pair(2), 20), MS);
    while pairs.uses_any_allocation() {
        let now = pairs.deadline().unwrap();
        while let Some((due, _)) = pairs.next_consent(now, Duration::ZERO, false) {
            pairs.on_response(now, &by(due, 30), MS);
        }
        assert!(now <= start + RELAY_STANDBY_TIME + KEEPALIVE, "it has been kept for too long");
    }
    let now = pairs.deadline().unwrap();
    assert!(
        now >= start + RELAY_STANDBY_TIME
            && !pairs.should_check(now, relayed(1))
            && pairs.should_check(now, pair(3))
    );
}

#[test]
fn small_changes_of_the_round_trip_are_not_reported() {
    let (mut pairs, now) = (pairs(), start_of_time());
    assert!(matches!(pairs.on_response(now, &answer(1, 20), MS), Change::Selected(_)));
    assert_eq!(pairs.on_response(now, &answer(1, 21), MS), Change::None);
    assert!(matches!(pairs.on_response(now, &answer(1, 90), MS), Change::Selected(_)));
}

/// Neither the number of pairs nor their age keeps out a pair that has just proven itself.
#[test]
fn silent_pair_makes_room_for_one_that_answers() {
    let (mut pairs, start) = (pairs(), start_of_time());
    for n in 1..=4 {
        pairs.on_response(start, &answer(n, 20), MS);
    }
    pairs.on_response(start, &answer(5, 20), MS);
    let has = |pairs: &Pairs, n| pairs.is_valid(answer(n, 20).pair);
    assert!(!has(&pairs, 5), "all of them answer");
    let mut now = start;
    while has(&pairs, 2) && !has(&pairs, 6) {
        now = pairs.deadline().unwrap();
        while let Some((pair, _)) = pairs.next_consent(now, Duration::ZERO, false) {
            if pair != answer(2, 20).pair {
                pairs.on_response(now, &CheckResponse { pair, ..answer(1, 20) }, MS);
            }
        }
        pairs.on_response(now, &answer(6, 20), MS);
    }
    assert!(has(&pairs, 6) && !has(&pairs, 2));
    assert!([1, 3, 4].into_iter().all(|n| has(&pairs, n)));
    assert!(now - start <= KEEPALIVE, "{:?}", now - start);
}

/// Where data goes and none comes back the selected pair is checked at once, and once.
#[test]
fn unanswered_data_triggers_a_check_at_once() {
    let (mut pairs, start) = (pairs(), start_of_time());
    pairs.on_response(start, &answer(1, 20), MS);
    let now = start + Duration::from_secs(1);
    assert!(pairs.next_consent(now, Duration::ZERO, false).is_none());
    pairs.check_selected_if_responsive(now);
    assert_eq!(pairs.next_consent(now, Duration::ZERO, false), Some((pair(1), 1)));
    pairs.check_selected_if_responsive(now);
    assert!(pairs.next_consent(now, Duration::ZERO, false).is_none(), "it has half a second to answer");
}

//! Routing: the choice of the member that gets a call.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::{
    Capacity, History, Hotspot, Hotspots, Key, Nearness, Outcome, Router, Strategy, Target,
};
use meetpoint_proto::NodeId;

const SECOND: Duration = Duration::from_secs(1);
const CAPACITY: Capacity = Capacity { capacity: 1.0, used: 0.0, near: Nearness::Elsewhere };

#[allow(clippy::disallowed_methods, reason = "any instant will do")]
fn start() -> Instant {
    Instant::now()
}

fn id(number: u8) -> NodeId {
    NodeId::from_bytes([number; 32])
}

fn history(now: Instant) -> Arc<History> {
    Arc::new(History::new(now, Duration::ZERO))
}

fn target(now: Instant, number: u8, capacity: Capacity) -> Arc<Target> {
    Arc::new(Target::new(now, id(number), &number.to_string(), capacity, true, history(now)))
}

fn one(bytes: &[u8]) -> Key<'_> {
    Key { bytes, members: 1 }
}

/// Makes calls that are answered after the given milliseconds, and returns how many each member got.
fn share(
    router: &Router,
    now: Instant,
    strategy: &Strategy,
    ms: impl Fn(NodeId) -> u64,
) -> BTreeMap<NodeId, u32> {
    let mut shares = BTreeMap::new();
    for _ in 0..1_000 {
        let target = router.choose(now, strategy, None, &[]).expect("a member");
        target.begin();
        let end = now + Duration::from_millis(ms(target.id));
        target.end(now, end, Outcome::Answered { load: 0 });
        *shares.entry(target.id).or_default() += 1;
    }
    shares
}

#[test]
fn a_member_that_fails_is_left_alone_for_a_while() {
    let now = start();
    let router = Router::new(vec![target(now, 1, CAPACITY), target(now, 2, CAPACITY)], 1);
    let bad = &router.targets()[0];
    for _ in 0..5 {
        assert!(bad.is_open(now));
        bad.begin();
        bad.end(now, now, Outcome::Failed);
    }
    for strategy in [Strategy::Adaptive, Strategy::RoundRobin, Strategy::TwoChoices, Strategy::Weighted] {
        assert_eq!(share(&router, now, &strategy, |_| 1).len(), 1, "{strategy:?}");
    }
    // A failing member is better than none.
    assert_eq!(router.choose(now, &Strategy::Adaptive, None, &[id(2)]).map(|target| target.id), Some(id(1)));
    assert!(router.choose(now, &Strategy::Adaptive, None, &[id(1), id(2)]).is_none());
    // Then one trial call goes to the member, and no others until it has ended.
    let later = now + 2 * SECOND;
    assert!(bad.is_open(later));
    bad.begin();
    assert!(!bad.is_open(later));
    bad.end(later, later, Outcome::Answered { load: 0 });
    assert!(bad.is_open(later));
}

/// The member gets calls again even while it is working on other calls of this caller.
#[test]
fn an_overloaded_member_gets_calls_again_soon() {
    let now = start();
    let busy = target(now, 1, CAPACITY);
    busy.begin();
    busy.begin();
    busy.end(now, now, Outcome::Overloaded);
    assert!(!busy.is_open(now) && busy.is_open(now + SECOND));
}

#[test]
fn quicker_members_get_more_calls() {
    let now = start();
    let router = Router::new((1..=4).map(|number| target(now, number, CAPACITY)).collect(), 1);
    let slow = |member| if member == id(1) { 100 } else { 10 };
    let shares = share(&router, now, &Strategy::Adaptive, slow);
    assert!(shares.get(&id(1)).is_none_or(|calls| *calls < 20), "{shares:?}");
    // Round robin gives all members the same share.
    let shares = share(&router, now, &Strategy::RoundRobin, slow);
    assert!(shares.values().all(|calls| *calls == 250), "{shares:?}");
}

#[test]
fn nearer_and_larger_members_are_preferred() {
    let now = start();
    let near = Capacity { near: Nearness::Rack, ..CAPACITY };
    let large = Capacity { capacity: 3.0, ..CAPACITY };
    let router = Router::new(vec![target(now, 1, near), target(now, 2, large), target(now, 3, CAPACITY)], 1);
    let shares = share(&router, now, &Strategy::Locality, |_| 1);
    assert_eq!(shares, BTreeMap::from([(id(1), 1_000)]));
    let shares = share(&router, now, &Strategy::Weighted, |_| 1);
    assert!((500..700).contains(&shares[&id(2)]), "{shares:?}");
}

#[test]
fn only_the_keys_of_a_new_member_move() {
    let now = start();
    let members = |count| Router::new((1..=count).map(|number| target(now, number, CAPACITY)).collect(), 1);
    let (before, after) = (members(9), members(10));
    let at = |router: &Router, key: u32| {
        router.choose(now, &Strategy::Adaptive, Some(one(&key.to_le_bytes())), &[]).expect("a member").id
    };
    let moved: Vec<u32> = (0..10_000).filter(|key| at(&before, *key) != at(&after, *key)).collect();
    assert!((800..1_200).contains(&moved.len()), "{}", moved.len());
    assert!(moved.iter().all(|key| at(&after, *key) == id(10)));
}

/// A key that everybody asks for does not bring its member down.
#[test]
fn a_member_with_too_many_calls_gets_no_more_by_key() {
    let now = start();
    let router = Router::new((1..=4).map(|number| target(now, number, CAPACITY)).collect(), 1);
    for _ in 0..100 {
        router.choose(now, &Strategy::Adaptive, Some(one(b"hot")), &[]).expect("a member").begin();
    }
    let most = router.targets().iter().map(|target| target.in_flight()).max();
    assert!(most.is_some_and(|most| most <= 33), "{most:?}");
}

#[test]
fn a_new_member_begins_slowly() {
    let now = start();
    let new = Arc::new(Target::new(now, id(1), "1", CAPACITY, false, history(now)));
    let router = Router::new(vec![new, target(now, 2, CAPACITY)], 1);
    let calls = |at| share(&router, at, &Strategy::Weighted, |_| 1).get(&id(1)).copied().unwrap_or(0);
    let (first, later) = (calls(now), calls(now + 11 * SECOND));
    assert!(first < 150 && (400..600).contains(&later), "{first} {later}");
}

#[test]
fn a_key_with_too_many_calls_is_shared() {
    let now = start();
    let mut hotspots = Hotspots::new(100);
    let mut hot = Vec::new();
    for call in 0..200 * 60 {
        let now = now + SECOND * call / 200;
        hot.extend(hotspots.count(now, b"hot", 1));
        // As many calls in all, of other keys.
        assert_eq!(hotspots.count(now, &call.to_le_bytes(), 1), None, "{call}");
    }
    assert_eq!(hot.first(), Some(&Hotspot { calls_per_second: 100, members: 2, is_news: true }));
    let news = hot.iter().filter(|hotspot| hotspot.is_news).map(|hotspot| hotspot.members);
    assert_eq!(news.collect::<Vec<_>>(), [2, 3], "one more for each 100 calls a second");
    // Half of the calls come here now.
    for call in 0..100 * 60 {
        let hotspot = hotspots.count(now + SECOND * 60 + SECOND * call / 100, b"hot", 2);
        assert!(
            hotspot.is_some_and(|hotspot| (195..=205).contains(&hotspot.calls_per_second)),
            "{hotspot:?}"
        );
    }
    assert_eq!(hotspots.count(now + SECOND * 300, b"hot", 2), None, "it is over");

    let router = Router::new((1..=5).map(|number| target(now, number, CAPACITY)).collect(), 1);
    let mut chosen = BTreeMap::new();
    for _ in 0..300 {
        let key = Key { bytes: b"hot", members: 3 };
        let target = router.choose(now, &Strategy::Adaptive, Some(key), &[]).expect("a member");
        *chosen.entry(target.id).or_insert(0) += 1;
        target.begin();
    }
    assert!(chosen.len() == 3 && chosen.values().all(|calls| *calls == 100), "{chosen:?}");
    let first = router.choose(now, &Strategy::Adaptive, Some(one(b"hot")), &[]).expect("a member");
    assert!(chosen.contains_key(&first.id) || first.in_flight() == 0);
}

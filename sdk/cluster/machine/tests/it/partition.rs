//! Network partitions and their healing.

use std::time::Duration;

use meetpoint_cluster_machine::{Config, Event, Quorum, Standing};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_partition_is_one_event_and_heals_by_itself() {
    let mut cluster = Cluster::formed(21, 50);
    (0..50).for_each(|index| drop(cluster.events(index)));
    cluster.part(|index| u8::from(index >= 30));
    cluster.run(30 * SECOND);
    for index in 0..50 {
        let events = cluster.events(index);
        let (here, there) = if index < 30 { (30, 20) } else { (20, 30) };
        assert!(events.contains(&Event::Partition { here, there }), "{index}: {events:?}");
        let deaths = events.iter().filter(|event| matches!(event, Event::Down { .. })).count();
        assert_eq!(deaths, 0, "{index}: {events:?}");
        let machine = cluster.machine(index);
        assert_eq!(machine.has_quorum(), index < 30, "{index}");
        let parted = machine.members().filter(|member| machine.is_parted(&member.id));
        assert_eq!(parted.count(), there, "{index}");
    }
    cluster.part(|_| 0);
    let end = cluster.now + 60 * SECOND;
    let healed =
        cluster.run_until(end, |cluster| (0..50).all(|index| cluster.all_see(index, Standing::Alive)));
    assert!(healed.is_some_and(|healed| healed < 15 * SECOND), "{healed:?}");
    for index in 0..50 {
        assert!(cluster.events(index).contains(&Event::Healed), "{index}");
        assert!(cluster.machine(index).has_quorum(), "{index}");
    }
}

#[test]
fn members_reunite_soon_after_an_outage_of_any_length() {
    for (seed, outage_s) in (0..).zip((8..80).step_by(6)) {
        let mut cluster = Cluster::formed(seed, 2);
        cluster.run(10 * SECOND);
        cluster.part(|index| u8::from(index == 0));
        cluster.run(outage_s * SECOND);

        cluster.part(|_| 0);
        let end = cluster.now + 15 * SECOND;
        let healed =
            cluster.run_until(end, |cluster| (0..2).all(|index| cluster.all_see(index, Standing::Alive)));
        assert!(healed.is_some(), "seed {seed}, outage of {outage_s} s");
    }
}

#[test]
fn a_returning_member_does_not_bring_down_the_others() {
    for (seed, size) in (0..12).zip([3, 4, 20].into_iter().cycle()) {
        let mut cluster = Cluster::formed(seed, size);
        cluster.part(|index| u8::from(index == 0));
        cluster.run(30 * SECOND);
        (0..size).for_each(|index| drop(cluster.events(index)));

        cluster.part(|_| 0);
        cluster.run(40 * SECOND);
        for index in 1..size {
            let events = cluster.events(index);
            let is_loss = |event: &Event| matches!(event, Event::Down { .. } | Event::Partition { .. });
            assert!(!events.iter().any(is_loss), "seed {seed}, member {index}: {events:?}");
        }
        assert!((0..size).all(|index| cluster.all_see(index, Standing::Alive)), "seed {seed}");
    }
}

#[test]
fn one_returns_while_another_is_away() {
    let mut cluster = Cluster::formed(22, 3);
    cluster.kill(1);
    cluster.kill(2);
    cluster.run(30 * SECOND);
    assert!(!cluster.machine(0).has_quorum());
    cluster.spawn(Some(1));
    cluster.contact(1, 0);
    let end = cluster.now + 10 * SECOND;
    let back = cluster.run_until(end, |cluster| cluster.all_see(1, Standing::Alive));
    assert!(back.is_some_and(|back| back < 2 * SECOND), "{back:?}");
    assert!(cluster.machine(0).has_quorum());
}

#[test]
fn quorum_follows_the_configured_rule() {
    for (quorum, large, small) in [
        (Quorum::Majority, true, false),
        (Quorum::Members(3), true, true),
        (Quorum::Members(5), true, false),
        (Quorum::With("member8".parse().unwrap()), false, true),
        (Quorum::Always, true, true),
    ] {
        let mut cluster = Cluster::formed_with(23, 9, Config { quorum: quorum.clone(), ..Config::default() });
        cluster.part(|index| u8::from(index >= 6));
        cluster.run(20 * SECOND);
        for index in 0..9 {
            let expected = if index < 6 { large } else { small };
            assert_eq!(cluster.machine(index).has_quorum(), expected, "{quorum:?}: {index}");
        }
    }
}

#[test]
fn dead_members_are_retried_for_a_while_and_then_no_longer_count() {
    let retry_dead_for = 60 * SECOND;
    let mut cluster = Cluster::formed_with(24, 5, Config { retry_dead_for, ..Config::default() });
    cluster.part(|index| u8::from(index >= 3));
    cluster.run(50 * SECOND);
    cluster.part(|_| 0);
    cluster.run(15 * SECOND);
    assert!((0..5).all(|index| cluster.all_see(index, Standing::Alive)), "they are tried again");
    cluster.part(|index| u8::from(index >= 3));
    cluster.run(200 * SECOND);
    let quorums = |cluster: &Cluster| -> Vec<bool> {
        (0..5).map(|index| cluster.machine(index).has_quorum()).collect()
    };
    assert_eq!(quorums(&cluster), [true, true, true, false, false], "the smaller side forgets nobody");
    cluster.kill(0);
    cluster.run(20 * SECOND);
    assert!(cluster.machine(1).has_quorum(), "two of three, and no longer two of five");
}

#[test]
fn members_that_are_replaced_under_new_names_no_longer_count() {
    let mut cluster = Cluster::formed(25, 3);
    for oldest in 0..9 {
        cluster.run(25 * SECOND);
        cluster.kill(oldest);
        // The replacement comes before or after the death is known.
        cluster.run([0, 25][oldest % 2] * SECOND);
        assert!(cluster.running().all(|index| cluster.machine(index).has_quorum()), "{oldest}");
        let newcomer = cluster.spawn(None);
        cluster.contact(newcomer, oldest + 1);
    }
}

#[test]
fn member_that_changes_sides_takes_the_majority_along() {
    let mut cluster = Cluster::formed(26, 5);
    for first_far in [5, 3, 2] {
        cluster.part(|index| u8::from(index >= first_far));
        cluster.run(120 * SECOND);
    }
    assert!((0..5).all(|index| cluster.machine(index).has_quorum() == (index >= 2)));
}

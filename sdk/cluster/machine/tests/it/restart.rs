//! Members that crash and are started again under their names, as supervisors do it.

use std::collections::BTreeSet;
use std::time::Duration;

use meetpoint_cluster_machine::{Config, Event, Input, Reason, Standing};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

/// Whether each name is there once, as this member lists the others.
fn names_are_unique(cluster: &Cluster, by: usize) -> bool {
    let mut names = BTreeSet::new();
    cluster.machine(by).members().all(|member| names.insert(member.profile.name.clone()))
}

/// Starts a member again, with another key, and lets the others hear of it.
fn replace(cluster: &mut Cluster, victim: usize, known: usize) -> usize {
    let name = cluster.machine(victim).member(&cluster.id(victim)).expect("it is known").profile.name.clone();
    let successor = cluster.spawn_named(None, name.as_str());
    cluster.contact(successor, known);
    successor
}

#[test]
fn three_that_crash_in_turn_keep_the_quorum() {
    for seed in 0..20 {
        let mut cluster = Cluster::formed(seed, 3);
        cluster.loss = 0.02;
        let mut members = [0, 1, 2];
        for round in 0..30 {
            let victim = round % 3;
            let others = [members[(victim + 1) % 3], members[(victim + 2) % 3]];
            cluster.kill(members[victim]);
            let away = Duration::from_millis(100 + 300 * cluster.draw(40) as u64);
            let has_lost_it = |cluster: &Cluster| {
                others
                    .iter()
                    .any(|other| !cluster.machine(*other).has_quorum() || !names_are_unique(cluster, *other))
            };
            let end = cluster.now + away;
            assert_eq!(cluster.run_until(end, has_lost_it), None, "seed {seed}, round {round}, away");
            members[victim] = replace(&mut cluster, members[victim], others[0]);
            let end = cluster.now + 5 * SECOND;
            assert_eq!(cluster.run_until(end, has_lost_it), None, "seed {seed}, round {round}, back");
            for member in members {
                let standings = cluster.machine(member).members().map(|member| member.standing);
                assert_eq!(standings.collect::<Vec<_>>(), [Standing::Alive; 3], "seed {seed}, round {round}");
            }
        }
    }
}

/// The program learns of the former process's end first, however soon the next one starts.
#[test]
fn restarted_member_is_reported_down_and_then_up() {
    for away in [Duration::from_millis(50), SECOND, 3 * SECOND] {
        let mut cluster = Cluster::formed(31, 8);
        (0..8).for_each(|index| drop(cluster.events(index)));
        let former = cluster.id(5);
        cluster.kill(5);
        cluster.run(away);
        let successor = replace(&mut cluster, 5, 0);
        let end = cluster.now + 5 * SECOND;
        let has_left = |cluster: &Cluster, by: usize| {
            cluster.machine(by).member(&former).is_some_and(|member| member.standing == Standing::Left)
        };
        let others = || (0..8).filter(|index| *index != 5);
        let replaced = cluster.run_until(end, |cluster| others().all(|index| has_left(cluster, index)));
        assert!(replaced.is_some_and(|replaced| replaced < 2 * SECOND), "{away:?}: {replaced:?}");
        cluster.run(5 * SECOND);
        let id = cluster.id(successor);
        let expected =
            [Event::Down { node: former, reason: Reason::Replaced }, Event::Up { node: id, returned: true }];
        for index in others() {
            let mut events = cluster.events(index);
            events.retain(|event| *event != Event::Suspected(former));
            assert_eq!(events, expected, "{away:?}: {index}");
        }
        assert!(!cluster.events(successor).iter().any(|event| {
            matches!(event, Event::Up { node, .. } | Event::Down { node, .. } if *node == former)
        }));
    }
}

/// The former process's memory is gone, so programs have to learn of the restart.
#[test]
fn restart_with_the_same_key_is_reported() {
    let mut cluster = Cluster::formed(32, 5);
    (0..5).for_each(|index| drop(cluster.events(index)));
    cluster.kill(2);
    cluster.run(SECOND / 5);
    cluster.spawn(Some(2));
    cluster.contact(2, 0);
    cluster.run(5 * SECOND);
    let node = cluster.id(2);
    let expected = [Event::Down { node, reason: Reason::Replaced }, Event::Up { node, returned: true }];
    for index in [0, 1, 3, 4] {
        assert_eq!(cluster.events(index), expected, "{index}");
    }
}

#[test]
fn the_dead_do_not_count_once_an_operator_has_given_them_up() {
    let mut cluster = Cluster::formed(33, 5);
    [2, 3, 4].into_iter().for_each(|index| cluster.kill(index));
    cluster.run(30 * SECOND);
    assert!(!cluster.machine(0).has_quorum());
    for index in [2, 3] {
        cluster.input(0, Input::Gone(cluster.id(index)));
    }
    cluster.run(5 * SECOND);
    assert!([0, 1].into_iter().all(|index| cluster.machine(index).has_quorum()), "two of three");
    // A living member can't be given up.
    cluster.input(0, Input::Gone(cluster.id(1)));
    assert!(cluster.all_see(1, Standing::Alive));
}

#[test]
fn removed_member_can_be_restored() {
    let mut cluster = Cluster::formed(34, 5);
    let id = cluster.id(3);
    cluster.input(0, Input::Removed(id));
    cluster.run(5 * SECOND);
    cluster.kill(3);
    // The server names it as a member again, to all.
    cluster.spawn(Some(3));
    for index in [0, 1, 2, 4] {
        cluster.contact(index, 3);
        cluster.contact(3, index);
    }
    cluster.run(5 * SECOND);
    assert!(cluster.all_see(3, Standing::Alive));
}

/// Programs that begin at the same time: the founder's work goes on while the others join.
#[test]
fn a_founder_keeps_its_quorum_while_others_join() {
    let mut cluster = Cluster::new(35, Config::default());
    let founder = cluster.spawn(None);
    cluster.run(SECOND / 10);
    for _ in 0..3 {
        let newcomer = cluster.spawn(None);
        cluster.contact(founder, newcomer);
        cluster.contact(newcomer, founder);
    }
    cluster.run(5 * SECOND);
    assert_eq!(cluster.machine(founder).members().count(), 4);
    let events = cluster.events(founder);
    assert!(!events.contains(&Event::Quorum(false)), "{events:?}");
}

#[test]
fn a_founder_that_is_back_waits_for_the_others() {
    for others_live in [false, true] {
        let mut cluster = Cluster::formed(36, 3);
        let killed = if others_live { 0..1 } else { 0..3 };
        killed.for_each(|index| cluster.kill(index));
        cluster.spawn(Some(0));
        cluster.input(0, Input::Return(5 * SECOND));
        let expected = if others_live { 3 } else { 1 };
        let has_begun = |cluster: &Cluster| cluster.machine(0).has_quorum();
        let end = cluster.now + 10 * SECOND;
        let waited = cluster.run_until(end, has_begun).expect("it goes on");
        assert_eq!(cluster.machine(0).members().count(), expected, "after {waited:?}");
        assert_eq!(waited >= 5 * SECOND, !others_live, "{waited:?}");
    }
}

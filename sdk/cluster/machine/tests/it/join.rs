//! Members that join, and names that are taken.

use std::time::Duration;

use meetpoint_cluster_machine::{Config, Event, Input, Reason, Standing};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn members_find_each_other_by_one_contact() {
    let mut cluster = Cluster::formed(11, 100);
    let newcomer = cluster.spawn(None);
    cluster.contact(newcomer, 57);
    let end = cluster.now + 10 * SECOND;
    let known = cluster.run_until(end, |cluster| {
        cluster.all_see(newcomer, Standing::Alive) && cluster.machine(newcomer).members().count() == 101
    });
    assert!(known.is_some_and(|known| known < 3 * SECOND), "{known:?}");
}

#[test]
fn name_of_a_dead_member_is_free_at_once() {
    let mut cluster = Cluster::formed(12, 10);
    cluster.kill(4);
    let newcomer = cluster.spawn_named(None, "member4");
    cluster.contact(newcomer, 0);
    let (end, former) = (cluster.now + 10 * SECOND, cluster.id(4));
    let accepted = cluster.run_until(end, |cluster| cluster.all_see(newcomer, Standing::Alive));
    assert!(accepted.is_some_and(|accepted| accepted < SECOND), "{accepted:?}");
    let taken = cluster.run_until(end, |cluster| cluster.all_see(4, Standing::Left));
    assert!(taken.is_some_and(|taken| taken < 3 * SECOND), "{taken:?}");
    let events = cluster.events(0);
    assert!(events.contains(&Event::Down { node: former, reason: Reason::Replaced }), "{events:?}");
}

#[test]
fn name_of_a_living_member_is_refused() {
    let mut cluster = Cluster::formed(13, 10);
    let (holder, started) =
        (cluster.id(4), cluster.machine(4).member(&cluster.id(4)).unwrap().profile.started_unix_ms);
    cluster.run(SECOND);
    let newcomer = cluster.spawn_named(None, "member4");
    cluster.contact(newcomer, 0);
    cluster.run(10 * SECOND);
    let expected = Event::NameTaken { by: holder, started_unix_ms: started };
    assert!(cluster.events(newcomer).contains(&expected));
    cluster.kill(newcomer);
    assert!(cluster.all_see(4, Standing::Alive), "whoever was there stays");
}

#[test]
fn removed_member_is_told_and_stays_out() {
    let mut cluster = Cluster::formed(14, 12);
    let id = cluster.id(6);
    cluster.input(0, Input::Removed(id));
    cluster.run(5 * SECOND);
    let told = Event::Down { node: id, reason: Reason::Removed };
    assert!(cluster.events(6).contains(&told) && cluster.events(3).contains(&told));
    cluster.kill(6);
    cluster.spawn(Some(6));
    cluster.contact(6, 0);
    cluster.run(10 * SECOND);
    cluster.kill(6);
    assert!(cluster.all_see(6, Standing::Removed));
}

#[test]
fn a_founder_has_a_quorum_and_a_newcomer_waits_for_one() {
    let mut cluster = Cluster::new(15, Config::default());
    let founder = cluster.spawn(None);
    cluster.run(SECOND);
    assert!(cluster.machine(founder).has_quorum());
    let lost = cluster.spawn(None);
    cluster.contact(lost, founder);
    cluster.kill(founder);
    cluster.run(5 * SECOND);
    assert!(!cluster.machine(lost).has_quorum(), "it does not know how many there are");
}

#[test]
fn details_reach_all_members() {
    let mut cluster = Cluster::formed(16, 50);
    let id = cluster.id(8);
    cluster.input(8, Input::Details(b"rack=b".to_vec()));
    cluster.run(5 * SECOND);
    for index in 0..50 {
        assert_eq!(cluster.machine(index).member(&id).unwrap().profile.details, b"rack=b", "{index}");
    }
    assert!(cluster.events(20).contains(&Event::Updated(id)));
}

#[test]
fn restarted_member_is_back_within_a_period() {
    let mut cluster = Cluster::formed(17, 20);
    cluster.kill(4);
    cluster.run(SECOND / 10);
    cluster.spawn(Some(4));
    let (end, id) = (cluster.now + 10 * SECOND, cluster.id(4));
    let incarnation = cluster.machine(4).member(&id).unwrap().incarnation;
    cluster.contact(4, 0);
    let back = cluster.run_until(end, |cluster| {
        let seen = cluster.running().filter_map(|index| cluster.machine(index).member(&id));
        cluster.machine(4).members().count() == 20
            && seen.into_iter().all(|member| member.incarnation >= incarnation)
    });
    assert!(back.is_some_and(|back| back < SECOND), "{back:?}");
}

#[test]
fn node_that_finds_no_members_founds_the_cluster() {
    let mut cluster = Cluster::new(18, Config::default());
    let (founder, plain) = (cluster.spawn(None), cluster.spawn(None));
    cluster.kill(plain);
    cluster.contact(founder, plain);
    cluster.run(3 * SECOND);
    assert!(!cluster.machine(founder).has_joined() && !cluster.machine(founder).has_quorum());
    let plain = cluster.id(plain);
    cluster.input(founder, Input::NoMember(plain));
    assert!(cluster.machine(founder).has_joined() && cluster.machine(founder).has_quorum());
}

#[test]
fn changing_details_are_announced_once_a_period() {
    let mut cluster = Cluster::formed(19, 5);
    let id = cluster.id(1);
    let incarnation = |cluster: &Cluster| cluster.machine(0).member(&id).unwrap().incarnation;
    let before = incarnation(&cluster);
    for count in 0..100_u8 {
        cluster.input(1, Input::Details(vec![count]));
        cluster.run(SECOND / 50);
    }
    cluster.run(3 * SECOND);
    assert_eq!(cluster.machine(0).member(&id).unwrap().profile.details, [99]);
    assert!(incarnation(&cluster) <= before + 3, "{} times", incarnation(&cluster) - before);
}

#[test]
fn a_newcomer_needs_no_path_to_every_member() {
    const MEMBERS: usize = 100;
    let mut cluster = Cluster::formed(16, MEMBERS);
    // The server announces each node to all others.
    let announce = |cluster: &mut Cluster, node: usize| {
        for other in (0..MEMBERS).filter(|other| *other != node) {
            cluster.contact(other, node);
        }
    };
    (0..MEMBERS).for_each(|member| announce(&mut cluster, member));
    cluster.run(10 * SECOND);

    cluster.notes_paths = true;
    let newcomer = cluster.spawn(None);
    (0..MEMBERS).for_each(|member| cluster.contact(newcomer, member));
    announce(&mut cluster, newcomer);
    cluster.run(10 * SECOND);

    assert!(cluster.all_see(newcomer, Standing::Alive));
    let paths = cluster.paths(newcomer, 10 * SECOND);
    assert!(paths < MEMBERS / 2, "{paths}");
}

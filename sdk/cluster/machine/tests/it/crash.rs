//! Members that crash, sleep or restart.

use std::time::Duration;

use meetpoint_cluster_machine::{Config, Event, Input, Reason, Standing};

use crate::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn crashes_are_suspected_and_then_known_to_all() {
    let mut cluster = Cluster::formed(1, 60);
    cluster.loss = 0.02;
    let mut noticed = Vec::new();
    for victim in 1..=9 {
        (0..60).for_each(|index| drop(cluster.events(index)));
        let id = cluster.id(victim);
        cluster.kill(victim);
        let end = cluster.now + 20 * SECOND;
        let is_suspected = |cluster: &Cluster| {
            let standings = cluster.running().filter_map(|index| cluster.machine(index).member(&id));
            standings.into_iter().any(|member| member.standing == Standing::Suspect)
        };
        let suspected = cluster.run_until(end, is_suspected).expect("suspected");
        let known =
            cluster.run_until(end, |cluster| cluster.all_see(victim, Standing::Dead)).expect("known to all");
        assert!(known < 8 * SECOND, "{victim}: {known:?} after the first suspicion");
        noticed.push(suspected);
        for index in cluster.running().collect::<Vec<_>>() {
            let down = Event::Down { node: id, reason: Reason::HeartbeatTimeout };
            assert_eq!(cluster.events(index), [Event::Suspected(id), down], "{index}");
        }
    }
    noticed.sort_unstable();
    assert!(noticed[4] < 2 * SECOND, "{noticed:?}");
}

#[test]
fn disconnect_from_the_server_triggers_immediate_probes() {
    let mut cluster = Cluster::formed(2, 40);
    let (victim, id) = (3, cluster.id(3));
    cluster.kill(victim);
    // For a living member the same evidence has no effect.
    let (healthy, healthy_id) = (4, cluster.id(4));
    for index in cluster.running().collect::<Vec<_>>() {
        cluster.input(index, Input::Disconnected(id));
        if index != healthy {
            cluster.input(index, Input::Disconnected(healthy_id));
        }
    }
    let end = cluster.now + SECOND;
    let known = cluster.run_until(end, |cluster| cluster.all_see(victim, Standing::Suspect));
    assert!(known.is_some(), "all suspect it within a second");
    cluster.run(20 * SECOND);
    assert!(cluster.all_see(healthy, Standing::Alive));
}

#[test]
fn a_member_that_sleeps_accuses_nobody_and_comes_back() {
    let mut cluster = Cluster::formed(3, 20);
    cluster.loss = 0.02;
    (0..20).for_each(|index| drop(cluster.events(index)));
    for round in 0..30 {
        cluster.sleep(round % 3, 10 * SECOND);
        cluster.run(12 * SECOND);
    }
    cluster.run(10 * SECOND);
    let sleepers: Vec<_> = (0..3).map(|index| cluster.id(index)).collect();
    for index in 0..20 {
        for event in cluster.events(index) {
            let (Event::Down { node, .. } | Event::Suspected(node)) = event else { continue };
            assert!(sleepers.contains(&node), "{index} suspects a healthy member");
        }
        assert!(cluster.all_see(index, Standing::Alive), "{index} is back for all");
    }
}

/// A member's refutation of its death may get lost each time that it is sent.
#[test]
fn paused_member_returns_despite_lost_refutations() {
    for seed in 0..50 {
        let mut cluster = Cluster::formed(seed, 2);
        cluster.sleep(1, 9 * SECOND);
        cluster.run(8 * SECOND);
        let id = cluster.id(1);
        assert!(cluster.machine(0).member(&id).is_some_and(|member| member.standing == Standing::Dead));
        cluster.loss = 0.7;
        cluster.run(2 * SECOND);
        cluster.loss = 0.0;
        cluster.run(10 * SECOND);
        assert!([0, 1].into_iter().all(|index| cluster.all_see(index, Standing::Alive)), "seed {seed}");
    }
}

#[test]
fn thousand_restarts_leave_one_record() {
    let mut cluster = Cluster::formed(4, 10);
    let bytes = |cluster: &mut Cluster| {
        let before = cluster.machine(0).counters().bytes_sent;
        cluster.run(30 * SECOND);
        cluster.machine(0).counters().bytes_sent - before
    };
    let quiet = bytes(&mut cluster);
    for _ in 0..1_000 {
        cluster.kill(5);
        cluster.spawn(Some(5));
        cluster.contact(5, 0);
        cluster.run(SECOND / 2);
    }
    cluster.run(20 * SECOND);
    assert_eq!(cluster.machine(0).members().count(), 10);
    assert!(cluster.all_see(5, Standing::Alive));
    let after = bytes(&mut cluster);
    assert!(after < quiet + quiet / 5, "{quiet} bytes before, {after} after");
}

#[test]
fn leaving_member_is_not_suspected() {
    let mut cluster = Cluster::formed(5, 30);
    (0..30).for_each(|index| drop(cluster.events(index)));
    let id = cluster.id(9);
    cluster.input(9, Input::Leave);
    cluster.run(3 * SECOND);
    cluster.kill(9);
    cluster.run(20 * SECOND);
    for index in cluster.running().collect::<Vec<_>>() {
        assert_eq!(
            cluster.events(index),
            [Event::Down { node: id, reason: Reason::GracefulShutdown }],
            "{index}"
        );
    }
}

/// Consul's users saw one starved member have healthy ones declared dead.
#[test]
fn a_starved_member_makes_no_other_one_flap() {
    let mut cluster = Cluster::formed(6, 20);
    cluster.loss = 0.02;
    (0..20).for_each(|index| drop(cluster.events(index)));
    // The member runs for a twentieth of a second in every three seconds.
    for _ in 0..200 {
        cluster.sleep(7, 3 * SECOND);
        cluster.run(3 * SECOND + SECOND / 20);
    }
    let starved = cluster.id(7);
    for index in 0..20 {
        for event in cluster.events(index) {
            let (Event::Down { node, .. } | Event::Suspected(node)) = event else { continue };
            assert_eq!(node, starved, "{index} suspects a healthy member");
        }
    }
}

/// Consul's users saw members evicted when a NAT gave them another port. The node moves the path within 400 ms.
#[test]
fn a_nat_that_changes_the_port_is_no_event() {
    let mut cluster = Cluster::formed(7, 20);
    cluster.loss = 0.02;
    (0..20).for_each(|index| drop(cluster.events(index)));
    for round in 0..60 {
        cluster.part(|index| u8::from(index == round % 20));
        cluster.run(2 * SECOND / 5);
        cluster.part(|_| 0);
        cluster.run(10 * SECOND);
    }
    (0..20).for_each(|index| assert_eq!(cluster.events(index), [], "{index}"));
}

#[test]
fn the_product_of_interval_and_misses_is_the_time_until_all_know() {
    for (interval_ms, misses, members) in
        [(1_000, 5, 3), (1_000, 5, 30), (500, 10, 30), (2_000, 4, 10), (3_000, 3, 5)]
    {
        let interval = Duration::from_millis(interval_ms);
        let promised = interval * misses;
        let mut cluster = Cluster::formed_with(8, members, Config::heartbeat(interval, misses));
        let mut times: Vec<Duration> = (0..9)
            .map(|_| {
                let end = cluster.now + 4 * promised;
                cluster.kill(1);
                let known = cluster.run_until(end, |cluster| cluster.all_see(1, Standing::Dead));
                cluster.spawn(Some(1));
                cluster.contact(1, 0);
                cluster.run(10 * interval);
                known.expect("known to all")
            })
            .collect();
        times.sort_unstable();
        assert!(
            times[4] > promised / 2 && times[4] <= promised,
            "{promised:?}, {members} members: {times:?}"
        );
        assert!(times[8] <= promised + interval, "{promised:?}, {members} members: {times:?}");
    }
}

//! The choice among several relays. The server is 150 ms from each node.

use meetpoint_agent::Power;
use meetpoint_proto::wire::RelayState::{Draining, Failing, Full, Open};
use meetpoint_sim::seeds::Fault;

use super::*;

/// The time between two packets of a talking node.
const TICK: Duration = Duration::from_millis(50);
/// Whether UDP is blocked at each side.
const UPLINKS: [[bool; 2]; 4] = [[false, false], [true, false], [false, true], [true, true]];

fn far_world(middleboxes: &[MiddleboxKind]) -> World {
    let conditions =
        Conditions { one_way: [ONE_WAY; 2], jitter: Duration::from_millis(1), loss_permille: 0, json: true };
    let mut world = World::with_relay(1, ServerLocation::Internet, conditions);
    world.server_one_way = Duration::from_millis(55);
    world.set_cluster_admitting_relayed();
    for middlebox in middleboxes {
        let site = world.add_site(Some(*middlebox));
        let number = 1 + site as u8;
        world.add_node(site, IpAddr::from([10, 0, number, 2]), 24, SigningKey::from_bytes(&[number; 32]));
    }
    world
}

fn rest(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Duration::from_secs(seconds), |_| false);
    finish(world);
}

/// Returns for how long the data of the worse direction was lost.
fn talk(world: &mut World, seconds: u64) -> Duration {
    let before = [0, 1].map(|node| world.nodes[node].received);
    let packets = seconds * 1000 / TICK.as_millis() as u64;
    for _ in 0..packets {
        for node in 0..2 {
            world.send_data_to(node, 1 - node);
            world.input(node, Input::Busy { peer: world.nodes[1 - node].id });
        }
        world.run_until(world.now() + TICK, |_| false);
    }
    rest(world, 1);
    let [first, second] = [0, 1].map(|node| world.nodes[node].received - before[node]);
    TICK * (packets - first.min(second)) as u32
}

#[track_caller]
fn ends_at(world: &mut World, seconds: u64, seed: Option<usize>) {
    assert_eq!(talk(world, seconds), Duration::ZERO, "data is lost");
    assert_eq!([world.seed_between(0, 1), world.seed_between(1, 0)], [seed; 2]);
}

fn start_talking(world: &mut World) {
    rest(world, 15);
    connect(world);
    wait_for(world, 2, PathKind::Relayed);
}

fn talking(blocked: [bool; 2], seeds: &[[u64; 2]]) -> World {
    println!("UDP is blocked: {blocked:?}");
    let mut world = far_world(&[SYMMETRIC; 2]);
    (0..2).for_each(|site| world.block_udp(site, blocked[site]));
    for one_way_ms in seeds {
        world.add_seed(one_way_ms, Some(Open));
    }
    start_talking(&mut world);
    world
}

#[test]
fn a_pair_moves_to_a_new_seed_and_leaves_it_while_it_drains() {
    for blocked in UPLINKS {
        let mut world = talking(blocked, &[]);
        ends_at(&mut world, 15, None);
        let seed = world.add_seed(&[2, 2], Some(Open));
        for _ in 0..3 {
            ends_at(&mut world, 10, Some(seed));
            world.set_seed_state(seed, Draining);
            ends_at(&mut world, 1, None);
            ends_at(&mut world, 20, None);
            assert_eq!(world.seeds[seed].allocations(), 0);
            world.set_seed_state(seed, Open);
        }
    }
}

#[test]
fn a_dead_relay_is_replaced_within_two_seconds_and_tried_again_later() {
    for blocked in UPLINKS {
        for fault in [Fault::Silent, Fault::DropsData] {
            let mut world = talking(blocked, &[[2, 2], [20, 20]]);
            ends_at(&mut world, 20, Some(0));
            for (dead, next) in [(0, Some(1)), (1, None)] {
                world.seeds[dead].fault = Some(fault);
                let pause = talk(&mut world, 3);
                assert!(pause < Duration::from_millis(1_500), "{fault:?}: {pause:?}");
                ends_at(&mut world, 20, next);
            }
            world.seeds[0].fault = None;
            rest(&mut world, 310);
            ends_at(&mut world, 1, Some(0));
        }
    }
}

#[test]
fn the_sum_of_both_round_trips_decides() {
    for blocked in UPLINKS {
        ends_at(&mut talking(blocked, &[[2, 70], [70, 2], [20, 20]]), 15, Some(2));
    }
}

#[test]
fn a_pair_moves_only_for_ten_milliseconds_and_a_third() {
    for (first_ms, second_ms, expected) in [(30, 22, 0), (30, 18, 1), (3, 1, 0), (5, 1, 1)] {
        let mut world = talking([false; 2], &[[first_ms; 2], [60; 2]]);
        ends_at(&mut world, 15, Some(0));
        world.seeds[1].one_way.fill(Duration::from_millis(second_ms));
        rest(&mut world, 330);
        ends_at(&mut world, 1, Some(expected));
    }
}

#[test]
fn a_full_or_failing_seed_keeps_its_pairs_and_gets_no_new_ones() {
    for state in [Full, Failing] {
        let mut world = far_world(&[SYMMETRIC; 2]);
        world.relay_by_seeds_only();
        let [near, far] = [2, 40].map(|ms| world.add_seed(&[ms; 2], Some(Open)));
        rest(&mut world, 15);
        assert_eq!(world.seeds[near].allocations(), 2);
        world.set_seed_state(near, state);
        start_talking(&mut world);
        ends_at(&mut world, 15, Some(far));
        world.set_seed_state(near, Open);
        ends_at(&mut world, 3, Some(near));
        world.set_seed_state(near, state);
        ends_at(&mut world, 30, Some(near));
    }
}

#[test]
fn a_full_server_gets_no_new_pairs_and_a_draining_one_is_left() {
    let mut world = far_world(&[SYMMETRIC; 2]);
    let far = world.add_seed(&[150; 2], Some(Open));
    rest(&mut world, 15);
    world.set_server_state(Full);
    start_talking(&mut world);
    ends_at(&mut world, 15, Some(far));
    for state in [Open, Full] {
        world.set_server_state(state);
        ends_at(&mut world, 25, None);
    }
    world.drain_server(Duration::from_secs(60));
    // A report from before the drain arrives late.
    world.set_server_state(Open);
    ends_at(&mut world, 25, Some(far));
    assert_eq!(world.relayed_addresses(), 0);
}

#[test]
fn a_server_without_seeds_keeps_its_pairs_in_every_state() {
    for blocked in UPLINKS {
        let mut world = talking(blocked, &[]);
        for state in [Full, Failing, Draining] {
            world.set_server_state(state);
            ends_at(&mut world, 20, None);
        }
    }
}

/// Two nodes that have not joined yet, and seeds in the order of their distance. The server has no relay.
fn with_faulty_seeds(blocked: [bool; 2], faults: &[Option<Fault>]) -> World {
    println!("UDP is blocked: {blocked:?}; {faults:?}");
    let mut world = far_world(&[SYMMETRIC; 2]);
    (0..2).for_each(|site| world.block_udp(site, blocked[site]));
    world.relay_by_seeds_only();
    for (fault, one_way_ms) in faults.iter().zip([2, 20, 40]) {
        let seed = world.add_seed(&[one_way_ms; 2], Some(Open));
        world.seeds[seed].fault = *fault;
    }
    world
}

#[test]
fn a_pair_begins_at_the_relay_that_has_room_for_it() {
    for blocked in UPLINKS {
        let mut world = with_faulty_seeds(blocked, &[Some(Fault::NoPorts), Some(Fault::NoPorts), None]);
        start_talking(&mut world);
        ends_at(&mut world, 60, Some(2));
    }
}

#[test]
fn idle_nodes_stop_asking_when_all_relays_refuse() {
    for blocked in UPLINKS {
        let mut world = with_faulty_seeds(blocked, &[Some(Fault::NoPorts); 3]);
        rest(&mut world, 600);
        assert_eq!([0, 1, 2].map(|seed| world.seeds[seed].refusals), [2; 3]);
        world.seeds[0].fault = None;
        start_talking(&mut world);
        ends_at(&mut world, 15, Some(0));
    }
}

#[test]
fn a_pair_begins_although_the_first_relay_drops_data() {
    for blocked in UPLINKS {
        let mut world = with_faulty_seeds(blocked, &[Some(Fault::DropsData), None]);
        start_talking(&mut world);
        ends_at(&mut world, 60, Some(1));
    }
}

#[test]
fn a_connect_fails_with_its_ticket_if_all_relays_drop_data() {
    let mut world = with_faulty_seeds([false; 2], &[Some(Fault::DropsData); 3]);
    rest(&mut world, 15);
    world.input(0, Input::Connect { request: 1, peer: "node-1".to_owned(), wait: true });
    rest(&mut world, 60);
    assert_eq!(world.nodes[0].agent.counters().tickets, 1);
    assert_eq!([0, 1, 2].map(|seed| world.seeds[seed].allocations()), [2, 0, 0]);
}

#[test]
fn the_only_relay_works_while_it_drains_and_is_emptied_when_another_comes() {
    let mut world = far_world(&[SYMMETRIC; 3]);
    world.relay_by_seeds_only();
    world.add_seed(&[2; 3], Some(Draining));
    start_talking(&mut world);
    ends_at(&mut world, 20, Some(0));
    world.add_seed(&[40; 3], Some(Open));
    ends_at(&mut world, 25, Some(1));
    assert_eq!(world.seeds[0].allocations(), 0);
}

#[test]
fn a_node_uses_the_servers_near_its_peers_with_few_allocations() {
    const PEERS: usize = 8;
    let mut world = far_world(&[SYMMETRIC; PEERS + 1]);
    for peer in 1..=PEERS {
        let mut one_way_ms = [100; PEERS + 1];
        one_way_ms[0] = 30;
        one_way_ms[peer] = 2;
        world.add_seed(&one_way_ms, None);
    }
    rest(&mut world, 15);
    for peer in 1..=PEERS {
        world.input(0, Input::Connect { request: peer as u32, peer: format!("node-{peer}"), wait: true });
    }
    rest(&mut world, 15);
    assert_eq!(world.seeds.iter().map(|seed| seed.allocations()).sum::<usize>(), PEERS + 6);
    rest(&mut world, 200);
    for peer in 1..=PEERS {
        assert_eq!([world.seed_between(0, peer), world.seed_between(peer, 0)], [Some(peer - 1); 2]);
    }
}

#[test]
fn the_choice_outlasts_the_server() {
    for (blocked, idle_s) in UPLINKS.into_iter().flat_map(|blocked| [(blocked, 0), (blocked, 100)]) {
        let mut world = talking(blocked, &[[2, 2]]);
        ends_at(&mut world, 20, Some(0));
        rest(&mut world, idle_s);
        world.restart_server();
        ends_at(&mut world, 40, Some(0));
        world.set_seed_state(0, Draining);
        ends_at(&mut world, 2, None);
    }
}

#[test]
fn a_pair_that_becomes_direct_allocates_at_no_seed() {
    let sequential = MiddleboxKind { ports: Ports::Sequential(1), ..SYMMETRIC };
    for middlebox in [RESTRICTED, sequential] {
        let mut world = far_world(&[middlebox, RESTRICTED]);
        for _ in 0..16 {
            world.add_seed(&[2, 2], None);
        }
        rest(&mut world, 15);
        connect(&mut world);
        wait_for(&mut world, 1, PathKind::Direct);
        let allocates = |world: &World| world.seeds.iter().any(|seed| seed.allocations() > 0);
        assert!(!world.run_until(Duration::from_secs(100), allocates));
    }
}

#[test]
fn relays_are_measured_if_there_are_several_and_again_in_another_network() {
    let mut world = far_world(&[RESTRICTED; 2]);
    rest(&mut world, 15);
    assert_eq!(world.nodes[0].surveys, 0);
    world.add_seed(&[2, 100], Some(Open));
    rest(&mut world, 400);
    assert_eq!(world.nodes[0].surveys, 2);
    for (near, best) in [([20, 0, 10, 9], "seed:seed-0"), ([20, 0, 11, 9], "server:0")] {
        assert_eq!(world.broker().relay_round_trips(None, Some(near.into()))[0].relay, best);
    }
    world.move_node(0, 1, [10, 0, 2, 3].into());
    rest(&mut world, 15);
    assert_eq!(world.nodes[0].surveys, 3);
}

#[test]
fn an_unneeded_allocation_that_was_ended_comes_back_only_with_a_connect() {
    for blocked in UPLINKS {
        for idle_s in [0, 290, 700] {
            let mut world = far_world(&[SYMMETRIC; 2]);
            (0..2).for_each(|site| world.block_udp(site, blocked[site]));
            rest(&mut world, 15);
            assert_eq!(world.relayed_addresses(), 2);
            world.drop_allocations();
            rest(&mut world, idle_s);
            assert_eq!(world.relayed_addresses(), 0);
            let elapsed = connect(&mut world);
            assert!(elapsed < Duration::from_secs(2), "{blocked:?} after {idle_s} s: {elapsed:?}");
        }
    }
}

#[test]
fn a_lossy_pair_does_not_flap_and_an_idle_one_is_drained_too() {
    let mut world = talking([false; 2], &[[5, 5], [20, 20]]);
    ends_at(&mut world, 15, Some(0));
    world.conditions.loss_permille = 10;
    for _ in 0..100 {
        talk(&mut world, 1);
        assert_eq!(world.seed_between(0, 1), Some(0));
    }
    world.conditions.loss_permille = 0;
    let tickets = world.nodes[0].agent.counters().tickets;
    rest(&mut world, 900);
    assert_eq!(world.nodes[0].agent.counters().tickets, tickets);
    world.set_seed_state(0, Draining);
    rest(&mut world, 60);
    assert_eq!(world.seeds[0].allocations(), 0);
    ends_at(&mut world, 1, Some(1));
    rest(&mut world, 100);
    world.restart_server();
    ends_at(&mut world, 40, Some(1));
    rest(&mut world, 100);
    world.seeds[1].fault = Some(Fault::Silent);
    assert!(talk(&mut world, 3) < Duration::from_millis(1_500));
}

#[test]
fn a_pair_of_new_nodes_soon_has_its_relay_and_a_standby() {
    let mut world = far_world(&[SYMMETRIC; 2]);
    let [near, far] = [3, 20].map(|ms| world.add_seed(&[ms; 2], Some(Open)));
    connect(&mut world);
    wait_for(&mut world, 2, PathKind::Relayed);
    ends_at(&mut world, 1, Some(near));
    world.seeds[near].fault = Some(Fault::Silent);
    let pause = talk(&mut world, 3);
    assert!(pause < Duration::from_millis(1_500), "{pause:?}");
    ends_at(&mut world, 1, Some(far));
}

#[test]
fn a_slow_or_lossy_relay_is_left() {
    for (one_way_ms, loss_permille, seconds) in [(150, 150, 15), (150, 0, 15), (3, 150, 30)] {
        let mut world = talking([false; 2], &[[3, 3], [20, 20]]);
        ends_at(&mut world, 15, Some(0));
        world.seeds[0].one_way.fill(Duration::from_millis(one_way_ms));
        world.seeds[0].loss_permille = loss_permille;
        println!("{one_way_ms} ms, {loss_permille} permille");
        talk(&mut world, seconds);
        ends_at(&mut world, 20, Some(1));
    }
}

#[test]
fn a_slow_relay_stays_on_standby_if_there_is_no_other() {
    let mut world = far_world(&[SYMMETRIC; 2]);
    world.relay_by_seeds_only();
    let [near, far] = [3, 20].map(|ms| world.add_seed(&[ms; 2], Some(Open)));
    start_talking(&mut world);
    ends_at(&mut world, 5, Some(near));
    world.seeds[near].one_way.fill(Duration::from_millis(100));
    ends_at(&mut world, 25, Some(far));
    world.set_seed_state(far, Draining);
    ends_at(&mut world, 1, Some(near));
}

#[test]
fn a_node_that_returns_in_another_region_soon_gets_its_best_relay() {
    let mut world = talking([false; 2], &[[3, 3], [50, 15]]);
    ends_at(&mut world, 5, Some(0));
    world.conditions.loss_permille = 1000;
    talk(&mut world, 20);
    world.conditions.loss_permille = 0;
    world.seeds[0].one_way[0] = Duration::from_millis(60);
    world.seeds[1].one_way[0] = Duration::from_millis(3);
    world.move_middlebox(0, 9);
    world.move_node(0, 0, [10, 0, 1, 3].into());
    let pause = talk(&mut world, 5);
    // This includes a random delay of up to a second before the node reconnects.
    assert!(pause < Duration::from_millis(1_700), "{pause:?}");
    ends_at(&mut world, 1, Some(1));
}

#[test]
fn a_slow_uplink_or_a_short_outage_is_not_blamed_on_the_relay() {
    let mut world = talking([false; 2], &[[3, 3], [20, 20]]);
    ends_at(&mut world, 15, Some(0));
    world.conditions.loss_permille = 1000;
    talk(&mut world, 3);
    world.conditions.loss_permille = 0;
    talk(&mut world, 3);
    ends_at(&mut world, 15, Some(0));
    world.seeds.iter_mut().for_each(|seed| seed.one_way[0] += Duration::from_millis(250));
    ends_at(&mut world, 30, Some(0));
}

#[test]
fn seeds_are_drained_and_restarted_in_turn_without_loss() {
    let mut world = talking([false; 2], &[[3, 3], [20, 20]]);
    ends_at(&mut world, 15, Some(0));
    for seed in [0, 1, 0, 1] {
        world.set_seed_state(seed, Draining);
        ends_at(&mut world, 1, Some(1 - seed));
        world.restart_seed(seed);
        world.set_seed_state(seed, Open);
    }
    ends_at(&mut world, 5, Some(0));
}

#[test]
fn a_path_that_only_one_side_has_lost_comes_back_at_once() {
    for node in 0..2 {
        let mut world = talking([false; 2], &[[3, 3], [20, 20]]);
        ends_at(&mut world, 20, Some(0));
        rest(&mut world, 30);
        world.input(node, Input::Power(Power::Suspend));
        world.input(node, Input::Power(Power::Resume));
        wait_for(&mut world, 2, PathKind::Relayed);
        assert!(talk(&mut world, 3) < Duration::from_millis(500));
        ends_at(&mut world, 1, Some(0));
    }
}

#[test]
fn dormant_nodes_use_no_relay_and_get_the_best_one_when_they_wake() {
    let mut world = far_world(&[SYMMETRIC; 2]);
    world.add_seed(&[60; 2], None);
    (0..2).for_each(|node| world.input(node, Input::Power(Power::AllowDormancy)));
    for one_way_ms in [20, 3] {
        rest(&mut world, 90);
        let before = world.nodes[1].traffic.udp;
        let seed = world.add_seed(&[one_way_ms; 2], Some(Open));
        rest(&mut world, 400);
        assert!(world.nodes.iter().all(|node| node.agent.is_dormant()));
        assert_eq!(world.nodes[1].traffic.udp, before);
        start_talking(&mut world);
        ends_at(&mut world, 3, Some(seed));
        (0..2).for_each(|node| world.input(node, Input::Release { peer: world.nodes[1 - node].id }));
        rest(&mut world, 30);
        assert!(world.seeds.iter().all(|seed| seed.allocations() == 0));
    }
}

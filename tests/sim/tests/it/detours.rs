//! Two nodes with a slow route between them, and a third one that is near to both.

use std::net::IpAddr;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::{Base, Input, Path};
use meetpoint_proto::{Filtering, Mapping};
use meetpoint_sim::middlebox::{MiddleboxKind, Ports};
use meetpoint_sim::world::{Conditions, ServerLocation, World};

const ONE_WAY: Duration = Duration::from_millis(5);
const DETOUR_DELAY: Duration = Duration::from_secs(60);

/// A world in which all three nodes have paths to each other, and the first two exchange data.
fn world(slower_by: Duration) -> World {
    let conditions =
        Conditions { one_way: [ONE_WAY; 2], jitter: Duration::ZERO, loss_permille: 0, json: false };
    let mut world = World::new(11, ServerLocation::Internet, conditions);
    let middlebox = MiddleboxKind::new(
        Mapping::EndpointIndependent,
        Filtering::AddressAndPortDependent,
        Ports::Preserved,
    );
    for site in 0..3 {
        world.add_site(Some(middlebox));
        let ip = IpAddr::from([10, 0, 1 + site as u8, 2]);
        world.add_node(site, ip, 24, SigningKey::from_bytes(&[1 + site as u8; 32]));
    }
    world.slow_down([0, 1], slower_by);
    run(&mut world, 10);
    for (request, (node, peer)) in [(0, 1), (0, 2), (1, 2)].into_iter().enumerate() {
        let peer = world.nodes[peer].name.clone();
        world.input(node, Input::Connect { request: request as u32, peer, wait: true });
    }
    run(&mut world, 5);
    (0..3).for_each(|node| world.input(node, Input::Detours(Some(DETOUR_DELAY))));
    world
}

/// Sends data between the first two nodes for `seconds`.
fn run(world: &mut World, seconds: u64) {
    let end = world.now() + Duration::from_secs(seconds);
    while world.now() < end {
        for (node, peer) in [(0, 1), (1, 0)] {
            let peer = world.nodes[peer].id;
            world.input(node, Input::Busy { peer });
        }
        world.run_until(end.min(world.now() + Duration::from_secs(5)), |_| false);
    }
}

fn path(world: &World) -> Path {
    world.nodes[0].paths[&world.nodes[1].id]
}

fn is_detour(world: &World) -> bool {
    path(world).pair.base == Base::Carrier(world.nodes[2].id)
}

#[test]
fn a_node_near_to_both_makes_a_slow_pair_quicker() {
    let mut world = world(Duration::from_millis(80));
    run(&mut world, 55);
    assert!(!is_detour(&world), "it has not been quicker for long enough");
    run(&mut world, 25);
    assert!(is_detour(&world), "{:?}", path(&world));
    assert_eq!(path(&world).rtt, 8 * ONE_WAY);
    assert_eq!(path(&world).instead_of, Some(4 * ONE_WAY + 2 * Duration::from_millis(80)));
    world.nodes[1].has_data = false;
    world.send_data_to(0, 1);
    run(&mut world, 1);
    assert!(world.nodes[1].has_data, "the peer takes what is carried");

    world.stop_carrying(2);
    run(&mut world, 2);
    assert_eq!(path(&world).pair.base, Base::Main, "a silent carrier is left");
    assert_eq!(path(&world).instead_of, None);
    assert_eq!(world.violations, [""; 0]);
}

#[test]
fn a_quick_pair_takes_no_detour() {
    let mut world = world(Duration::ZERO);
    run(&mut world, 120);
    assert!(!is_detour(&world));
    assert_eq!(world.violations, [""; 0]);
}

/// Detours are not measured for a path without data.
#[test]
fn an_idle_pair_takes_no_detour() {
    let mut world = world(Duration::from_millis(80));
    let checks = |world: &World| world.nodes[0].agent.counters().checks_sent;
    world.run_until(world.now() + Duration::from_secs(60), |_| false);
    let before = checks(&world);
    world.run_until(world.now() + Duration::from_secs(120), |_| false);
    assert!(!is_detour(&world));
    assert!(checks(&world) - before < 24, "{}", checks(&world) - before);
}

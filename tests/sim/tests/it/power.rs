//! Idle, dormant and suspended nodes: their radio wake-ups, and that they stay reachable.

use std::net::IpAddr;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::{Input, PathKind, Power};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, Filtering, Mapping};
use meetpoint_sim::middlebox::{MiddleboxKind, Ports};
use meetpoint_sim::world::{Conditions, ServerLocation, World};

const SECOND: Duration = Duration::from_secs(1);
/// A packet after this much silence wakes the radio.
const RADIO_TAIL: Duration = Duration::from_secs(2);
const MINUTES: u32 = 30;
const RESTRICTED: MiddleboxKind =
    MiddleboxKind::new(Mapping::EndpointIndependent, Filtering::AddressAndPortDependent, Ports::Preserved);
const SYMMETRIC: MiddleboxKind =
    MiddleboxKind::new(Mapping::AddressAndPortDependent, Filtering::AddressAndPortDependent, Ports::Random);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Network {
    Restricted,
    Symmetric,
    NoUdp,
    Private,
}

const NETWORKS: [Network; 4] = [Network::Restricted, Network::Symmetric, Network::NoUdp, Network::Private];

/// Two nodes, a minute after their start.
fn world(network: Network, is_dormant: bool) -> World {
    let one_way = [Duration::from_millis(12); 2];
    let conditions = Conditions { one_way, jitter: Duration::ZERO, loss_permille: 0, json: true };
    let is_private = network == Network::Private;
    let inside = ServerLocation::Inside(IpAddr::from([10, 0, 1, 100]));
    let mut world =
        World::with_relay(7, if is_private { inside } else { ServerLocation::Internet }, conditions);
    if network == Network::NoUdp {
        world.set_cluster(ClusterNetwork::Dynamic, EffectiveNetwork::Public, true);
    }
    for number in 0..2_u8 {
        let added = world.add_site(Some(if network == Network::Symmetric { SYMMETRIC } else { RESTRICTED }));
        world.remember_for(added, SECOND * 60);
        world.block_udp(added, network == Network::NoUdp);
        let site = if is_private { 0 } else { number };
        let ip = IpAddr::from([10, 0, 1 + site, 2 + number]);
        let node = world.add_node(site.into(), ip, 24, SigningKey::from_bytes(&[1 + number; 32]));
        if is_dormant {
            world.input(node, Input::Power(Power::AllowDormancy));
        }
    }
    run(&mut world, 60);
    world
}

fn run(world: &mut World, seconds: u32) {
    world.run_until(world.now() + SECOND * seconds, |_| false);
    assert!(world.violations.is_empty(), "{:?}", world.violations);
    assert!(world.nodes.iter().all(|node| node.over.is_none()));
}

fn are_dormant(world: &World) -> bool {
    world.nodes.iter().all(|node| node.agent.is_dormant())
}

fn finds_paths(world: &mut World) -> bool {
    world.run_until(world.now() + SECOND * 2, |world| world.nodes.iter().all(|node| !node.paths.is_empty()))
}

fn connects(world: &mut World) -> bool {
    let peer = world.nodes[1].name.clone();
    world.input(0, Input::Connect { request: 1, peer, wait: false });
    finds_paths(world)
}

/// Runs until the first node has been silent for this long. False if it never is within [`MINUTES`].
fn falls_silent(world: &mut World, silence: Duration) -> bool {
    let end = world.now() + SECOND * 60 * MINUTES;
    while world.now() < end {
        let before = world.nodes[0].traffic;
        if !world.run_until(world.now() + silence, |world| world.nodes[0].traffic != before) {
            return true;
        }
    }
    false
}

fn wake_ups_per_minute(world: &mut World) -> f64 {
    assert!(falls_silent(world, RADIO_TAIL));
    let end = world.now() + SECOND * 60 * MINUTES;
    let mut count = 0_u32;
    while world.now() < end {
        let before = world.nodes[0].traffic;
        count += u32::from(world.run_until(end, |world| world.nodes[0].traffic != before));
        assert!(falls_silent(world, RADIO_TAIL));
    }
    f64::from(count) / f64::from(MINUTES)
}

#[test]
fn radio_wake_ups_are_few() {
    for network in NETWORKS {
        let [idle, dormant] = [false, true].map(|is_dormant| {
            let mut world = world(network, is_dormant);
            // A node first measures its NAT's mapping lifetime.
            run(&mut world, 1_200);
            wake_ups_per_minute(&mut world)
        });
        println!("{network:?}: {idle:.2} wake-ups a minute when idle, {dormant:.2} when dormant");
        assert!(idle <= 3.0 && dormant < 1.0, "{network:?}");
    }
}

#[test]
fn dormant_nodes_wake_for_a_connect_and_fall_back() {
    for network in NETWORKS {
        let mut world = world(network, true);
        for _ in 0..2 {
            assert!(are_dormant(&world), "{network:?}");
            let before = (world.nodes[1].traffic.udp, world.nodes[1].classes.len());
            run(&mut world, 900);
            assert_eq!((world.nodes[1].traffic.udp, world.nodes[1].classes.len()), before, "{network:?}");
            world.rebind_middlebox(1);
            assert!(connects(&mut world), "{network:?}: {:?}", world.nodes[0].ended);
            run(&mut world, 15);
            let is_direct = world.nodes[0].paths.values().any(|path| path.kind == PathKind::Direct);
            assert!(is_direct || network != Network::Restricted);
            for node in 0..2 {
                let peer = world.nodes[1 - node].id;
                world.input(node, Input::Release { peer });
            }
            run(&mut world, 90);
        }
    }
}

#[test]
fn dormancy_outlasts_restarts_and_renewals() {
    for network in NETWORKS {
        let mut world = world(network, true);
        world.membership_s = 600;
        world.restart_server();
        run(&mut world, 1_800);
        assert!(are_dormant(&world), "{network:?}");
        world.rebind_middlebox(1);
        assert!(connects(&mut world), "{network:?}: {:?}", world.nodes[0].ended);
    }
}

#[test]
fn other_members_do_not_wake_a_dormant_node() {
    let mut world = world(Network::Restricted, true);
    let before = world.nodes[0].traffic;
    world.cut_control(1);
    run(&mut world, 20);
    assert_eq!(world.nodes[0].traffic, before);
}

#[test]
fn dormant_node_adapts_to_a_proxy_that_closes_after_a_minute() {
    let mut world = world(Network::Restricted, true);
    for _ in 0..2 {
        // The proxy's minute begins with a ping.
        run(&mut world, 60);
        assert!(falls_silent(&mut world, SECOND * 89));
        assert!(falls_silent(&mut world, SECOND * 60));
        world.cut_control(0);
    }
    assert!(!falls_silent(&mut world, SECOND * 60));
    assert!(connects(&mut world));
}

#[test]
fn suspended_node_sends_nothing_and_gets_its_path_back() {
    for network in NETWORKS {
        for node in 0..2 {
            let mut world = world(network, false);
            assert!(connects(&mut world), "{network:?}");
            run(&mut world, 15);
            world.input(node, Input::Power(Power::Suspend));
            run(&mut world, 10);
            let before = (world.nodes[node].sent, world.nodes[node].traffic.tcp);
            world.input(node, Input::Power(Power::NetworkChanged));
            run(&mut world, 600);
            assert_eq!((world.nodes[node].sent, world.nodes[node].traffic.tcp), before, "{network:?}");
            assert!(world.session(node).is_none() && world.nodes[node].paths.is_empty());
            world.input(node, Input::Power(Power::Resume));
            assert!(finds_paths(&mut world), "{network:?}, node {node}");
        }
    }
}

#[test]
fn reported_network_change_updates_the_address_at_once() {
    let mut world = world(Network::Restricted, false);
    world.move_middlebox(0, 9);
    world.input(0, Input::Power(Power::NetworkChanged));
    run(&mut world, 1);
    assert_eq!(Some(world.session(0).expect("a presence").observed[0].ip()), world.external(0));
}

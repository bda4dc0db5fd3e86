//! One node with many relayed peers.

use meetpoint_agent::CandidatePair;

use super::*;

const DEVICES: u8 = 60;

fn describe(world: &World, device: usize) -> String {
    let counters = [0, device].map(|node| world.nodes[node].agent.counters());
    let is_joined = world.session(device).is_some();
    format!("device {device} at {:?}, joined: {is_joined}, {:?}, {counters:?}", world.now(), world.violations)
}

/// Adds a device, and waits until it has connected to node 0.
fn connect_device(world: &mut World) {
    let host = 1 + world.nodes.len() as u8;
    let node = world.add_node(1, IpAddr::from([10, 0, 2, host]), 24, SigningKey::from_bytes(&[host; 32]));
    let peer = world.nodes[0].name.clone();
    world.input(node, Input::Connect { request: REQUEST, peer, wait: true });

    let has_ended = |world: &World| world.nodes[node].ended.contains_key(&REQUEST);
    assert!(world.run_until(world.now() + Duration::from_secs(20), has_ended), "{}", describe(world, node));
    assert!(world.nodes[node].ended[&REQUEST].is_ok(), "device {node}: {:?}", world.nodes[node].ended);
}

/// Returns a world in which `devices` nodes have connected to node 0.
fn hub(middlebox: MiddleboxKind, sites_without_udp: &[usize], devices: u8) -> World {
    let mut world = world(1, 0, [middlebox; 2]);
    world.set_cluster_admitting_relayed();
    for &site in sites_without_udp {
        world.block_udp(site, true);
    }

    for _ in 0..devices {
        connect_device(&mut world);
    }
    world
}

/// Checks that data still arrives after idle periods.
fn serve_devices(middlebox: MiddleboxKind, sites_without_udp: &[usize]) {
    let mut world = hub(middlebox, sites_without_udp, DEVICES);

    for idle_s in [70, 240] {
        world.run_until(world.now() + Duration::from_secs(idle_s), |_| false);
        for (from, to) in (2..world.nodes.len()).flat_map(|node| [(node, 0), (0, node)]) {
            world.nodes[to].has_data = false;
            world.send_data_to(from, to);

            let end = world.now() + Duration::from_secs(1);
            assert!(
                world.run_until(end, |world| world.nodes[to].has_data),
                "{from} to {to} after {idle_s} s: {}",
                describe(&world, from.max(to))
            );
        }
    }
    finish(&world);
}

#[test]
fn hub_without_udp() {
    serve_devices(RESTRICTED, &[0]);
}

#[test]
fn devices_without_udp() {
    serve_devices(RESTRICTED, &[1]);
}

#[test]
fn symmetric_nats() {
    serve_devices(SYMMETRIC, &[]);
}

fn pause_ms(world: &mut World, millis: u64) {
    world.run_until(world.now() + Duration::from_millis(millis), |_| false);
}

/// Makes the hub verify its allocation, by connecting to another node.
fn verify_allocation(world: &mut World, request: u32) {
    let peer = world.nodes[1].name.clone();
    world.input(0, Input::Connect { request, peer, wait: true });
}

fn has_replaced_allocation(world: &World) -> bool {
    finish(world);
    world.nodes[0].agent.counters().allocations > 1
}

/// Returns the pair on which each device sends to the hub.
fn device_pairs(world: &World) -> Vec<Option<CandidatePair>> {
    let hub = world.nodes[0].id;
    world.nodes[2..].iter().map(|device| device.paths.get(&hub).map(|path| path.pair)).collect()
}

#[test]
fn a_hub_moves_its_allocation_from_a_stalled_stream_without_introductions() {
    for stall_s in [3, 600] {
        let mut world = hub(RESTRICTED, &[0], 5);
        pause_ms(&mut world, 3_000);
        let pairs = device_pairs(&world);
        let [streams, _] = world.stream_count();

        // No peer could be introduced to a new address.
        world.is_broker_stalled = true;
        world.stall_streams(0, Duration::from_secs(stall_s));
        verify_allocation(&mut world, REQUEST);
        pause_ms(&mut world, 10_000);

        assert!(!has_replaced_allocation(&world));
        assert_eq!(world.stream_count()[0], streams);
        assert_eq!(device_pairs(&world), pairs);

        world.send_data_to(0, 2);
        world.send_data_to(3, 0);
        pause_ms(&mut world, 1_000);
        assert!(world.nodes[2].has_data && world.nodes[0].has_data);
    }
}

#[test]
fn relayed_paths_revive_without_introductions() {
    let mut world = hub(RESTRICTED, &[0], 5);
    let pairs = device_pairs(&world);
    for device in 2..world.nodes.len() {
        world.input(0, Input::Stranded { peer: world.nodes[device].id, is_stranded: true });
    }

    world.is_broker_stalled = true;
    world.is_server_offline = true;
    let are_all_lost = |world: &World| world.nodes.iter().all(|node| node.paths.is_empty());
    assert!(world.run_until(world.now() + Duration::from_secs(60), are_all_lost));

    // Only the relay returns.
    world.is_server_offline = false;
    pause_ms(&mut world, 5_000);

    assert_eq!(device_pairs(&world), pairs);
    assert_eq!(world.nodes[0].paths.len(), pairs.len());
}

/// Lets a queue of 1.5 s build up on the hub's stream.
fn congest(world: &mut World) {
    for tenths in 1..=15 {
        world.congest_streams(0, Duration::from_millis(100) * tenths);
        for device in 2..world.nodes.len() {
            world.input(0, Input::Busy { peer: world.nodes[device].id });
        }
        pause_ms(world, 1_000);
    }
}

#[test]
fn a_congested_hub_that_has_rejoined_moves_its_peers_a_few_at_a_time() {
    let mut world = hub(RESTRICTED, &[0], DEVICES);
    congest(&mut world);
    let pairs = device_pairs(&world);
    let tickets = |world: &World| world.nodes[0].agent.counters().tickets;
    let before = tickets(&world);

    world.cut_control(0);
    assert!(world.run_until(world.now() + Duration::from_secs(30), has_replaced_allocation));
    world.congest_streams(0, Duration::from_millis(1_500));
    pause_ms(&mut world, 1_500);
    assert!(tickets(&world) - before < u64::from(DEVICES) / 2, "{}", tickets(&world) - before);

    world.congest_streams(0, Duration::ZERO);
    pause_ms(&mut world, 60_000);
    assert!(device_pairs(&world).iter().zip(&pairs).all(|(new, old)| new.is_some() && new != old));
    assert_eq!(world.nodes[0].agent.counters().paths_lost, 0);
}

#[test]
fn a_hub_keeps_a_congested_stream_while_its_peers_respond() {
    let mut world = hub(RESTRICTED, &[0], DEVICES);
    congest(&mut world);

    verify_allocation(&mut world, REQUEST);
    pause_ms(&mut world, 10_000);
    assert!(!has_replaced_allocation(&world));
}

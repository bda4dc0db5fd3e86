//! One node with many relayed peers.

use super::*;

const DEVICES: u8 = 60;

fn describe(world: &World, device: usize) -> String {
    let counters = [0, device].map(|node| world.nodes[node].agent.counters());
    let is_joined = world.session(device).is_some();
    format!("device {device} at {:?}, joined: {is_joined}, {:?}, {counters:?}", world.now(), world.violations)
}

/// Connects all devices to node 0, and checks that data still arrives after idle periods.
fn serve_devices(middlebox: MiddleboxKind, sites_without_udp: &[usize]) {
    let mut world = world(1, 0, [middlebox; 2]);
    world.set_cluster_admitting_relayed();
    for &site in sites_without_udp {
        world.block_udp(site, true);
    }

    for host in 3..3 + DEVICES {
        let node = world.add_node(1, IpAddr::from([10, 0, 2, host]), 24, SigningKey::from_bytes(&[host; 32]));
        let peer = world.nodes[0].name.clone();
        world.input(node, Input::Connect { request: REQUEST, peer, wait: true });

        let has_ended = |world: &World| world.nodes[node].ended.contains_key(&REQUEST);
        assert!(
            world.run_until(world.now() + Duration::from_secs(20), has_ended),
            "{}",
            describe(&world, node)
        );
        assert!(world.nodes[node].ended[&REQUEST].is_ok(), "device {node}: {:?}", world.nodes[node].ended);
    }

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

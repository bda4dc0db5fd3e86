//! Uplinks that pass checks and drop data.

use meetpoint_agent::DataLoss;

use super::*;

/// Both nodes send a full packet each second, and report what a shell would. Returns whether the last two have arrived.
fn talk(world: &mut World, seconds: u32) -> bool {
    let mut have_arrived = false;
    for _ in 0..seconds {
        for node in 0..2 {
            world.nodes[node].has_data = false;
            world.send_padded(node, 1_200);
        }
        world.run_until(world.now() + Duration::from_secs(1), |_| false);
        have_arrived = world.nodes.iter().all(|node| node.has_data);
        // In a handshake only the caller knows that data waits.
        let peer = world.nodes[1].id;
        world.input(0, if have_arrived { Input::Busy { peer } } else { Input::Unheard { peer } });
        world.input(0, Input::ProbeSize { peer, is_doubted: !have_arrived });
    }
    have_arrived
}

fn connected(pair: [Nat; 2]) -> World {
    let mut world = equal_world(pair);
    world.run_until(Duration::from_secs(15), |_| false);
    connect(&mut world);
    world
}

#[test]
fn a_small_mtu_at_either_side_is_passed_over_streams_while_it_lasts() {
    use Nat::{Open, PortRestricted, Random, UdpBlocked};
    for (own, other) in [Open, PortRestricted, Random]
        .into_iter()
        .flat_map(|own| [Open, PortRestricted, Random, UdpBlocked].map(|other| (own, other)))
    {
        for (site, age_s) in [(0, 0), (1, 0), (0, 200), (1, 200)] {
            let case = format!("{own:?} at site {site} with {other:?}, after {age_s} s");
            let mut world = connected(if site == 0 { [own, other] } else { [other, own] });
            talk(&mut world, age_s);
            world.limit_payload(site, 1_100);
            assert!(!talk(&mut world, 1), "{case}");
            assert!(talk(&mut world, 7), "{case}");
            assert!((0..100).all(|_| talk(&mut world, 1)), "{case}: not kept");
            world.limit_payload(site, usize::MAX);
            assert!(talk(&mut world, 100), "{case}");
            assert_eq!(world.stream_count()[0], u32::from(other == UdpBlocked), "{case}");
            finish(&world);
        }
    }
}

#[test]
fn a_lossy_path_is_tried_again_ever_more_rarely() {
    let mut world = connected([Nat::PortRestricted; 2]);
    talk(&mut world, 2);
    for hold_down_s in [60, 120, 240] {
        let peer = world.nodes[1].id;
        world.input(0, Input::DataLost { peer, loss: DataLoss::Heavy });
        for (seconds, kind) in
            [(2, PathKind::Relayed), (hold_down_s - 3, PathKind::Relayed), (3, PathKind::Direct)]
        {
            assert!(talk(&mut world, seconds));
            assert_eq!(kinds(&world), [Some(kind); 2], "{hold_down_s}");
        }
    }
    finish(&world);
}

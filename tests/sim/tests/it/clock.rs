//! The server's clock is set while nodes are present: they meet those that join after it, and each other, at once.

use std::net::IpAddr;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::Input;
use meetpoint_proto::{Filtering, Mapping};
use meetpoint_sim::middlebox::{MiddleboxKind, Ports};
use meetpoint_sim::world::{Conditions, ServerLocation, World};

const DAY_S: i64 = 86_400;
const YEAR_S: i64 = 365 * DAY_S;
const MIDDLEBOX: MiddleboxKind =
    MiddleboxKind::new(Mapping::EndpointIndependent, Filtering::AddressAndPortDependent, Ports::Preserved);
/// Timeout for a join and an introduction.
const MEET_TIMEOUT: Duration = Duration::from_secs(5);

fn add_node(world: &mut World, site: u8) -> usize {
    world.add_site(Some(MIDDLEBOX));
    let key = SigningKey::from_bytes(&[site + 1; 32]);
    world.add_node(usize::from(site), IpAddr::from([10, 0, 1 + site, 2]), 24, key)
}

fn connect(world: &mut World, from: usize, to: usize) {
    let peer = world.nodes[to].name.clone();
    world.input(from, Input::Connect { request: to as u32, peer, wait: true });
}

/// Two nodes are present when the clock is set first by `before_s`, then, a minute later, by `by_s`.
fn check(before_s: i64, by_s: i64) {
    let conditions = Conditions {
        one_way: [Duration::from_millis(10); 2],
        jitter: Duration::ZERO,
        loss_permille: 0,
        json: true,
    };
    let mut world = World::new(3, ServerLocation::Internet, conditions);
    world.membership_s = DAY_S as u64;
    world.set_clock(before_s);
    let (a, b) = (add_node(&mut world, 0), add_node(&mut world, 1));
    world.run_until(Duration::from_secs(60), |_| false);
    world.set_clock(by_s);
    let c = add_node(&mut world, 2);
    for (from, to) in [(a, b), (b, c), (c, a)] {
        connect(&mut world, from, to);
    }
    let have_met = |world: &World| world.nodes.iter().all(|node| node.paths.len() == 2);
    let soon = world.now() + MEET_TIMEOUT;
    let met = world.run_until(soon, have_met);
    let ended: Vec<_> = world.nodes.iter().map(|node| (&node.ended, &node.over)).collect();
    assert!(met, "set by {by_s} s: {ended:?}");
    assert!(world.nodes.iter().all(|node| node.over.is_none()));
}

#[test]
fn nodes_from_before_and_after_the_clock_was_set_meet() {
    for (before_s, by_s) in [(0, 50 * YEAR_S), (0, -DAY_S), (0, 3_600), (-1_789_999_000, 1_789_999_000)] {
        check(before_s, by_s);
    }
}

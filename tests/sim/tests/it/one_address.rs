//! Traversal and classification when the server cannot test a node from a second address.

use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::{Input, PathKind};
use meetpoint_proto::wire::RelayState;
use meetpoint_proto::{
    ClusterNetwork, EffectiveNetwork, Evidence, Filtering, Mapping, NetworkClass, NetworkType,
};
use meetpoint_sim::middlebox::{MiddleboxKind, Ports};
use meetpoint_sim::nats::Nat;
use meetpoint_sim::world::{Claims, Conditions, ServerLocation, World};

const CONDITIONS: Conditions = Conditions {
    one_way: [Duration::from_millis(12); 2],
    jitter: Duration::ZERO,
    loss_permille: 0,
    json: true,
};
const OPEN: MiddleboxKind = Nat::Open.kind();
const HOME: MiddleboxKind = Nat::PortRestricted.kind();
const FIREWALL: MiddleboxKind = MiddleboxKind { mapping: Mapping::None, ..HOME };
/// With one server address, this NAT is indistinguishable from an ordinary one.
const PER_ADDRESS: MiddleboxKind =
    MiddleboxKind::new(Mapping::AddressDependent, Filtering::AddressAndPortDependent, Ports::Random);

fn world() -> World {
    World::new(1, ServerLocation::Internet, CONDITIONS)
}

fn public_cluster() -> World {
    let mut world = world();
    world.set_cluster(ClusterNetwork::Public, EffectiveNetwork::Public, false);
    world
}

/// Starts a node at a site of its own.
fn start(world: &mut World, kind: MiddleboxKind, declared: Option<NetworkType>) -> usize {
    let site = world.add_site(Some(kind));
    let number = site as u8;
    let ip = if kind.mapping == Mapping::None { [20, 0, 10 + number, 7] } else { [10, number, 1, 2] };

    let key = SigningKey::from_bytes(&[number + 1; 32]);
    world.add_node_as(site, ip.into(), 24, key, Claims { declared, ..Claims::default() })
}

/// Starts a node, and gives it time to measure its NAT.
fn add(world: &mut World, kind: MiddleboxKind) -> usize {
    let node = start(world, kind, None);
    run(world, 3);
    node
}

fn run(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Duration::from_secs(seconds), |_| false);
    assert!(world.violations.is_empty(), "{:?}", world.violations);
}

fn dial(world: &mut World, from: usize, to: usize) {
    let peer = world.nodes[to].name.clone();
    world.input(from, Input::Connect { request: to as u32, peer, wait: true });
}

fn path(world: &World, from: usize, to: usize) -> Option<PathKind> {
    world.nodes[from].paths.get(&world.nodes[to].id).map(|path| path.kind)
}

fn connects_directly(world: &mut World, from: usize, to: usize) -> bool {
    dial(world, from, to);
    run(world, 10);
    path(world, from, to) == Some(PathKind::Direct)
}

/// Returns the mapping behavior that the server reports for a node.
fn mapping(world: &World, node: usize) -> Option<Mapping> {
    world.session(node)?.behavior?.mapping
}

#[test]
fn peer_confirms_or_corrects_the_assumption() {
    for kind in [HOME, PER_ADDRESS] {
        let mut world = world();
        let [node, open, home] = [kind, OPEN, HOME].map(|kind| add(&mut world, kind));
        assert_eq!(mapping(&world, node), None);

        assert!(connects_directly(&mut world, node, open));
        assert_eq!(mapping(&world, node), Some(kind.mapping));
        assert!(connects_directly(&mut world, node, home));
    }
}

#[test]
fn seed_or_other_server_corrects_the_assumption() {
    for state in [Some(RelayState::default()), None] {
        let mut world = World::with_relay(1, ServerLocation::Internet, CONDITIONS);
        world.add_seed(&[40, 40], state);
        let [node, home] = [PER_ADDRESS, HOME].map(|kind| add(&mut world, kind));

        assert!(connects_directly(&mut world, node, home), "{state:?}");
        assert_eq!(mapping(&world, node), Some(Mapping::AddressDependent));
    }
}

#[test]
fn wrong_assumption_only_costs_ordinary_checks() {
    let mut world = World::with_relay(1, ServerLocation::Internet, CONDITIONS);
    let [node, home] = [PER_ADDRESS, HOME].map(|kind| add(&mut world, kind));

    dial(&mut world, node, home);
    let end = world.now() + Duration::from_millis(250);
    assert!(world.run_until(end, |world| path(world, node, home) == Some(PathKind::Relayed)));

    run(&mut world, 600);
    assert_eq!(path(&world, node, home), Some(PathKind::Relayed));
    assert!(world.nodes.iter().all(|node| node.agent.counters().guesses_sent == 0));
}

#[test]
fn restarted_router_is_not_mistaken_for_a_symmetric_nat() {
    let mut world = world();
    let [node, open] = [HOME, OPEN].map(|kind| add(&mut world, kind));

    world.rebind_middlebox(node);
    dial(&mut world, node, open);

    let end = world.now() + Duration::from_secs(60);
    world.run_until(end, |world| mapping(world, node).is_some());
    assert_eq!(mapping(&world, node), Some(Mapping::EndpointIndependent));
}

/// The jitter exceeds the distance between the nodes, so the peer's first check often comes early.
#[test]
fn node_that_dials_before_it_knows_its_nat_recovers_from_early_packets() {
    let conditions =
        Conditions { one_way: [Duration::ZERO; 2], jitter: Duration::from_millis(10), ..CONDITIONS };
    let mut recoveries = 0;

    for seed in 0..60 {
        let mut world = World::new(seed, ServerLocation::Internet, conditions);
        let home = match seed % 3 {
            0 => add(&mut world, HOME),
            1 => add(&mut world, Nat::EarlyInbound.kind()),
            _ => start(&mut world, Nat::EarlyInbound.kind(), None),
        };
        let node = start(&mut world, Nat::EarlyInbound.kind(), None);

        assert!(connects_directly(&mut world, node, home), "seed {seed}");
        recoveries += usize::from(world.nodes[home].agent.counters().guesses_sent > 0);
    }

    assert!((1..60).contains(&recoveries), "{recoveries}");
}

#[test]
fn concurrent_attempts_take_turns_to_guess_ports() {
    let phone = Nat::Random.kind();
    for (hub_kind, peer_kind, count) in [(HOME, phone, 20), (HOME, phone, 30), (phone, HOME, 6)] {
        let mut world = world();
        let hub = add(&mut world, hub_kind);
        let peers: Vec<usize> = (0..count).map(|_| add(&mut world, peer_kind)).collect();

        for &peer in &peers {
            dial(&mut world, peer, hub);
        }
        run(&mut world, 60);

        for peer in peers {
            assert_eq!(path(&world, peer, hub), Some(PathKind::Direct), "peer {peer} of {hub_kind:?}");
        }
    }
}

#[test]
fn declared_node_is_open_only_after_an_unsolicited_connection() {
    for (kind, class) in [(OPEN, NetworkClass::PublicOpen), (FIREWALL, NetworkClass::PublicReachable)] {
        let mut world = world();
        let declared = start(&mut world, kind, Some(NetworkType::Public));
        let [called, caller] = [HOME; 2].map(|kind| add(&mut world, kind));

        assert!(connects_directly(&mut world, declared, called));
        assert_eq!(world.nodes[declared].class, Some((NetworkClass::PublicReachable, Evidence::Declared)));

        assert!(connects_directly(&mut world, caller, declared));
        assert_eq!(world.nodes[declared].class, Some((class, Evidence::Declared)));
    }
}

#[test]
fn public_cluster_keeps_nodes_until_a_witness_can_test_them() {
    let mut world = public_cluster();
    let [open, firewalled] = [OPEN, FIREWALL].map(|kind| add(&mut world, kind));

    run(&mut world, 300);
    for node in &world.nodes {
        assert!(node.over.is_none());
        assert_eq!(node.class, Some((NetworkClass::PublicUndefined, Evidence::Observed)));
    }

    start(&mut world, OPEN, Some(NetworkType::Public));
    run(&mut world, 70);
    assert_eq!(world.nodes[open].class, Some((NetworkClass::PublicReachable, Evidence::Proven)));
    assert_eq!(world.nodes[firewalled].reported.refusal, Some(meetpoint_proto::Code::Unreachable));
}

#[test]
fn public_cluster_keeps_a_node_that_talks_to_its_only_witness() {
    let mut world = public_cluster();
    let witness = start(&mut world, OPEN, Some(NetworkType::Public));
    let node = add(&mut world, OPEN);
    assert!(connects_directly(&mut world, node, witness));

    world.restart_server();
    run(&mut world, 300);

    assert!(world.nodes[node].over.is_none());
    assert_eq!(world.nodes[node].class, Some((NetworkClass::PublicUndefined, Evidence::Observed)));
}

#[test]
fn witness_that_cannot_send_does_not_evict_an_open_node() {
    let mut world = public_cluster();
    let earlier = add(&mut world, OPEN);
    let witness = start(&mut world, OPEN, Some(NetworkType::Public));
    world.block_udp(witness, true);
    let later = add(&mut world, OPEN);

    run(&mut world, 300);

    assert!([earlier, later].iter().all(|node| world.nodes[*node].over.is_none()));
}

#[test]
fn unreachable_peer_does_not_keep_others_from_guessing() {
    let mut world = world();
    let [phone, blocked, home] = [Nat::Random.kind(), HOME, HOME].map(|kind| add(&mut world, kind));
    world.block_udp(blocked, true);

    dial(&mut world, phone, blocked);

    assert!(connects_directly(&mut world, phone, home));
}

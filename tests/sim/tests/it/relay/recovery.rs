//! Data flows again within five seconds after UDP or a relay has failed.

use meetpoint_agent::Counters;
use meetpoint_lab::rng::SeededRng;
use meetpoint_proto::wire::RelayState;
use meetpoint_sim::seeds::Fault;

use super::*;

/// How often the SDK reads its packet counters.
const TICK: Duration = Duration::from_millis(500);
const RECOVERY_LIMIT: Duration = Duration::from_secs(5);
/// Leaves time for QUIC's retransmissions, which the simulator does not model.
const PAUSE_RECOVERY_LIMIT: Duration = Duration::from_secs(2);
const NATS: [Nat; 3] = [Nat::PortRestricted, Nat::Random, Nat::UdpBlocked];
/// No direct path exists between any two of these.
const RELAYED_NATS: [Nat; 2] = [Nat::Random, Nat::UdpBlocked];

/// The changes at both nodes, which explain a late recovery.
#[derive(Default)]
struct Timeline {
    states: [String; 2],
    lines: Vec<String>,
}

impl Timeline {
    fn note(&mut self, world: &World) {
        for (index, node) in world.nodes.iter().enumerate() {
            let Counters { tickets, allocations, checks_sent, checks_answered, checks_paced, .. } =
                node.agent.counters();
            let pair = node.paths.values().next().map(|path| path.pair);
            let [streams, _] = world.stream_count();
            let state = format!("{pair:?}, {tickets} tickets, {allocations} allocations, {streams} streams");

            if state != self.states[index] {
                let checks = format!("{checks_sent} sent, {checks_answered} answered, {checks_paced} paced");
                self.lines.push(format!("{:.3?} node {index}: {state}; checks: {checks}", world.now()));
                self.states[index] = state;
            }
        }
    }
}

fn time_to_echo(world: &mut World, limit: Duration) -> Option<Duration> {
    watch_echo(world, limit, |_| {})
}

/// Node 0 sends for up to `limit`, and node 1 responds to what it receives. Both report activity as
/// the SDK does. Returns the time until the first response.
fn watch_echo(world: &mut World, limit: Duration, mut watch: impl FnMut(&World)) -> Option<Duration> {
    let start = world.now();
    let ids = [0, 1].map(|node| world.nodes[node].id);
    let mut arrives = |world: &mut World, node: usize, end| {
        world.nodes[node].has_data = false;
        world.send_data(1 - node);
        world.input(1 - node, Input::Busy { peer: ids[node] });
        world.run_until(end, |world| {
            watch(world);
            world.nodes[node].has_data
        })
    };

    for tick in 1_u32.. {
        for node in 0..2 {
            let is_stranded = world.nodes[node].paths.is_empty();
            world.input(node, Input::Stranded { peer: ids[1 - node], is_stranded });
        }

        let end = start + TICK * tick;
        if arrives(world, 1, end) && arrives(world, 0, end) {
            return Some(world.now() - start);
        }

        if TICK * tick >= limit {
            break;
        }
        if tick.is_multiple_of(2) {
            world.input(0, Input::Unheard { peer: ids[1] });
        }
    }
    None
}

fn pause(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Duration::from_secs(seconds), |_| false);
}

fn keep_talking(world: &mut World, seconds: u64, case: &str) {
    for _ in 0..seconds {
        assert!(time_to_echo(world, TICK * 2).is_some(), "{case}: interrupted at {:?}", world.now());
        pause(world, 1);
    }
}

/// A connection that is old enough to have dropped its spare pairs and allocations.
fn settled(mut world: World, is_busy: bool) -> World {
    pause(&mut world, 15);
    connect(&mut world);
    pause(&mut world, 3);

    if is_busy {
        keep_talking(&mut world, 130, "before the failure");
    } else {
        pause(&mut world, 130);
    }
    world
}

fn with_seeds(pair: [Nat; 2], count: usize) -> World {
    let mut world = equal_world(pair);
    world.relay_by_seeds_only();
    for _ in 0..count {
        world.add_seed(&[20, 20], Some(RelayState::Open));
    }
    world
}

/// Runs `case` for all pairs of NATs, on a busy and on an idle connection. `case` returns when a
/// usable path exists again.
fn recovers(nats: &[Nat], world: impl Fn([Nat; 2]) -> World, case: impl Fn(&mut World)) {
    let mut late = Vec::new();
    for pair in nats.iter().flat_map(|own| nats.iter().map(move |other| [*own, *other])) {
        for is_busy in [true, false] {
            let name = format!("{pair:?}, busy: {is_busy}");
            let mut world = settled(world(pair), is_busy);
            case(&mut world);

            let mut timeline = Timeline::default();
            match watch_echo(&mut world, Duration::from_secs(60), |world| timeline.note(world)) {
                Some(elapsed) if elapsed <= RECOVERY_LIMIT => keep_talking(&mut world, 30, &name),
                elapsed => late.push(format!("{name}: {elapsed:?}\n{}", timeline.lines.join("\n"))),
            }
            finish(&world);
        }
    }
    assert!(late.is_empty(), "{}", late.join("\n\n"));
}

#[test]
fn the_sender_loses_udp() {
    recovers(&NATS, equal_world, |world| world.block_udp(0, true));
}

#[test]
fn the_receiver_loses_udp() {
    recovers(&NATS, equal_world, |world| world.block_udp(1, true));
}

#[test]
fn streams_die_without_being_closed() {
    recovers(&NATS, equal_world, World::forget_streams);
}

#[test]
fn the_relay_in_use_loses_power() {
    recovers(
        &RELAYED_NATS,
        |pair| with_seeds(pair, 2),
        |world| {
            let seed = world.seed_between(0, 1).expect("a relayed path");
            world.seeds[seed].fault = Some(Fault::Silent);
        },
    );
}

fn the_only_relay_returns_after(outage: Duration) {
    recovers(
        &RELAYED_NATS,
        |pair| with_seeds(pair, 1),
        |world| {
            world.seeds[0].fault = Some(Fault::Silent);
            assert_eq!(time_to_echo(world, outage), None);

            world.forget_streams();
            world.restart_seed(0);
            world.seeds[0].fault = None;
        },
    );
}

#[test]
fn the_only_relay_restarts() {
    the_only_relay_returns_after(Duration::from_secs(2));
}

#[test]
fn the_only_relay_returns_after_the_path_is_lost() {
    the_only_relay_returns_after(Duration::from_secs(9));
}

#[test]
fn the_only_relay_returns_after_a_reboot() {
    the_only_relay_returns_after(Duration::from_secs(70));
}

#[test]
fn a_node_without_connections_does_not_hurry() {
    let mut world = with_seeds([Nat::UdpBlocked; 2], 1);
    world.seeds[0].fault = Some(Fault::Silent);
    pause(&mut world, 60);

    let [_, before] = world.stream_count();
    pause(&mut world, 600);
    let [_, after] = world.stream_count();

    // Each node tries two transports, and then waits for 15 s.
    assert!((1..=2 * 2 * 600 / 15).contains(&(after - before)), "{}", after - before);
}

#[test]
fn data_flows_again_soon_after_a_frozen_node_continues() {
    let mut late = Vec::new();

    for seed in 0..crate::seed_count(200) {
        let mut rng = SeededRng::new(seed);
        let nats = [rng.pick(&NATS), rng.pick(&NATS)];
        let frozen = rng.pick(&[0, 1]);
        let length = Duration::from_millis(1_000 + rng.below(38_000));
        let case = format!("seed {seed}: {nats:?}, node {frozen} is frozen for {length:?}");

        let mut world = nearly_equal_world(seed, Duration::from_millis(2), nats);
        pause(&mut world, 5);
        connect(&mut world);
        keep_talking(&mut world, 1 + rng.below(15), &case);

        freeze_while_busy(&mut world, frozen, length);
        world.thaw(frozen, rng.pick(&[false, true]));

        let mut timeline = Timeline::default();
        let silence = watch_echo(&mut world, RECOVERY_LIMIT * 4, |world| timeline.note(world));
        if silence.is_none_or(|silence| silence > PAUSE_RECOVERY_LIMIT) {
            late.push(format!("{case}: {silence:?}\n{}", timeline.lines.join("\n")));
        }
        finish(&world);
    }

    assert!(late.is_empty(), "{} are late:\n{}", late.len(), late.join("\n"));
}

#[test]
fn a_direct_path_recovers_from_an_interruption_while_the_server_is_down() {
    let mut late = Vec::new();
    let mut direct_cases = 0;

    for seed in 0..crate::seed_count(400) {
        let mut rng = SeededRng::new(seed);
        let nats = [rng.pick(&Nat::ALL), rng.pick(&Nat::ALL)];
        let node = rng.pick(&[0, 1]);
        let is_frozen = rng.pick(&[false, true]);
        // The NATs keep their mappings for this long.
        let length = Duration::from_millis(1_000 + rng.below(24_000));
        let event = if is_frozen { "frozen" } else { "unplugged" };
        let case = format!("seed {seed}: {nats:?}, node {node} is {event} for {length:?}");

        let mut world = nearly_equal_world(seed, Duration::from_millis(2), nats);
        pause(&mut world, 5);
        connect(&mut world);
        keep_talking(&mut world, 20, &case);
        if kinds(&world) != [Some(PathKind::Direct); 2] {
            continue;
        }
        direct_cases += 1;

        world.kill_server();
        keep_talking(&mut world, rng.below(5), &case);
        if is_frozen {
            freeze_while_busy(&mut world, node, length);
            world.thaw(node, rng.pick(&[false, true]));
        } else {
            world.unplug(node, true);
            assert_eq!(time_to_echo(&mut world, length), None, "{case}");
            world.unplug(node, false);
        }

        let mut timeline = Timeline::default();
        if watch_echo(&mut world, RECOVERY_LIMIT, |world| timeline.note(world)).is_none() {
            late.push(format!("{case}\n{}", timeline.lines.join("\n")));
        }
        finish(&world);
    }

    assert!(direct_cases > 0);
    assert!(late.is_empty(), "{} are late:\n{}", late.len(), late.join("\n"));
}

#[test]
fn a_lost_path_is_only_checked_while_a_connection_waits() {
    let mut world = equal_world([Nat::PortRestricted; 2]);
    pause(&mut world, 5);
    connect(&mut world);
    keep_talking(&mut world, 5, "before the outage");

    world.kill_server();
    world.unplug(0, true);
    assert_eq!(time_to_echo(&mut world, Duration::from_secs(15)), None);

    let checks_in_30_s = |world: &mut World| {
        let before = world.nodes[1].agent.counters().checks_sent;
        pause(world, 30);
        world.nodes[1].agent.counters().checks_sent - before
    };
    assert_eq!(checks_in_30_s(&mut world), 2 * 10, "the last direct and the last relayed pair");

    let peer = world.nodes[0].id;
    world.input(1, Input::Stranded { peer, is_stranded: false });
    assert_eq!(checks_in_30_s(&mut world), 0);
    assert_eq!(world.nodes[1].agent.peer_name(&peer), None);
}

/// Freezes a node, while its peer keeps sending and reports the silence as the SDK does.
fn freeze_while_busy(world: &mut World, frozen: usize, length: Duration) {
    let end = world.now() + length;
    let running = 1 - frozen;
    let peer = world.nodes[frozen].id;
    world.freeze(frozen);

    while world.now() < end {
        world.send_data(running);
        world.input(running, Input::Busy { peer });
        world.run_until(end.min(world.now() + TICK * 2), |_| false);

        let is_stranded = world.nodes[running].paths.is_empty();
        world.input(running, Input::Stranded { peer, is_stranded });
        world.input(running, Input::Unheard { peer });
    }
}

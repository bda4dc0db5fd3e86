//! Plays the events of a case, and calls the checks of the guarantees at the right times.

use std::thread;
use std::time::{Duration, Instant};

use super::case::Case;
use super::connection::Traffic;
use super::events::{Action, Event, Fault, Remains};
use super::guarantees::{g1, g2, g3, g4, g5, g6};
use super::networks::NETWORKS;
use super::program::sleep_until;
use super::record::Record;
use super::world::{Route, World};

/// The quiet time before each event, in which idle nodes and connections become idle.
const SETTLE_TIME: Duration = Duration::from_secs(8);

pub(crate) fn play(case: &Case, record: &Record, allowance: Duration) {
    let world = World::start(case, record, allowance);
    if !g1::connections_open(&world) {
        return;
    }

    // After a pause, a lost packet only stalls a connection that has nothing else to send.
    world.busy.keep_busy(if case.has(Action::Freeze) { Traffic::Requests } else { Traffic::Stream });

    let mut quiet_since = Instant::now();
    // The node network does not matter for this check, so one of them is enough.
    if case.network.name == NETWORKS[0].name {
        g1::node_on_the_servers_machine_connects(&world);
    }
    let mut is_direct = g4::takes_best_route(&world, quiet_since);

    for (index, event) in case.events.iter().enumerate() {
        sleep_until(quiet_since + SETTLE_TIME);
        let turn = case.events[..index].iter().filter(|earlier| earlier.target == event.target).count();
        is_direct = play_event(&world, *event, turn, is_direct);
        quiet_since = Instant::now();

        let is_intact = g2::connections_are_open(&world) & g6::nothing_has_exited(&world);
        if !is_intact {
            return;
        }
    }
}

/// Returns whether the busy connection is direct afterwards.
fn play_event(world: &World, event: Event, turn: usize, is_direct: bool) -> bool {
    let fault = Fault::begin(world, event, turn);
    let remains = fault.remains(is_direct);

    let recovered = thread::scope(|scope| {
        if remains >= Remains::Path {
            scope.spawn(|| g3::idle_connection_responds(world, fault.began));
        }
        if remains == Remains::Everything {
            scope.spawn(|| g3::caller_waits_for_idle_node(world, &fault));
        }

        g6::component_obeys(world, &fault);
        let until = Instant::now() + Duration::from_secs(event.seconds);
        if event.action == Action::Cable {
            g4::moves_to(world, Route::Cable, fault.began);
        }
        g5::failure_is_named(world, &fault, remains);
        g5::rejected_node_reports_why(world, &fault);
        sleep_until(until);

        fault.end();
        g6::component_returns(world, &fault, remains)
    });

    thread::scope(|scope| {
        let usable_since = if remains >= Remains::Path { fault.began } else { recovered };
        scope.spawn(move || g3::busy_connection_flows(world, usable_since, recovered));
        scope.spawn(|| g3::idle_connection_responds(world, Instant::now()));
        let is_direct = scope.spawn(|| g4::takes_best_route(world, recovered));

        if remains < Remains::Everything {
            g3::idle_node_is_reachable_again(world, &fault, recovered);
        }
        g1::newcomer_connects(world, recovered);
        g6::deployment_is_complete(world);
        is_direct.join().expect("the check of G4")
    })
}

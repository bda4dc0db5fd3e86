//! Tests of when a path requests another introduction.

use meetpoint_proto::Allocator;
use meetpoint_proto::wire::PortWindow;

use super::*;
use crate::path::guess_pace::Job;

#[test]
fn earlier_doubts_do_not_delay_a_new_connection() {
    let mut world = World::new([Nat::PortRestricted; 2], false);
    world.introduce();
    world.run_for(Duration::from_secs(12));

    // Congestion has used up the requests that are never suppressed.
    for _ in 0..3 {
        world.nodes[0].path.doubt(world.now);
    }
    world.carry_out(0);
    assert_eq!(world.nodes[0].introductions, 2);

    world.is_cut = true;
    world.tell(0, Input::Reused);
    world.run_for(Duration::from_millis(500));
    assert_eq!(world.nodes[0].introductions, 3);
}

#[test]
fn a_busy_path_to_a_node_without_udp_is_not_upgraded_in_vain() {
    let no_udp = NatBehavior { udp_blocked: true, ..NatBehavior::default() };
    let mut world = World::new([Nat::Symmetric; 2], true);
    world.tell(0, Input::Hold);
    world.introduce_with(|at, introduced| {
        if at == 0 {
            introduced.peer = Some(no_udp);
        } else {
            introduced.own = Some(no_udp);
        }
    });

    world.run_for(Duration::from_secs(3));
    assert_eq!(world.kinds(), [Some(PathKind::Relayed); 2]);
    assert!(world.nodes.iter().all(|node| node.path.tickets.is_empty()), "the attempt is still running");

    let path = &mut world.nodes[0].path;
    let later = world.now + 10 * BUSY_UPGRADE_INTERVAL;
    path.timers.set(Timer::Upgrade, Some(later));
    path.on_busy(world.now);
    assert_eq!(path.timers.get(&Timer::Upgrade), Some(later));
}

#[test]
fn an_upgrade_resumes_when_the_router_has_room_for_its_guesses() {
    let mut world = World::new([Nat::PortRestricted, Nat::Symmetric], true);
    let start = world.now;
    let other_peers = Job { first: CandidatePair::main(([20, 0, 0, 9], 5_000).into()), flows: 3_500 };
    for _ in 0..other_peers.flows {
        world.nodes[0].budget.guesses.add_flow(start, other_peers).unwrap();
    }

    let home = NatBehavior { mapping: Some(Mapping::EndpointIndependent), ..NatBehavior::default() };
    let phone = NatBehavior {
        mapping: Some(Mapping::AddressAndPortDependent),
        allocator: Some(Allocator::Random),
        ..NatBehavior::default()
    };
    let window = PortWindow { ip: world.nodes[1].observed().ip(), first: 1_024, last: u16::MAX };
    world.introduce_with(|at, introduced| {
        if at == 0 {
            introduced.own = Some(home);
            introduced.peer = Some(phone);
            introduced.window = Some(window);
        }
    });

    world.run_for(Duration::from_secs(12));
    assert_eq!(world.kinds(), [Some(PathKind::Relayed); 2]);
    assert_eq!(world.nodes[0].path.timers.get(&Timer::Upgrade), Some(start + Duration::from_secs(30)));
}

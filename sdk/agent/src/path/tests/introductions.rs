//! Tests of when a path requests another introduction.

use super::*;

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

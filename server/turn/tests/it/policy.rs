//! Policy changes while clients are served: quotas, rates, allowed peers, and draining.

use std::net::SocketAddr;

use meetpoint_turn::message::ALLOCATE;
use meetpoint_turn::{Addresses, ByteRate, Input, RelayIp, RelayLimits, RelayPolicy};

use crate::turn::{PEER, Relayed, TRANSPORT, TurnRig, turn};

const OTHER: &str = "30.0.0.2:7000";

fn tell(turn: &mut TurnRig, change: impl FnOnce(&mut RelayPolicy)) {
    let limits = RelayLimits::default();
    let mut policy = RelayPolicy { limits, allow: Vec::new(), deny: Vec::new(), draining: None };
    change(&mut policy);
    turn.rig.server.handle(turn.rig.now, Input::Policy(Box::new(policy)));
}

fn allocates(turn: &mut TurnRig, user: &str, source: &str) -> Option<u16> {
    let client = turn.client(user, source);
    turn.code(&client, ALLOCATE, &[TRANSPORT])
}

#[test]
fn new_policy_keeps_existing_grants() {
    let mut turn = turn();
    let alice = turn.client("alice", "20.0.0.1:40000");
    turn.allocate(&alice);
    assert_eq!(turn.permit(&alice, PEER), None);
    tell(&mut turn, |policy| {
        policy.limits.allocations_per_user = 1;
        policy.limits.permissions = 1;
        policy.deny = vec!["30.0.0.1/32".parse().expect("a block")];
    });
    assert!(turn.send(&alice, PEER, b"still").is_some(), "while the permission lasts");
    assert_eq!(turn.permit(&alice, PEER), Some(403), "it is not renewed");
    assert_eq!(turn.permit(&alice, OTHER), Some(508), "one is enough now");
    assert_eq!(turn.refresh(&alice, 600), None);
    assert_eq!(allocates(&mut turn, "alice", "20.0.0.1:40001"), Some(486));
    assert_eq!(allocates(&mut turn, "bob", "20.0.0.2:40000"), None);
    tell(&mut turn, |_| {});
    assert_eq!(turn.permit(&alice, OTHER), None);
    assert_eq!(allocates(&mut turn, "alice", "20.0.0.1:40001"), None);
    // A rate of a few bytes: the next packets find it spent.
    tell(&mut turn, |policy| policy.limits.rate = ByteRate::new(10, 10));
    let sent = (0..100).filter(|_| turn.send(&alice, OTHER, &[7; 100]).is_some()).count();
    assert!(sent < 100, "{sent}");
}

#[test]
fn draining_relay_refreshes_but_grants_no_allocation() {
    let mut turn = turn();
    let alice = turn.client("alice", "20.0.0.1:40000");
    turn.allocate(&alice);
    tell(&mut turn, |policy| policy.draining = Some(meetpoint_turn::Draining::All));
    assert_eq!(allocates(&mut turn, "bob", "20.0.0.2:40000"), Some(508));
    assert_eq!(turn.refresh(&alice, 600), None);
    assert_eq!(turn.permit(&alice, PEER), None);
    assert!(turn.send(&alice, PEER, b"on").is_some());

    let node = meetpoint_turn::node_user(&meetpoint_proto::PresenceId::from_bytes([7; 16]));
    assert_eq!(allocates(&mut turn, &node, "20.0.0.3:40000"), Some(508));
    tell(&mut turn, |policy| policy.draining = Some(meetpoint_turn::Draining::ExceptNodes));
    assert_eq!(allocates(&mut turn, &node, "20.0.0.3:40001"), None);
    assert_eq!(allocates(&mut turn, "bob", "20.0.0.2:40001"), Some(508));
}

/// New clients are relayed at the new address. Existing clients still reach each other at the old one.
#[test]
fn the_relay_moves_to_another_address() {
    let mut turn = turn();
    let (alice, bob) = (turn.client("alice", "20.0.0.1:40000"), turn.client("bob", "20.0.0.2:40000"));
    let (of_alice, of_bob) = (turn.allocate(&alice), turn.allocate(&bob));
    let moved = "20.0.0.99".parse().expect("an address");
    let addresses = Addresses {
        listeners: vec![SocketAddr::new(moved, 3478)],
        relays: [Some(RelayIp { bind: moved, seen: moved }), None],
        own_ips: Vec::new(),
    };
    turn.rig.server.handle(turn.rig.now, Input::Addresses(Box::new(addresses)));
    let carol = turn.client("carol", "20.0.0.3:40000");
    let of_carol = turn.allocate(&carol);
    assert_eq!(of_carol.ip(), moved);
    assert_eq!(turn.permit(&carol, "20.0.0.99:3478"), Some(403), "the server's own listener");
    for (from, to) in [(&alice, of_bob), (&alice, of_carol), (&carol, of_alice)] {
        assert_eq!(turn.permit(from, &to.to_string()), None, "{to}");
    }
    for (to, from) in [(&bob, of_alice), (&carol, of_alice), (&alice, of_carol)] {
        assert_eq!(turn.permit(to, &from.to_string()), None, "{from}");
    }
    for (from, to) in [(&alice, of_bob), (&alice, of_carol), (&carol, of_alice)] {
        let relayed = turn.send(from, &to.to_string(), b"inside");
        assert!(matches!(relayed, Some(Relayed::ToClient { .. })), "{to}: {relayed:?}");
    }
}

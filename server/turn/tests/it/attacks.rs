//! Attacks on the relay, each of which has to fail. Each test also shows that the same action succeeds where it is allowed.
//!
//! Those over UDP run twice: with a shell that relays every packet by the machine, and with one that offloads busy channels to the kernel.

use std::time::Duration;

use meetpoint_turn::message::{ALLOCATE, REFRESH};
use meetpoint_turn::{Config, Offload, Output, Rate, attr};

use crate::common::{CLIENT, NOW_UNIX_S, addr, error, plain, raw};
use crate::offload::BURST;
use crate::streams::{TCP_AT, turn_over};
use crate::turn::{Attr, BOTH, CHANNEL, PEER, TRANSPORT, TurnRig, channel_data, with};

/// A relay that offloads nothing, and one that offloads busy channels.
fn both_paths(change: impl Fn(&mut Config)) -> [TurnRig; 2] {
    [0, 4].map(|max_offloads| {
        with(|config| {
            config.relay.as_mut().expect("a relay").max_offloads = max_offloads;
            change(config);
        })
    })
}

/// Sends enough on the client's channel to make it busy. Returns whether the machine has relayed anything, and the offload that it has
/// ordered.
fn flood_channel(turn: &mut TurnRig) -> (bool, Option<Offload>) {
    let (rig, datagram) = (&mut turn.rig, channel_data(CHANNEL, b"x"));
    let relayed =
        (0..BURST).filter(|_| rig.server.datagram(rig.now, rig.at, None, addr(CLIENT), &datagram).is_some());
    let is_relayed = relayed.count() > 0;
    let offload = turn.run().into_iter().find_map(|output| match output {
        Output::StartOffload { offload, .. } => Some(*offload),
        _ => None,
    });
    (is_relayed, offload)
}

/// True if a peer can be sent to, by any of the ways there are.
fn reaches(turn: &mut TurnRig, peer: &str) -> bool {
    let client = turn.client("mallory", CLIENT);
    assert_eq!(turn.code(&client, ALLOCATE, &[TRANSPORT, BOTH]), None);
    let permitted = turn.permit(&client, peer);
    let bound = turn.bind(&client, CHANNEL, peer);
    for code in [permitted, bound] {
        assert!(matches!(code, None | Some(403)), "{code:?}");
    }
    let sent = turn.send(&client, peer, b"x").is_some();
    let (is_channelled, offload) = flood_channel(turn);
    sent || is_channelled || offload.is_some()
}

#[test]
fn a_public_address_is_reached_on_either_path() {
    for (mut turn, is_offloaded) in both_paths(|_| {}).into_iter().zip([false, true]) {
        let client = turn.client("alice", CLIENT);
        turn.allocate(&client);
        assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
        let (is_relayed, offload) = flood_channel(&mut turn);
        assert_eq!(
            (is_relayed, offload.map(|offload| offload.peer)),
            (true, is_offloaded.then(|| addr(PEER)))
        );
    }
}

/// Addresses that are not public, and IPv4 ones in the forms that IPv6 has for them.
#[test]
fn private_networks_are_not_relayed_into() {
    assert!(both_paths(|_| {}).iter_mut().all(|turn| reaches(turn, PEER)));
    for peer in [
        "10.0.0.1:80",
        "172.16.0.1:80",
        "192.168.1.1:80",
        "100.64.0.1:80",
        "169.254.169.254:80",
        "127.0.0.1:80",
        "127.9.9.9:80",
        "0.0.0.0:80",
        "0.1.2.3:80",
        "192.0.2.1:80",
        "198.18.0.1:80",
        "224.0.0.1:80",
        "240.0.0.1:80",
        "255.255.255.255:80",
        "[::1]:80",
        "[::]:80",
        "[fe80::1]:80",
        "[fd00::1]:80",
        "[ff02::1]:80",
        "[2001:db8::1]:80",
        "[::ffff:127.0.0.1]:80",
        "[::ffff:10.0.0.1]:80",
        "[::ffff:169.254.169.254]:80",
        "[::10.0.0.1]:80",
        "[::127.0.0.1]:80",
        "[64:ff9b::10.0.0.1]:80",
        "[64:ff9b:1::192.168.0.1]:80",
        "[2002:a00:1::1]:80",
        "[2002:7f00:1::]:80",
        "[::ffff:0.0.0.0]:80",
    ] {
        assert!(both_paths(|_| {}).iter_mut().all(|turn| !reaches(turn, peer)), "{peer}");
    }
}

/// This machine's listening ports and addresses, in any notation.
#[test]
fn this_machine_is_not_relayed_to() {
    for peer in [
        "20.0.0.1:3478",
        "20.0.0.1:22",
        "20.0.0.9:3478",
        "20.0.0.9:22",
        "20.0.0.7:22",
        "20.0.0.7:8080",
        "[64:ff9b::20.0.0.1]:3478",
        "[2002:1400:9::]:50000",
        "[::ffff:20.0.0.9]:50000",
    ] {
        let mut paths = both_paths(|config| {
            let relay = config.relay.as_mut().expect("a relay");
            relay.own_ips = vec![addr("20.0.0.7:1").ip()];
            relay.own_listeners = vec![addr("0.0.0.0:8080")];
        });
        assert!(paths.iter_mut().all(|turn| !reaches(turn, peer)), "{peer}");
    }
}

/// A port that the server listens on is never a relayed address, even if it is in the relay's range.
#[test]
fn listening_ports_are_not_given_away() {
    let paths = both_paths(|config| {
        let relay = config.relay.as_mut().expect("a relay");
        relay.ports = Some(50_000..=50_001);
        relay.own_listeners = vec![addr("0.0.0.0:50000")];
    });
    for mut turn in paths {
        assert!(!reaches(&mut turn, "20.0.0.9:50000"));
        assert!(turn.sockets.values().all(|open| open.port() == 50_001));
        let other = turn.client("other", "20.0.1.2:9");
        assert_eq!(turn.code(&other, ALLOCATE, &[TRANSPORT]), Some(508));
    }
}

/// The allow list permits everything on it except this server's ports; the deny list always wins.
#[test]
fn allow_and_deny_lists_override_the_default_rules() {
    let check = |peer: &str, is_reached: bool| {
        let mut paths = both_paths(|config| {
            let relay = config.relay.as_mut().expect("a relay");
            relay.allow =
                ["10.1.0.0/16", "127.0.0.0/8", "20.0.0.1"].map(|t| t.parse().expect("a block")).into();
            relay.deny = ["30.9.0.0/16", "10.1.2.0/24"].map(|text| text.parse().expect("a block")).into();
            relay.own_listeners = vec![addr("0.0.0.0:8080")];
        });
        assert!(paths.iter_mut().all(|turn| reaches(turn, peer) == is_reached), "{peer}");
    };
    check("10.1.0.1:80", true);
    check("10.2.0.1:80", false);
    check("10.1.2.1:80", false);
    check("[64:ff9b::10.1.2.1]:80", false);
    check("30.9.0.1:80", false);
    check(PEER, true);
    check("127.0.0.1:80", true);
    check("127.0.0.1:8080", false);
    check("[::ffff:127.0.0.1]:8080", false);
    check("20.0.0.1:22", true);
    check("20.0.0.1:3478", false);
}

/// A permission is for a whole IP address, but does not bypass the rules for single ports.
#[test]
fn a_permission_does_not_open_this_servers_ports() {
    let paths = both_paths(|config| {
        let relay = config.relay.as_mut().expect("a relay");
        relay.allow = vec!["127.0.0.0/8".parse().expect("a block")];
        relay.own_listeners = vec![addr("127.0.0.1:8080")];
    });
    for mut turn in paths {
        let client = turn.client("mallory", CLIENT);
        turn.allocate(&client);
        assert_eq!(turn.permit(&client, "127.0.0.1:9"), None);
        assert!(turn.send(&client, "127.0.0.1:9", b"x").is_some());
        assert_eq!(turn.send(&client, "127.0.0.1:8080", b"GET /"), None);
    }
}

/// Spoofed packets cost the victim nothing: no client is penalised for an unproven source address.
#[test]
fn spoofed_requests_do_not_block_the_victim() {
    let paths = both_paths(|config| config.limits.source = Rate::new(10, 20));
    for mut turn in paths {
        let client = turn.client("alice", CLIENT);
        turn.allocate(&client);
        for _ in 0..10 {
            for _ in 0..100 {
                turn.give(CLIENT, &plain());
                turn.give(CLIENT, &[0xFF; 40]);
                turn.relay(CLIENT, &[0x40, 0, 0, 0]);
            }
            assert_eq!(turn.permit(&client, PEER), None);
            turn.rig.pass(Duration::from_millis(100));
        }
        assert!(turn.rig.counters().dropped.source_budget > 500, "the flood is beyond the budget");
    }
}

/// The nonce of a welcome is bound to no address. An attacker who replays a node's first request from another address is refused:
/// an allocation there would be taken for the node's.
#[test]
fn replayed_allocate_is_refused() {
    let mut turn = turn_over(TCP_AT);
    let node = turn.welcomed(1, CLIENT, NOW_UNIX_S);
    let request = turn.request(&node, ALLOCATE, &[TRANSPORT]);
    assert_eq!(error(&turn.give(CLIENT, &request).expect("an answer")), None);
    assert_eq!(error(&turn.give("20.0.6.6:6", &request).expect("an answer")), Some(438));
    assert_eq!(turn.granted.len(), 1);
}

/// The stream nonce is valid from any address, so a copy of the request could overtake it.
#[test]
fn an_allocation_does_not_move_with_the_stream_nonce() {
    let mut turn = turn_over(TCP_AT);
    let node = turn.welcomed(1, CLIENT, NOW_UNIX_S);
    let granted = turn.ask(&node, ALLOCATE, &[TRANSPORT, Attr::Raw(attr::MOBILITY_TICKET, &[])]);
    let ticket = raw(&granted, attr::MOBILITY_TICKET).expect("a ticket");

    let request = turn.request(&node, REFRESH, &[Attr::Raw(attr::MOBILITY_TICKET, &ticket)]);

    assert_eq!(error(&turn.give("20.0.6.6:6", &request).expect("a response")), Some(438));
}

//! A member's class follows its firewall and its UDP connectivity in both directions.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Input, RelayAccess, Seeds};
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, Filtering, Mapping, NatBehavior, NetworkClass, NodeId};

use crate::rig::{Rig, addr, config, connect, hello, key, token};

const SECOND: Duration = Duration::from_secs(1);
/// The interval of routine tests, and the time that one takes.
const ROUTINE: Duration = Duration::from_secs(125);

fn class(rig: &Rig, conn: ConnId) -> NetworkClass {
    rig.class(conn).unwrap().0
}

fn is_relayed(rig: &Rig, conn: ConnId) -> bool {
    let reports = rig.sent(conn).filter_map(|message| match message {
        ServerMessage::Classified { relayed, .. } => Some(*relayed),
        _ => None,
    });
    reports.last().unwrap()
}

/// Joins a node that has the public address 20.0.0.11, and waits for its first dial-back.
fn join_public_host(rig: &mut Rig) -> ConnId {
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    let host = vec![addr("20.0.0.11:7000")];
    rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    rig.observe(conn, "20.0.0.11:7000");
    conn
}

/// Lets time pass, and confirms each new dial-back as a node without a firewall does.
fn live_open(rig: &mut Rig, conn: ConnId, duration: Duration) {
    let mut seen = rig.dial_back();
    for _ in 0..duration.as_secs() {
        rig.live(SECOND);
        if rig.dial_back() != seen {
            seen = rig.dial_back();
            rig.say(conn, ClientMessage::DialBackSeen { nonce: seen.unwrap().1 });
        }
    }
}

#[test]
fn routine_tests_follow_a_firewall_and_only_report_changes() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = join_public_host(&mut rig);

    for _ in 0..2 {
        rig.live(ROUTINE * 3);
        assert_eq!(class(&rig, conn), NetworkClass::PublicUndefined);

        live_open(&mut rig, conn, ROUTINE * 3);
        assert_eq!(class(&rig, conn), NetworkClass::PublicReachable);
    }
    assert_eq!(rig.rows(NodeId::from(&key(1))).len(), 4);
}

#[test]
fn a_node_behind_a_filtering_nat_gets_no_routine_tests() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.observe(conn, "20.0.0.11:7000");

    let first = rig.dial_back();
    rig.live(ROUTINE * 3);
    assert_eq!(rig.dial_back(), first);
}

#[test]
fn a_member_is_unreachable_while_it_has_no_udp() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = join_public_host(&mut rig);
    rig.live(5 * SECOND);

    for (udp_blocked, expected) in [(true, NetworkClass::Unreachable), (false, NetworkClass::PublicUndefined)]
    {
        let behavior = NatBehavior { udp_blocked, ..NatBehavior::default() };
        rig.say(conn, ClientMessage::Behavior { behavior });
        assert_eq!(class(&rig, conn), expected);

        rig.live(ROUTINE * 2);
        assert_eq!((class(&rig, conn), rig.refusal(conn)), (expected, None));
    }
}

#[test]
fn a_member_without_udp_counts_as_relayed_while_the_cluster_has_a_relay() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    rig.feed(Input::Relay(RelayAccess::default()));
    let conn = join_public_host(&mut rig);
    rig.live(5 * SECOND);
    let behavior = NatBehavior { udp_blocked: true, ..NatBehavior::default() };
    rig.say(conn, ClientMessage::Behavior { behavior });

    for member_relay in [true, false] {
        let seeds = Box::new(Seeds { member_relay, ..Seeds::default() });
        rig.feed(Input::Seeds { cluster: "default".parse().unwrap(), seeds });
        assert_eq!(is_relayed(&rig, conn), member_relay);
    }
}

#[test]
fn a_member_that_never_had_udp_stops_counting_as_relayed_with_the_relay() {
    let set_relay = |rig: &mut Rig, is_enabled| {
        let seeds = Box::new(Seeds { member_relay: is_enabled, ..Seeds::default() });
        rig.feed(Input::Seeds { cluster: "default".parse().unwrap(), seeds });
        rig.feed(Input::Cluster(ClusterConfig {
            admit_relayed: is_enabled,
            ..config(EffectiveNetwork::Public)
        }));
    };
    let mut rig = Rig::new(EffectiveNetwork::Public);
    rig.feed(Input::Relay(RelayAccess::default()));
    set_relay(&mut rig, true);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.live(11 * SECOND);

    for is_enabled in [false, true, false] {
        set_relay(&mut rig, is_enabled);
        assert_eq!(is_relayed(&rig, conn), is_enabled);
        rig.live(20 * SECOND);
    }

    rig.live(41 * SECOND);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));
}

#[test]
fn an_attempt_that_a_new_firewall_stalls_is_repeated_from_both_sides() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let target = join_public_host(&mut rig);
    rig.say(target, ClientMessage::DialBackSeen { nonce: rig.dial_back().unwrap().1 });
    let open = Some(Filtering::EndpointIndependent);
    let behavior = NatBehavior { mapping: Some(Mapping::None), filtering: open, ..NatBehavior::default() };
    rig.say(target, ClientMessage::Behavior { behavior });

    let requester = rig.join(2, "20.0.0.12:5000", "10.0.1.2");
    rig.observe(requester, "20.0.0.12:7000");
    rig.live(15 * SECOND);
    rig.say(requester, connect("node-1", false));
    rig.live(5 * SECOND);

    let attempts: Vec<_> =
        rig.introductions(target).iter().map(|sent| (sent.active, sent.own.unwrap().filtering)).collect();
    assert_eq!(attempts, [(false, open), (true, Some(Filtering::AddressAndPortDependent))]);
    assert_eq!(class(&rig, target), NetworkClass::PublicUndefined);
}

#[test]
fn peers_only_learn_that_a_rejected_node_is_gone_if_it_cannot_retry() {
    for (revision, is_silent) in [(9, false), (10, true)] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let peer = rig.join(1, "10.0.0.2:5000", "10.0.0.2");
        rig.observe(peer, "10.0.0.2:7000");
        let hello = Hello { revision, ..hello(2, "10.0.1.2") };
        let outsider = rig.handshake("20.0.0.12:5000", &hello, &key(2), &token());
        rig.observe(outsider, "20.0.0.12:7000");

        rig.feed(Input::Cluster(config(EffectiveNetwork::Private)));
        rig.live(61 * SECOND);
        assert_eq!(rig.refusal(outsider), Some(Code::PublicNodeInPrivateCluster));

        let expected = ServerMessage::PeerLeft { id: NodeId::from(&key(2)), silent: is_silent };
        assert!(rig.sent(peer).any(|message| *message == expected), "{revision}");
    }
}

#[test]
fn the_directory_is_only_complete_once_earlier_members_have_had_time_to_return() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let end = ServerMessage::Peers { peers: Vec::new() };

    let early = rig.join(1, "10.0.0.2:5000", "10.0.0.2");
    rig.live(41 * SECOND);
    let late = rig.join(2, "10.0.0.3:5000", "10.0.0.3");

    assert_eq!([early, late].map(|conn| rig.sent(conn).any(|message| *message == end)), [false, true]);
}

#[test]
fn the_rejection_of_a_silent_node_names_the_port() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.live(11 * SECOND);

    let names_port = |message: &ServerMessage| matches!(message, ServerMessage::Rejected(refusal) if refusal.hint.contains("UDP port 3478 of the server"));
    assert!(rig.sent(conn).any(names_port));
}

#[test]
fn members_on_private_networks_share_their_addresses_whatever_their_uplinks() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let members = [(1, "10.0.0.2", "20.0.0.11:7000"), (2, "192.168.5.2", "20.0.0.12:7000")];
    let [target, requester] = members.map(|(n, ip, uplink)| {
        let conn = rig.join(n, &format!("{ip}:5000"), ip);
        let host = vec![addr(&format!("{ip}:7000"))];
        rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
        rig.observe(conn, uplink);
        conn
    });
    rig.live(15 * SECOND);

    rig.say(requester, connect("node-1", false));
    rig.live(SECOND);

    for (conn, expected) in [(requester, "10.0.0.2:7000"), (target, "192.168.5.2:7000")] {
        let candidates = &rig.introductions(conn)[0].candidates;
        assert!(candidates.iter().any(|candidate| candidate.addr == addr(expected)), "{candidates:?}");
    }
}

#[test]
fn a_dormant_member_that_sleeps_through_its_probation_is_not_rejected() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.join(1, "10.0.0.2:5000", "10.0.0.2");
    rig.say(conn, ClientMessage::Dormant { is_dormant: true });

    rig.feed(Input::Cluster(config(EffectiveNetwork::Public)));
    rig.pass(59 * SECOND);
    assert!(!rig.closed(conn));

    rig.pass(2 * SECOND);
    assert_eq!(rig.refusal(conn), Some(Code::TooSlow));
}

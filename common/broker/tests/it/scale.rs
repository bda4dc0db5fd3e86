//! The limit of nodes, and the work that must not grow with their number.

use std::time::Duration;

use meetpoint_broker::{ConnId, HolderOrder, HolderReport, Input, Limits, Output};
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage, encode};
use meetpoint_proto::{Code, EffectiveNetwork, NodeId};

use crate::resumption::{answer, record, resume};
use crate::rig::users::cluster;
use crate::rig::{Rig, config, connect, hello, key, token};

fn join(rig: &mut Rig, n: u8) -> ConnId {
    let conn = rig.join(n, &format!("20.0.1.{n}:5000"), "10.0.1.2");
    rig.observe(conn, &format!("20.0.1.{n}:7000"));
    conn
}

fn was_told(rig: &Rig, conn: ConnId, word: &str) -> bool {
    rig.sent(conn).any(|message| encode(message).contains(word))
}

fn take_orders(rig: &mut Rig) -> Vec<HolderOrder> {
    let order = |output| if let Output::Holder { order, .. } = output { Some(order) } else { None };
    rig.log.drain(..).filter_map(order).collect()
}

fn delegated() -> (Rig, ConnId) {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = join(&mut rig, 1);
    rig.feed(Input::Holder { conn, report: HolderReport::TakesOrders });
    rig.say(conn, ClientMessage::Pong { seq: 1 });
    assert!(matches!(take_orders(&mut rig)[..], [HolderOrder::KeepAlive { .. }]));
    (rig, conn)
}

#[test]
fn full_service_names_its_flag_and_lets_members_reconnect() {
    let mut rig = Rig::with(Limits::for_nodes(1), config(EffectiveNetwork::Public));
    join(&mut rig, 1);
    rig.pass(Duration::from_secs(5));
    let second = rig.handshake("20.0.1.2:5000", &hello(2, "10.0.1.2"), &key(2), &token());
    assert_eq!(rig.refusal(second), Some(Code::ServerFull));
    assert!(was_told(&rig, second, "--max-nodes"));
    join(&mut rig, 1);
    rig.pass(Duration::from_secs(5));
    assert!(matches!(rig.broker.classes().collect::<Vec<_>>()[..], [(Some(_), false)]));
}

#[test]
fn delegated_member_stays_until_its_holder_reports_silence() {
    let (mut rig, conn) = delegated();
    rig.pass(Duration::from_secs(600));
    assert!(
        !rig.closed(conn) && !rig.sent(conn).any(|message| matches!(message, ServerMessage::Ping { .. }))
    );
    rig.feed(Input::Holder { conn, report: HolderReport::Silent });
    assert_eq!(rig.refusal(conn), Some(Code::TooSlow));
}

#[test]
fn repeated_binding_is_muted_until_something_changes() {
    let changes: [fn(&mut Rig, ConnId); 2] = [
        |rig, conn| rig.observe(conn, "20.0.1.1:7001"),
        |rig, _| rig.feed(Input::Cluster(config(EffectiveNetwork::Private))),
    ];
    for change in changes {
        let (mut rig, conn) = delegated();
        rig.observe(conn, "20.0.1.1:7000");
        assert!(matches!(take_orders(&mut rig)[..], [HolderOrder::Mute { .. }]));
        change(&mut rig, conn);
        assert_eq!(take_orders(&mut rig), [HolderOrder::Unmute]);
    }
}

#[test]
fn removal_reaches_those_that_could_meet_the_node() {
    let mut rig = Rig::with(Limits { subscribers: 0, ..Limits::default() }, config(EffectiveNetwork::Public));
    let [_removed, peer, returned, idle] = [1, 2, 3, 4].map(|n| join(&mut rig, n));
    let earlier = Hello { revision: 4, ..hello(5, "10.0.1.2") };
    let earlier = rig.handshake("20.0.1.5:5000", &earlier, &key(5), &token());
    rig.say(peer, connect("node-1", false));
    rig.say(returned, ClientMessage::WatchPermits { peers: Vec::new() });
    rig.log.clear();
    rig.feed(Input::Revoke { cluster: cluster(), node: NodeId::from(&key(1)), until_unix_s: 1_900_000_000 });
    assert!(was_told(&rig, peer, "revoked"));
    rig.pass(Duration::from_millis(10));
    assert!(was_told(&rig, returned, "revoked") && was_told(&rig, earlier, "revoked"));
    assert_eq!(rig.sent(idle).count(), 0);
    rig.say(peer, connect("node-4", false));
    let first = rig
        .sent(idle)
        .find(|sent| matches!(sent, ServerMessage::Revoked(_) | ServerMessage::Introduction(_)));
    assert!(matches!(first, Some(ServerMessage::Revoked(_))), "it precedes the introduction");
}

#[test]
fn further_members_get_the_difference_with_a_keepalive() {
    let mut rig = Rig::with(Limits { subscribers: 0, ..Limits::default() }, config(EffectiveNetwork::Public));
    let [gone, own, held] = [1, 2, 3].map(|n| join(&mut rig, n));
    rig.feed(Input::Holder { conn: held, report: HolderReport::TakesOrders });
    rig.say(held, ClientMessage::Pong { seq: 1 });
    rig.log.clear();
    let [brief, _stays] = [4, 5].map(|n| join(&mut rig, n));
    rig.say(gone, ClientMessage::Leave);
    rig.say(brief, ClientMessage::Leave);
    rig.pass(Duration::from_secs(21));
    assert!(!was_told(&rig, held, "node-5"));
    rig.say(own, ClientMessage::Ping { seq: 1 });
    rig.feed(Input::Holder { conn: held, report: HolderReport::RoundTrip(Duration::ZERO) });
    for conn in [own, held] {
        assert!(was_told(&rig, conn, "node-5") && !was_told(&rig, conn, "node-4"));
        assert_eq!(
            rig.sent(conn).filter(|message| matches!(message, ServerMessage::PeerLeft { .. })).count(),
            1
        );
    }
    assert!(take_orders(&mut rig).contains(&HolderOrder::Report));
}

fn greet(rig: &mut Rig, hello: &Hello) -> ConnId {
    let conn = rig.open("10.0.0.1:5000");
    rig.say(conn, ClientMessage::Hello(Box::new(hello.clone())));
    conn
}

#[test]
fn crowd_waits_until_the_last_awaited_node_is_back() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    resume(&mut rig, record(1));
    // The first of them is back already.
    for n in 1..=6 {
        rig.broker.prefer_return(rig.now, hello(n, "10.0.0.1").node_id);
    }
    let idle = hello(9, "10.0.0.1");
    let crowd: Vec<_> = (0..260).map(|_| greet(&mut rig, &idle)).collect();
    let is_challenged = |rig: &Rig| crowd.iter().all(|conn| rig.challenge(*conn).is_some());
    for n in 2..=6 {
        rig.pass(Duration::from_millis(300));
        assert!(!is_challenged(&rig));
        resume(&mut rig, record(n));
    }
    rig.pass(Duration::from_millis(50));
    assert!(is_challenged(&rig));
}

#[test]
fn awaited_node_passes_the_crowd_after_a_failover() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [wanted, late, idle] = [2, 3, 4].map(|n| hello(n, "10.0.0.1"));
    let asker = resume(&mut rig, record(1));
    answer(&mut rig, asker);
    rig.registered = Some(wanted.node_id);
    rig.say(asker, connect("node-2", false));
    assert_eq!(rig.broker.awaited(), [wanted.node_id]);
    for _ in 0..300 {
        greet(&mut rig, &idle);
    }
    let conns = [&wanted, &late, &idle].map(|hello| greet(&mut rig, hello));
    let challenged = |rig: &Rig| conns.map(|conn| rig.challenge(conn).is_some());
    assert_eq!(challenged(&rig), [true, false, false]);
    rig.broker.prefer_return(rig.now, late.node_id);
    rig.drain();
    assert_eq!(challenged(&rig), [true, true, false]);
    rig.pass(Duration::from_secs(2));
    assert_eq!(challenged(&rig), [true; 3]);
}

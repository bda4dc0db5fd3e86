//! Connect requests for peers that are on their way back to a new broker.

use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Disconnect, Input, Limits, Output};
use meetpoint_proto::wire::{ClientMessage, Refusal, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, NodeId};

use crate::rig::{Rig, addr, config, connect, key};

const MOMENT: Duration = Duration::from_millis(1);

fn join(rig: &mut Rig, n: u8) -> ConnId {
    let conn = rig.join(n, "10.0.0.1:5000", "10.0.0.1");
    let host = vec![addr(&format!("10.0.0.1:400{n}"))];
    rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    conn
}

/// Node 1 asks a new broker for the registered node 2, after `before`.
fn asking(before: impl FnOnce(&mut Rig)) -> (Rig, ConnId) {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.registered = Some(NodeId::from(&key(2)));
    before(&mut rig);
    let asker = join(&mut rig, 1);
    rig.say(asker, connect("node-2", false));
    (rig, asker)
}

#[test]
fn a_request_waits_for_a_registered_peer_that_comes_back() {
    let (mut rig, asker) = asking(|_| {});
    assert!(
        rig.log
            .iter()
            .any(|output| matches!(output, Output::Awaited { node } if Some(*node) == rig.registered))
    );
    rig.live(Limits::default().return_timeout - MOMENT);
    join(&mut rig, 2);
    rig.live(Duration::from_secs(1));
    assert_eq!((rig.introductions(asker).len(), rig.connect_failure(asker)), (1, None));
}

#[test]
fn a_request_fails_when_the_time_for_returns_is_over() {
    let (mut rig, asker) = asking(|rig| rig.pass(Limits::default().return_timeout - 2 * MOMENT));
    rig.pass(MOMENT);
    assert_eq!(rig.connect_failure(asker), None);
    rig.pass(MOMENT);
    assert_eq!(rig.connect_failure(asker), Some(Code::PeerOffline));
}

#[test]
fn a_request_fails_at_once_for_a_peer_that_is_not_expected() {
    let check = |why: &str, before: fn(&mut Rig)| {
        let (rig, asker) = asking(before);
        assert_eq!(rig.connect_failure(asker), Some(Code::PeerOffline), "{why}");
    };
    check("it is not registered", |rig| rig.registered = None);
    check("the broker is not new", |rig| rig.pass(Limits::default().return_timeout));
    check("it has been here", |rig| {
        let conn = join(rig, 2);
        rig.exit(conn);
    });
}

#[test]
fn the_cause_of_a_disconnect_decides_what_peers_are_told_and_whether_callers_wait() {
    for (cause, is_silent, waits) in [
        (Disconnect::Exited, false, false),
        (Disconnect::Unknown, true, false),
        (Disconnect::CutOff, true, true),
    ] {
        let (rig, asker) = asking(|rig| {
            rig.pass(Limits::default().return_timeout);
            let watcher = join(rig, 3);
            let conn = join(rig, 2);
            rig.feed(Input::Closed { conn, cause });

            let left = ServerMessage::PeerLeft { id: NodeId::from(&key(2)), silent: is_silent };
            assert!(rig.sent(watcher).any(|message| *message == left), "{cause:?}");
        });

        assert_eq!(rig.connect_failure(asker), (!waits).then_some(Code::PeerOffline), "{cause:?}");
    }
}

#[test]
fn a_request_waits_for_a_peer_that_has_left_a_draining_server() {
    let (rig, asker) = asking(|rig| {
        rig.pass(Limits::default().return_timeout);
        let conn = join(rig, 2);

        rig.feed(Input::Drain { until: rig.now + Duration::from_secs(5) });
        rig.exit(conn);
    });

    assert_eq!(rig.connect_failure(asker), None);
}

#[test]
fn a_lookup_does_not_fail_a_request_whose_peer_has_joined_meanwhile() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.pass(Limits::default().return_timeout);
    let asker = join(&mut rig, 1);

    // Taking the output here keeps the rig from responding to it.
    rig.broker.handle(rig.now, Input::Message { conn: asker, message: connect("node-2", false) });
    let Some(Output::Search { conn, request, .. }) = rig.broker.poll_output() else { panic!("no lookup") };

    let peer = rig.join(2, "10.0.0.1:5000", "10.0.0.1");
    rig.feed(Input::Absent { conn, request, registered: None, refusal: Refusal::new(Code::PeerOffline) });

    let host = vec![addr("10.0.0.1:4002")];
    rig.say(peer, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    rig.live(Duration::from_secs(1));
    assert_eq!((rig.introductions(asker).len(), rig.connect_failure(asker)), (1, None));
}

#[test]
fn peers_wait_for_a_node_without_udp_because_its_proxy_may_have_failed() {
    for has_udp in [true, false] {
        let config = ClusterConfig { admit_relayed: true, ..config(EffectiveNetwork::Public) };
        let mut rig = Rig::with(Limits::default(), config);
        let watcher = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
        let conn = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
        if has_udp {
            rig.observe(conn, "20.0.0.12:7000");
        }
        rig.live(Duration::from_secs(11));

        rig.exit(conn);

        let left = ServerMessage::PeerLeft { id: NodeId::from(&key(2)), silent: !has_udp };
        assert!(rig.sent(watcher).any(|message| *message == left), "has_udp: {has_udp}");
    }
}

#[test]
fn a_request_waits_for_candidates_while_the_peer_does_not_respond() {
    let config = ClusterConfig { admit_relayed: true, ..config(EffectiveNetwork::Public) };
    let mut rig = Rig::with(Limits::default(), config);
    let asker = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let peer = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.observe(asker, "20.0.0.11:7000");

    rig.say(asker, connect("node-2", false));
    rig.pass(2 * Limits::default().candidate_timeout);
    assert_eq!(rig.connect_failure(asker), None);

    rig.pong(peer);
    rig.pass(Limits::default().candidate_timeout);
    assert_eq!(rig.connect_failure(asker), Some(Code::NoCandidates));
}

#[test]
fn a_request_for_a_peer_that_was_cut_off_succeeds_on_its_return_or_fails_in_the_end() {
    for returns in [true, false] {
        let (mut rig, asker) = asking(|rig| {
            rig.pass(Limits::default().return_timeout);
            let conn = join(rig, 2);
            rig.feed(Input::Closed { conn, cause: Disconnect::CutOff });
        });

        rig.live(Duration::from_secs(25));
        if returns {
            join(&mut rig, 2);
        }
        rig.live(Duration::from_secs(6));

        let expected = if returns { (1, None) } else { (0, Some(Code::PeerOffline)) };
        assert_eq!((rig.introductions(asker).len(), rig.connect_failure(asker)), expected);
    }
}

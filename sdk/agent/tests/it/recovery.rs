//! A node detects a control connection that has failed silently, and reconnects as fast as it needs to.

use std::time::Duration;

use meetpoint_agent::{Input, Trial};
use meetpoint_proto::wire::{ClientMessage, Refusal, ServerMessage};
use meetpoint_proto::{Code, NodeId};

use crate::rig::{IDLE, MS, Rig, config};
use crate::servers::{equals, gone_to, rig, until_it_goes};

const S: Duration = Duration::from_secs(1);

/// A node that has joined one of `servers` servers, and the number of that server.
fn member(servers: usize) -> (Rig, usize) {
    let mut rig = rig(&equals(servers));
    let first = gone_to(&mut rig).0[0];
    rig.join();
    rig.advance(2 * S);
    (rig, first)
}

fn peer() -> NodeId {
    NodeId::from(&config(2).key)
}

fn strand(rig: &mut Rig) {
    rig.input(Input::Stranded { peer: peer(), is_stranded: true });
}

#[test]
fn an_idle_node_moves_if_its_keepalive_is_lost_and_another_server_opens() {
    for (trial, has_pong, moves) in
        [(Trial::Opened, false, true), (Trial::Opened, true, false), (Trial::Failed, false, false)]
    {
        let (mut rig, first) = member(2);
        rig.advance(IDLE / 2 + 2 * S);
        assert_eq!(gone_to(&mut rig), (vec![], vec![1 - first]));

        if has_pong {
            rig.tell(ServerMessage::Pong { seq: 1 });
        }
        rig.input(Input::ServerTried { server: 1 - first, trial });
        rig.advance(2 * S);

        assert_eq!(gone_to(&mut rig), (Vec::from_iter(moves.then_some(1 - first)), vec![]), "{trial:?}");
    }
}

#[test]
fn an_idle_node_reconnects_if_its_keepalive_is_lost_and_its_only_server_opens() {
    let (mut rig, _) = member(1);
    rig.advance(IDLE / 2 + 2 * S);
    assert_eq!(gone_to(&mut rig), (vec![], vec![]));

    rig.advance(3 * S);
    assert_eq!(gone_to(&mut rig), (vec![], vec![0]));

    rig.input(Input::ServerTried { server: 0, trial: Trial::Opened });
    assert_eq!(gone_to(&mut rig), (vec![0], vec![]));
}

#[test]
fn a_probe_without_a_pong_causes_one_trial() {
    for (servers, has_pong, trials) in [(2, false, 1), (2, true, 0), (1, false, 1), (1, true, 0)] {
        let (mut rig, _) = member(servers);
        rig.input(Input::ProbeServer);
        if has_pong {
            rig.tell(ServerMessage::Pong { seq: 1 });
        }

        rig.advance(10 * S);
        assert_eq!(gone_to(&mut rig).1.len(), trials, "{servers}, {has_pong}");
    }
}

#[test]
fn a_stranded_node_replaces_a_stale_connection_to_its_only_server() {
    let (mut rig, _) = member(1);
    strand(&mut rig);
    rig.advance(6 * S);
    assert_eq!(gone_to(&mut rig), (vec![], vec![0; 3]));

    // The trials that are still running must not restart the attempt again and again.
    for _ in 0..3 {
        rig.input(Input::ServerTried { server: 0, trial: Trial::Opened });
    }
    assert_eq!(gone_to(&mut rig).0, [0]);
}

#[test]
fn a_stranded_node_keeps_a_working_connection_but_checks_it_regularly() {
    let (mut rig, _) = member(2);
    strand(&mut rig);

    rig.advance(600 * MS);
    for seq in 1..=5 {
        rig.tell(ServerMessage::Pong { seq });
        rig.advance(2_100 * MS);
    }

    let pings = rig.log.iter().filter(|output| format!("{output:?}").contains("Ping")).count();
    assert_eq!((pings, gone_to(&mut rig)), (6, (vec![], vec![])));
}

#[test]
fn a_stranded_node_replaces_a_connection_that_only_receives() {
    let (mut rig, _) = member(1);
    strand(&mut rig);
    rig.advance(600 * MS);

    rig.tell(ServerMessage::Ping { seq: 9 });
    rig.advance(S);

    assert_eq!(gone_to(&mut rig), (vec![], vec![0]));
}

#[test]
fn only_a_stranded_node_keeps_retrying_quickly() {
    for is_stranded in [true, false] {
        let (mut rig, _) = member(1);
        rig.input(Input::Stranded { peer: peer(), is_stranded });

        let mut longest = Duration::ZERO;
        for _ in 0..10 {
            rig.input(Input::ControlClosed);
            rig.take();
            let since = rig.now;
            until_it_goes(&mut rig);
            longest = longest.max(rig.now - since);
        }
        assert_eq!(longest <= 1_510 * MS, is_stranded, "{longest:?}");
    }
}

#[test]
fn a_stranded_node_returns_quickly_after_each_shutdown_of_its_server() {
    let (mut rig, _) = member(1);
    strand(&mut rig);

    for _ in 0..10 {
        rig.tell(ServerMessage::Closing(Refusal::new(Code::Shutdown)));
        rig.take();
        let since = rig.now;
        until_it_goes(&mut rig);
        assert!(rig.now - since <= 1_510 * MS);
        rig.join();
    }
}

#[test]
fn a_stranded_node_obeys_the_servers_retry_delay() {
    let (mut rig, _) = member(1);
    rig.tell(ServerMessage::Closing(Refusal::new(Code::ServerFull).retry_after_ms(8_000)));
    strand(&mut rig);
    rig.take();

    let since = rig.now;
    until_it_goes(&mut rig);
    assert!(rig.now - since >= 8 * S);
}

#[test]
fn a_connect_is_repeated_when_the_peer_is_cut_off_during_the_introduction() {
    let (mut rig, _) = member(1);
    rig.input(Input::Connect { request: 7, peer: "node-2".to_owned(), wait: false });
    let mut introduction = rig.introduction(1, 2, &["20.0.0.2:4000"]);
    introduction.requests = vec![1];
    rig.tell(ServerMessage::Introduction(Box::new(introduction)));
    rig.take();

    rig.tell(ServerMessage::PeerLeft { id: peer(), silent: true });
    assert!(matches!(rig.messages()[..], [ClientMessage::Connect { request: 1, .. }]));
}

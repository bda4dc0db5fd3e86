//! A node with many peers: limits, bursts and overload.

use std::time::Duration;

use meetpoint_agent::{Agent, Input, Limit, Output};
use meetpoint_proto::wire::{ClientMessage, Introduction, Refusal, ServerMessage};
use meetpoint_proto::{Code, NodeId, TicketId};

use crate::rig::{Rig, carry, config};

const SECOND: Duration = Duration::from_secs(1);

fn hub(max_peers: usize) -> Rig {
    let mut rig = Rig::new(1);
    let agent = std::mem::replace(&mut rig.agent, Agent::new(config(1), [1; 32]));
    rig.agent = agent.with_max_peers(max_peers);
    rig.join();
    rig
}

fn visit(hub: &mut Rig, n: u8) -> NodeId {
    let mut peer = Rig::new(n);
    peer.join();
    hub.introduce(hub.introduction(n, n, &[&peer.main().to_string()]));
    peer.introduce(peer.introduction(n, 1, &["20.0.0.1:4000"]));
    carry(hub, &mut peer);
    peer.id()
}

fn connect(rig: &mut Rig, n: u32) {
    rig.input(Input::Connect { request: n, peer: format!("node-{n}"), wait: true });
}

fn requests(rig: &mut Rig) -> Vec<u32> {
    let number = |message| match message {
        ClientMessage::Connect { request, .. } => Some(request),
        _ => None,
    };
    rig.messages().into_iter().filter_map(number).collect()
}

/// Responds to the pending request with an introduction to a silent node 3.
fn respond(rig: &mut Rig, ticket: u8) -> u32 {
    let request = requests(rig)[0];
    rig.introduce(Introduction {
        requests: vec![request],
        ..rig.introduction(ticket, 3, &["20.0.0.3:4000"])
    });
    request
}

fn error(rig: &Rig) -> Option<&Refusal> {
    rig.log.iter().find_map(|output| match output {
        Output::ConnectEnded { result, .. } => result.as_ref().err(),
        _ => None,
    })
}

#[test]
fn a_full_node_declines_new_peers_until_a_path_is_released() {
    let mut hub = hub(1);
    let peer = visit(&mut hub, 2);

    connect(&mut hub, 3);
    respond(&mut hub, 9);
    assert_eq!(error(&hub).unwrap().code, Code::MaxPeers);
    assert!(hub.log.iter().any(|output| matches!(output, Output::LimitReached(Limit::Peers))));

    visit(&mut hub, 4);
    let ticket = TicketId::from_bytes([4; 16]);
    assert!(hub.messages().contains(&ClientMessage::Decline { ticket, code: Code::MaxPeers }));

    hub.input(Input::Release { peer });
    visit(&mut hub, 5);
    assert!(matches!(hub.paths()[..], [None, Some(_)]));
}

#[test]
fn a_declined_caller_stops_sending_checks() {
    let mut rig = hub(1);
    connect(&mut rig, 3);
    let request = respond(&mut rig, 1);
    rig.tell(ServerMessage::ConnectFailed { request, refusal: Refusal::new(Code::MaxPeers) });
    assert_eq!(error(&rig).unwrap().code, Code::MaxPeers);

    rig.sent.clear();
    rig.advance(SECOND);
    assert_eq!(rig.sent.len(), 0);
}

#[test]
fn a_burst_of_requests_is_queued() {
    let mut hub = hub(5_000);
    for n in 0..5_000 {
        connect(&mut hub, n);
    }
    assert_eq!(error(&hub), None);
    assert_eq!(requests(&mut hub).len(), 64);

    // Requests for offline peers do not block the queue.
    hub.advance(SECOND);
    let mut sent = 64;
    while sent < 5_000 {
        let batch = requests(&mut hub);
        assert!((1..=64).contains(&batch.len()));
        sent += batch.len();
        for request in batch {
            hub.tell(ServerMessage::ConnectFailed { request, refusal: Refusal::new(Code::UnknownPeer) });
        }
    }
}

#[test]
fn a_busy_peer_is_retried_for_a_limited_time() {
    let mut rig = hub(1);
    connect(&mut rig, 3);

    for _ in 0..=30 {
        let request = requests(&mut rig)[0];
        let refusal = Refusal::new(Code::TooManyIntroductions).retry_after_ms(1_000);
        rig.tell(ServerMessage::ConnectFailed { request, refusal });
        rig.advance(SECOND);
    }
    assert_eq!(error(&rig).unwrap().code, Code::TooManyIntroductions);
}

#[test]
fn a_storm_of_introductions_is_accepted_and_freed() {
    let mut hub = hub(1_100);
    let template = hub.introduction(1, 2, &[]);
    let mut certificate = hub.certificate(2);

    for n in 0..=1_100_u128 {
        let mut id = [7; 32];
        id[..16].copy_from_slice(&n.to_be_bytes());
        certificate.node = NodeId::from_bytes(id);
        let ticket = TicketId::from_bytes(n.to_be_bytes());
        hub.introduce(Introduction { ticket, certificate: hub.resign(&certificate), ..template.clone() });
    }
    assert_eq!(hub.agent.counters().tickets_refused, 1);

    hub.advance(10 * SECOND);
    visit(&mut hub, 2);
    assert!(matches!(hub.paths()[..], [Some(_)]));
}

#[test]
fn a_node_that_has_moved_requests_every_peer() {
    let mut hub = hub(100);
    for n in 2..72 {
        visit(&mut hub, n);
    }

    hub.input(Input::Rerouted { source: Some([20, 0, 5, 5].into()) });
    hub.join_with(|_| {});
    hub.advance(SECOND);
    assert_eq!(requests(&mut hub).len(), 70);
}

#[test]
fn an_overloaded_node_retries_and_then_reports_the_cause() {
    let mut rig = hub(1);
    connect(&mut rig, 3);

    for ticket in [1, 2] {
        respond(&mut rig, ticket);
        rig.now += 10 * SECOND;
        rig.advance(Duration::ZERO);
    }
    assert!(error(&rig).unwrap().hint.contains("CPU"));
}

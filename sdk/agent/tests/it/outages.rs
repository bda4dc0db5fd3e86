//! What a member does and reports when it fails a check, or misses changes while it is away.

use std::time::Duration;

use meetpoint_agent::{BackoffConfig, Config, Ended, Event, Input, Output, Socket};
use meetpoint_proto::wire::{ClientMessage, PeerInfo, Refusal, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, Evidence, NetworkClass, NodeId};

use crate::rig::{MS, Rig, config};

const SECOND: Duration = Duration::from_secs(1);

fn classify(rig: &mut Rig, probation: bool) {
    let class = NetworkClass::Private;
    rig.tell(ServerMessage::Classified {
        class,
        evidence: Evidence::Observed,
        observed: None,
        relayed: false,
        probation,
    });
}

/// Rejects the node, and returns the delay before its next attempt or the reason that it has ended.
fn reject(rig: &mut Rig, code: Code) -> Result<Duration, Ended> {
    rig.take();
    rig.tell(ServerMessage::Rejected(Refusal::new(code)));

    let outcome = rig.take().into_iter().find_map(|output| match output {
        Output::Event(Event::Disconnected { retry_in, .. }) => Some(Ok(retry_in)),
        Output::Ended(ended) => Some(Err(ended)),
        _ => None,
    });
    outcome.expect("a rejection has an outcome")
}

#[test]
fn only_a_first_check_of_the_network_is_final() {
    let checks =
        Code::ALL.iter().filter(|code| code.is_network_check() && **code != Code::PublicNodeInPrivateCluster);
    for &code in checks {
        for probation in [false, true] {
            let mut rig = Rig::new(1);
            rig.join();
            classify(&mut rig, probation);

            assert_eq!(reject(&mut rig, code).is_err(), probation, "{code}");
        }
    }
}

#[test]
fn a_member_that_missed_the_upgrade_has_a_minute_to_pass_its_first_check() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.effective = EffectiveNetwork::Private);
    rig.input(Input::ControlClosed);
    rig.advance(SECOND);
    rig.join();

    let mut waited = Duration::ZERO;
    while let Ok(delay) = reject(&mut rig, Code::Unreachable) {
        assert!(waited < 60 * SECOND, "the node still retries after {waited:?}");

        rig.advance(delay);
        rig.join();
        rig.advance(6 * SECOND);
        waited += delay + 6 * SECOND;
    }
    assert!(waited >= 60 * SECOND, "the node has ended after {waited:?}");
}

#[test]
fn a_server_that_has_lost_the_cluster_is_an_outage() {
    let mut rig = Rig::new(1);
    rig.join();
    rig.input(Input::ControlClosed);
    rig.advance(SECOND);
    rig.open();

    assert!(reject(&mut rig, Code::UnknownCluster).is_ok());
}

/// Each attempt has a session of several seconds, which must not count as a success.
#[test]
fn a_member_without_udp_backs_off_and_can_give_up() {
    let backoff = BackoffConfig { give_up_after: Some(600 * SECOND), ..BackoffConfig::default() };
    let mut rig = Rig::with(Config { backoff, ..config(1) }, [10, 0, 7, 3].into());
    rig.join();
    classify(&mut rig, false);

    let mut longest = Duration::ZERO;
    for _ in 0..100 {
        let delay = reject(&mut rig, Code::Unreachable).unwrap();
        longest = longest.max(delay);

        rig.advance(delay);
        if rig.log.iter().any(|output| matches!(output, Output::Ended(Ended::NoServer))) {
            return assert!(longest > 10 * SECOND, "{longest:?}");
        }
        rig.join();
        rig.advance(6 * SECOND);
    }
    panic!("the node has not given up");
}

#[test]
fn a_node_without_udp_only_pauses_its_stun_requests_while_nothing_is_waiting() {
    let requests = |rig: &Rig| rig.sent.iter().filter(|(socket, ..)| *socket == Socket::Main).count();
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(Rig::stun_access()));
    rig.advance(5 * SECOND);

    let before = requests(&rig);
    rig.advance(SECOND);
    assert_eq!(requests(&rig), before);

    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: false });
    rig.advance(SECOND);
    assert!(requests(&rig) > before);
}

#[test]
fn udp_only_counts_as_blocked_while_the_server_responds() {
    let reports_blocked_udp = |rig: &mut Rig| {
        let mut messages = rig.messages().into_iter();
        messages
            .any(|message| matches!(message, ClientMessage::Behavior { behavior } if behavior.udp_blocked))
    };
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(Rig::stun_access()));
    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: false });

    rig.advance(6 * SECOND);
    assert!(!reports_blocked_udp(&mut rig));

    for seq in 0..5 {
        rig.tell(ServerMessage::Pong { seq });
        rig.advance(SECOND);
    }
    assert!(reports_blocked_udp(&mut rig));
}

fn peer(id: u8, name: &str) -> PeerInfo {
    let id = NodeId::from_bytes([id; 32]);
    PeerInfo { id, name: name.to_owned(), class: None, relayed: false, process: None, pass: None }
}

fn departures(rig: &mut Rig) -> Vec<u8> {
    let departure = |event| match event {
        Event::PeerLeft { id, .. } => Some(id.as_bytes()[0]),
        _ => None,
    };
    rig.events().into_iter().filter_map(departure).collect()
}

#[test]
fn peers_that_left_during_an_outage_are_reported() {
    for is_marked_complete in [true, false] {
        let mut rig = Rig::new(1);
        rig.join();
        rig.tell(ServerMessage::Peers {
            peers: vec![peer(2, "stays"), peer(3, "leaves"), peer(4, "restarts")],
        });
        rig.input(Input::ControlClosed);
        rig.advance(SECOND);

        rig.join();
        rig.tell(ServerMessage::Peers { peers: vec![peer(2, "stays"), peer(5, "restarts")] });
        assert_eq!(departures(&mut rig), [4]);

        if is_marked_complete {
            rig.tell(ServerMessage::Peers { peers: Vec::new() });
        } else {
            rig.advance(40 * SECOND - MS);
            assert_eq!(departures(&mut rig), [0; 0]);
            rig.advance(MS);
        }
        assert_eq!(departures(&mut rig), [3]);
    }
}

#[test]
fn a_slow_move_to_a_new_session_is_reported() {
    let is_outage = |event: &Event| matches!(event, Event::Disconnected { .. });
    let mut rig = Rig::new(1);
    rig.join();

    rig.input(Input::Rerouted { source: Some([10, 0, 9, 9].into()) });
    assert!(!rig.events().iter().any(is_outage));
    rig.advance(3 * SECOND);
    assert!(rig.events().iter().any(is_outage));
}

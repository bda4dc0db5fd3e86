//! Dormancy with older servers, new leaders and dead connections.

use std::time::Duration;

use meetpoint_agent::{Event, Input, Power};
use meetpoint_proto::wire::{ClientMessage, Resumption, ServerMessage, TAKES_DORMANCY};
use meetpoint_proto::{EffectiveNetwork, Evidence, NetworkClass, PresenceId};

use crate::rig::{Rig, UNIX_S};

const SECOND: Duration = Duration::from_secs(1);

fn classify_and_idle(rig: &mut Rig) {
    rig.tell(ServerMessage::Classified {
        class: NetworkClass::PublicReachable,
        evidence: Evidence::Proven,
        observed: None,
        relayed: false,
        probation: false,
    });
    rig.advance(SECOND * 6);
    rig.tell(ServerMessage::Pong { seq: 1 });
}

fn idle_at(revision: u16) -> Rig {
    let mut rig = Rig::new(1);
    rig.revision = revision;
    rig.input(Input::Power(Power::AllowDormancy));
    rig.join();
    classify_and_idle(&mut rig);
    rig
}

#[test]
fn node_stays_awake_at_an_older_server() {
    assert!(!idle_at(TAKES_DORMANCY - 1).agent.is_dormant());
    assert!(idle_at(TAKES_DORMANCY).agent.is_dormant());
}

#[test]
fn new_leader_classifies_the_node_before_it_is_dormant_again() {
    let mut rig = idle_at(TAKES_DORMANCY);
    rig.tell(ServerMessage::Resumed(Box::new(Resumption {
        session: PresenceId::from_bytes([2; 16]),
        effective: EffectiveNetwork::Public,
        now_unix_ms: UNIX_S * 1000,
        stun: Some(Rig::stun_access()),
        revoked: Vec::new(),
        leaderless: false,
        has_rules: false,
    })));
    rig.advance(SECOND * 8);
    assert!(!rig.agent.is_dormant() && !rig.sent.is_empty());
    rig.take();
    classify_and_idle(&mut rig);
    assert!(rig.messages().contains(&ClientMessage::Dormant { is_dormant: true }));
}

#[test]
fn waking_node_soon_gives_up_a_dead_connection() {
    let is_lost =
        |rig: &mut Rig| rig.events().iter().any(|event| matches!(event, Event::Disconnected { .. }));
    let mut rig = idle_at(TAKES_DORMANCY);
    rig.advance(SECOND * 60);
    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: false });
    rig.advance(SECOND * 9);
    assert!(!is_lost(&mut rig));
    rig.advance(SECOND);
    assert!(is_lost(&mut rig));
}

#[test]
fn a_suspension_is_reported_once() {
    let mut rig = idle_at(TAKES_DORMANCY - 1);
    rig.take();

    rig.input(Input::Power(Power::Suspend));
    assert!(matches!(rig.events()[..], [Event::Disconnected { .. }]));
}

//! Introductions that use a claimed address, before the node has been observed.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_broker::{ConnId, Input};
use meetpoint_proto::wire::ClientMessage;
use meetpoint_proto::{EffectiveNetwork, NatBehavior};

use crate::rig::{Rig, addr, connect};

const OWN: &str = "20.0.0.11:7000";
const NEIGHBOR: &str = "20.0.0.11:7001";

/// Returns a node that has just joined and a peer that has been observed.
fn newcomer_and_peer() -> (Rig, ConnId, ConnId) {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let peer = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.observe(peer, "20.0.0.12:7000");
    let newcomer = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    (rig, newcomer, peer)
}

fn claim(rig: &mut Rig, conn: ConnId, source: &str) {
    let presence = rig.presences.iter().find(|(known, _)| *known == conn).unwrap().1;
    rig.feed(Input::Claimed { presence, source: addr(source) });
}

/// Returns the candidates of all introductions that a node has received.
fn offered(rig: &Rig, to: ConnId) -> Vec<SocketAddr> {
    let candidates = rig.introductions(to).into_iter().flat_map(|introduction| &introduction.candidates);
    candidates.map(|candidate| candidate.addr).collect()
}

#[test]
fn a_claim_is_enough_for_an_introduction_but_not_for_a_class() {
    let (mut rig, newcomer, peer) = newcomer_and_peer();
    rig.say(newcomer, connect("node-2", false));
    claim(&mut rig, newcomer, OWN);
    assert_eq!(offered(&rig, peer), [addr(OWN)]);
    assert_eq!(rig.class(newcomer), None);
    assert_ne!(rig.dial_back().unwrap().0, addr(OWN));

    rig.observe(newcomer, OWN);
    assert_eq!(offered(&rig, peer), [addr(OWN)], "the confirmation needs no new ticket");
}

#[test]
fn a_claim_for_another_ip_address_is_ignored() {
    let (mut rig, newcomer, peer) = newcomer_and_peer();
    claim(&mut rig, newcomer, "20.66.66.66:53");
    rig.say(newcomer, connect("node-2", false));

    assert_eq!(offered(&rig, peer), []);
}

#[test]
fn a_replayed_claim_does_not_outlast_an_observation() {
    let (mut rig, newcomer, peer) = newcomer_and_peer();
    claim(&mut rig, newcomer, NEIGHBOR);
    rig.say(newcomer, connect("node-2", false));
    rig.observe(newcomer, OWN);
    assert_eq!(offered(&rig, peer), [addr(NEIGHBOR), addr(OWN)]);

    rig.log.clear();
    claim(&mut rig, newcomer, NEIGHBOR);
    rig.say(newcomer, connect("node-2", false));
    assert_eq!(offered(&rig, peer), [addr(OWN)]);
}

#[test]
fn an_unconfirmed_claim_expires() {
    let (mut rig, newcomer, peer) = newcomer_and_peer();
    claim(&mut rig, newcomer, OWN);
    rig.live(Duration::from_secs(10));

    claim(&mut rig, newcomer, OWN);
    rig.say(peer, connect("node-1", false));
    assert_eq!(offered(&rig, peer), []);
}

#[test]
fn a_peer_whose_nat_is_disturbed_by_early_packets_waits_for_the_observation() {
    let (mut rig, newcomer, peer) = newcomer_and_peer();
    let behavior = NatBehavior { early_inbound: Some(true), ..NatBehavior::default() };
    rig.say(peer, ClientMessage::Behavior { behavior });
    claim(&mut rig, newcomer, OWN);
    rig.say(newcomer, connect("node-2", false));
    assert_eq!(offered(&rig, peer), []);

    rig.observe(newcomer, OWN);
    assert_eq!(offered(&rig, peer), [addr(OWN)]);
}

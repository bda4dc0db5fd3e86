//! Joins whose proof arrives with the upgrade request.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint_broker::{ConnId, Event, Input, Output};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{ClientMessage, EarlyJoin, Hello, Proof, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, PublicKey};

use crate::rig::{Rig, cluster_key, hello, key, token};

const SOURCE: &str = "20.0.0.11:5000";
const CHANNEL: ChannelBinding = ChannelBinding::from_bytes([1; 32]);
const OTHER_CHANNEL: ChannelBinding = ChannelBinding::from_bytes([2; 32]);

fn own_hello() -> Hello {
    hello(1, "10.0.1.2")
}

fn sign(transcript: &Transcript) -> Proof {
    Proof {
        node: transcript.sign(Domain::Node, &key(1)),
        admission: Some(transcript.sign(Domain::Admission, &token().signing_key())),
        secrets: Vec::new(),
    }
}

fn early_proof(binding: ChannelBinding) -> Proof {
    sign(&Transcript::for_channel(&own_hello(), binding))
}

/// Opens a connection with an early join, which is encoded and decoded on the way.
fn open(rig: &mut Rig, hello: Hello, proof: Proof, binding: Option<ChannelBinding>) -> ConnId {
    let header = EarlyJoin { hello: Box::new(hello), proof: Some(proof) }.into_header().unwrap();
    let (join, _) = EarlyJoin::from_header(&header).unwrap();

    let conn = rig.open(SOURCE);
    rig.feed(Input::EarlyJoin { conn, join: Box::new(join), binding });
    conn
}

/// Returns whether the node has received a `welcome` that is signed over the usual transcript.
fn is_welcomed(rig: &Rig, conn: ConnId) -> bool {
    let transcript = Transcript::new(&own_hello(), &rig.challenge(conn).unwrap());
    let cluster = PublicKey::from(&cluster_key());
    rig.sent(conn).any(|message| {
        matches!(message, ServerMessage::Welcome(welcome) if transcript.verify(Domain::Welcome, &cluster, &welcome.signature))
    })
}

#[test]
fn an_early_proof_admits_a_node_immediately() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = open(&mut rig, own_hello(), early_proof(CHANNEL), Some(CHANNEL));

    assert!(rig.challenge(conn).unwrap().proven);
    assert!(is_welcomed(&rig, conn));
}

/// To the server, a replay looks the same as a proxy that terminates TLS.
#[test]
fn a_replayed_early_proof_only_gets_a_challenge() {
    for binding in [Some(OTHER_CHANNEL), None] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = open(&mut rig, own_hello(), early_proof(CHANNEL), binding);

        let challenge = rig.challenge(conn).unwrap();
        assert!(!challenge.proven && !is_welcomed(&rig, conn));
        let is_counted =
            |output: &Output| matches!(output, Output::Admit(_) | Output::Event(Event::Rejected { .. }));
        assert!(!rig.log.iter().any(is_counted));

        rig.say(conn, ClientMessage::Proof(sign(&Transcript::new(&own_hello(), &challenge))));
        assert!(is_welcomed(&rig, conn));
    }
}

#[test]
fn an_early_proof_is_not_a_response_to_a_challenge() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = open(&mut rig, own_hello(), early_proof(CHANNEL), Some(OTHER_CHANNEL));

    rig.say(conn, ClientMessage::Proof(early_proof(CHANNEL)));
    assert_eq!(rig.refusal(conn), Some(Code::BadSignature));
}

#[test]
fn an_early_proof_covers_the_hello_and_the_token() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let renamed = Hello { name: "mallory".into(), ..own_hello() };
    let conn = open(&mut rig, renamed, early_proof(CHANNEL), Some(CHANNEL));
    assert!(!rig.challenge(conn).unwrap().proven);

    let replayed = Proof { admission: early_proof(OTHER_CHANNEL).admission, ..early_proof(CHANNEL) };
    let conn = open(&mut rig, own_hello(), replayed, Some(CHANNEL));
    assert_eq!(rig.refusal(conn), Some(Code::BadToken));
}

#[test]
fn a_delayed_early_proof_does_not_replace_a_session() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let current = rig.join(1, SOURCE, "10.0.1.2");
    let delayed = open(&mut rig, own_hello(), early_proof(CHANNEL), Some(CHANNEL));

    assert!(!rig.challenge(delayed).unwrap().proven);
    assert!(!rig.closed(current));
}

#[test]
fn an_early_join_that_the_registry_delayed_does_not_replace_a_session() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    rig.admits = false;
    let abandoned = open(&mut rig, own_hello(), early_proof(CHANNEL), Some(CHANNEL));
    rig.admits = true;
    let current = rig.join(1, SOURCE, "10.0.1.2");

    rig.feed(Input::Admitted {
        conn: abandoned,
        given_name: None,
        not_after_unix_s: 1_900_000_000,
        credential: None,
        resume_token: None,
    });

    assert_eq!(rig.refusal(abandoned), Some(Code::RateLimited));
    assert!(!rig.closed(current));
}

#[test]
fn invalid_and_oversized_headers_are_ignored() {
    for value in ["", ".", "é", "e30", "e30.e30", &"A".repeat(10_000)] {
        assert_eq!(EarlyJoin::from_header(value), None);
    }

    let hello = Box::new(Hello { version: "x".repeat(2000), ..own_hello() });
    assert_eq!(EarlyJoin { hello, proof: None }.into_header(), None);
}

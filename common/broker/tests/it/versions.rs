//! Nodes of other versions, by the JSON that they send and with signatures made by hand.
#![allow(clippy::unwrap_used, reason = "tests")]

use ed25519_dalek::Signer;
use meetpoint_broker::ConnId;
use meetpoint_proto::wire::{Challenge, ServerMessage, decode_client, encode};
use meetpoint_proto::{Code, EffectiveNetwork, NodeId, Signature};
use sha2::{Digest, Sha256};

use crate::rig::{Rig, key, token};

fn say(rig: &mut Rig, conn: ConnId, frame: &str) {
    rig.say(conn, decode_client(frame).unwrap());
}

/// The members that the first version of the protocol has, in its order.
fn members() -> String {
    let (nonce, node, token) = ("a".repeat(52), NodeId::from(&key(1)), token().id());
    format!(
        r#""protocol":1,"cluster":"default","name":"alice","node_id":"{node}","nonce":"{nonce}","token":"{token}","declared":null,"node_addr":null,"local_ip":"10.0.1.2","expect":null,"ephemeral":false,"version":"0.1.0""#
    )
}

fn proof(prefix: &str, fields: &[&[u8]]) -> String {
    let sign = |word: &str, key: &ed25519_dalek::SigningKey| {
        let domain = format!("{prefix}{word}");
        let fields = [&[domain.as_bytes()], fields].concat();
        let field = |bytes: &&[u8]| [&(bytes.len() as u64).to_be_bytes()[..], bytes].concat();
        let message: Vec<u8> = fields.iter().flat_map(field).collect();
        Signature::from_bytes(key.sign(&message).to_bytes())
    };
    let (node, admission) = (sign("node", &key(1)), sign("admission", &token().signing_key()));
    format!(r#"{{"type":"proof","node":"{node}","admission":"{admission}"}}"#)
}

fn is_welcome(rig: &Rig, conn: ConnId) -> bool {
    rig.sent(conn).any(|message| matches!(message, ServerMessage::Welcome(_)))
}

/// A node of the first release tells no revision, and signs the members of its hello, written anew.
#[test]
fn an_old_node_joins() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.open("20.0.0.11:5000");
    say(&mut rig, conn, &format!(r#"{{"type":"hello",{}}}"#, members()));
    let Challenge { nonce, cluster_key, .. } = rig.challenge(conn).unwrap();
    let node = NodeId::from(&key(1));
    let json = format!("{{{}}}", members());
    let fields = [node.as_bytes(), cluster_key.as_bytes(), &[0; 32], nonce.as_bytes(), json.as_bytes()];
    say(&mut rig, conn, &proof("meetpoint/v1/join/", &fields));
    assert!(is_welcome(&rig, conn), "{:?}", rig.refusal(conn));
}

/// A newer node sends types and members that this server does not know, and signs the frames. Tampering with them is noticed,
/// although they are not understood.
#[test]
fn a_newer_node_joins() {
    for (is_changed, refusal) in [(false, None), (true, Some(Code::BadSignature))] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = rig.open("20.0.0.11:5000");
        let later = r#"{"type":"of_the_future","x":1}"#;
        say(&mut rig, conn, later);
        let sent = format!(r#"{{"type":"hello","later":{{"x":[1]}}, {},"revision":7}}"#, members());
        say(&mut rig, conn, &sent.replace("[1]", if is_changed { "[2]" } else { "[1]" }));
        say(&mut rig, conn, later);
        let challenge = encode(&ServerMessage::Challenge(rig.challenge(conn).unwrap()));
        let digests = [sent, challenge].map(Sha256::digest);
        say(&mut rig, conn, &proof("meetpoint/v1/join/frames/", &[&digests[0], &digests[1]]));
        assert_eq!((is_welcome(&rig, conn), rig.refusal(conn)), (refusal.is_none(), refusal));
        if refusal.is_none() {
            say(&mut rig, conn, later);
            assert!(!rig.closed(conn));
        }
    }
}

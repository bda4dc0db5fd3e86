//! Nodes and servers of the first release understand today's, and the reverse: their recorded messages keep their meaning.
//!
//! `tests/compat/trial` lets the real programs of both meet.

use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{ClientMessage, ServerMessage, decode_client, decode_server, encode};
use meetpoint_proto::{Certificate, ClusterSecret, JoinToken, PublicKey};
use serde_json::Value;

const MESSAGES: &str = include_str!("../../compat/messages.txt");
const VECTORS: &str = include_str!("../../compat/vectors.txt");
/// Printed from the code; a test of `meetpoint-proto` compares it.
const VECTORS_TODAY: &str = include_str!("../../../spec/vectors.md");

/// The credentials with which the recorded nodes joined.
const JOIN_TOKEN: &str = "the-token-of-the-first-release";
const CLUSTER_SECRET: &str = "mps14zi5aijkxaqf7iswgl5lygpacnqlgri62rzlaeb2pcx4k2d7ty473vux";

/// The start of QUIC's handshake, which the first release sends along to save time. Nothing depends on it.
const IGNORED: &str = "handshake";

/// The sender's kind, and the message.
fn messages() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = MESSAGES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').expect("a sender and a message"))
}

/// Each field is understood: serialized again, the message is the same. A hello and other signed messages must match byte for byte.
#[test]
fn each_message_of_the_release_is_understood() {
    let mut count = 0;
    for (sender, text) in messages() {
        let again = if sender == "node" {
            encode(&decode_client(text).unwrap_or_else(|error| panic!("{error}: {text}")))
        } else {
            let message = decode_server(text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_ne!(message, ServerMessage::Unknown, "{text}");
            encode(&message)
        };
        let value = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
        let mut expected = value(text);
        expected.as_object_mut().expect("an object").remove(IGNORED);
        assert_eq!(value(&again), expected);
        count += 1;
    }
    assert!(count > 40, "{count}");
}

/// Today's server would admit the recorded nodes, and today's nodes would believe the recorded server.
#[test]
fn the_joins_of_the_release_verify() {
    let mut messages = messages().map(|(_, text)| text);
    let token: JoinToken = JOIN_TOKEN.parse().expect("a token");
    let secret: ClusterSecret = CLUSTER_SECRET.parse().expect("a secret");
    for secrets in [1, 0] {
        let join: Vec<&str> = messages.by_ref().take(4).collect();
        let Ok(ClientMessage::Hello(hello)) = decode_client(join[0]) else { panic!("{}", join[0]) };
        let Ok(ServerMessage::Challenge(challenge)) = decode_server(join[1]) else { panic!("{}", join[1]) };
        let Ok(ClientMessage::Proof(proof)) = decode_client(join[2]) else { panic!("{}", join[2]) };
        let Ok(ServerMessage::Welcome(welcome)) = decode_server(join[3]) else { panic!("{}", join[3]) };

        let (transcript, cluster_key) = (Transcript::new(&hello, &challenge), challenge.cluster_key);
        assert!(
            transcript.verify(Domain::Node, &PublicKey::from(hello.node_id), &proof.node),
            "the node's key"
        );
        let admission = proof.admission.expect("a signature by the token's key");
        assert!(transcript.verify(Domain::Admission, &token.public_key(), &admission), "the join token");
        assert_eq!(proof.secrets.len(), secrets);
        let key = secret.key(&hello.cluster.parse().expect("a name"));
        assert!(proof.secrets.iter().all(|mac| transcript.verify_mac(&key, mac)), "the cluster secret");
        assert!(transcript.verify(Domain::Welcome, &cluster_key, &welcome.signature), "the welcome");
        let certificate = Certificate::verify(&welcome.certificate, &cluster_key, welcome.now_unix_ms / 1000);
        assert_eq!(certificate.expect("a good certificate").node, hello.node_id);
    }
}

/// Tokens, secrets, signatures and the keys of checks come out as they did.
#[test]
fn each_test_vector_of_the_release_holds() {
    for (name, value) in
        VECTORS.lines().filter_map(|line| line.split_once(" = ")).filter(|(_, value)| !value.contains(' '))
    {
        assert!(VECTORS_TODAY.contains(value), "{name} was {value}");
    }
}

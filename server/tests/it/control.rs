//! The control channel, by hand: joins, and everything that must be refused with a typed error
//! while the server lives on.

use std::time::Duration;

use hyper::Method;
use meetpoint_proto::id::{InstanceId, Signature};
use meetpoint_proto::wire::{
    ClientMessage, EARLY_JOIN_HEADER, EarlyJoin, MAX_FRAME_BYTES, Proof, ServerMessage, encode,
};
use meetpoint_proto::{Certificate, ClusterNetwork, Code, JoinToken};
use serde_json::json;
use tokio_tungstenite::tungstenite::Message;

use crate::client::{call, get};
use crate::node::{Control, Node};
use crate::running::Running;

const NODES: &str = "/v1/clusters/default/nodes";

/// A node always repeats its `hello`, whether or not the server could use the header.
#[tokio::test]
async fn a_node_joins_with_a_valid_or_invalid_early_hello() {
    let (server, _dir) = Running::fresh(&[]).await;
    let alice = Node::new(1, "alice", &server.join_token());
    let valid = EarlyJoin { hello: Box::new(alice.hello()), proof: None }.into_header().unwrap();

    let mut control = Control::open_with(server.info.http, &[(EARLY_JOIN_HEADER, &valid)]).await;
    assert!(matches!(control.next().await, Some(ServerMessage::Challenge(_))));

    for header in [valid.as_str(), "invalid"] {
        let mut control = Control::open_with(server.info.http, &[(EARLY_JOIN_HEADER, header)]).await;
        control.join(&alice).await.unwrap();
    }
}

#[tokio::test]
async fn a_node_joins_is_listed_and_leaves() {
    let (server, _dir) = Running::fresh(&[]).await;
    let alice = Node::new(1, "alice", &server.join_token());
    let mut control = Control::open(server.info.http).await;
    let hello = alice.hello();
    let challenge = control.challenge(&hello).await;
    control.send(&ClientMessage::Proof(alice.proof(&hello, &challenge))).await;
    let welcome = control
        .until(|message| match message {
            ServerMessage::Welcome(welcome) => Some(welcome),
            _ => None,
        })
        .await;
    assert_eq!(welcome.kind, ClusterNetwork::Dynamic);
    assert!(welcome.stun.is_none(), "a private cluster has no use for STUN");
    let now_s = welcome.now_unix_ms / 1000;
    let certificate = Certificate::verify(&welcome.certificate, &challenge.cluster_key, now_s).unwrap();
    assert_eq!((certificate.node, certificate.name.as_str()), (alice.id(), "alice"));
    let class = control
        .until(|message| match message {
            ServerMessage::Classified { class, .. } => Some(class),
            _ => None,
        })
        .await;
    assert_eq!(class.as_str(), "Loopback");

    let page = get(NODES).admin(&server).await.json();
    let node = &page["items"][0];
    assert_eq!((&node["id"], &node["name"]), (&json!(alice.id().to_string()), &json!("alice")));
    assert_eq!(node["presence"]["session"], welcome.session.to_string());
    let status = get("/v1/status").send(server.info.http).await.json();
    assert_eq!(status["clusters"][0]["nodes_present"], 1);

    control.send(&ClientMessage::Leave).await;
    control.until(|message| matches!(message, ServerMessage::Left).then_some(())).await;
    assert_eq!(control.next().await, None);
    flush_writes(&server).await;
    let node = get(&format!("{NODES}/{}", alice.id())).admin(&server).await.json();
    assert_eq!((&node["presence"], &node["class"]), (&json!(null), &json!("Loopback")));
    server.stop().await.unwrap();
}

/// The writer works in order: when this write is done, so are those before it.
async fn flush_writes(server: &Running) {
    let token = call(Method::POST, "/v1/clusters/default/join-tokens").json(&json!({})).admin(server).await;
    assert_eq!(token.status.as_u16(), 201);
}

#[tokio::test]
async fn an_ephemeral_node_is_forgotten_when_it_leaves() {
    let (server, _dir) = Running::fresh(&[]).await;
    let guest = Node::new(1, "guest", &server.join_token()).ephemeral();
    let mut control = guest.joins(server.info.http).await;
    control.send(&ClientMessage::Leave).await;
    control.until(|message| matches!(message, ServerMessage::Left).then_some(())).await;
    assert_eq!(control.next().await, None);
    flush_writes(&server).await;
    get(&format!("{NODES}/{}", guest.id())).admin(&server).await.assert_problem(404, "unknown_node");
    server.stop().await.unwrap();
}

/// Covers the parts of a proof that the server itself checks. The broker's tests cover the rest.
#[tokio::test]
async fn bad_proofs_are_refused() {
    type Change = fn(&mut Proof, Proof);
    let (server, _dir) = Running::fresh(&[]).await;
    let alice = Node::new(1, "alice", &server.join_token());
    let stranger = Node::new(1, "alice", &"a-token-nobody-gave".parse().unwrap());
    let cases: [(Code, Change); 3] = [
        // The token's id is public enough; holding the token is what counts.
        (Code::BadToken, |proof, strangers| proof.admission = strangers.admission),
        (Code::TokenRequired, |proof, _| proof.admission = None),
        // The same signature in another encoding: s + L (attack: malleability).
        (Code::BadSignature, |proof, _| proof.node = malleated(&proof.node)),
    ];
    for (code, change) in cases {
        let mut control = Control::open(server.info.http).await;
        let hello = alice.hello();
        let challenge = control.challenge(&hello).await;
        let mut proof = alice.proof(&hello, &challenge);
        change(&mut proof, stranger.proof(&hello, &challenge));
        control.send(&ClientMessage::Proof(proof)).await;
        assert_eq!(control.refused().await.code, code);
    }
    let page = get(NODES).admin(&server).await.json();
    assert_eq!(page["items"], json!([]), "nobody was stored");
    server.stop().await.unwrap();
}

/// Adds the group's order to the scalar half of a signature (RFC 8032, section 5.1).
fn malleated(signature: &Signature) -> Signature {
    const ORDER: [u8; 32] = [
        0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 0, 0,
        0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
    ];
    let mut bytes = *signature.as_bytes();
    let mut carry = 0_u16;
    for (byte, order) in bytes[32..].iter_mut().zip(ORDER) {
        carry += u16::from(*byte) + u16::from(order);
        *byte = (carry & 0xff) as u8;
        carry >>= 8;
    }
    Signature::from_bytes(bytes)
}

#[tokio::test]
async fn bad_frames_are_refused() {
    let (server, _dir) = Running::fresh(&[]).await;
    let alice = Node::new(1, "alice", &server.join_token());
    let deep = format!("{{\"type\":\"hello\",\"x\":{}", "[".repeat(20_000));
    let hello = encode(&ClientMessage::Hello(Box::new(alice.hello())));
    let early = ClientMessage::Ping { seq: 1 };
    let cases = [
        (Message::text(""), Code::BadMessage),
        (Message::text("{"), Code::BadMessage),
        (Message::text("{\"type\":\"hello\"}"), Code::BadMessage),
        (Message::text(&hello[..hello.len() - 9]), Code::BadMessage),
        (Message::text(deep), Code::BadMessage),
        (Message::binary(hello.into_bytes()), Code::BadMessage),
        (Message::text(" ".repeat(MAX_FRAME_BYTES + 1)), Code::FrameTooLarge),
        (Message::text("a".repeat(2 << 20)), Code::FrameTooLarge),
        (Message::text(encode(&early)), Code::OutOfOrder),
        (Message::text(encode(&ClientMessage::Leave)), Code::OutOfOrder),
    ];
    for (frame, expect) in cases {
        let mut control = Control::open(server.info.http).await;
        control.frame(frame.clone()).await;
        assert_eq!(control.refused().await.code, expect, "{frame:.60?}");
    }
    // The same rules apply to a member.
    let mut control = alice.joins(server.info.http).await;
    control.send(&ClientMessage::Hello(Box::new(alice.hello()))).await;
    assert_eq!(control.refused().await.code, Code::OutOfOrder);
    let mut control = alice.joins(server.info.http).await;
    control.frame(Message::text("{")).await;
    assert_eq!(control.refused().await.code, Code::BadMessage);
    drop(alice.joins(server.info.http).await);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn frames_that_break_the_websocket_protocol_are_refused() {
    let (server, _dir) = Running::fresh(&[]).await;
    // RFC 6455, section 5.2: first byte FIN and opcode, second MASK and length, then the mask.
    let announced_huge = [&[0x81, 0xff][..], &(u64::MAX >> 1).to_be_bytes(), &[0; 4]].concat();
    let announced_64k = [&[0x81, 0xff][..], &(MAX_FRAME_BYTES as u64 + 1).to_be_bytes(), &[0; 4]].concat();
    let fragment = [&[0x00, 0xfe, 0x7f, 0xff, 0, 0, 0, 0][..], &vec![b' '; 0x7fff]].concat();
    let fragments = [&[0x01, 0x80, 0, 0, 0, 0][..], &fragment, &fragment, &fragment].concat();
    let cases: [(&str, &[u8], Code); 8] = [
        ("not masked", &[0x81, 0x01, b'a'], Code::BadMessage),
        ("reserved opcode", &[0x83, 0x80, 0, 0, 0, 0], Code::BadMessage),
        ("reserved bit", &[0xc1, 0x80, 0, 0, 0, 0], Code::BadMessage),
        ("no UTF-8", &[0x81, 0x81, 0, 0, 0, 0, 0xff], Code::BadMessage),
        ("fragmented ping", &[0x09, 0x80, 0, 0, 0, 0], Code::BadMessage),
        ("exabytes announced", &announced_huge, Code::FrameTooLarge),
        ("one byte too many announced", &announced_64k, Code::FrameTooLarge),
        ("too many fragments", &fragments, Code::FrameTooLarge),
    ];
    for (what, bytes, expect) in cases {
        let mut control = Control::open(server.info.http).await;
        control.raw(bytes).await;
        assert_eq!(control.refused().await.code, expect, "{what}");
    }
    // A frame that is cut off by the connection's end harms nobody.
    let mut control = Control::open(server.info.http).await;
    control.raw(&[0x81, 0xfe, 0x10, 0x00, 0, 0, 0, 0, b'{']).await;
    drop(control);
    drop(Node::new(1, "alice", &server.join_token()).joins(server.info.http).await);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_name_belongs_to_one_node() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (addr, token) = (server.info.http, server.join_token());
    let alice = Node::new(1, "same", &token);
    let control = alice.joins(addr).await;
    assert_eq!(Node::new(2, "same", &token).is_refused(addr).await, Code::NameTaken);
    drop(control);
    // A registered node keeps its name while it is away.
    assert_eq!(Node::new(2, "same", &token).is_refused(addr).await, Code::NameTaken);
    // A node may change its name, which frees the old one.
    let renamed = Node { name: "other".to_owned(), ..alice };
    drop(renamed.joins(addr).await);
    drop(Node::new(2, "same", &token).joins(addr).await);
    server.stop().await.unwrap();
}

/// The node's machine has crashed, which closes no connection.
#[tokio::test]
async fn a_silent_node_gives_its_name_up() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (addr, token) = (server.info.http, server.join_token());
    let _silent = Node::new(1, "guest", &token).ephemeral().joins(addr).await;
    // Long before the idle timeout.
    let second = Node::new(2, "Guest", &token).ephemeral();
    tokio::time::timeout(Duration::from_secs(15), second.joins(addr)).await.expect("the name is free");
    server.stop().await.unwrap();
}

/// The node does not say goodbye, and its successor arrives before the server has noticed.
#[tokio::test]
async fn a_name_is_free_as_soon_as_its_node_is_gone() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (addr, token) = (server.info.http, server.join_token());
    let node = |round: u8| Node::new(round, "guest", &token).ephemeral();
    for round in 1..=100 {
        let living = node(round).joins(addr).await.lives();
        if round % 10 == 1 {
            assert_eq!(node(round + 1).is_refused(addr).await, Code::NameTaken, "while it is there");
        }
        living.abort();
        let next = node(round + 1).joins(addr).await;
        if round == 1 {
            get(&format!("{NODES}/{}", node(1).id()))
                .admin(&server)
                .await
                .assert_problem(404, "unknown_node");
        }
        drop(next);
    }
    server.stop().await.unwrap();
}

/// The disk of a machine was copied, key and all.
#[tokio::test]
async fn of_two_processes_with_one_key_the_first_stays() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (addr, token) = (server.info.http, server.join_token());
    let home = Node::new(1, "home", &token);
    let copy = Node { instance: InstanceId::from_bytes([99; 16]), ..home.clone() };
    let first = home.joins(addr).await.lives();
    for _ in 0..3 {
        assert_eq!(copy.is_refused(addr).await, Code::KeyInUse);
    }
    // The first process comes back over another network, while its old connection is still open.
    let again = home.joins(addr).await.lives();
    assert_eq!(copy.is_refused(addr).await, Code::KeyInUse);
    again.abort();
    first.abort();
    drop(copy.joins(addr).await);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn an_open_cluster_needs_no_token() {
    let (server, _dir) = Running::fresh(&["--open-join"]).await;
    let open = Node { token: None, ..Node::new(1, "alice", &server.join_token()) };
    drop(open.joins(server.info.http).await);
    // A token that is given is checked all the same.
    let stranger: JoinToken = "a-token-nobody-gave".parse().unwrap();
    assert_eq!(Node::new(2, "bob", &stranger).is_refused(server.info.http).await, Code::BadToken);
    server.stop().await.unwrap();
}

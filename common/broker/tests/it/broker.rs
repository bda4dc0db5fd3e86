//! Joining, classification and presence of nodes.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Input, Limits, Output};
use meetpoint_proto::id::{DialBackNonce, Nonce};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{Challenge, ClientMessage, Hello, Proof, ServerMessage, TicketOutcome};
use meetpoint_proto::{
    Certificate, ClusterName, ClusterNetwork, Code, EffectiveNetwork, Evidence, JoinToken, NetworkClass,
    NetworkType, NodeId, PublicKey,
};

use crate::introductions::two_behind_nats;
use crate::rig::{Rig, addr, cluster_key, config, connect, hello, key, token};

#[test]
fn a_join_is_welcomed_with_signature_and_certificate() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let welcome = rig.sent(conn).find_map(|m| match m {
        ServerMessage::Welcome(welcome) => Some(welcome.clone()),
        _ => None,
    });
    let welcome = welcome.unwrap();
    assert_eq!(welcome.now_unix_ms, 1_800_000_000_000);
    assert!(welcome.stun.is_some());
    let cluster = PublicKey::from(&cluster_key());
    let certificate = Certificate::verify(&welcome.certificate, &cluster, 1_800_000_000).unwrap();
    assert_eq!(certificate.node, NodeId::from(&key(1)));
    assert_eq!(certificate.name.as_str(), "node-1");
}

#[test]
fn every_bad_hello_is_refused_with_its_code() {
    type Change = fn(&mut Hello);
    let cases: &[(Change, Code)] = &[
        (|h| h.protocol = 9, Code::ProtocolVersion),
        (|h| h.name = "<script>".into(), Code::BadName),
        (|h| h.name = "a\u{7}".into(), Code::BadName),
        (|h| h.name = String::new(), Code::BadName),
        (|h| h.cluster = "other".into(), Code::UnknownCluster),
        (|h| h.cluster = "../x".into(), Code::UnknownCluster),
        (|h| h.version = "x".repeat(65), Code::BadMessage),
        (|h| h.expect = Some(ClusterNetwork::Private), Code::ClusterTypeMismatch),
        (|h| h.declared = Some(NetworkType::Public), Code::DeclaredPublicButPrivate),
        (|h| h.node_addr = Some(addr("20.9.9.9:1")), Code::NodeAddrMismatch),
    ];
    for (change, expect) in cases {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let mut hello = hello(1, "10.0.1.2");
        change(&mut hello);
        let conn = rig.handshake("20.0.0.11:5000", &hello, &key(1), &token());
        assert_eq!(rig.refusal(conn), Some(*expect), "{hello:?}");
        assert!(rig.closed(conn));
    }
}

#[test]
fn proofs_by_others_are_refused() {
    let other: JoinToken = "another-token-of-mine".parse().unwrap();
    let cases = [(key(2), token(), Code::BadSignature), (key(1), other, Code::BadToken)];
    for (signer, token, expect) in cases {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = rig.handshake("20.0.0.11:5000", &hello(1, "10.0.1.2"), &signer, &token);
        assert_eq!(rig.refusal(conn), Some(expect));
    }
}

#[test]
fn a_proof_of_another_handshake_is_worthless() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let hello = hello(1, "10.0.1.2");
    let challenge = Challenge::new(Nonce::from_bytes([1; 32]), PublicKey::from(&cluster_key()), None);
    let stale = Transcript::new(&hello, &challenge);
    let conn = rig.open("20.0.0.11:5000");
    rig.say(conn, ClientMessage::Hello(Box::new(hello)));
    let proof = Proof {
        node: stale.sign(Domain::Node, &key(1)),
        admission: Some(stale.sign(Domain::Admission, &token().signing_key())),
        secrets: Vec::new(),
    };
    rig.say(conn, ClientMessage::Proof(proof));
    assert_eq!(rig.refusal(conn), Some(Code::BadSignature));
}

#[test]
fn a_signature_of_one_domain_does_not_serve_another() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    // The token's key is the node's key: only the domain tells the two signatures apart.
    let mut hello = hello(1, "10.0.1.2");
    hello.node_id = NodeId::from(&token().signing_key());
    let conn = rig.open("20.0.0.11:5000");
    rig.say(conn, ClientMessage::Hello(Box::new(hello.clone())));
    let transcript = Transcript::new(&hello, &rig.challenge(conn).unwrap());
    let signature = transcript.sign(Domain::Admission, &token().signing_key());
    rig.say(
        conn,
        ClientMessage::Proof(Proof { node: signature, admission: Some(signature), secrets: Vec::new() }),
    );
    assert_eq!(rig.refusal(conn), Some(Code::BadSignature));
}

#[test]
fn messages_out_of_order_end_the_connection() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let early = rig.open("20.0.0.11:5000");
    rig.say(early, ClientMessage::Leave);
    assert_eq!(rig.refusal(early), Some(Code::OutOfOrder));
    let member = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.say(member, ClientMessage::Hello(Box::new(hello(1, "10.0.1.2"))));
    assert_eq!(rig.refusal(member), Some(Code::OutOfOrder));
    assert_eq!(rig.broker.present(&"default".parse().unwrap()), 0);
}

#[test]
fn a_stalled_handshake_and_a_silent_member_are_dropped() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let stalled = rig.open("20.0.0.11:5000");
    let member = rig.join(1, "20.0.0.11:5001", "10.0.1.2");
    rig.observe(member, "20.0.0.11:7000");
    rig.pass(Duration::from_secs(11));
    assert_eq!(rig.refusal(stalled), Some(Code::HandshakeTimeout));
    assert_eq!(rig.refusal(member), None);
    rig.say(member, ClientMessage::Pong { seq: 1 });
    rig.pass(Duration::from_secs(44));
    assert_eq!(rig.refusal(member), None);
    rig.pass(Duration::from_secs(2));
    assert_eq!(rig.refusal(member), Some(Code::TooSlow));
}

#[test]
fn a_private_cluster_takes_no_public_source_even_through_nat() {
    for (source, local, expect) in [
        ("192.168.1.5:1", "192.168.1.5", None),
        ("127.0.0.1:1", "127.0.0.1", None),
        ("20.0.0.11:1", "20.0.0.11", Some(Code::PublicNodeInPrivateCluster)),
        ("20.0.0.11:1", "10.0.1.2", Some(Code::PublicNodeInPrivateCluster)),
    ] {
        let mut rig = Rig::new(EffectiveNetwork::Private);
        let conn = rig.handshake(source, &hello(1, local), &key(1), &token());
        assert_eq!(rig.refusal(conn), expect, "{source}");
        if expect.is_none() {
            assert!(rig.class(conn).is_some());
            assert!(rig.sent(conn).all(|m| !matches!(m, ServerMessage::Welcome(w) if w.stun.is_some())));
        }
    }
}

#[test]
fn the_class_follows_the_evidence() {
    // Proven by a dial-back.
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    rig.observe(conn, "20.0.0.11:7000");
    let (to, nonce) = rig.dial_back().unwrap();
    assert_eq!(to, addr("20.0.0.11:7000"));
    rig.say(conn, ClientMessage::DialBackSeen { nonce: DialBackNonce::from_bytes([0; 16]) });
    assert_eq!(rig.class(conn), None, "a guessed nonce proves nothing");
    rig.say(conn, ClientMessage::DialBackSeen { nonce });
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));

    // Answered, but the dial-back did not get through.
    for (local, class) in [("10.0.1.2", NetworkClass::Private), ("20.0.0.11", NetworkClass::PublicUndefined)]
    {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = rig.join(1, "20.0.0.11:5000", local);
        rig.observe(conn, "20.0.0.11:7000");
        rig.pass(Duration::from_secs(2));
        assert_eq!(rig.class(conn), Some((class, Evidence::Observed)));
        let (_, late) = rig.dial_back().unwrap();
        rig.say(conn, ClientMessage::DialBackSeen { nonce: late });
        assert_eq!(rig.class(conn), Some((class, Evidence::Observed)), "a late nonce proves nothing");
    }

    // No answer at all.
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.pass(Limits::default().observation_timeout);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));
    let mut rig = Rig::with(
        Limits::default(),
        ClusterConfig { admit_relayed: true, ..config(EffectiveNetwork::Public) },
    );
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.pass(Limits::default().observation_timeout);
    assert_eq!(rig.class(conn), Some((NetworkClass::Unreachable, Evidence::Observed)));
}

#[test]
fn without_a_second_address_the_verdict_is_immediate() {
    let mut config = config(EffectiveNetwork::Public);
    config.stun[0].alternate = None;
    let mut rig = Rig::with(Limits::default(), config);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.observe(conn, "20.0.0.11:7000");
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
    assert!(rig.dial_back().is_none());
}

#[test]
fn dial_backs_are_rare_however_often_the_mapping_changes() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    for port in 7_000..7_200 {
        rig.observe(conn, &format!("20.0.0.11:{port}"));
        rig.pass(Duration::from_millis(100));
        rig.say(conn, ClientMessage::Pong { seq: 0 });
    }
    let count = rig.log.iter().filter(|o| matches!(o, Output::DialBack { .. })).count();
    assert!((2..=3).contains(&count), "{count} dial-backs in 20 s");
}

#[test]
fn the_newer_connection_takes_over() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let old = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let new = rig.join(1, "20.0.0.11:6000", "10.0.1.2");
    assert_eq!(rig.refusal(old), Some(Code::Replaced));
    assert_eq!(rig.refusal(new), None);
    assert_eq!(rig.broker.present(&"default".parse().unwrap()), 1);
    rig.observe(new, "20.0.0.11:7000");
    rig.say(new, ClientMessage::Pong { seq: 1 });
    // The old connection's end forgets nothing of the new one.
    rig.exit(old);
    rig.pass(Duration::from_secs(30));
    assert_eq!(rig.broker.present(&"default".parse().unwrap()), 1);
}

#[test]
fn members_hear_of_each_other_and_of_farewells() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    let id = |n| NodeId::from(&key(n));
    let told = |rig: &Rig, to: ConnId, who: NodeId| {
        rig.sent(to).any(|m| matches!(m, ServerMessage::Peers { peers } if peers.iter().any(|p| p.id == who)))
    };
    assert!(told(&rig, a, id(2)) && told(&rig, b, id(1)));
    rig.say(b, ClientMessage::Leave);
    assert!(rig.sent(b).any(|m| matches!(m, ServerMessage::Left)));
    assert!(
        rig.sent(a)
            .any(|m| matches!(m, ServerMessage::PeerLeft { id: gone, silent: false } if *gone == id(2)))
    );
    assert!(rig.log.iter().any(|o| matches!(o, Output::Forget { node, .. } if *node == id(2))));
    // A connection that breaks is forgiven for a while.
    rig.exit(a);
    let forgotten =
        |rig: &Rig| rig.log.iter().any(|o| matches!(o, Output::Forget { node, .. } if *node == id(1)));
    rig.pass(Limits::default().ephemeral_grace - Duration::from_secs(1));
    assert!(!forgotten(&rig));
    rig.pass(Duration::from_secs(2));
    assert!(forgotten(&rig));
}

#[test]
fn the_directory_is_bounded_but_everybody_can_be_found() {
    let limits = Limits { announced_peers: 2, ..Limits::default() };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Public));
    for n in 1..=5 {
        let conn = rig.join(n, &format!("20.0.0.{n}:5000"), "10.0.1.2");
        rig.observe(conn, &format!("20.0.0.{n}:7000"));
    }
    let last = ConnId(5);
    let known = rig.sent(last).filter_map(|m| match m {
        ServerMessage::Peers { peers } => Some(peers.len()),
        _ => None,
    });
    assert_eq!(known.sum::<usize>(), 2);
    rig.say(last, connect("node-4", false));
    assert_eq!(rig.introductions(last).len(), 1);
}

#[test]
fn connections_are_capped() {
    let limits = Limits { connections: 3, ..Limits::default() };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Public));
    for _ in 0..3 {
        rig.open("20.0.0.9:1");
    }
    let conn = rig.open("20.0.0.9:1");
    assert_eq!(rig.refusal(conn), Some(Code::ServerFull));
}

#[test]
fn a_removed_node_is_told_so_and_shutdown_tells_all() {
    let (mut rig, a, b) = two_behind_nats();
    let cluster: ClusterName = "default".parse().unwrap();
    rig.feed(Input::Revoke { cluster, node: NodeId::from(&key(1)), until_unix_s: 1_900_000_000 });
    assert_eq!(rig.refusal(a), Some(Code::Removed));
    rig.feed(Input::Shutdown);
    assert_eq!(rig.refusal(b), Some(Code::Shutdown));
}

/// Connections to a member that only sleeps wait for it, so the others have to know.
#[test]
fn a_member_that_falls_silent_is_told_from_one_that_ends() {
    let left = |rig: &Rig, to: ConnId| {
        let silent = rig.sent(to).filter_map(|message| match message {
            ServerMessage::PeerLeft { silent, .. } => Some(*silent),
            _ => None,
        });
        silent.collect::<Vec<bool>>()
    };
    for announced_peers in [100, 0] {
        let limits = Limits { announced_peers, ..Limits::default() };
        let mut rig = Rig::with(limits, config(EffectiveNetwork::Public));
        let members = [1, 2, 3].map(|n| {
            let conn = rig.join(n, &format!("20.0.0.{n}:5000"), "10.0.1.2");
            rig.observe(conn, &format!("20.0.0.{n}:7000"));
            conn
        });
        for peer in ["node-2", "node-3"] {
            rig.say(members[0], connect(peer, false));
            let ticket = rig.introductions(members[0]).last().unwrap().ticket;
            let outcome = TicketOutcome::Direct { elapsed_ms: 5 };
            rig.say(members[0], ClientMessage::TicketResult { ticket, outcome, rtt_us: None });
        }
        rig.exit(members[1]);
        assert_eq!(left(&rig, members[0]), [false]);
        for _ in 0..60 {
            rig.pass(Duration::from_secs(1));
            rig.say(members[0], ClientMessage::Ping { seq: 0 });
        }
        assert_eq!(left(&rig, members[0]), [false, true]);
    }
}

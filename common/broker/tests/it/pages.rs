//! Admission of pages, and their introductions.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Input, Limits, Output};
use meetpoint_proto::EffectiveNetwork::{self, Private, Public};
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage};
use meetpoint_proto::{ClusterNetwork, Code, NetworkClass, NetworkType};

use crate::resumption::{newest_record, resume};
use crate::rig::{Rig, addr, config, hello, key, token};

const ORIGIN: &str = "https://app.example.org";

fn allowing(effective: EffectiveNetwork) -> ClusterConfig {
    ClusterConfig { origins: vec![ORIGIN.parse().unwrap()], ..config(effective) }
}

fn page(n: u8) -> Hello {
    Hello { page: true, ..hello(n, "0.0.0.0") }
}

fn join(rig: &mut Rig, n: u8, source: &str, hello: &Hello) -> ConnId {
    let conn = rig.open(source);
    rig.feed(Input::Resumable { conn });
    rig.say(conn, ClientMessage::Origin { origin: ORIGIN.to_owned() });
    rig.handshake_on(conn, hello, &key(n), &token())
}

fn connect(rig: &mut Rig, conn: ConnId, peer: &str) {
    rig.say(
        conn,
        ClientMessage::Connect { request: 1, peer: peer.to_owned(), wait: false, traceparent: None },
    );
}

#[test]
fn claiming_to_be_a_page_does_not_bypass_network_rules() {
    for (kind, effective, source, expected) in [
        (ClusterNetwork::Private, Private, "10.0.0.9:1", Ok(NetworkClass::Private)),
        (ClusterNetwork::Dynamic, Private, "127.0.0.1:1", Ok(NetworkClass::Loopback)),
        (ClusterNetwork::Dynamic, Public, "20.0.0.9:1", Ok(NetworkClass::Private)),
        (ClusterNetwork::Private, Private, "20.0.0.9:1", Err(Code::PublicNodeInPrivateCluster)),
        (ClusterNetwork::Dynamic, Public, "127.0.0.1:1", Err(Code::LoopbackInPublicCluster)),
        (ClusterNetwork::Public, Public, "20.0.0.9:1", Err(Code::PrivateNodeInPublicCluster)),
    ] {
        let mut rig = Rig::with(Limits::default(), ClusterConfig { kind, ..allowing(effective) });
        let hello = Hello { declared: Some(NetworkType::Public), local_ip: addr(source).ip(), ..page(1) };
        let conn = join(&mut rig, 1, source, &hello);
        assert_eq!(rig.class(conn).map(|(class, _)| class), expected.ok(), "{kind} {source}");

        rig.live(Duration::from_secs(90));
        assert_eq!(rig.refusal(conn), expected.err(), "{kind} {source}");
    }
}

#[test]
fn a_page_without_an_origin_requires_an_opt_in() {
    for (config, expected) in [
        (config(Public), Some(Code::OriginNotAllowed)),
        (allowing(Public), None),
        (ClusterConfig { admit_relayed: true, ..config(Public) }, None),
    ] {
        let mut rig = Rig::with(Limits::default(), config);
        let conn = rig.handshake("20.0.0.9:1", &page(1), &key(1), &token());
        assert_eq!(rig.refusal(conn), expected);
    }
}

#[test]
fn an_origin_that_is_removed_during_the_join_is_rejected() {
    let mut rig = Rig::with(Limits::default(), allowing(Private));
    rig.admits = false;
    let conn = join(&mut rig, 1, "10.0.0.1:1", &page(1));

    rig.feed(Input::Cluster(config(Private)));
    rig.feed(Input::Admitted {
        conn,
        not_after_unix_s: 1_900_000_000,
        credential: None,
        resume_token: None,
        given_name: None,
    });
    assert_eq!(rig.refusal(conn), Some(Code::OriginNotAllowed));
}

#[test]
fn a_new_leader_checks_the_origin_again() {
    let mut rig = Rig::with(Limits::default(), allowing(Private));
    let conn = join(&mut rig, 1, "10.0.0.1:1", &page(1));
    let record = newest_record(&rig, conn).unwrap();

    for (allowed, expected) in [(ORIGIN, Some(record.clone())), ("https://example.com", None)] {
        let config = ClusterConfig { origins: vec![allowed.parse().unwrap()], ..config(Private) };
        let mut next = Rig::with(Limits::default(), config);
        let conn = resume(&mut next, record.clone());
        assert_eq!(next.closed(conn), expected.is_none());
        assert_eq!(newest_record(&next, conn), expected);
    }
}

#[test]
fn only_pairs_with_a_page_use_the_member_relay() {
    let mut rig = Rig::with(Limits::default(), allowing(Private));
    let page = join(&mut rig, 1, "10.0.0.1:1", &page(1));
    let [native, other] = [2, 3].map(|n| {
        let conn = rig.join(n, "10.0.0.2:1", "10.0.0.2");
        let host = vec![addr("10.0.0.2:4000")];
        rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
        conn
    });

    rig.lend(page, "192.0.2.1:50001");
    connect(&mut rig, page, "node-2");
    assert!(rig.introductions(native).is_empty());
    rig.lend(native, "192.0.2.1:50002");
    assert_eq!(rig.introductions(native)[0].page, Some(vec![[10, 0, 0, 1].into()]));
    assert_eq!(rig.introductions(page)[0].page, None);

    connect(&mut rig, other, "node-2");
    assert_eq!(rig.introductions(other).len(), 1);
    for (member, expected) in [(page, true), (native, true), (other, false)] {
        let is_offer =
            |output: &Output| matches!(output, Output::MemberRelay { conn, .. } if *conn == member);
        assert_eq!(rig.log.iter().any(is_offer), expected);
        assert_eq!(rig.sent(member).any(|sent| matches!(sent, ServerMessage::Candidates { .. })), expected);
    }
}

#[test]
fn an_older_node_in_a_private_cluster_is_named_as_the_cause() {
    let mut rig = Rig::with(Limits::default(), allowing(Private));
    let page = join(&mut rig, 1, "10.0.0.1:1", &page(1));
    let relay = vec![addr("192.0.2.1:50001")];
    rig.say(page, ClientMessage::Candidates { host: Vec::new(), relay, mapped: Vec::new() });
    rig.handshake("10.0.0.2:1", &Hello { revision: 5, ..hello(2, "10.0.0.2") }, &key(2), &token());

    connect(&mut rig, page, "node-2");
    rig.live(Duration::from_secs(10));
    let hint = &rig.connect_refusal(page).unwrap().hint;
    assert!(hint.starts_with("node-2") && hint.contains("upgrade"), "{hint}");
}

//! Connections that another server holds are resumed by the next broker.

use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Input, Limits, Output};
use meetpoint_proto::join::{Domain, Transcript};
use meetpoint_proto::wire::{ClientMessage, Hello, PresenceRecord, Proof, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, NodeId, PresenceId, PublicKey};

use crate::rig::{Rig, cluster_key, config, connect, hello, key, token};

const SOURCE: &str = "10.0.0.1:5000";

fn private() -> Rig {
    Rig::new(EffectiveNetwork::Private)
}

/// Joins on a connection that another server holds.
fn join_held(rig: &mut Rig, hello: &Hello, n: u8) -> ConnId {
    let conn = rig.open(SOURCE);
    rig.feed(Input::Resumable { conn });
    rig.say(conn, ClientMessage::Hello(Box::new(hello.clone())));
    let transcript = Transcript::new(hello, &rig.challenge(conn).expect("a challenge"));
    let (node, admission) =
        (transcript.sign(Domain::Node, &key(n)), transcript.sign(Domain::Admission, &token().signing_key()));
    rig.say(conn, ClientMessage::Proof(Proof { node, admission: Some(admission), secrets: Vec::new() }));
    conn
}

pub(crate) fn newest_record(rig: &Rig, of: ConnId) -> Option<PresenceRecord> {
    rig.log.iter().rev().find_map(|output| match output {
        Output::Record { conn, record } if *conn == of => Some((**record).clone()),
        _ => None,
    })
}

/// The record of node `n`, from a broker that has ended.
pub(crate) fn record(n: u8) -> PresenceRecord {
    let mut rig = private();
    let conn = join_held(&mut rig, &hello(n, "10.0.0.1"), n);
    newest_record(&rig, conn).expect("a record")
}

pub(crate) fn resume(rig: &mut Rig, record: PresenceRecord) -> ConnId {
    let conn = rig.open(SOURCE);
    rig.feed(Input::Resumable { conn });
    rig.feed(Input::Resume { conn, record: Box::new(record) });
    conn
}

fn session(rig: &Rig, conn: ConnId) -> Option<PresenceId> {
    rig.sent(conn).find_map(|message| match message {
        ServerMessage::Resumed(resumption) => Some(resumption.session),
        _ => None,
    })
}

pub(crate) fn answer(rig: &mut Rig, conn: ConnId) {
    let session = session(rig, conn).expect("a resumption");
    rig.say(conn, ClientMessage::Resumed { session });
}

#[test]
fn resumed_members_meet_with_the_certificates_that_they_had() {
    let mut rig = private();
    let conns = [1, 2].map(|n| resume(&mut rig, record(n)));
    for (conn, host) in conns.into_iter().zip(["10.0.0.1:4001", "10.0.0.1:4002"]) {
        answer(&mut rig, conn);
        let host = vec![host.parse().expect("an address")];
        rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    }
    rig.say(conns[0], connect("node-2", false));
    assert_eq!(rig.introductions(conns[0])[0].certificate, record(2).certificate);
    assert_eq!(newest_record(&rig, conns[0]), Some(record(1)), "the next broker can resume it too");
    rig.live(Duration::from_secs(60));
    assert!(!rig.closed(conns[0]));
}

#[test]
fn only_held_connections_of_nodes_that_take_a_resumption_get_a_record() {
    let mut rig = private();
    let direct = rig.join(1, SOURCE, "10.0.0.1");
    let older = join_held(&mut rig, &Hello { revision: 1, ..hello(2, "10.0.0.1") }, 2);
    assert!(rig.broker.member(older).is_some());
    assert_eq!([direct, older].map(|conn| newest_record(&rig, conn)), [None, None]);
}

#[test]
fn a_renewal_replaces_the_record() {
    let mut rig = private();
    let conn = join_held(&mut rig, &hello(1, "10.0.0.1"), 1);
    rig.say(conn, ClientMessage::Renew);
    rig.feed(Input::Renewed { conn, not_after_unix_s: 1_900_000_007, credential: None });
    assert_eq!(newest_record(&rig, conn).expect("a record").certificate.not_after_unix_s, 1_900_000_007);
}

/// The node says everything again after its answer, so a request that came before would count twice.
#[test]
fn messages_for_an_earlier_broker_are_ignored() {
    let mut rig = private();
    rig.admits = false;
    let conn = resume(&mut rig, record(1));
    rig.say(conn, connect("nobody", false));
    rig.feed(Input::Admitted {
        conn,
        not_after_unix_s: 0,
        credential: None,
        resume_token: None,
        given_name: None,
    });
    rig.say(conn, ClientMessage::Resumed { session: PresenceId::from_bytes([0; 16]) });
    rig.say(conn, connect("nobody", false));
    assert_eq!((rig.connect_failure(conn), rig.closed(conn)), (None, false));
    answer(&mut rig, conn);
    rig.say(conn, connect("nobody", false));
    assert_eq!(rig.connect_failure(conn), Some(Code::PeerOffline));
}

#[test]
fn a_node_that_does_not_answer_is_dropped_and_one_that_leaves_is_let_go() {
    let mut rig = private();
    let [silent, leaving] = [1, 2].map(|n| resume(&mut rig, record(n)));
    rig.say(leaving, ClientMessage::Leave);
    assert!(rig.sent(leaving).any(|message| *message == ServerMessage::Left));
    rig.pass(Limits::default().handshake_timeout);
    assert_eq!(rig.refusal(silent), Some(Code::HandshakeTimeout));
}

/// A refusal would end the node, although its next join may be admitted.
#[test]
fn a_hindered_resumption_closes_the_connection_without_a_word() {
    let check = |why: &str, mut rig: Rig, hinder: &dyn Fn(&mut Rig, ConnId)| {
        rig.admits = false;
        let conn = resume(&mut rig, record(1));
        rig.admits = true;
        hinder(&mut rig, conn);
        rig.feed(Input::Admitted {
            conn,
            not_after_unix_s: 0,
            credential: None,
            resume_token: None,
            given_name: None,
        });
        assert!(rig.closed(conn) && rig.sent(conn).next().is_none(), "{why}: {:?}", rig.log);
        let others_stay = (1..=rig.next_conn).map(ConnId).all(|other| other == conn || !rig.closed(other));
        assert!(others_stay, "{why}: {:?}", rig.log);
    };
    let (cluster, node) = (config(EffectiveNetwork::Private).name, NodeId::from(&key(1)));
    check("the registry refuses", private(), &|rig, conn| {
        rig.feed(Input::Refused { conn, code: Code::TokenRequired, detail: None });
    });
    check("removed", private(), &|rig, _| {
        rig.feed(Input::Revoke { cluster: cluster.clone(), node, until_unix_s: 1_900_000_000 });
    });
    check("joined elsewhere", private(), &|rig, _| {
        let renamed = Hello { name: "other".into(), ..hello(1, "10.0.0.1") };
        rig.handshake(SOURCE, &renamed, &key(1), &token());
    });
    check("the name is another node's", private(), &|rig, _| {
        let namesake = Hello { name: "node-1".into(), ..hello(2, "10.0.0.1") };
        rig.handshake(SOURCE, &namesake, &key(2), &token());
    });
    check("expired", private(), &|rig, _| rig.feed(Input::Wall { unix_ms: 1_900_000_000_000 }));
    check("the cluster is gone", private(), &|rig, _| {
        rig.feed(Input::ClusterGone { cluster: cluster.clone() });
    });
    check("no credential", Rig::new(EffectiveNetwork::Public), &|_, _| {});
    let full = Limits { members_per_source: 0, ..Limits::default() };
    check("the source is full", Rig::with(full, config(EffectiveNetwork::Private)), &|_, _| {});
}

#[test]
fn a_visitor_is_resumed_only_under_the_key_that_this_server_has_for_its_cluster() {
    for (home, is_resumed) in [(cluster_key(), true), (key(9), false)] {
        let foreign =
            ClusterConfig { home: Some(PublicKey::from(&home)), ..config(EffectiveNetwork::Private) };
        let mut rig = Rig::with(Limits::default(), foreign);
        let conn = resume(&mut rig, record(1));
        assert_eq!((session(&rig, conn).is_some(), rig.closed(conn)), (is_resumed, !is_resumed));
    }
}

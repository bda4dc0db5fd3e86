//! Names are compared without regard to case.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint_broker::ConnId;
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::rig::{Rig, connect, hello, key, token};

fn join(rig: &mut Rig, n: u8, name: &str) -> ConnId {
    let source = format!("20.0.0.1{n}:5000");
    let hello = meetpoint_proto::wire::Hello { name: name.to_owned(), ..hello(n, "10.0.1.2") };
    let conn = rig.handshake(&source, &hello, &key(n), &token());
    assert_eq!(rig.refusal(conn), None);
    rig.observe(conn, &source);
    conn
}

#[test]
fn a_node_is_met_by_any_spelling() {
    for peer in ["Living-PC", "living-pc", "LIVING-PC.", "Living-pc."] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let (a, b) = (join(&mut rig, 1, "laptop"), join(&mut rig, 2, "Living-PC"));
        rig.say(a, connect(peer, false));
        let met = [a, b].map(|conn| rig.introductions(conn).len());
        assert_eq!(met, [1, 1], "{peer}");
        assert_eq!(rig.introductions(a)[0].certificate.name, "Living-PC");
    }
}

#[test]
fn a_request_waits_for_any_spelling() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = join(&mut rig, 1, "laptop");
    rig.say(a, connect("living-pc.", true));
    let b = join(&mut rig, 2, "Living-PC");
    assert_eq!([a, b].map(|conn| rig.introductions(conn).len()), [1, 1]);
}

/// A node of an earlier release would take the peer for another one.
#[test]
fn a_node_of_an_earlier_release_is_told_that_nobody_is_there() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let old = meetpoint_proto::wire::Hello { instance: None, ..hello(1, "10.0.1.2") };
    let a = rig.handshake("20.0.0.11:5000", &old, &key(1), &token());
    rig.observe(a, "20.0.0.11:5000");
    let b = join(&mut rig, 2, "Living-PC");
    rig.say(a, connect("living-pc", false));
    assert_eq!(rig.connect_failure(a), Some(Code::PeerOffline));
    rig.say(a, connect("Living-PC", false));
    assert_eq!([a, b].map(|conn| rig.introductions(conn).len()), [1, 1]);
}

/// The two nodes' registry is of an earlier release.
#[test]
fn names_that_differ_only_in_case_can_both_be_present() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let (a, small, large) = (join(&mut rig, 1, "laptop"), join(&mut rig, 2, "web"), join(&mut rig, 3, "WEB"));
    assert_eq!((rig.refusal(small), rig.refusal(large)), (None, None));
    for (peer, expect) in [("web", [1, 0]), ("WEB", [1, 1])] {
        rig.say(a, connect(peer, false));
        assert_eq!([small, large].map(|conn| rig.introductions(conn).len()), expect, "{peer}");
    }
}

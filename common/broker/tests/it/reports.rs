//! The reports of the cluster layer's members on each other, and the view merged from them.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint_broker::ConnId;
use meetpoint_proto::wire::{ClientMessage, MAX_OFFERS, MAX_REPORTED_NODES, MemberReport, Offer};
use meetpoint_proto::{EffectiveNetwork, NodeId};

use crate::rig::{Rig, key};

/// A member, and the nodes that it reports as suspect, as parted and as dead.
type Said<'a> = (u8, &'a [u8], &'a [u8], &'a [u8]);

fn ids(numbers: &[u8]) -> Vec<NodeId> {
    numbers.iter().map(|n| NodeId::from(&key(*n))).collect()
}

fn join_and_say(rig: &mut Rig, (n, suspect, parted, dead): Said<'_>) -> ConnId {
    let conn = rig.join(n, &format!("10.0.1.{n}:5000"), &format!("10.0.1.{n}"));
    let report = MemberReport { suspect: ids(suspect), parted: ids(parted), dead: ids(dead), work: None };
    rig.say(conn, ClientMessage::Members(report));
    conn
}

/// A line for each node: its name, its state, how many of how many others say so, and its side of a partition.
fn shown(rig: &Rig) -> Vec<String> {
    let views = rig.broker.member_reports(&"default".parse().unwrap()).merge();
    let line = |view: &meetpoint_broker::MemberView| {
        let name = view.name.as_ref().map_or_else(|| "?".to_owned(), ToString::to_string);
        let side = view.side.map_or_else(String::new, |side| format!(", side {side}"));
        format!("{name} {} {}/{}{side}", view.state.as_str(), view.reported_by, view.reporters)
    };
    let mut lines: Vec<String> = views.iter().map(line).collect();
    lines.sort();
    lines
}

fn check(said: &[Said<'_>], expected: &[&str]) {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.join(200, "10.0.1.200:5000", "10.0.1.200");
    for one in said {
        join_and_say(&mut rig, *one);
    }
    assert_eq!(shown(&rig), expected, "{said:?}");
}

#[test]
fn most_members_decide_how_a_node_is_shown() {
    check(&[], &[]);
    check(&[(1, &[], &[], &[])], &["node-1 alive 0/0"]);
    check(
        &[(1, &[4], &[], &[]), (2, &[], &[], &[]), (3, &[], &[], &[]), (4, &[], &[], &[])],
        &["node-1 alive 3/3", "node-2 alive 3/3", "node-3 alive 3/3", "node-4 alive 2/3"],
    );
    // The worse state counts if as many say the one as the other.
    check(
        &[(1, &[3], &[], &[]), (2, &[], &[], &[3]), (3, &[], &[], &[])],
        &["node-1 alive 2/2", "node-2 alive 2/2", "node-3 dead 1/2"],
    );
    // A node without the cluster layer is shown if a member names it.
    check(&[(1, &[200], &[], &[])], &["node-1 alive 0/0", "node-200 suspect 1/1"]);
}

#[test]
fn bad_reports_do_no_harm() {
    // The member itself, a node twice, one in two lists, and one that nobody knows.
    check(
        &[(1, &[1, 2, 2], &[1], &[2, 99]), (2, &[], &[], &[])],
        &["? dead 1/2", "node-1 alive 1/1", "node-2 dead 1/1"],
    );
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = join_and_say(&mut rig, (1, &[], &[], &[]));
    let too_many = |list: u8| -> Vec<NodeId> {
        let node = |n| NodeId::from_bytes([[list, n].as_slice(), &[0; 30]].concat().try_into().unwrap());
        (0..=u8::MAX).map(node).collect()
    };
    let report = MemberReport { suspect: too_many(1), parted: too_many(2), dead: too_many(3), work: None };
    rig.say(conn, ClientMessage::Members(report));
    assert_eq!(shown(&rig).len(), 3 * MAX_REPORTED_NODES + 1);
    assert!(!rig.closed(conn));
}

#[test]
fn offers_are_limited_and_replace_those_of_before() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.join(1, "10.0.1.1:5000", "10.0.1.1");
    let mut say = |names: Vec<String>| -> Vec<String> {
        let offers = names.into_iter().map(|name| Offer { name, used_by: Vec::new() }).collect();
        rig.say(conn, ClientMessage::Offers { offers });
        let view = rig.broker.presence_of(&"default".parse().unwrap(), &NodeId::from(&key(1))).unwrap();
        view.offers.iter().map(|offer| offer.name.clone()).collect()
    };
    let many: Vec<String> = (0..=MAX_OFFERS).map(|n| n.to_string()).collect();
    assert_eq!(say(many.clone()), many[..MAX_OFFERS]);
    assert_eq!(say(vec!["<b>".to_owned(), "ssh".to_owned()]), ["ssh"]);
    assert_eq!(say(Vec::new()), [""; 0]);
}

#[test]
fn the_sides_of_a_partition_are_told_apart() {
    // The third one has not noticed it yet.
    let (left, right): (&[u8], &[u8]) = (&[1, 2, 3, 4], &[5, 6]);
    check(
        &[
            (1, &[], right, &[]),
            (2, &[], right, &[]),
            (3, &[], &[], &[]),
            (4, &[], right, &[]),
            (5, &[], left, &[]),
            (6, &[], left, &[]),
        ],
        &[
            "node-1 alive 3/5, side 1",
            "node-2 alive 3/5, side 1",
            "node-3 alive 3/5, side 1",
            "node-4 alive 3/5, side 1",
            "node-5 parted 3/5, side 2",
            "node-6 parted 3/5, side 2",
        ],
    );
    // The other side has lost this server too.
    check(
        &[(1, &[], right, &[]), (2, &[], right, &[])],
        &["? parted 2/2", "? parted 2/2", "node-1 alive 1/1, side 1", "node-2 alive 1/1, side 1"],
    );
}

#[test]
fn a_report_ends_with_its_member_and_a_lost_member_keeps_its_name() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    join_and_say(&mut rig, (1, &[], &[], &[3]));
    let leaving = join_and_say(&mut rig, (2, &[1], &[], &[3]));
    let lost = join_and_say(&mut rig, (3, &[1], &[], &[]));
    assert_eq!(shown(&rig), ["node-1 suspect 2/2", "node-2 alive 2/2", "node-3 dead 2/2"]);
    rig.exit(lost);
    rig.say(leaving, ClientMessage::Leave);
    assert_eq!(shown(&rig), ["node-1 alive 0/0", "node-3 dead 1/1"]);
}

//! Rules, permits and passes.

use std::time::Duration;

use meetpoint_broker::{BanTarget, ConnId, Event, Input, LeaseHolder, Limits, Output};
use meetpoint_proto::access::Attributes;
use meetpoint_proto::wire::{
    ClientMessage, Hello, LeaseOperation, LeaseRequest, LeaseState, Pass, RoomStay, ServerMessage, encode,
};
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::rig::users::{ban, cluster, enter, id, owner, reenter, rule, rules, terms};
use crate::rig::{Rig, config, connect, hello, key, token};

fn with_rule(from: &str, to: &str) -> Rig {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.feed(rules(vec![rule(from, to, "connect"), rule("*", "", "lease:job")]));
    rig
}

/// Ann's node 1 and Bob's node 2, introduced in a room.
fn introduced(mut rig: Rig) -> (Rig, ConnId, ConnId) {
    let ann = rig.attested(1, owner("ann"), terms(1_000));
    let bob = rig.user(2, "bob");
    rig.say(ann, enter("game"));
    rig.say(ann, connect("node-2", true));
    rig.say(bob, enter("game"));
    assert_eq!(rig.introductions(ann)[0].permit.as_ref().map(|permit| &permit.peer), Some(&owner("bob")));
    rig.log.clear();
    (rig, ann, bob)
}

/// Whether each permit for this peer allowed anything.
fn permits(rig: &Rig, conn: ConnId, n: u16) -> Vec<bool> {
    rig.sent(conn)
        .filter_map(|message| match message {
            ServerMessage::Permit { peer, permit, .. } if *peer == id(n) => Some(!permit.is_denial()),
            _ => None,
        })
        .collect()
}

fn heard(rig: &Rig, conn: ConnId) -> String {
    rig.sent(conn).map(encode).collect()
}

fn lease(name: &str, ask: LeaseOperation) -> ClientMessage {
    ClientMessage::Lease(LeaseRequest { request: 1, name: name.into(), ask })
}

#[test]
fn a_stranger_looks_like_no_node() {
    let mut rig = with_rule("*", "same-owner");
    let early = rig.user(1, "ann");
    rig.user(2, "bob");
    let late = rig.user(3, "ann");
    let name = "node-2".parse().unwrap();
    let holder = LeaseHolder { node: id(2), name, request: 1, token: 1, ttl: Duration::from_secs(9) };
    rig.feed(Input::Lease { cluster: cluster(), name: "job".parse().unwrap(), holder: Some(holder) });
    rig.say(early, lease("job", LeaseOperation::Take { ttl_ms: 5_000, wait: false }));
    assert!(heard(&rig, early).contains("hidden"));
    rig.say(early, connect("node-2", false));
    rig.say(late, connect("nobody", false));
    assert_eq!(rig.connect_failure(early), Some(Code::UnknownPeer));
    assert_eq!(rig.sent(early).last(), rig.sent(late).last());
    rig.feed(Input::Revoke { cluster: cluster(), node: id(2), until_unix_s: 1_900_000_000 });
    let last = rig.user(4, "ann");
    for conn in [early, late, last] {
        let text = heard(&rig, conn);
        assert!(text.contains("node-1") && text.contains("node-4"), "{text}");
        assert!(!text.contains("node-2") && !text.contains(&id(2).to_string()), "{text}");
    }
}

#[test]
fn listings_have_own_nodes_beyond_the_directory_and_follow_the_rules() {
    let limits = Limits { announced_peers: 0, ..Limits::default() };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Private));
    let ann = rig.user(1, "ann");
    rig.user(2, "ann");
    rig.feed(rules(vec![rule("*", "same-owner", "*")]));
    assert!(heard(&rig, ann).contains("node-2"));
    rig.feed(rules(Vec::new()));
    assert_eq!(rig.sent(ann).last(), Some(&ServerMessage::PeerLeft { id: id(2), silent: true }));
}

fn employee(of: &str) -> Attributes {
    Attributes { owner: None, tags: vec![format!("org:{of}"), "staff".into()] }
}

fn organizations_without_a_directory() -> Rig {
    let limits = Limits { announced_peers: 0, ..Limits::default() };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Private));
    rig.feed(rules(vec![rule("*", "same-tag:org:", "connect")]));
    rig
}

#[test]
fn listings_and_permits_follow_a_shared_tag() {
    let mut rig = organizations_without_a_directory();
    let ann = rig.attested(1, employee("acme"), None);
    let bob = rig.attested(2, employee("acme"), None);
    let eve = rig.attested(3, employee("other"), None);
    assert!(heard(&rig, ann).contains("node-2") && heard(&rig, bob).contains("node-1"));
    assert!(!heard(&rig, ann).contains("node-3") && !heard(&rig, eve).contains("node-2"));

    rig.say(ann, connect("node-2", false));
    rig.log.clear();
    rig.feed(Input::Attributes { cluster: cluster(), node: id(2), attributes: employee("other") });

    assert_eq!(permits(&rig, ann, 2), [false]);
    assert!(rig.sent(ann).any(|message| *message == ServerMessage::PeerLeft { id: id(2), silent: true }));
    assert!(heard(&rig, eve).contains("node-2") && heard(&rig, bob).contains("node-3"));
}

#[test]
fn a_large_organization_is_reachable_but_not_listed() {
    let mut rig = organizations_without_a_directory();
    let nodes: Vec<ConnId> = (1..=101).map(|n| rig.attested(n, employee("acme"), None)).collect();
    assert!(heard(&rig, nodes[0]).contains("node-100") && !heard(&rig, nodes[0]).contains("node-101"));

    rig.say(nodes[0], connect("node-101", false));
    assert_eq!(rig.introductions(nodes[0]).len(), 1);

    rig.exit(nodes[1]);
    assert!(matches!(rig.sent(nodes[2]).last(), Some(ServerMessage::PeerLeft { .. })));
}

#[test]
fn a_lost_right_ends_permits_tickets_and_the_relayed_pair() {
    let conn = ConnId(1);
    for change in [
        rules(Vec::new()),
        Input::Attributes { cluster: cluster(), node: id(1), attributes: owner("eve") },
        Input::Message { conn, message: ClientMessage::LeaveRoom { room: "game".into() } },
        Input::Attested { conn, attributes: owner("ann"), pass: None },
        Input::LockOut { cluster: cluster(), owner: "bob".into() },
        Input::EndPass { cluster: cluster(), node: id(2) },
        ban(BanTarget::Node(id(2))),
        ban(BanTarget::Everyone),
    ] {
        let (mut rig, ann, bob) = introduced(with_rule("owner:ann", "same-room"));
        // This report on an earlier path has crossed the introduction.
        rig.say(ann, ClientMessage::PathEnded { peer: id(2) });
        rig.feed(change);
        assert_eq!(permits(&rig, ann, 2), [false]);
        assert_eq!(permits(&rig, bob, 1), [false]);
        assert!(rig.log.iter().any(|output| matches!(output, Output::Unpair { .. })));
        assert!(rig.log.iter().any(|output| matches!(output, Output::Event(Event::TicketEnded { .. }))));
    }
}

#[test]
fn the_receiver_of_a_one_way_rule_only_repairs() {
    let (mut rig, _, bob) = introduced(with_rule("owner:ann", "owner:bob"));
    rig.user(3, "ann");
    rig.say(bob, ClientMessage::WatchPermits { peers: vec![id(3)] });
    rig.say(bob, connect("node-3", false));
    assert!(rig.introductions(bob).is_empty());
    rig.say(bob, connect("node-1", false));
    assert!(rig.introductions(bob)[0].permit.as_ref().unwrap().outbound.is_empty());
}

#[test]
fn a_peer_has_a_minute_to_be_back_in_its_room() {
    for (joins, enters) in [(false, false), (true, false), (true, true)] {
        let (mut rig, ann, bob) = introduced(with_rule("*", "same-room"));
        rig.exit(bob);
        let back = joins.then(|| rig.user(2, "bob"));
        rig.live(Duration::from_secs(59));
        assert!(permits(&rig, ann, 2).is_empty());
        if let Some(bob) = back.filter(|_| enters) {
            rig.say(bob, enter("game"));
        }
        rig.live(Duration::from_secs(2));
        assert_eq!(permits(&rig, ann, 2).is_empty(), enters);
    }
}

#[test]
fn a_new_broker_waits_for_peers_and_their_rooms() {
    let mut rig = with_rule("*", "same-room");
    let ann = rig.user(1, "ann");
    rig.say(ann, ClientMessage::WatchPermits { peers: vec![id(2), id(3)] });
    let bob = rig.user(2, "bob");
    rig.say(ann, enter("game"));
    rig.say(bob, enter("game"));
    assert!(permits(&rig, ann, 3).is_empty());
    rig.live(Duration::from_secs(61));
    assert_eq!(permits(&rig, ann, 2), [true]);
    assert_eq!(permits(&rig, ann, 3), [false]);
}

#[test]
fn a_lock_out_reaches_absent_nodes_and_watchers() {
    let (mut rig, ann, bob) = introduced(Rig::new(EffectiveNetwork::Private));
    rig.exit(ann);
    rig.exit(bob);
    rig.feed(Input::LockOut { cluster: cluster(), owner: "bob".into() });
    assert!(rig.log.iter().any(|output| matches!(output, Output::EndAllocations { .. })));
    let ann = rig.user(1, "ann");
    rig.say(ann, ClientMessage::WatchPermits { peers: vec![id(2)] });
    assert_eq!(permits(&rig, ann, 2), [false]);
    assert!(!has_lapsed(&rig, ann));
}

#[test]
fn only_a_next_pass_prolongs_a_membership_and_at_a_limited_rate() {
    let (mut rig, ann, conn) = introduced(Rig::new(EffectiveNetwork::Private));
    rig.say(conn, ClientMessage::Renew);
    assert!(rig.log.is_empty());
    for _ in 0..11 {
        rig.say(conn, ClientMessage::Pass { pass: Pass("next".into()) });
        rig.feed(Input::Attested { conn, attributes: owner("bob"), pass: terms(120) });
        rig.feed(Input::Renewed { conn, not_after_unix_s: 1_800_000_120, credential: None });
    }
    assert_eq!(rig.log.iter().filter(|output| matches!(output, Output::RenewPass { .. })).count(), 10);
    rig.live(Duration::from_secs(119));
    assert!(!rig.closed(conn));
    rig.live(Duration::from_secs(1));
    assert_eq!(rig.refusal(conn), Some(Code::PassExpired));
    assert_eq!(permits(&rig, ann, 2), [false]);
    assert!([ann, conn].into_iter().all(|conn| has_lapsed(&rig, conn)));
}

fn has_lapsed(rig: &Rig, conn: ConnId) -> bool {
    rig.sent(conn).any(|message| matches!(message, ServerMessage::Permit { lapsed: true, .. }))
}

#[test]
fn a_pass_counts_only_if_the_transcript_covers_it() {
    for revision in [0, 4] {
        let mut rig = Rig::new(EffectiveNetwork::Private);
        let hello = Hello { revision, pass: Some(Pass("jwt".into())), ..hello(1, "10.0.0.1") };
        rig.handshake("10.0.0.1:5000", &hello, &key(1), &token());
        let has_pass = |output: &Output| matches!(output, Output::Admit(request) if request.pass.is_some());
        assert_eq!(rig.log.iter().any(has_pass), revision > 0);
    }
}

#[test]
fn each_name_in_a_decision_needs_a_rule() {
    for names in [["job"; 3], ["x", "job", "job"], ["job", "x", "job"], ["job", "job", "x"]] {
        let mut rig = with_rule("*", "*");
        let ann = rig.user(1, "ann");
        let more = vec![(names[1].into(), LeaseState::default())];
        let ask =
            LeaseOperation::Decide { value: LeaseState::default(), more, forget: vec![names[2].into()] };
        rig.say(ann, lease(names[0], ask));
        assert_eq!(heard(&rig, ann).contains("access_denied"), names.contains(&"x"));
    }
}

#[test]
fn a_leaderless_server_keeps_the_permits_of_peers_elsewhere() {
    let mut rig = with_rule("*", "same-room");
    rig.broker = rig.broker.with_leaderless(true);
    let (mut rig, ann, bob) = introduced(rig);
    rig.say(ann, ClientMessage::WatchPermits { peers: vec![id(3)] });
    rig.exit(bob);
    rig.live(Duration::from_secs(99));
    assert!(permits(&rig, ann, 2).is_empty());
    rig.live(Duration::from_secs(2));
    assert_eq!(permits(&rig, ann, 2), [false], "the pass has ended");
    assert!(permits(&rig, ann, 3).is_empty());
}

#[test]
fn a_room_ban_applies_during_the_grace_period() {
    for target in [BanTarget::Node(id(2)), BanTarget::Everyone] {
        for has_rejoined in [false, true] {
            let (mut rig, ann, bob) = introduced(with_rule("*", "same-room"));
            rig.exit(bob);
            let rejoined = has_rejoined.then(|| rig.user(2, "bob"));
            assert!(!permits(&rig, ann, 2).contains(&false));

            rig.feed(ban(target.clone()));
            assert_eq!(permits(&rig, ann, 2), [false]);

            let bob = rejoined.unwrap_or_else(|| rig.user(2, "bob"));
            rig.say(bob, enter("game"));
            assert!(rig.broker.rooms_of(&cluster(), &id(2)).is_empty());
        }
    }
}

#[test]
fn a_new_broker_enforces_the_passes_of_peers_that_stay_offline() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.attested(1, owner("ann"), terms(1_000));
    rig.say(conn, ClientMessage::WatchPermits { peers: (2..6).map(id).collect() });
    rig.live(Duration::from_secs(5));
    assert!(
        rig.log.iter().any(|output| matches!(output, Output::FindPasses { peers, .. } if peers.len() == 4))
    );

    // Node 3 returns with a new pass, and node 5 has joined with a token.
    let soon = Some(1_800_000_020);
    let expiries = vec![(id(2), soon), (id(3), soon), (id(4), Some(u64::MAX)), (id(5), None)];
    rig.feed(Input::PassesFound { conn, expiries });
    rig.attested(3, owner("bob"), terms(1_000));

    for (seconds, expected) in [(14, vec![]), (2, vec![2]), (38, vec![2]), (2, vec![2, 4])] {
        rig.live(Duration::from_secs(seconds));
        let denied: Vec<u16> = (2..6).filter(|n| permits(&rig, conn, *n).contains(&false)).collect();
        assert_eq!(denied, expected);
    }
}

#[test]
fn a_new_broker_does_not_wait_for_removed_members() {
    for (target, expected) in [
        (BanTarget::Node(id(1)), vec![false]),
        (BanTarget::Node(id(2)), vec![false]),
        (BanTarget::Everyone, vec![false]),
        (BanTarget::Node(id(3)), vec![]),
    ] {
        let mut rig = with_rule("*", "same-room");
        rig.feed(ban(target));

        let ann = rig.user(1, "ann");
        rig.say(ann, reenter(RoomStay::default()));
        rig.say(ann, ClientMessage::WatchPermits { peers: vec![id(2)] });
        assert_eq!(permits(&rig, ann, 2), expected);
    }
}

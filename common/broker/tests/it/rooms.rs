//! Rooms: their order, limits and bans.

use std::time::Duration;

use meetpoint_broker::{BanTarget, ConnId, Input};
use meetpoint_proto::access::PassTerms;
use meetpoint_proto::wire::{
    ClientMessage, MAX_ROOMS_PER_NODE, RoomReceipt, RoomStay, RoomUpdate, ServerMessage,
};
use meetpoint_proto::{EffectiveNetwork, NodeId};

use crate::rig::Rig;
use crate::rig::users::{ban, cluster, enter, id, owner, reenter, rule, rules};

fn updates(rig: &Rig, conn: ConnId) -> Vec<&str> {
    let mut words = Vec::new();
    for message in rig.sent(conn) {
        let ServerMessage::Room { update, .. } = message else { continue };
        match update {
            RoomUpdate::Joined(members) => words.extend(members.iter().map(|member| member.name.as_str())),
            RoomUpdate::Entered => words.push("entered"),
            RoomUpdate::Exited => words.push("exited"),
            RoomUpdate::Left(_) => words.push("left"),
            RoomUpdate::Refused(refusal) => words.push(refusal.code.as_str()),
        }
    }
    words
}

fn receipt(rig: &Rig, conn: ConnId) -> RoomReceipt {
    let receipts = rig.sent(conn).filter_map(|message| match message {
        ServerMessage::Room { receipt, .. } => receipt.clone(),
        _ => None,
    });
    *receipts.last().expect("a receipt")
}

/// Returns the stay of node 1 in the room `game`, at a broker without bans.
fn earlier_stay() -> RoomStay {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.user(1, "ann");
    rig.say(conn, enter("game"));
    receipt(&rig, conn).stay
}

fn renewed_pass(room: &str) -> PassTerms {
    PassTerms {
        rooms: vec![room.into()],
        until_unix_s: 1_800_001_000,
        issued_unix_s: Some(1_800_000_050),
        for_peers: None,
    }
}

#[test]
fn members_come_first_and_then_the_changes() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [ann, bob, eve] = [1, 2, 3].map(|n| rig.user(n, "user"));
    for conn in [ann, bob, eve, eve] {
        rig.say(conn, enter("game"));
    }
    rig.exit(ann);
    assert_eq!(updates(&rig, bob), ["node-1", "entered", "node-3", "left"]);
    assert_eq!(Vec::from_iter(rig.broker.room_mates(&cluster(), &id(2))), [id(3)]);
    rig.say(bob, ClientMessage::LeaveRoom { room: "game".into() });
    assert_eq!(updates(&rig, bob).last(), Some(&"exited"));
}

#[test]
fn only_deliberate_departures_are_final() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [ann, bob, eve, observer] = [1, 2, 3, 4].map(|n| rig.user(n, "user"));
    for conn in [ann, bob, eve, observer] {
        rig.say(conn, enter("game"));
    }

    rig.exit(ann);
    rig.say(bob, ClientMessage::LeaveRoom { room: "game".into() });
    rig.say(eve, ClientMessage::Leave);

    let flags = rig.sent(observer).filter_map(|message| match message {
        ServerMessage::Room { update: RoomUpdate::Left(_), is_final, .. } => Some(*is_final),
        _ => None,
    });
    assert_eq!(Vec::from_iter(flags), [false, true, true]);
}

#[test]
fn a_refusal_names_its_cause() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let ann = rig.user(1, "ann");
    for n in 0..=MAX_ROOMS_PER_NODE {
        rig.say(ann, enter(&format!("game-{n}")));
    }
    rig.say(ann, enter("office"));
    rig.say(ann, enter("game\n"));
    assert_eq!(updates(&rig, ann)[MAX_ROOMS_PER_NODE..], ["too_many_rooms", "access_denied", "bad_name"]);
}

#[test]
fn a_crowd_arrives_paced_and_in_pages() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conns: Vec<ConnId> = (0..140).map(|n| rig.user(n, "user")).collect();
    for &conn in &conns {
        let metadata = [("note".to_owned(), "x".repeat(500))].into();
        rig.say(conn, ClientMessage::EnterRoom { room: "game []".into(), metadata, stay: None });
    }
    assert_eq!(updates(&rig, conns[0]).len(), 128);
    rig.pass(Duration::from_millis(100));
    for conn in [conns[0], conns[139]] {
        assert_eq!(updates(&rig, conn).len(), 140);
    }
}

#[test]
fn a_ban_overrides_a_rule_unless_the_pass_is_newer() {
    let pass = |issued_unix_s| {
        Some(PassTerms { rooms: Vec::new(), until_unix_s: 1_800_001_000, issued_unix_s, for_peers: None })
    };

    for (pass, elapsed_s, expected) in [
        (pass(Some(1_800_000_000)), 100, "room_closed"),
        (pass(Some(1_800_000_001)), 1, "entered"),
        (pass(None), 9, "room_closed"),
        (pass(None), 10, "entered"),
        (None, 59, "room_closed"),
        (None, 60, "entered"),
    ] {
        let mut rig = Rig::new(EffectiveNetwork::Private);
        rig.feed(rules(vec![rule("owner:ann", "", "room:*")]));
        rig.feed(ban(BanTarget::Everyone));
        rig.pass(Duration::from_secs(elapsed_s));

        for (n, user, expected) in [(1, "ann", expected), (2, "stranger", "access_denied")] {
            let conn = rig.attested(n, owner(user), pass.clone());
            rig.say(conn, enter("game"));
            assert_eq!(updates(&rig, conn), [expected], "{pass:?} after {elapsed_s} s");
        }
    }
}

#[test]
fn other_nodes_of_a_removed_user_may_stay_but_not_enter() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [inside, outside] = [1, 2].map(|n| rig.user(n, "eve"));
    rig.say(inside, enter("game"));
    rig.feed(ban(BanTarget::Owner("eve".into())));

    rig.say(inside, enter("game"));
    rig.say(outside, enter("game"));
    rig.say(outside, enter("game-2"));
    assert_eq!(updates(&rig, inside), ["entered", "entered"]);
    assert_eq!(updates(&rig, outside), ["access_denied", "entered"]);
}

#[test]
fn a_ban_ends_only_the_stays_that_began_before_it() {
    for (target, code) in
        [(BanTarget::Node(id(1)), "removed_from_room"), (BanTarget::Everyone, "room_closed")]
    {
        for pass in [Some(renewed_pass("game")), None] {
            let restart = || {
                let mut rig = Rig::new(EffectiveNetwork::Private);
                rig.feed(ban(target.clone()));
                rig.pass(Duration::from_secs(100));
                let conn = rig.attested(1, owner("ann"), pass.clone());
                (rig, conn)
            };

            let (mut rig, conn) = restart();
            rig.say(conn, reenter(earlier_stay()));
            rig.say(conn, enter("game"));
            assert_eq!(updates(&rig, conn), [code, "entered"]);

            let stay = receipt(&rig, conn).stay;
            let (mut rig, conn) = restart();
            rig.say(conn, reenter(stay));
            assert_eq!(updates(&rig, conn), ["entered"]);
        }
    }
}

#[test]
fn without_access_only_a_former_member_learns_of_a_closure() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.feed(ban(BanTarget::Everyone));

    for (n, expected) in [(1, "room_closed"), (2, "access_denied")] {
        let conn = rig.attested(n, owner("ann"), Some(renewed_pass("lobby")));
        rig.say(conn, reenter(earlier_stay()));
        assert_eq!(updates(&rig, conn), [expected]);
    }
}

#[test]
fn only_recently_disconnected_members_are_awaited() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [ann, bob, eve] = [1, 2, 3].map(|n| rig.user(n, "user"));
    for conn in [ann, bob, eve] {
        rig.say(conn, reenter(RoomStay::default()));
    }
    assert_eq!(receipt(&rig, ann).awaited, None, "anyone may return to a new broker");

    rig.live(Duration::from_secs(40));
    rig.exit(bob);
    rig.exit(eve);
    rig.feed(ban(BanTarget::Node(id(3))));
    rig.say(ann, reenter(RoomStay::default()));
    assert_eq!(receipt(&rig, ann).awaited, Some(vec![id(2)]));

    rig.live(Duration::from_secs(40));
    rig.say(ann, reenter(RoomStay::default()));
    assert_eq!(receipt(&rig, ann).awaited, Some(Vec::new()));
}

fn restarted_with(nodes: Option<Vec<NodeId>>) -> Rig {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.feed(Input::EarlierNodes { cluster: cluster(), nodes });
    rig
}

#[test]
fn a_list_is_partial_until_all_nodes_return_or_time_runs_out() {
    let cases = [(Some(vec![]), 0), (Some(vec![id(2)]), 7), (Some(vec![id(2), id(3)]), 40), (None, 40)];

    for (earlier, complete_after_s) in cases {
        let mut rig = restarted_with(earlier);
        let ann = rig.user(1, "ann");
        rig.say(ann, enter("game"));

        for second in 0..45 {
            if second == 5 {
                rig.user(2, "bob");
            }
            let is_partial = second < complete_after_s;
            assert_eq!(receipt(&rig, ann).is_partial, is_partial, "{second} of {complete_after_s} s");
            assert_eq!(rig.broker.rooms_incomplete_for(rig.now, &cluster()).is_some(), is_partial);
            rig.live(Duration::from_secs(1));
        }
    }
}

#[test]
fn the_order_of_entry_survives_a_restart_and_cannot_be_forged() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let [ann, bob] = [1, 2].map(|n| {
        let conn = rig.user(n, "user");
        rig.say(conn, enter("game"));
        receipt(&rig, conn)
    });
    assert!(ann.order < bob.order);

    let mut forged = bob.stay;
    forged.proof[..6].fill(0);
    let mut rig = restarted_with(None);
    let [bob_again, ann_again, eve] = [(2, bob.stay), (1, ann.stay), (3, forged)].map(|(n, stay)| {
        let conn = rig.user(n, "user");
        rig.say(conn, reenter(stay));
        receipt(&rig, conn).order
    });

    assert_eq!((ann_again, bob_again), (ann.order, bob.order));
    assert!(eve > bob.order);
}

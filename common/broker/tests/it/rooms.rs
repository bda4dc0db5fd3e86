//! Rooms: their order, limits and bans.

use std::time::Duration;

use meetpoint_broker::{BanTarget, ConnId};
use meetpoint_proto::EffectiveNetwork;
use meetpoint_proto::access::PassTerms;
use meetpoint_proto::wire::{ClientMessage, MAX_ROOMS_PER_NODE, RoomUpdate, ServerMessage};

use crate::rig::Rig;
use crate::rig::users::{ban, cluster, enter, id, owner, rule, rules};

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
        rig.say(conn, ClientMessage::EnterRoom { room: "game []".into(), metadata });
    }
    assert_eq!(updates(&rig, conns[0]).len(), 128);
    rig.pass(Duration::from_millis(100));
    for conn in [conns[0], conns[139]] {
        assert_eq!(updates(&rig, conn).len(), 140);
    }
}

#[test]
fn a_ban_overrides_a_rule_unless_the_pass_is_newer() {
    let pass =
        |issued_unix_s| Some(PassTerms { rooms: Vec::new(), until_unix_s: 1_800_001_000, issued_unix_s });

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

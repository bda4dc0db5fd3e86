//! Rooms: their order and their limits.

use std::time::Duration;

use meetpoint_broker::ConnId;
use meetpoint_proto::EffectiveNetwork;
use meetpoint_proto::wire::{ClientMessage, MAX_ROOMS_PER_NODE, RoomUpdate, ServerMessage};

use crate::rig::Rig;
use crate::rig::users::{cluster, enter, id};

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
    rig.say(ann, enter("game[]"));
    assert_eq!(updates(&rig, ann)[MAX_ROOMS_PER_NODE..], ["too_many_rooms", "access_denied", "bad_name"]);
}

#[test]
fn a_crowd_arrives_paced_and_in_pages() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conns: Vec<ConnId> = (0..140).map(|n| rig.user(n, "user")).collect();
    for &conn in &conns {
        let metadata = [("note".to_owned(), "x".repeat(500))].into();
        rig.say(conn, ClientMessage::EnterRoom { room: "game".into(), metadata });
    }
    assert_eq!(updates(&rig, conns[0]).len(), 128);
    rig.pass(Duration::from_millis(100));
    for conn in [conns[0], conns[139]] {
        assert_eq!(updates(&rig, conn).len(), 140);
    }
}

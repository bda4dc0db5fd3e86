//! Passes, permits and rooms.

use std::collections::BTreeMap;
use std::time::Duration;

use meetpoint_agent::{Ended, Input, Output, RoomNews};
use meetpoint_proto::access::{Allowed, Attributes, Permit};
use meetpoint_proto::wire::{
    ClientMessage, Introduction, Pass, Refusal, Renewal, RoomMember, RoomReceipt, RoomStay, RoomUpdate,
    ServerMessage,
};
use meetpoint_proto::{Certificate, Code, NodeId};

use crate::rig::{MS, Rig, UNIX_S, carry};

const SECOND: Duration = Duration::from_secs(1);

fn pass(text: &str) -> Pass {
    Pass(text.to_owned())
}

fn with_pass() -> Rig {
    let mut rig = Rig::new(1);
    rig.input(Input::Pass(Some(pass("first"))));
    rig
}

fn certify(rig: &mut Rig, lifetime_s: u64) {
    let certificate =
        rig.resign(&Certificate { not_after_unix_s: UNIX_S + lifetime_s, ..rig.own_certificate() });
    rig.tell(ServerMessage::Certificate(Box::new(Renewal { certificate, stun: None })));
}

fn fetches(rig: &mut Rig) -> usize {
    rig.take().iter().filter(|output| matches!(output, Output::FetchPass)).count()
}

fn rejection(rig: &Rig) -> Option<Code> {
    rig.log.iter().find_map(|output| match output {
        Output::Ended(Ended::Rejected(refusal)) => Some(refusal.code),
        _ => None,
    })
}

fn lose_server(rig: &mut Rig) {
    rig.input(Input::ControlClosed);
    rig.advance(2 * SECOND);
}

/// Enters a room, and returns the message that this causes.
fn enter(rig: &mut Rig) -> ClientMessage {
    rig.input(Input::EnterRoom { room: "game".to_owned(), metadata: BTreeMap::new() });
    ClientMessage::EnterRoom { room: "game".to_owned(), metadata: BTreeMap::new(), stay: None }
}

fn reentry(stay: RoomStay) -> ClientMessage {
    ClientMessage::EnterRoom { room: "game".to_owned(), metadata: BTreeMap::new(), stay: Some(stay) }
}

fn update(rig: &mut Rig, update: RoomUpdate) {
    rig.tell(ServerMessage::Room { room: "game".to_owned(), update, receipt: None, is_final: false });
}

fn news(rig: &mut Rig) -> Vec<RoomNews> {
    let of_room = |output| if let Output::Room { news, .. } = output { Some(news) } else { None };
    rig.take().into_iter().filter_map(of_room).collect()
}

fn member(n: u8) -> RoomMember {
    let id = NodeId::from_bytes([n; 32]);
    RoomMember {
        id,
        name: format!("node-{n}"),
        attributes: Attributes::default(),
        metadata: BTreeMap::new(),
        pass: None,
        order: n.into(),
    }
}

#[test]
fn a_short_pass_is_replaced_in_time_although_the_backend_is_slow_and_fails() {
    let mut rig = with_pass();
    rig.join();
    certify(&mut rig, 20);
    for (seconds, expected) in [(11, 0), (3, 1), (2, 0)] {
        rig.advance(seconds * SECOND);
        assert_eq!(fetches(&mut rig), expected);
    }
    rig.input(Input::Pass(None));
    assert_eq!(fetches(&mut rig), 0);
    rig.advance(SECOND);
    assert_eq!(fetches(&mut rig), 1);
    rig.input(Input::Pass(Some(pass("next"))));
    assert_eq!(rig.messages(), [ClientMessage::Pass { pass: pass("next") }]);
    certify(&mut rig, 3600);
    lose_server(&mut rig);
    let hello = rig.open();
    assert_eq!(hello.pass, Some(pass("next")));
    assert_eq!(hello.certificate, None);
}

#[test]
fn only_a_fresh_bad_pass_ends_the_node() {
    for (code, expected) in
        [(Code::BadPass, Some(Code::BadPass)), (Code::PassExpired, None), (Code::KeysUnavailable, None)]
    {
        let mut rig = with_pass();
        rig.join();
        rig.tell(ServerMessage::Closing(Refusal::new(code)));
        assert_eq!(fetches(&mut rig), 1);
        rig.input(Input::Pass(Some(pass("next"))));
        rig.advance(MS);
        assert_eq!(rig.open().pass, Some(pass("next")));
        rig.tell(ServerMessage::Rejected(Refusal::new(code)));
        assert_eq!(rejection(&rig), expected);
    }
}

#[test]
fn the_replacement_for_an_expired_pass_is_used_without_waiting_for_the_backoff() {
    let mut rig = with_pass();
    rig.join();
    rig.tell(ServerMessage::Closing(Refusal::new(Code::PassExpired)));

    for (expired, next) in [("first", "second"), ("second", "third")] {
        assert_eq!(fetches(&mut rig), 1);
        rig.input(Input::Pass(Some(pass(expired))));
        rig.advance(5 * SECOND);
        assert_eq!(fetches(&mut rig), 1, "the source is polled");
        assert_eq!(rig.open().pass, Some(pass(expired)));
        rig.tell(ServerMessage::Rejected(Refusal::new(Code::PassExpired)));

        rig.input(Input::Pass(Some(pass(next))));
        rig.advance(MS);
        assert_eq!(rig.open().pass, Some(pass(next)));
        rig.tell(ServerMessage::Rejected(Refusal::new(Code::PassExpired)));
    }
}

#[test]
fn a_pass_that_expired_before_it_was_presented_costs_no_backoff() {
    let mut rig = with_pass();
    rig.open();
    rig.tell(ServerMessage::Rejected(Refusal::new(Code::PassExpired)));

    rig.input(Input::Pass(Some(pass("second"))));
    rig.advance(MS);
    assert_eq!(rig.open().pass, Some(pass("second")));
}

#[test]
fn an_earlier_server_has_neither_passes_nor_rooms() {
    let mut rig = with_pass();
    rig.revision = 3;
    rig.open();
    assert_eq!(rig.challenge(), None);
    assert_eq!(rejection(&rig), Some(Code::ProtocolVersion));
    let mut rig = Rig::new(1);
    rig.revision = 3;
    rig.join();
    enter(&mut rig);
    assert!(matches!(news(&mut rig)[..], [RoomNews::Refused(Refusal { code: Code::ProtocolVersion, .. })]));
}

#[test]
fn a_denied_room_is_tried_with_one_fresh_pass() {
    let mut rig = with_pass();
    rig.join();
    let request = enter(&mut rig);
    let denied = Refusal::new(Code::AccessDenied);
    update(&mut rig, RoomUpdate::Refused(denied.clone()));
    assert_eq!(fetches(&mut rig), 1);
    rig.input(Input::Pass(Some(pass("next"))));
    assert!(!rig.messages().contains(&request));
    certify(&mut rig, 3600);
    assert!(rig.messages().contains(&request));
    update(&mut rig, RoomUpdate::Refused(denied.clone()));
    assert_eq!(news(&mut rig), [RoomNews::Refused(denied)]);
}

#[test]
fn after_a_lost_server_only_the_difference_is_reported() {
    let mut rig = Rig::new(1);
    rig.join();
    enter(&mut rig);
    update(&mut rig, RoomUpdate::Joined(vec![member(2), member(3), member(4)]));
    update(&mut rig, RoomUpdate::Entered);
    lose_server(&mut rig);
    let listed = |is_complete| RoomNews::Listed { order: 0, is_complete };
    assert_eq!(news(&mut rig)[3..], [RoomNews::Entered, listed(false)]);
    rig.join_with(|_| {});
    assert!(rig.messages().contains(&reentry(RoomStay::default())));
    update(&mut rig, RoomUpdate::Joined(vec![member(2), member(5)]));
    update(&mut rig, RoomUpdate::Entered);
    rig.advance(30 * SECOND);
    update(&mut rig, RoomUpdate::Joined(vec![member(3)]));
    assert_eq!(news(&mut rig), [RoomNews::Joined(Box::new(member(5))), listed(true)]);
    rig.advance(10 * SECOND);
    assert_eq!(news(&mut rig), [RoomNews::Left(member(4).id)]);
}

#[test]
fn under_rules_a_path_needs_a_permit_and_ends_with_it() {
    let mut a = Rig::new(1);
    let mut b = Rig::new(2);
    a.join_with(|welcome| welcome.has_rules = true);
    b.join();
    let introduction = a.introduction(1, 2, &["20.0.0.2:4000"]);
    a.introduce(introduction.clone());
    assert_eq!(a.agent.counters().tickets_refused, 1);
    let permit = Permit { inbound: Allowed::all(), ..Permit::default() };
    a.introduce(Introduction { permit: Some(Box::new(permit.clone())), ..introduction });
    b.introduce(b.introduction(1, 1, &["20.0.0.1:4000"]));
    for _ in 0..10 {
        a.advance(20 * MS);
        b.advance(20 * MS);
        carry(&mut a, &mut b);
    }
    lose_server(&mut a);
    assert!(!a.log.iter().any(|output| matches!(output, Output::OpenIntroducer { .. })));
    assert_eq!(a.agent.peer_permit(&b.id()), permit);
    a.join_with(|welcome| welcome.has_rules = true);
    assert!(a.messages().contains(&ClientMessage::WatchPermits { peers: vec![b.id()] }));
    a.tell(ServerMessage::Permit { peer: b.id(), permit: Box::default(), lapsed: false });
    assert_eq!(a.paths().last(), Some(&None));
}

#[test]
fn updates_of_an_earlier_stay_are_ignored() {
    let mut rig = Rig::new(1);
    rig.join();
    enter(&mut rig);
    rig.input(Input::LeaveRoom("game".to_owned()));
    enter(&mut rig);
    update(&mut rig, RoomUpdate::Joined(vec![member(2)]));
    update(&mut rig, RoomUpdate::Entered);
    update(&mut rig, RoomUpdate::Exited);
    update(&mut rig, RoomUpdate::Joined(vec![member(3)]));
    update(&mut rig, RoomUpdate::Entered);
    assert_eq!(news(&mut rig), [RoomNews::Joined(Box::new(member(3))), RoomNews::Entered]);
}

#[test]
fn a_removed_node_fetches_a_pass_only_if_the_application_enters_again() {
    for code in [Code::RemovedFromRoom, Code::RoomClosed] {
        let mut rig = with_pass();
        rig.join();
        enter(&mut rig);
        update(&mut rig, RoomUpdate::Entered);

        let removal = Refusal::new(code).detail("cheating");
        update(&mut rig, RoomUpdate::Refused(removal.clone()));
        assert_eq!(news(&mut rig).last(), Some(&RoomNews::Refused(removal.clone())));

        enter(&mut rig);
        update(&mut rig, RoomUpdate::Refused(removal));
        assert_eq!(fetches(&mut rig), 1);
    }
}

#[test]
fn a_reentry_continues_the_stay_and_waits_only_for_awaited_members() {
    let stay = RoomStay { closed_unix_s: 7, ..RoomStay::default() };
    let awaited = Some(vec![member(3).id]);
    let receipt = Some(Box::new(RoomReceipt { stay, awaited, wait_ms: 39_000, ..RoomReceipt::default() }));
    let entered = ServerMessage::Room {
        room: "game".to_owned(),
        update: RoomUpdate::Entered,
        receipt,
        is_final: false,
    };
    let mut rig = Rig::new(1);
    rig.join();
    enter(&mut rig);
    update(&mut rig, RoomUpdate::Joined(vec![member(2), member(3)]));
    rig.tell(entered.clone());
    lose_server(&mut rig);
    let listed = |is_complete| RoomNews::Listed { order: 0, is_complete };
    assert_eq!(news(&mut rig)[2..], [RoomNews::Entered, listed(false)]);

    rig.join_with(|_| {});
    assert!(rig.messages().contains(&reentry(stay)));
    rig.tell(entered);
    assert_eq!(news(&mut rig), [RoomNews::Left(member(2).id), listed(true)]);

    rig.advance(5 * SECOND);
    assert_eq!(news(&mut rig), [RoomNews::Left(member(3).id)]);
}

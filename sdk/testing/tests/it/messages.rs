//! Tests the delivery, the reports and the limits of room messages.

use std::time::Duration;

use futures_util::FutureExt as _;
use meetpoint::messages::{Channel, MessageError, MissedReason};
use meetpoint::{Node, NodeKey, Room, RoomEvent};
use meetpoint_testing::{Options, TestServer};

const MIB: usize = 1 << 20;

struct Member {
    chat: Channel,
    room: Room,
    node: Node,
}

impl Member {
    async fn enter(node: Node) -> Self {
        let room = node.room("lobby").await.unwrap();
        Self { chat: room.channel("chat").unwrap(), room, node }
    }

    async fn sees(&mut self, count: usize) {
        while self.room.members().len() != count {
            soon(self.room.next()).await.unwrap();
        }
        while let Some(Ok(_)) = self.room.next().now_or_never() {}
    }

    async fn read(&self) -> String {
        soon(self.chat.recv()).await.unwrap().data.as_text().unwrap().to_owned()
    }
}

/// The timeout is only reached if a test fails.
async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(90), future).await.unwrap()
}

async fn meet<const N: usize>(server: &TestServer, names: [&str; N]) -> [Member; N] {
    let mut members = Vec::new();
    for name in names {
        members.push(Member::enter(server.node(name).await.unwrap()).await);
    }
    for member in &mut members {
        member.sees(N - 1).await;
    }
    members.try_into().ok().unwrap()
}

#[tokio::test]
async fn messages_reach_only_their_recipients_in_their_room() {
    let server = TestServer::start().unwrap();
    let [alice, bob, carol] = meet(&server, ["alice", "bob", "carol"]).await;
    let at_bob = bob.node.room("other").await.unwrap();
    let at_alice = alice.node.room("other").await.unwrap();

    at_alice.channel("chat").unwrap().broadcast("elsewhere").await.unwrap();
    alice.chat.send("bob", vec![0xFF; MIB]).await.unwrap();
    alice.chat.broadcast("").await.unwrap();

    let private = soon(bob.chat.recv()).await.unwrap();
    assert_eq!(private.from.id, alice.node.id());
    assert!(private.data == vec![0xFF; MIB].into());
    assert_eq!([bob.read().await, carol.read().await], ["", ""]);
    assert_eq!(soon(at_bob.channel("chat").unwrap().recv()).await.unwrap().data, "elsewhere".into());

    bob.room.unreliable_channel("chat").unwrap().send(&private.from, "datagram").await.unwrap();
    assert_eq!(alice.read().await, "datagram");
}

#[tokio::test]
async fn nothing_is_lost_or_repeated_when_either_side_reconnects() {
    let server = TestServer::start_with(&Options::default().relay_only(true)).unwrap();
    let [mut alice, mut bob] = meet(&server, ["alice", "bob"]).await;

    for name in ["bob", "alice"] {
        // The outage starts before the delayed acknowledgement, so this message is sent twice.
        alice.chat.broadcast("before").await.unwrap();
        assert_eq!(bob.read().await, "before");
        server.disconnect(name).unwrap();
        if name == "bob" { &mut alice } else { &mut bob }.sees(0).await;

        for number in 0..100 {
            alice.chat.broadcast(number.to_string()).await.unwrap();
        }
        server.reconnect(name).unwrap();
        for number in 0..100 {
            assert_eq!(bob.read().await, number.to_string());
        }
    }
    assert_eq!(alice.chat.missed().now_or_never(), None);
}

#[tokio::test]
async fn an_outage_before_the_first_connection_loses_nothing() {
    let server = TestServer::start_with(&Options::default().relay_only(true)).unwrap();
    let [bob, carol, dave] = meet(&server, ["bob", "carol", "dave"]).await;
    let node = server.node("alice").await.unwrap();
    let mut room = node.room("lobby").await.unwrap();

    dave.node.leave().await;
    server.disconnect("bob").unwrap();
    server.disconnect("carol").unwrap();
    while !room.members().is_empty() {
        soon(room.next()).await.unwrap();
    }
    let chat = room.channel("chat").unwrap();
    chat.broadcast("during").await.unwrap();

    server.reconnect("bob").unwrap();
    assert_eq!(bob.read().await, "during");
    assert!(matches!(chat.send("dave", "").await, Err(MessageError::NotMember(_))));

    // A member that enters anew is reported instead.
    drop(carol.room);
    soon(carol.chat.missed()).await;
    server.reconnect("carol").unwrap();
    let carol = Member::enter(carol.node).await;
    assert_eq!(soon(chat.missed()).await.unwrap().member.id, carol.node.id());
}

#[tokio::test]
async fn a_member_that_enters_again_gets_no_history() {
    let server = TestServer::start().unwrap();
    let [mut alice, bob] = meet(&server, ["alice", "bob"]).await;
    alice.chat.broadcast("first stay").await.unwrap();
    assert_eq!(bob.read().await, "first stay");

    drop(bob.room);
    alice.sees(0).await;
    alice.chat.broadcast("secret").await.unwrap();
    assert!(matches!(bob.chat.recv().await, Err(MessageError::Left)));

    let bob = Member::enter(bob.node).await;
    alice.sees(1).await;
    alice.chat.broadcast("second stay").await.unwrap();
    assert_eq!(bob.read().await, "second stay");
}

#[tokio::test]
async fn leaving_delivers_messages_that_still_need_a_connection() {
    let server = TestServer::start().unwrap();
    let [alice, bob, carol] = meet(&server, ["alice", "bob", "carol"]).await;

    bob.chat.send("alice", "leaves the room").await.unwrap();
    drop(bob.room);
    assert_eq!(alice.read().await, "leaves the room");
    assert_eq!(soon(bob.chat.missed()).await, None);

    carol.chat.send("alice", "shuts down").await.unwrap();
    soon(carol.node.leave()).await;
    assert_eq!(alice.read().await, "shuts down");
}

#[tokio::test]
async fn entering_again_waits_for_the_messages_of_the_previous_stay() {
    let server = TestServer::start().unwrap();
    let [alice] = meet(&server, ["alice"]).await;
    let node = server.node("bob").await.unwrap();

    for text in ["one", "two", "three"] {
        let bob = Member::enter(node.clone()).await;
        bob.chat.broadcast(text).await.unwrap();
    }
    assert_eq!([alice.read().await, alice.read().await, alice.read().await], ["one", "two", "three"]);
}

#[tokio::test]
async fn opening_a_channel_connects_to_the_members() {
    let server = TestServer::start().unwrap();
    let [alice, _bob] = meet(&server, ["alice", "bob"]).await;

    soon(async {
        while alice.node.explain("bob").contains("not tried to connect") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_member_that_does_not_read_is_reported_and_blocks_nothing() {
    let server = TestServer::start().unwrap();
    let [alice, bob, carol] = meet(&server, ["alice", "bob", "carol"]).await;

    for number in 0..24 {
        soon(alice.chat.broadcast(vec![number; MIB])).await.unwrap();
        assert_eq!(soon(bob.chat.recv()).await.unwrap().data[0], number);
    }
    alice.room.channel("other").unwrap().send("carol", "still works").await.unwrap();
    soon(carol.room.channel("other").unwrap().recv()).await.unwrap();

    let missed = alice.chat.missed().now_or_never().flatten().unwrap();
    assert_eq!((missed.member.id, missed.reason), (carol.node.id(), MissedReason::QueueFull));
    for _ in missed.count..24 {
        soon(carol.chat.recv()).await.unwrap();
    }
    assert_eq!(soon(alice.chat.flush()).await, [missed.member]);
    assert!(carol.chat.recv().now_or_never().is_none());

    // No later message reveals the gap.
    assert_eq!(soon(carol.chat.next_gap()).await.unwrap().id, alice.node.id());
    assert!(bob.chat.next_gap().now_or_never().is_none());
}

#[tokio::test]
async fn a_departure_is_a_gap_after_the_last_message() {
    let server = TestServer::start().unwrap();
    let [alice, mut bob] = meet(&server, ["alice", "bob"]).await;

    alice.chat.broadcast("last").await.unwrap();
    alice.node.leave().await;
    bob.sees(0).await;

    assert!(bob.chat.next_gap().now_or_never().is_none());
    assert_eq!(bob.read().await, "last");
    assert_eq!(soon(bob.chat.next_gap()).await.unwrap().id, alice.node.id());
}

#[tokio::test]
async fn events_tell_a_return_from_a_new_stay() {
    let server = TestServer::start().unwrap();
    let [mut alice, bob] = meet(&server, ["alice", "bob"]).await;
    let order = bob.room.order();
    assert!(alice.room.order() < order && alice.room.is_complete());

    server.disconnect("bob").unwrap();
    assert!(matches!(soon(alice.room.next()).await, Ok(RoomEvent::Left(member)) if member.may_return()));
    server.reconnect("bob").unwrap();
    let Ok(RoomEvent::Joined(member)) = soon(alice.room.next()).await else { panic!("bob does not return") };
    assert!(member.has_returned() && member.order == order);

    drop(bob.room);
    assert!(matches!(soon(alice.room.next()).await, Ok(RoomEvent::Left(member)) if !member.may_return()));
    let _room = bob.node.room("lobby").await.unwrap();
    let Ok(RoomEvent::Joined(member)) = soon(alice.room.next()).await else { panic!("bob does not enter") };
    assert!(!member.has_returned() && member.order > order);
}

#[tokio::test]
async fn a_restart_is_reported_to_a_member_that_was_away() {
    let server = TestServer::start().unwrap();
    let start_bob = async || {
        let builder = server.builder("bob").key(NodeKey::from_secret(&[7; 32]));
        Member::enter(builder.start().await.unwrap()).await
    };
    let [mut alice] = meet(&server, ["alice"]).await;
    let mut bob = start_bob().await;
    alice.sees(1).await;

    server.disconnect("alice").unwrap();
    bob.sees(0).await;
    bob.node.leave().await;
    let bob = start_bob().await;
    assert!(!alice.room.is_complete());
    server.reconnect("alice").unwrap();

    assert!(matches!(soon(alice.room.next()).await, Ok(RoomEvent::Left(member)) if !member.may_return()));
    assert!(
        matches!(soon(alice.room.next()).await, Ok(RoomEvent::Joined(it)) if it.order == bob.room.order())
    );
}

#[tokio::test]
async fn a_flush_does_not_wait_for_a_member_without_the_channel() {
    let server = TestServer::start().unwrap();
    let [alice, bob] = meet(&server, ["alice", "bob"]).await;
    let late = alice.room.channel("late").unwrap();

    late.broadcast("kept").await.unwrap();
    assert_eq!(soon(late.flush()).await[0].id, bob.node.id());

    // The flush has returned before the node would have given up.
    assert_eq!(soon(bob.room.channel("late").unwrap().recv()).await.unwrap().data, "kept".into());
}

#[tokio::test]
async fn mistakes_are_reported() {
    let server = TestServer::start().unwrap();
    let [alice, _bob] = meet(&server, ["alice", "bob"]).await;
    let moves = alice.room.unreliable_channel("moves").unwrap();

    assert!(matches!(alice.room.channel(""), Err(MessageError::Name(_))));
    assert!(matches!(alice.chat.send("carol", "hi").await, Err(MessageError::NotMember(_))));
    assert!(matches!(alice.chat.broadcast(vec![0; MIB + 1]).await, Err(MessageError::TooLarge { .. })));
    assert!(matches!(moves.broadcast(&[0; 1025]).await, Err(MessageError::TooLarge { .. })));
    assert_eq!((0..40).filter_map(|index| alice.room.channel(&index.to_string()).ok()).count(), 30);

    let unknown = alice.room.channel("0").unwrap();
    unknown.broadcast("hi").await.unwrap();
    drop(alice.room);
    assert_eq!(soon(unknown.missed()).await.unwrap().reason, MissedReason::ChannelNotOpen);
    assert!(matches!(unknown.broadcast("hi").await, Err(MessageError::Left)));
}

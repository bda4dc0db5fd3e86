//! Rooms and protocols that several parts of a program use at the same time.

use std::sync::Arc;
use std::time::Duration;

use meetpoint::RoomMember;
use meetpoint_bindings::{Ending, Endpoint, Failure, Kind, Room};
use meetpoint_testing::TestServer;
use tokio::time::timeout;

/// This only detects a hang.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Describes the next event as `+NAME` or `-NAME`.
async fn describe(next: impl Future<Output = Result<(bool, RoomMember), Failure>>) -> String {
    let (has_joined, member) = timeout(TIMEOUT, next).await.expect("an event").expect("the room is open");
    format!("{}{}", if has_joined { '+' } else { '-' }, member.name)
}

#[tokio::test]
async fn concurrent_readers_of_a_room_get_every_event() {
    let server = TestServer::start().unwrap();
    let alice = server.node("alice").await.unwrap();
    let bob = server.node("bob").await.unwrap();
    let carol = server.node("carol").await.unwrap();
    let room = Arc::new(Room::new(alice.room("lobby").await.unwrap(), Ending::new(&alice)));

    let _bobs_room = bob.room("lobby").await.unwrap();
    assert_eq!(describe(room.events().next()).await, "+bob");

    // The first loop continues where the previous one stopped. The other readers start over.
    let first = room.events();
    let second = room.events();
    assert_eq!(describe(second.next()).await, "+bob");
    assert_eq!(describe(room.next()).await, "+bob");

    let _carols_room = carol.room("lobby").await.unwrap();
    assert_eq!(describe(first.next()).await, "+carol");
    assert_eq!(describe(second.next()).await, "+carol");
    assert_eq!(describe(room.next()).await, "+carol");

    alice.leave().await;
    for events in [first, second, room.events()] {
        assert_eq!(timeout(TIMEOUT, events.next()).await.unwrap().unwrap_err().kind, Kind::NodeEnded);
    }
}

#[tokio::test]
async fn a_protocol_stays_registered_until_its_last_endpoint_is_dropped() {
    let server = TestServer::start().unwrap();
    let alice = Endpoint::new(server.node("alice").await.unwrap());
    let first = alice.protocol("chat/1").unwrap();
    let second = alice.protocol("chat/1").unwrap();

    drop(first);
    assert!(alice.node.protocol("chat/1").is_err());

    drop(second);
    assert!(alice.node.protocol("chat/1").is_ok());
}

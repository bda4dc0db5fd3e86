//! Passes, access rules and rooms, with the SDK against the real server.

pub(super) mod moderation;

pub(super) mod expiry;

mod trust;

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use crate::common::nodes::{DENIAL_TIMEOUT, connect, expect_event, soon, user};
use meetpoint::{Builder, Code, Connection, Event, Events, Node, NodeKey, Room, RoomEvent, StartError};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, ROOM, sign};
use meetpoint_test_support::port::free_port;
use serde_json::json;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::timeout;

use super::addon_rules::denied;
use crate::common::nodes::echo;

/// Long enough for a renewal on a busy machine.
const SHORT_LIFETIME: Duration = Duration::from_secs(6);

async fn expect_closed(ends: &[Connection; 2]) {
    let closed = async { tokio::join!(ends[0].closed(), ends[1].closed()) };
    let _reasons = timeout(DENIAL_TIMEOUT, closed).await.expect("both ends close");
}

fn serve() -> (TempDir, Server) {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback_at(free_port(), data.path(), &[]);
    server.add_issuer();
    (data, server)
}

/// A node in the room.
struct Player {
    node: Node,
    room: Room,
    events: Events,
}

impl Player {
    async fn enter(builder: Builder) -> Self {
        let node = builder.start().await.expect("it joins");
        let room = soon("the room", node.room(ROOM)).await.expect("it enters");
        Self { events: node.events(), node, room }
    }

    async fn expect_join(&mut self, owner: &str) {
        let event = soon(owner, self.room.next()).await.expect("it is in the room");
        assert!(
            matches!(&event, RoomEvent::Joined(member) if member.owner.as_deref() == Some(owner)),
            "{event:?}"
        );
    }
}

/// Two users whose connection is allowed only by their room.
pub(super) struct Game {
    alice: Player,
    bob: Player,
    ends: [Connection; 2],
}

impl Game {
    pub(super) async fn start(server: &Server, alice: Builder, bob: Builder) -> Self {
        server.set_rules(&json!([{"from": ["*"], "to": ["same-room"], "allow": ["connect"]}]));
        let mut alice = Player::enter(alice).await;
        let mut bob = Player::enter(bob).await;
        alice.expect_join("bob").await;
        bob.expect_join("alice").await;
        let ends = connect(&alice.node, &bob.node).await;
        assert_eq!(ends.each_ref().map(Connection::peer_owner), [Some("bob"), Some("alice")]);

        let explanation = alice.node.explain(bob.node.name());
        assert!(explanation.contains("they are connected"), "{explanation}");
        Self { alice, bob, ends }
    }

    /// After the loss of a server, room and connection are as before, and the rule is still enforced.
    pub(super) async fn expect_recovery(mut self, carol: Builder) {
        for player in [&mut self.alice, &mut self.bob] {
            expect_event(&mut player.events, |event| matches!(event, Event::Joined { again: true, .. }))
                .await;
        }
        let outsider = carol.clone().start().await.expect("it joins");
        let error = outsider.connect(self.alice.node.id()).await.map(drop).expect_err("no common room");
        assert!(error.to_string().contains("unknown_peer"), "{error}");
        let _carol = Player::enter(carol).await;
        for player in [&mut self.alice, &mut self.bob] {
            player.expect_join("carol").await;
            assert_eq!(player.room.members().len(), 2);
        }
        echo(&self.ends[0], &self.ends[1], b"still here").await;

        drop(self.bob.room);
        expect_closed(&self.ends).await;
        let event = soon("the leave", self.alice.room.next()).await.expect("it is in the room");
        assert!(matches!(&event, RoomEvent::Left(member) if member.id == self.bob.node.id()), "{event:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_outlasts_short_passes_and_ends_with_the_last() {
    let (_data, server) = serve();
    let (counter, calls) = watch::channel(0_u32);
    let bob = user(&server, "bob").pass(move |key| {
        counter.send_modify(|count| *count += 1);
        ready((!counter.is_closed()).then(|| sign(key, "bob", SHORT_LIFETIME)).ok_or("signed out"))
    });
    let game = Game::start(&server, user(&server, "alice"), bob).await;
    timeout(SHORT_LIFETIME, game.ends[0].closed()).await.expect_err("it outlasts the first pass");
    echo(&game.ends[0], &game.ends[1], b"renewed").await;
    let count = *calls.borrow();
    assert!((2..10).contains(&count), "{count} passes");

    drop(calls);
    let closed = timeout(SHORT_LIFETIME + DENIAL_TIMEOUT, game.ends[0].closed()).await;
    assert!(closed.is_ok(), "the connection outlasts the last pass");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pass_admits_only_its_key_and_only_to_its_rooms() {
    let (_data, server) = serve();
    let key = NodeKey::ephemeral().expect("a key");
    let pass = sign(key.id(), "alice", HOUR);
    let builder = user(&server, "alice").pass(move |_| ready(Ok::<_, Infallible>(pass)));
    let error = builder.clone().start().await.map(drop).expect_err("another key");
    assert!(matches!(&error, StartError::Rejected(refusal) if refusal.code == Code::BadPass), "{error}");
    assert!(error.to_string().contains("`node`"), "{error}");

    let alice = Player::enter(builder.key(key)).await;
    denied(alice.node.room("game-8"), "access_denied").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stricter_rule_closes_only_what_it_forbids() {
    let (_data, server) = serve();
    let alice = user(&server, "alice").start().await.expect("it joins");
    let bob = user(&server, "bob").start().await.expect("it joins");
    let to_bob = connect(&alice, &bob).await;
    let to_alice = connect(&bob, &alice).await;

    server.set_rules(&json!([{"from": ["owner:alice"], "to": ["owner:bob"], "allow": ["connect"]}]));
    expect_closed(&to_alice).await;
    echo(&to_bob[0], &to_bob[1], b"still allowed").await;

    server.set_rules(&json!([]));
    expect_closed(&to_bob).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_one_way_rule_allows_answers_but_no_connection_back() {
    let (_data, server) = serve();
    server.set_rules(&json!([{"from": ["owner:alice"], "to": ["owner:bob"], "allow": ["connect"]}]));
    let alice = user(&server, "alice").start().await.expect("it joins");
    let bob = user(&server, "bob").start().await.expect("it joins");
    let of_absent = denied(bob.connect("nobody"), "unknown_peer").await;
    let of_forbidden = denied(bob.connect(alice.name()), "unknown_peer").await;
    assert_eq!(of_forbidden.replace(alice.name(), "nobody"), of_absent);

    let [outbound, inbound] = connect(&alice, &bob).await;
    denied(bob.connect(alice.id()), "access_denied").await;
    echo(&inbound, &outbound, b"a stream of the receiver").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rooms_and_connections_outlast_a_restart() {
    let (data, mut server) = serve();
    let game = Game::start(&server, user(&server, "alice"), user(&server, "bob")).await;
    server.process.terminate().expect("a clean end");
    echo(&game.ends[0], &game.ends[1], b"without a server").await;
    let server = Server::on_loopback_at(server.http.port(), data.path(), &[]);
    game.expect_recovery(user(&server, "carol")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_drops_its_room_and_leaves_delivers_its_last_bytes() {
    const LEN: usize = 4 << 20;
    let (_data, server) = serve();
    let game = Game::start(&server, user(&server, "alice"), user(&server, "bob")).await;
    let Player { node, room, .. } = game.alice;
    let [outbound, inbound] = game.ends;
    let write = async {
        let mut send = outbound.open_uni().await.expect("a stream");
        send.write_all(&vec![7; LEN]).await.expect("it goes");
        send.finish().expect("it ends");
        drop(outbound);
        drop(room);
        node.leave().await;
    };
    let read = async { inbound.accept_uni().await.expect("a stream").read_to_end(LEN).await };
    let ((), bytes) = soon("the transfer", async { tokio::join!(write, read) }).await;
    assert_eq!(bytes.expect("all arrives").len(), LEN);
    assert!(node.undelivered().is_empty());
}

//! Listing rooms, removing members and closing rooms through the REST API.

use std::convert::Infallible;
use std::future::ready;

use meetpoint::{Builder, Code, Node, NodeKey, Room, RoomError};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::passes::{HOUR, ROOM, sign};
use serde_json::{Value, json};

use super::{Game, expect_closed, serve};
use crate::common::nodes::{soon, user};

fn request(server: &Server, method: &str, path: &str) -> Value {
    let (status, body) = server.operate_here(method, &format!("/v1/clusters/default/rooms{path}"), "");
    assert_eq!(status, 200, "{method} {path}: {body}");
    body
}

async fn expect_removal(room: &mut Room, code: Code, reason: &str) {
    let error = soon("the removal", room.next()).await.expect_err("the node was removed");
    assert!(error.to_string().contains(reason), "{error}");

    let RoomError::Refused(refusal) = error else { panic!("{error}") };
    assert_eq!((refusal.code, refusal.detail.as_deref()), (code, Some(reason)));
}

/// A node that was removed from the room, and that keeps presenting its original pass.
pub(crate) struct RemovedMember(Node);

impl RemovedMember {
    pub(crate) async fn new(server: &Server, builder: Builder) -> Self {
        let key = NodeKey::ephemeral().expect("a key");
        let pass = sign(key.id(), "eve", HOUR);
        let builder = builder.key(key).pass(move |_| ready(Ok::<_, Infallible>(pass)));
        let node = builder.start().await.expect("it joins");
        let mut room = soon("the room", node.room(ROOM)).await.expect("it enters");

        let path = format!("/{ROOM}/members/{}?reason=cheating", node.id());
        assert_eq!(request(server, "DELETE", &path), json!({"removed": 1}));
        expect_removal(&mut room, Code::RemovedFromRoom, "cheating").await;
        Self(node)
    }

    pub(crate) async fn expect_ban(&self) {
        let error = soon("the response", self.0.room(ROOM)).await.expect_err("the pass is too old");
        assert!(error.to_string().contains("removed from the room (cheating)"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_outlasts_a_restart() {
    let (data, mut server) = serve();
    let eve = RemovedMember::new(&server, user(&server, "eve")).await;

    server.process.terminate().expect("a clean exit");
    let _server = Server::on_loopback_at(server.http.port(), data.path(), &[]);
    eve.expect_ban().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_a_room_closes_connections_and_a_new_pass_reopens_it() {
    let (_data, server) = serve();
    let mut game = Game::start(&server, user(&server, "alice"), user(&server, "bob")).await;
    assert_eq!(request(&server, "GET", "")["items"], json!([{"name": ROOM, "member_count": 2}]));

    assert_eq!(request(&server, "DELETE", &format!("/{ROOM}?reason=game+over"))["removed"], 2);
    for player in [&mut game.alice, &mut game.bob] {
        expect_removal(&mut player.room, Code::RoomClosed, "game over").await;
    }
    expect_closed(&game.ends).await;
    assert_eq!(request(&server, "GET", "")["items"], json!([]));

    let _room = soon("the room", game.alice.node.room(ROOM)).await.expect("it fetches a new pass");
}

#[tokio::test(flavor = "multi_thread")]
async fn any_room_name_can_be_addressed() {
    let (_data, server) = serve();
    server.set_rules(&json!([{"from": ["*"], "allow": ["room:*"]}]));
    let node = user(&server, "alice").start().await.expect("it joins");

    for (name, path) in [("a/b %2F?*[]", "/a%2Fb%20%252F%3F*%5B%5D"), ("..", "/-?name=.."), ("-", "/-")] {
        let _room = soon(name, node.room(name)).await.expect("it enters");
        assert_eq!(request(&server, "GET", path)["members"][0]["owner"], "alice");
        assert_eq!(request(&server, "DELETE", path)["removed"], 1);
        assert_eq!(request(&server, "GET", path), json!({"name": name, "members": []}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rooms_are_not_listed_while_members_may_return() {
    let (data, mut server) = serve();
    let node = user(&server, "alice").start().await.expect("it joins");
    let _room = soon("the room", node.room(ROOM)).await.expect("it enters");

    // The node cannot return, because the server moves to another port.
    server.process.terminate().expect("a clean exit");
    let server = Server::on_loopback(data.path(), &[]);

    for path in ["rooms".to_owned(), format!("rooms/{ROOM}")] {
        let (status, body) = server.operate_here("GET", &format!("/v1/clusters/default/{path}"), "");
        assert_eq!((status, body["code"].as_str()), (503, Some("rooms_recovering")), "{body}");
    }
    assert_eq!(request(&server, "DELETE", &format!("/{ROOM}"))["removed"], 0);
}

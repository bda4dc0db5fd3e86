//! Allowed origins, and the ways in which a page reaches a relay.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::{SinkExt as _, StreamExt as _};
use hyper::Method;
use meetpoint_proto::Code;
use meetpoint_proto::directory::Signed;
use meetpoint_proto::wire::{
    ClientMessage, MEMBER_RELAY_NAME, ServerMessage, StunAccess, encode, relay_login_subprotocol,
};
use meetpoint_test_support::turn_client::{Client, TRANSPORT, Wire};
use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_tungstenite::tungstenite::Message;

use crate::client::{call, get};
use crate::node::{Control, Node};
use crate::running::{Running, config};

const CLUSTER: &str = "/v1/clusters/default";
pub(crate) const ORIGIN: &str = "https://app.example.org";
const OTHER_ORIGIN: &str = "https://example.com";
const FLAGS: [&str; 4] = ["--allow-origin", ORIGIN, "--relay-ip", "127.0.0.1"];

fn page(server: &Running, seed: u8, name: &str) -> Node {
    Node { page: true, ..Node::new(seed, name, &server.join_token()).ephemeral() }
}

async fn browser(server: SocketAddr, origin: &str) -> Control {
    Control::open_with(server, &[("origin", origin), ("user-agent", "Mozilla/5.0")]).await
}

async fn join(server: &Running, node: &Node) -> Control {
    let mut control = browser(server.info.http, ORIGIN).await;
    control.join(node).await.unwrap();
    control
}

/// Checks that a browser is rejected, even if its script claims to have an allowed origin.
pub(crate) async fn assert_rejected(server: SocketAddr, origin: &str, node: &Node) {
    let mut control = browser(server, origin).await;
    control.send(&ClientMessage::Origin { origin: ORIGIN.to_owned() }).await;
    control.send(&ClientMessage::Hello(Box::new(node.hello()))).await;

    let refusal = control.refused().await;
    assert_eq!(refusal.code, Code::OriginNotAllowed);
    assert!(refusal.hint.contains(origin), "{refusal:?}");
}

/// Waits for an early challenge, and then sends `hello` and `proof` together.
pub(crate) async fn join_early(server: SocketAddr, node: &Node) {
    let mut control = Control::open_early(server, ORIGIN, "default").await;
    let Some(ServerMessage::Challenge(challenge)) = control.next().await else { panic!("no challenge") };

    let hello = node.hello();
    control.send(&ClientMessage::Hello(Box::new(hello.clone()))).await;
    control.send(&ClientMessage::Proof(node.proof(&hello, &challenge))).await;

    let response = control.next().await;
    assert!(matches!(response, Some(ServerMessage::Welcome(_))), "{response:?}");
}

/// Carries TURN in binary messages that start with `tag`.
fn turn_wire(Control { mut socket }: Control, tag: &'static [u8]) -> Wire {
    let (near, mut far) = tokio::io::duplex(4096);
    tokio::spawn(async move {
        loop {
            let mut bytes = tag.to_vec();
            tokio::select! {
                Ok(1..) = far.read_buf(&mut bytes) => socket.send(Message::binary(bytes)).await.ok()?,
                Some(Ok(message)) = socket.next() => if let Message::Binary(bytes) = message {
                    far.write_all(bytes.strip_prefix(tag)?).await.ok()?;
                },
                else => return Some(()),
            }
        }
    });
    Wire::stream(near)
}

async fn member_relay(server: &Running, control: &mut Control) -> (Client, Box<StunAccess>) {
    let access = control
        .until(|message| match message {
            ServerMessage::MemberRelay(access) => Some(access),
            _ => None,
        })
        .await;

    (log_in(server, &access).await, access)
}

/// Connects to the member relay over a WebSocket.
pub(crate) async fn log_in(server: &Running, access: &StunAccess) -> Client {
    let login = format!("{MEMBER_RELAY_NAME} {} {}", access.username, access.password);
    let protocols = format!("turn, {}", relay_login_subprotocol(&login));
    let socket = Control::open_with(server.info.http, &[("sec-websocket-protocol", &protocols)]).await;
    Client::log_in_over(turn_wire(socket, &[]), &access.username, &access.password).await
}

#[tokio::test]
async fn an_early_challenge_is_only_valid_on_its_own_connection() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let http = server.info.http;
    let node = page(&server, 1, "alice");

    let mut first = Control::open_early(http, ORIGIN, "default").await;
    let Some(ServerMessage::Challenge(challenge)) = first.next().await else { panic!("no challenge") };
    let mut second = Control::open_early(http, ORIGIN, "default").await;
    let hello = node.hello();
    second.send(&ClientMessage::Hello(Box::new(hello.clone()))).await;
    second.send(&ClientMessage::Proof(node.proof(&hello, &challenge))).await;
    assert_eq!(second.refused().await.code, Code::BadSignature);

    join_early(http, &node).await;
}

#[tokio::test]
async fn an_unusable_request_for_an_early_challenge_is_ignored() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let http = server.info.http;

    for (seed, cluster) in [(1, "unknown"), (2, ""), (3, "%22")] {
        let node = page(&server, seed, &format!("page-{seed}"));
        Control::open_early(http, ORIGIN, cluster).await.join(&node).await.unwrap();
    }

    let mut control = Control::open_early(http, OTHER_ORIGIN, "default").await;
    control.send(&ClientMessage::Hello(Box::new(page(&server, 4, "alice").hello()))).await;
    let Some(ServerMessage::Rejected(refusal)) = control.next().await else { panic!("no rejection") };
    assert_eq!(refusal.code, Code::OriginNotAllowed);
}

#[tokio::test]
async fn other_websites_cannot_join_an_open_cluster() {
    let (server, _dir) = Running::fresh(&["--open-join", "--allow-origin", ORIGIN]).await;
    let http = server.info.http;
    let node = Node::new(1, "alice", &server.join_token());
    let own_url = format!("http://{http}");
    for origin in [OTHER_ORIGIN, "null", &own_url] {
        assert_rejected(http, origin, &node).await;
    }

    let opened =
        call(Method::POST, "/v1/control/open").header("origin", OTHER_ORIGIN).send(http).await.json();
    let poll =
        |path| call(Method::POST, path).header("meetpoint-channel", opened["channel"].as_str().unwrap());
    let hello = encode(&ClientMessage::Hello(Box::new(node.hello())));
    poll("/v1/control/send").json(&json!({"first": 0, "messages": [hello]})).send(http).await;
    let received =
        poll("/v1/control/receive").json(&json!({"received": 0, "wait_ms": 20_000})).send(http).await;
    assert!(received.text.contains("meetpoint origins add https://example.com"), "{received:?}");

    if cfg!(feature = "blocks") {
        let message = json!({"type": "node:announce", "data": {"join": {"name": "alice"}}});
        let signed =
            Signed::new(&node.key, UNIX_EPOCH.elapsed().unwrap().as_millis() as u64, message.to_string());
        let announce = call(Method::POST, &format!("{CLUSTER}/peers/announce")).json(&json!(signed));
        announce.header("origin", &own_url).send(http).await.assert_problem(403, "access_denied");
    }

    // Some WebSocket libraries send the server's URL as their origin.
    Control::open_with(http, &[("origin", &own_url)]).await.join(&node).await.unwrap();

    for method in [Method::GET, Method::OPTIONS] {
        let response = call(method, CLUSTER).header("origin", ORIGIN).admin(&server).await;
        assert!(!response.headers.contains_key("access-control-allow-origin"));
    }
}

#[tokio::test]
async fn origins_are_stored_and_removing_one_disconnects_its_pages() {
    let set = |origins: &[&str]| call(Method::PATCH, CLUSTER).json(&json!({"allowed_origins": origins}));
    let (server, dir) = Running::fresh(&["--allow-origin", OTHER_ORIGIN]).await;
    set(&["https://app.example.org/chat"]).admin(&server).await.assert_problem(422, "invalid");
    let cluster = set(&["HTTPS://app.example.org:443/", ORIGIN]).admin(&server).await.json();
    assert_eq!(cluster["allowed_origins"], json!([ORIGIN]));
    assert_eq!(cluster["configured_origins"], json!([OTHER_ORIGIN]));
    let admin_token = server.admin_token();
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    let node = page(&server, 1, "alice");
    assert_rejected(server.info.http, OTHER_ORIGIN, &node).await;
    let control = join(&server, &node).await;
    let shown = get(&format!("{CLUSTER}/nodes/{}", node.id()))
        .bearer(&admin_token)
        .send(server.info.http)
        .await
        .json();
    assert_eq!(shown["presence"]["page"], json!({"origin": ORIGIN}));

    set(&[]).bearer(&admin_token).send(server.info.http).await;
    assert_eq!(control.refused().await.code, Code::OriginNotAllowed);
}

#[tokio::test]
async fn a_reloaded_page_gets_its_name_back() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    for key in 1..=20 {
        join(&server, &page(&server, key, "alice")).await.frame(Message::Close(None)).await;
    }
}

#[tokio::test]
async fn the_control_socket_of_a_page_carries_turn() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let mut control = join(&server, &page(&server, 1, "alice")).await;

    // The relay closes a stream that is not TURN, but the control connection stays open.
    control.frame(Message::binary(vec![0xff; 32])).await;
    while control.socket.next().await.unwrap().unwrap() != Message::binary(vec![0xff]) {}

    let mut alice = Client::over(turn_wire(control, &[1]), dir.path(), "alice").await;
    let mut bob = Client::new(server.info.stun[0].primary, dir.path(), "bob").await;
    let alice_addr = alice.allocate().await;
    let bob_addr = bob.allocate().await;
    alice.ask(CREATE_PERMISSION, &[], Some(bob_addr)).await;
    bob.ask(CREATE_PERMISSION, &[], Some(alice_addr)).await;

    alice.send(bob_addr, b"ping").await;
    assert_eq!(bob.data().await, b"ping");
    bob.send(alice_addr, b"pong").await;
    assert_eq!(alice.data().await, b"pong");
}

#[tokio::test]
async fn the_member_relay_only_connects_introduced_members() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let mut alice_control = join(&server, &page(&server, 1, "alice")).await;
    let mut bob_control = join(&server, &page(&server, 2, "bob")).await;
    let (mut alice, access) = member_relay(&server, &mut alice_control).await;
    let (mut bob, _) = member_relay(&server, &mut bob_control).await;
    for node in get("/v1/clusters/default/nodes").viewer(&server).await.json()["items"].as_array().unwrap() {
        let path = format!("/v1/clusters/default/nodes/{}/attributes", node["id"].as_str().unwrap());
        let reply = call(Method::PUT, &path).json(&json!({ "owner": node["name"] })).admin(&server).await;
        assert!(reply.status.is_success(), "{}", reply.text);
    }

    let alice_addr = alice.allocate().await;
    let bob_addr = bob.allocate().await;
    for (control, addr) in [(&mut alice_control, alice_addr), (&mut bob_control, bob_addr)] {
        control
            .send(&ClientMessage::Candidates { host: Vec::new(), relay: vec![addr], mapped: Vec::new() })
            .await;
    }
    alice.ask(CREATE_PERMISSION, &[], Some(bob_addr)).await;
    bob.ask(CREATE_PERMISSION, &[], Some(alice_addr)).await;

    alice.send(bob_addr, b"not introduced").await;
    assert_eq!(alice.code(CREATE_PERMISSION, &[], Some(server.info.stun[0].primary)).await, Some(403));

    let peer = "bob".to_owned();
    alice_control.send(&ClientMessage::Connect { request: 1, peer, wait: false, traceparent: None }).await;
    let repeat = async {
        loop {
            alice.send(bob_addr, b"introduced").await;
            alice.refresh().await;
        }
    };
    tokio::select! {
        first = bob.data() => assert_eq!(first, b"introduced"),
        () = repeat => {}
    }

    let sessions = get("/v1/relay/sessions").viewer(&server).await.json();
    assert_eq!([&sessions["items"][0]["relay"], &sessions["items"][1]["relay"]], ["members"; 2]);
    let metrics = get("/metrics").viewer(&server).await;
    assert!(metrics.text.contains("meetpoint_relay_allocations 2"));

    // The usage is collected, exceeds the quota, and closes the allocation.
    let quota = json!({ "bytes_per_day": 1 });
    assert_eq!(call(Method::PUT, "/v1/relay/quotas/*").json(&quota).admin(&server).await.status, 204);
    let closed = async {
        while get("/v1/relay/sessions").viewer(&server).await.json()["items"] != json!([]) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    // After a minute, the allocations would close anyway, because these nodes send no pings.
    tokio::time::timeout(Duration::from_secs(40), closed).await.expect("the quota should be enforced");
    let usage = get("/v1/relay/usage").viewer(&server).await.json();
    assert_eq!(usage["items"][0]["user"], "default/alice");

    let mut elsewhere = Client::with(server.info.stun[0].primary, &access.username, &access.password).await;
    assert_eq!(elsewhere.code(ALLOCATE, &[TRANSPORT], None).await, Some(401));
    server.stop().await.unwrap();
}

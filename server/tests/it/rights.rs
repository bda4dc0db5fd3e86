//! Long-lived connections end with the right that opened them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::Method;
use meetpoint_proto::wire::ClientMessage;
use meetpoint_turn::message::ALLOCATE;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::client::call;
use crate::events::socket;
use crate::messages::authorization;
use crate::node::{Control, Node};
use crate::relay::{Client, FLAGS, STEP_TIMEOUT, Wire};
use crate::running::Running;
use meetpoint_test_support::turn_client::TRANSPORT;

/// How a route is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Opened {
    EventStream,
    Socket,
    SocketByTicket,
    Polling,
}

/// A handler's file in `src`, its path, and how it is opened.
type Route = (&'static str, &'static str, Opened);

const BY_TOKEN: [Route; 6] = [
    ("http/api/events.rs", "/v1/events", Opened::EventStream),
    ("http/api/events/socket.rs", "/v1/events", Opened::Socket),
    ("http/api/events/socket.rs", "/v1/events", Opened::SocketByTicket),
    ("addons/blocks/http/messages.rs", "/v1/clusters/default/messages", Opened::Socket),
    ("addons/blocks/http/messages.rs", "/messages", Opened::SocketByTicket),
    ("addons/logs/http/socket.rs", "/v1/clusters/default/logs/orders/socket", Opened::Socket),
];
const BY_NODE: [Route; 3] = [
    ("addons/blocks/http/messages.rs", "/v1/clusters/default/messages", Opened::Socket),
    ("addons/logs/http/session.rs", "/v1/clusters/default/log-session", Opened::Socket),
    ("addons/logs/http/session.rs", "/v1/clusters/default/log-session", Opened::Polling),
];
/// The other files with long-lived connections.
const OTHERS: [&str; 13] = [
    // The export is limited as a backup is.
    "http/api/relay/usage.rs",
    // `a_backup_breaks_off_with_its_token`
    "http/api/backup.rs",
    // The relay ends these as any stream: `relay_streams_end_with_their_node_or_secret`.
    "http/control/turn_socket.rs",
    // The broker ends control channels of all transports: `removed_node_is_refused_and_members_are_notified`.
    "http/control.rs",
    "http/control/link/upgrade.rs",
    "http/control/polling.rs",
    // `tests/e2e/publishing/access.rs`
    "addons/publish/http/tunnel.rs",
    // `a_stolen_seed_has_no_secret_of_the_service_and_ends_when_it_is_deleted`
    "http/control/seed_links.rs",
    // Downloads of the program need no right.
    "http/web/install.rs",
    // These have no route of their own.
    "http/control/socket.rs",
    "http/web/file_body.rs",
    "http/control/frames.rs",
    "http/control/right.rs",
];

/// The source files that upgrade a connection, stream a response or open a session.
fn long_lived(path: PathBuf) -> Vec<PathBuf> {
    const SIGNS: [&str; 8] = [
        "OnUpgrade",
        "WebSocketUpgrade",
        "upgrade::on",
        "from_stream(",
        "Sse",
        "file_body(",
        "sessions.open(",
        "struct PollingChannels",
    ];
    if let Ok(folder) = path.read_dir() {
        return folder.flat_map(|entry| long_lived(entry.unwrap().path())).collect();
    }
    if path.extension() != Some("rs".as_ref()) || path.ends_with("tests.rs") {
        return Vec::new();
    }
    let text = std::fs::read_to_string(&path).unwrap();
    let code = text.split("\nmod tests {").next().unwrap();
    SIGNS.iter().any(|sign| code.contains(sign)).then_some(path).into_iter().collect()
}

#[test]
fn every_long_lived_route_is_listed() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let listed = BY_TOKEN.iter().chain(&BY_NODE).map(|route| route.0).chain(OTHERS);
    let listed: BTreeSet<_> = listed.map(|file| folder.join(file)).collect();
    let found: BTreeSet<_> =
        ["http", "addons"].into_iter().flat_map(|part| long_lived(folder.join(part))).collect();
    let differing: Vec<_> = found.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "end the connections of {differing:?} by `Right`, and list them here");
}

/// Sends a request, and reads the first line of its successful response. The small buffer keeps the rest at the server.
async fn download(server: &Running, request: &str, authorization: &str) -> BufReader<TcpStream> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(128 << 10).unwrap();
    let mut stream = BufReader::new(socket.connect(server.info.http).await.unwrap());
    let head = format!(
        "{request} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: {authorization}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut status = String::new();
    stream.read_line(&mut status).await.unwrap();
    assert!(status.contains("200"), "{status}");
    stream
}

async fn with_ticket(server: &Running, path: &str) -> String {
    let ticket = call(Method::POST, "/v1/events/tickets").admin(server).await.json();
    format!("{path}?ticket={}", ticket["ticket"].as_str().unwrap())
}

/// Opens a connection. The returned future waits for its end.
async fn open(
    server: &Running,
    (_, path, opened): Route,
    authorize: impl Fn(String) -> String,
) -> LocalBoxFuture<'static, ()> {
    let addr = server.info.http;
    let request = format!("GET {path}");
    let opened = match opened {
        Opened::Socket => socket(addr, path, &[("authorization", authorize(request))]).await,
        Opened::SocketByTicket => socket(addr, &with_ticket(server, path).await, &[]).await,
        Opened::EventStream => {
            let mut stream = download(server, &request, &authorize(request.clone())).await;
            return async move { drop(stream.read_to_end(&mut Vec::new()).await) }.boxed_local();
        }
        Opened::Polling => {
            let step = move |step| call(Method::POST, &format!("{path}/{step}"));
            let channel = step("open")
                .header("authorization", &authorize(format!("POST {path}/open")))
                .send(addr)
                .await;
            assert_eq!(channel.status, 200, "{channel:?}");
            let receive = move || step("receive").header("meetpoint-channel", &channel.text).send(addr);
            return async move { while receive().await.status == 200 {} }.boxed_local();
        }
    };
    let mut socket = opened.unwrap();
    async move { while socket.next().await.is_some_and(|frame| frame.is_ok_and(|frame| !frame.is_close())) {} }.boxed_local()
}

async fn expect_ends(routes: &[Route], connections: Vec<LocalBoxFuture<'_, ()>>, cause: &str) {
    for (route, ended) in routes.iter().zip(connections) {
        assert!(timeout(STEP_TIMEOUT, ended).await.is_ok(), "{route:?} outlasts {cause}");
    }
}

async fn replace_admin_token(server: &Running, overlap_s: u64) {
    let request = call(Method::POST, "/v1/api-tokens/admin").json(&json!({ "overlap_s": overlap_s }));
    assert_eq!(request.admin(server).await.status, 201);
}

#[tokio::test]
async fn connections_end_with_their_token() {
    for overlap_s in [0, 1] {
        let (server, _dir) = Running::fresh(&[]).await;
        let admin = |_| format!("Bearer {}", server.admin_token());
        let connections = join_all(BY_TOKEN.map(|route| open(&server, route, admin))).await;
        let viewer = open(&server, BY_TOKEN[1], |_| format!("Bearer {}", server.viewer_token())).await;
        let unused = with_ticket(&server, "/v1/events").await;
        replace_admin_token(&server, overlap_s).await;
        expect_ends(&BY_TOKEN, connections, "its token").await;
        assert!(socket(server.info.http, &unused, &[]).await.is_err(), "a ticket outlasts its token");
        assert!(viewer.now_or_never().is_none(), "the other token's connection has ended");
        server.stop().await.unwrap();
    }
}

#[tokio::test]
async fn connections_end_with_their_nodes_registration() {
    let (server, _dir) = Running::fresh(&[]).await;
    let other = Node::new(9, "other", &server.join_token());
    let _present = other.joins(server.info.http).await;
    let bystander = open(&server, BY_NODE[0], |request| authorization(&other.key, request)).await;
    for (seed, cause) in (1..).zip(["removal", "session-end", "renaming", "new-name", "leaving"]) {
        let node = Node {
            renamable: true,
            ephemeral: cause == "leaving",
            ..Node::new(seed, cause, &server.join_token())
        };
        let mut control = node.joins(server.info.http).await;
        let sign = |request| authorization(&node.key, request);
        let connections = join_all(BY_NODE.map(|route| open(&server, route, sign))).await;
        let path = format!("/v1/clusters/default/nodes/{}", node.id());
        match cause {
            "removal" => drop(call(Method::DELETE, &path).admin(&server).await),
            "session-end" => drop(call(Method::DELETE, &format!("{path}/session")).admin(&server).await),
            "renaming" => {
                call(Method::PATCH, &path).json(&json!({ "name": "given" })).admin(&server).await;
            }
            "new-name" => drop(Node { name: "chosen".to_owned(), ..node }.joins(server.info.http).await),
            _ => control.send(&ClientMessage::Leave).await,
        }
        expect_ends(&BY_NODE, connections, cause).await;
    }
    assert!(bystander.now_or_never().is_none(), "another node's connection has ended");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_backup_breaks_off_with_its_token() {
    // More than the buffers of a connection hold.
    const MEGABYTES: usize = 12;
    let (server, _dir) = Running::fresh(&[]).await;
    let entry = json!({ "text": "x".repeat(1_000_000) });
    for _ in 0..MEGABYTES {
        let stored =
            call(Method::POST, "/v1/clusters/default/logs/orders/entries").json(&entry).admin(&server).await;
        assert!(stored.status.is_success(), "{stored:?}");
    }
    let mut backup = download(&server, "POST /v1/backup", &format!("Bearer {}", server.admin_token())).await;
    replace_admin_token(&server, 0).await;
    let mut received = Vec::new();
    drop(backup.read_to_end(&mut received).await);
    assert!(received.len() < MEGABYTES * 1_000_000, "{} bytes", received.len());
    server.stop().await.unwrap();
}

#[tokio::test]
async fn relay_streams_end_with_their_node_or_secret() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let node = Node::new(1, "lost", &server.join_token());
    let mut control = Control::open(server.info.http).await;
    let user = meetpoint_turn::node_user(&control.join(&node).await.unwrap().session);
    let connect = async |user| {
        Client::over(Wire::stream(TcpStream::connect(server.info.http).await.unwrap()), dir.path(), user)
            .await
    };
    let expect_end = async |client: Client| {
        let Wire::Stream(mut stream, mut rest) = client.wire else { unreachable!() };
        drop(timeout(STEP_TIMEOUT, stream.read_to_end(&mut rest)).await.expect("the stream ends"));
    };
    let mut lost = connect(user.as_str()).await;
    let mut other = connect("alice").await;
    lost.allocate().await;
    other.allocate().await;
    call(Method::DELETE, &format!("/v1/clusters/default/nodes/{}", node.id())).admin(&server).await;
    expect_end(lost).await;
    assert_eq!(connect(user.as_str()).await.code(ALLOCATE, &[TRANSPORT], None).await, Some(403));
    assert_eq!(other.refresh().await, None);
    call(Method::POST, "/v1/relay/secrets").json(&json!({ "overlap_s": 0 })).admin(&server).await;
    expect_end(other).await;
    server.stop().await.unwrap();
}

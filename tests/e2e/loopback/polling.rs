//! Nodes behind proxies that break WebSockets join by long polling.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crate::common::http::read_message;
use meetpoint::{Event, Node};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::timeout;

use crate::loopback::survival::{assert_echoes, echo};

/// Has no fingerprint, so that nodes use plain HTTP.
const TOKEN: &str = "a-token-of-the-operator";

/// What a proxy does to the request for a WebSocket.
#[derive(Debug, Clone, Copy)]
enum Upgrades {
    /// Passes it on without `Upgrade`.
    Stripped,
    Forbidden,
    /// Passes it on, and closes the connection after the answer.
    Cut,
}

/// Serves each connection on a thread of its own, with its number. Returns the address.
pub(super) fn listen(
    serve: impl Fn(usize, TcpStream) -> io::Result<()> + Send + Sync + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (at, serve) = (listener.local_addr().expect("an address"), Arc::new(serve));
    thread::spawn(move || {
        for (number, client) in listener.incoming().flatten().enumerate() {
            let serve = Arc::clone(&serve);
            thread::spawn(move || serve(number, client));
        }
    });
    at
}

fn write_message(mut stream: &TcpStream, head: &[String], body: &[u8]) -> io::Result<()> {
    stream.write_all(&[head.join("\r\n").as_bytes(), b"\r\n\r\n", body].concat())
}

/// An HTTP proxy that takes one request on each connection. It loses every other answer to a node's messages and polls, after the server
/// has acted on the request.
fn lossy_proxy(server: SocketAddr, upgrades: Upgrades) -> SocketAddr {
    let counts = Mutex::new(HashMap::<String, usize>::new());
    listen(move |_, client| {
        let (mut head, body) = read_message(&client)?;
        match upgrades {
            Upgrades::Stripped => head.retain(|line| !line.starts_with("upgrade:")),
            Upgrades::Forbidden if head[0].starts_with("GET") => {
                return (&client).write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n");
            }
            Upgrades::Forbidden | Upgrades::Cut => {}
        }
        let is_lost = head
            .iter()
            .find(|line| line.starts_with("meetpoint-channel:") && head[0].contains("/v1/control/"))
            .is_some_and(|channel| {
                *counts
                    .lock()
                    .entry(format!("{} {channel}", head[0]))
                    .and_modify(|count| *count += 1)
                    .or_default()
                    % 2
                    == 0
            });
        let onward = TcpStream::connect(server)?;
        write_message(&onward, &head, &body)?;
        let (head, body) = read_message(&onward)?;
        if is_lost { Ok(()) } else { write_message(&client, &head, &body) }
    })
}

/// Connects one node to the other, and sends a word there and back.
pub(super) async fn assert_meet(from: &Node, to: &Node) {
    let connection = from.connect(to.name()).await.expect("they meet");
    tokio::spawn(echo(to.accept().await.expect("a connection")));
    let (mut send, mut recv) = connection.open_bi().await.expect("a stream");
    assert_echoes(&mut send, &mut recv, b"word").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_meet_through_proxies_that_break_websockets_and_lose_answers() {
    let folder = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_loopback(&folder.path().join("data"), &["--join-token", TOKEN]);
    let start = |name: &str, at: SocketAddr| {
        let delay = Duration::from_millis(20);
        Node::builder(format!("http://{at}")).name(name).join_token(TOKEN).backoff(delay, delay).start()
    };
    let direct = start("direct", server.http).await.expect("it joins");
    let mut nodes = Vec::new();
    for upgrades in [Upgrades::Stripped, Upgrades::Forbidden, Upgrades::Cut] {
        let name = format!("{upgrades:?}");
        let node = start(&name, lossy_proxy(server.http, upgrades)).await.expect("it joins");
        assert_meet(&node, &direct).await;
        let own = node.explain("direct");
        let (_, told) = server.operate_here("GET", &format!("/v1/clusters/default/paths/{name}/direct"), "");
        for text in [&own, told["text"].as_str().expect("a sentence")] {
            let (first, _) = text.split_once("; direct ").unwrap_or_else(|| panic!("{text}"));
            assert!(first.contains("(using HTTP long polling)"), "{text}");
            assert_eq!(text.matches("long polling").count(), 1, "{text}");
        }
        // A doubled request would be a second introduction.
        assert_eq!(told["introductions"].as_array().map(Vec::len), Some(1), "{told}");
        let (_, shown) = server.operate_here("GET", &format!("/v1/clusters/default/nodes/{}", node.id()), "");
        assert_eq!(shown["presence"]["long_polling"], true, "{shown}");
        nodes.push(node);
    }
    for (count, node) in (1..).zip(&nodes) {
        let log = node.logs().open("orders").await.expect("a log");
        assert_eq!(log.append(vec![count as u8; 300_000]).await, Ok(count));
        assert_eq!(
            log.read_from(count).await.expect("a reader").next().await.expect("an entry").payload,
            vec![count as u8; 300_000]
        );
    }
    server.process.expect_log("node is using HTTP long polling", STEP_TIMEOUT).expect("the operator is told");

    let (mut events, leaving) = (direct.events(), nodes[0].id());
    nodes[0].leave().await;
    let left = async { while !matches!(events.next().await, Some(Event::PeerLeft(id)) if id == leaving) {} };
    timeout(STEP_TIMEOUT, left).await.expect("the goodbye arrives");
    // Waiting polls do not hold up the server's end.
    assert_eq!(server.process.terminate().expect("a clean end").code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_lost_upgrade_does_not_make_a_node_poll() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&folder.path().join("data"), &["--join-token", TOKEN]);
    let http = server.http;
    let proxy = listen(move |number, client| {
        if number == 0 {
            return io::copy(&mut &client, &mut io::sink()).map(drop);
        }

        let onward = TcpStream::connect(http)?;
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &onward));
            io::copy(&mut &onward, &mut &client).map(drop)
        })
    });

    let node = Node::builder(format!("http://{proxy}"))
        .name("laptop")
        .join_token(TOKEN)
        .start()
        .await
        .expect("it joins");

    let (_, shown) = server.operate_here("GET", &format!("/v1/clusters/default/nodes/{}", node.id()), "");
    assert_eq!(shown["presence"]["long_polling"], false, "{shown}");
}

#[test]
fn requests_that_do_not_fit_a_channel_are_refused() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&folder.path().join("data"), &[]);
    let (_, opened) = server.ask_here("", "POST", "/v1/control/open", "");
    let channel = format!("meetpoint-channel: {}\r\n", opened["channel"].as_str().expect("a token"));
    let ask = |headers: &str, verb: &str, body: &serde_json::Value| {
        server.ask_here(headers, "POST", &format!("/v1/control/{verb}"), &body.to_string())
    };
    for (headers, verb, body, expect) in [
        ("", "receive", json!({"received": 0, "wait_ms": 0}), 400),
        ("meetpoint-channel: other\r\n", "send", json!({"first": 0, "messages": []}), 404),
        (&channel, "send", json!({"first": 1, "messages": ["{}"]}), 422),
        (&channel, "receive", json!({"received": 1, "wait_ms": 0}), 422),
        (&channel, "receive", json!({"received": 0, "wait_ms": 1}), 200),
        (&channel, "send", json!({"first": 0, "messages": ["no message"]}), 204),
    ] {
        assert_eq!(ask(headers, verb, &body).0, expect, "{verb} {body}");
    }
    // The refusal stays until it is acknowledged.
    for _ in 0..2 {
        let (_, answer) = ask(&channel, "receive", &json!({"received": 0, "wait_ms": 20_000}));
        assert!(answer["messages"][0].as_str().is_some_and(|text| text.contains("bad_message")), "{answer}");
    }
    assert_eq!(ask(&channel, "receive", &json!({"received": 1, "wait_ms": 20_000})).1["closed"], true);
}

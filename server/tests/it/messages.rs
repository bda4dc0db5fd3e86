//! Tests of the directory's WebSocket against `asyncapi.yaml`.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::SigningKey;
use futures_util::{SinkExt, StreamExt};
use hyper::Method;
use meetpoint_proto::NodeId;
use meetpoint_proto::directory::Signed;
use meetpoint_proto::directory::sketch::Sketch;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use crate::client::{call, get};
use crate::events::{messages, socket};
use crate::node::{Control, Node};
use crate::running::{Running, config};
use crate::schema::misfit;
use meetpoint_test_support::small_disk::on_a_small_disk;

const MESSAGES: &str = "/v1/clusters/default/messages";
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const EVENTS: &str = "node:announce,node:leave,node:status,block:location,block:temperature,metadata:update";

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// The header by which a node signs a request.
pub(crate) fn authorization(key: &SigningKey, request: String) -> String {
    let signed = serde_json::to_vec(&Signed::new(key, now_ms(), request)).unwrap();
    format!("Node {}", BASE64URL_NOPAD.encode(&signed))
}

/// The JSON of a message of the key's node.
fn message(key: &SigningKey, kind: &str, data: &Value) -> String {
    let sender = format!("node:{}", NodeId::from(key));
    json!({"type": kind, "data": data, "timestamp": now_ms(), "sender": sender}).to_string()
}

/// A connection whose messages are compared with the contract.
struct MessageClient {
    socket: WebSocketStream<TcpStream>,
    contract: Value,
}

impl MessageClient {
    async fn open(server: &Running, path: &str, authorization: &str) -> Self {
        let headers = [("authorization", authorization.to_owned())];
        let socket = socket(server.info.http, path, &headers).await.expect("the server upgrades");
        let contract = get("/asyncapi.yaml").send(server.info.http).await.text;
        Self { socket, contract: yaml_serde::from_str(&contract).unwrap() }
    }

    /// As a node, which signs the request.
    async fn of_node(server: &Running, key: &SigningKey, path: &str) -> Self {
        Self::open(server, path, &authorization(key, format!("GET {path}"))).await
    }

    async fn of_operator(server: &Running, path: &str) -> Self {
        Self::open(server, path, &format!("Bearer {}", server.viewer_token())).await
    }

    /// The next message, which fits the contract.
    async fn next(&mut self) -> Value {
        let frame = tokio::time::timeout(STEP_TIMEOUT, self.socket.next()).await.expect("in time");
        let Some(Ok(Message::Text(text))) = frame else { panic!("no message: {frame:?}") };
        let message: Value = serde_json::from_str(&text).unwrap();
        let schemas = self.contract["channels"]["messages"]["messages"].as_object().unwrap().keys();
        let fitting = schemas.filter(|name| {
            let described = &self.contract["components"]["messages"][name];
            described["name"] == message["type"]
                && misfit(&self.contract, &described["payload"], &message).is_none()
        });
        assert_eq!(fitting.count(), 1, "{message}");
        message
    }

    async fn until(&mut self, fits: impl Fn(&Value) -> bool) -> Value {
        loop {
            let message = self.next().await;
            if fits(&message) {
                return message;
            }
        }
    }

    async fn say(&mut self, text: String) {
        self.socket.send(Message::text(text)).await.unwrap();
    }

    /// Sends what is signed, and gives the answer.
    async fn ask(&mut self, signed: &Signed) -> Value {
        let frame = serde_json::to_value(signed).unwrap();
        self.say(frame.to_string()).await;
        self.until(|message| message["answerTo"] == frame["signature"]).await
    }

    /// Sends a node's message, which fits the contract, and gives the answer.
    async fn report(&mut self, key: &SigningKey, kind: &str, data: Value) -> Value {
        let text = message(key, kind, &data);
        let schema = ["report", "compare", "ping"].into_iter().find_map(|operation| {
            let signed = messages(&self.contract, operation).remove(kind)?;
            let parts = crate::schema::resolve(&self.contract, &signed["$ref"])["allOf"].clone();
            Some(parts[1]["properties"]["payload"]["contentSchema"].clone())
        });
        let found = misfit(&self.contract, &schema.expect(kind), &serde_json::from_str(&text).unwrap());
        assert_eq!(found, None, "{text}");
        self.ask(&Signed::new(key, now_ms(), text)).await
    }

    /// Reads on to the end, and gives its code.
    async fn closed(&mut self) -> u16 {
        loop {
            match tokio::time::timeout(STEP_TIMEOUT, self.socket.next()).await.expect("in time") {
                Some(Ok(Message::Close(Some(close)))) => return close.code.into(),
                Some(Ok(_)) => {}
                other => panic!("it ends without a word: {other:?}"),
            }
        }
    }
}

async fn join(server: &Running, seed: u8, name: &str) -> (SigningKey, Control) {
    let node = Node::new(seed, name, &server.join_token());
    let control = node.joins(server.info.http).await;
    (node.key, control)
}

#[tokio::test]
async fn a_node_reports_by_messages() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (alice, _control) = join(&server, 1, "alice").await;
    let mut client = MessageClient::of_node(&server, &alice, "/messages").await;
    let accepted = |answer: &Value| (answer["data"]["accepted"].as_u64(), answer["data"]["rejected"].clone());

    let answer = client.report(&alice, "block:location", json!({"blockId": "films/1", "held": true})).await;
    assert_eq!(accepted(&answer), (Some(1), json!([])), "{answer}");
    let metadata = json!({"size": 7, "redundancy": 1, "fields": {"codec": "av1"}});
    let answer =
        client.report(&alice, "metadata:update", json!({"blockId": "films/1", "metadata": metadata}));
    assert_eq!(accepted(&answer.await), (Some(1), json!([])));
    let uses = [json!({"blockId": "films/1", "amount": 2}), json!({"blockId": "films/1", "amount": 3.5})];
    let batch = json!({"batchId": "b1", "updates": uses});
    for repeated in [false, true] {
        let answer = client.report(&alice, "block:temperature", batch.clone()).await;
        assert_eq!(answer["data"]["repeated"], repeated, "{answer}");
    }
    let seen = get("/blocks/films%2F1").viewer(&server).await.json();
    assert_eq!(
        (&seen["holders"][0]["name"], &seen["metadata"]["size"]),
        (&json!("alice"), &json!(7)),
        "{seen}"
    );
    assert!(seen["temperature"].as_f64().is_some_and(|heat| (5.4..=5.5).contains(&heat)), "{seen}");

    // An empty sketch of all hashes: the node no longer has its block.
    let sketch = BASE64URL_NOPAD.encode(&Sketch::new(60).encode());
    let range = json!({"first": "0000000000000000", "last": "ffffffffffffffff", "sketch": sketch});
    let answer = client.report(&alice, "block:sync", range).await;
    assert_eq!((&answer["type"], &answer["data"]["withdraw"]), (&json!("block:sync"), &json!(["films/1"])));
    assert_eq!(client.report(&alice, "system:ping", json!({})).await["type"], "system:pong");
    client.say(json!({"type": "system:pong"}).to_string()).await;
    client.say(json!({"type": "system:ping"}).to_string()).await;
    assert_eq!(client.until(|message| message["type"] == "system:pong").await["answerTo"], Value::Null);
    server.stop().await.unwrap();
    assert_eq!(client.closed().await, 1001);
}

#[tokio::test]
async fn invalid_messages_get_a_problem() {
    let (server, _dir) = Running::fresh(&[]).await;
    let (alice, _control) = join(&server, 1, "alice").await;
    let stranger = SigningKey::from_bytes(&[9; 32]);
    let mut client = MessageClient::of_operator(&server, MESSAGES).await;
    let location = json!({"blockId": "films/1", "held": true});
    let said = message(&alice, "block:location", &location);
    let now = now_ms();
    let good = Signed::new(&alice, now, said.clone());
    for (signed, status, code) in [
        (Signed { payload: said.replace("films/1", "films/2"), ..good.clone() }, 403, "bad_signature"),
        (Signed { signature: "no".to_owned(), ..good.clone() }, 403, "bad_signature"),
        (Signed::new(&alice, now - DAY_MS, said.clone()), 422, "clock_skew"),
        (Signed::new(&alice, now + DAY_MS, said.clone()), 422, "clock_skew"),
        (Signed::new(&stranger, now, said.clone()), 422, "invalid"),
        (Signed::new(&stranger, now, message(&stranger, "block:location", &location)), 404, "unknown_node"),
        (Signed::new(&alice, now, message(&alice, "block:eat", &location)), 422, "invalid"),
        (Signed::new(&alice, now, message(&alice, "block:sync", &location)), 422, "invalid"),
        (Signed::new(&alice, now, "no JSON".to_owned()), 422, "invalid"),
    ] {
        let answer = client.ask(&signed).await;
        let problem = &answer["data"];
        assert_eq!((&problem["status"], &problem["code"]), (&json!(status), &json!(code)), "{answer}");
    }
    for (text, code) in [("{", "bad_json"), ("{}", "bad_signature"), (&said, "bad_signature")] {
        client.say(text.to_owned()).await;
        let answer = client.until(|message| message["type"] == "system:problem").await;
        assert_eq!((&answer["answerTo"], &answer["data"]["code"]), (&Value::Null, &json!(code)), "{answer}");
    }
    // A wrong update does not spoil the others.
    let long = "x".repeat(300);
    let fields = json!({"much": "x".repeat(9_000)});
    for (kind, updates) in [
        (
            "block:location",
            json!([{"blockId": "a\nb", "held": true}, {"blockId": long, "held": true}, 5, location]),
        ),
        (
            "block:temperature",
            json!([{"blockId": "a", "amount": -1}, {"blockId": "a"}, {}, {"blockId": "a", "amount": 1}]),
        ),
        (
            "metadata:update",
            json!([
                {"blockId": "a", "metadata": {"fields": fields}},
                {"blockId": "a", "metadata": {"owner": long}},
                {"blockId": "a"},
                {"blockId": "a", "metadata": {}},
            ]),
        ),
    ] {
        let signed = Signed::new(&alice, now_ms(), message(&alice, kind, &json!({"updates": updates})));
        let answer = client.ask(&signed).await;
        let rejected = answer["data"]["rejected"].as_array().expect("a list").iter();
        let places: Vec<&Value> = rejected.map(|rejected| &rejected["index"]).collect();
        assert_eq!(
            (&answer["data"]["accepted"], places),
            (&json!(1), vec![&json!(0), &json!(1), &json!(2)]),
            "{answer}"
        );
    }
    for (frame, code) in [(Message::text("x".repeat(70_000)), 1009), (Message::binary(vec![1]), 1003)] {
        let mut client = MessageClient::of_operator(&server, MESSAGES).await;
        client.socket.send(frame).await.unwrap();
        assert_eq!(client.closed().await, code);
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn subscriber_gets_changes_of_nodes_and_blocks() {
    let (server, _dir) = Running::fresh(&[]).await;
    let mut watch = MessageClient::of_operator(&server, &format!("{MESSAGES}?types={EVENTS}")).await;
    let (alice, control) = join(&server, 1, "alice").await;
    let (bob, _control) = join(&server, 2, "bob").await;
    watch.until(|message| message["type"] == "node:announce" && message["data"]["name"] == "bob").await;
    let mut client = MessageClient::of_node(&server, &alice, MESSAGES).await;
    client.report(&alice, "block:location", json!({"blockId": "a", "held": true})).await;
    let rarity = |holders: u64, wanted: u64| {
        move |message: &Value| {
            let told = json!({"blockId": "a", "activeHolders": holders, "redundancy": wanted});
            message["type"] == "block:location" && message["data"] == told
        }
    };
    watch.until(rarity(1, 3)).await;

    let metadata = json!({"blockId": "a", "metadata": {"size": 7, "redundancy": 1}});
    client.report(&alice, "metadata:update", metadata).await;
    client.report(&alice, "block:temperature", json!({"blockId": "a", "amount": 100})).await;
    let mut missing = vec!["metadata:update", "block:temperature", "block:location"];
    while !missing.is_empty() {
        let message = watch.until(|message| missing.iter().any(|kind| message["type"] == *kind)).await;
        let data = &message["data"];
        match message["type"].as_str() {
            Some("metadata:update") => assert_eq!(data["metadata"]["size"], 7, "{message}"),
            Some("block:temperature") => {
                assert!(data["temperature"].as_f64().is_some_and(|heat| (99.0..=100.0).contains(&heat)));
            }
            _ => assert!(rarity(1, 1)(&message), "{message}"),
        }
        missing.retain(|kind| message["type"] != *kind);
    }
    drop(control);
    watch.until(|message| message["type"] == "node:leave").await;
    watch.until(rarity(0, 1)).await;
    client.report(&bob, "block:location", json!({"blockId": "a", "held": true})).await;
    watch.until(rarity(1, 1)).await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn only_nodes_and_operators_are_let_in() {
    let (server, _dir) = Running::fresh(&[]).await;
    let addr = server.info.http;
    get(MESSAGES).send(addr).await.assert_problem(401, "unauthorized");
    let reply = get(MESSAGES).viewer(&server).await;
    reply.assert_problem(426, "upgrade_required");
    assert_eq!((reply.header("connection"), reply.header("upgrade")), ("upgrade", "websocket"));
    get(&format!("{MESSAGES}?types=block:eat")).viewer(&server).await.assert_problem(400, "bad_query");
    get("/v1/clusters/x/messages").viewer(&server).await.assert_problem(404, "unknown_cluster");
    let signed = |key: &SigningKey, request: &str| {
        let signed = serde_json::to_vec(&Signed::new(key, now_ms(), request.to_owned())).unwrap();
        get("/messages").header("authorization", &format!("Node {}", BASE64URL_NOPAD.encode(&signed)))
    };
    let stranger = SigningKey::from_bytes(&[9; 32]);
    signed(&stranger, "GET /messages").send(addr).await.assert_problem(404, "unknown_node");
    signed(&stranger, "GET /other").send(addr).await.assert_problem(401, "unauthorized");
    let ticket = call(Method::POST, "/v1/events/tickets").viewer(&server).await.json();
    let path = format!("/messages?ticket={}", ticket["ticket"].as_str().unwrap());
    assert!(socket(addr, &path, &[]).await.is_ok());
    assert!(socket(addr, &path, &[]).await.is_err(), "it is used up");

    // A node that is removed is told nothing from then on.
    let (alice, _control) = join(&server, 1, "alice").await;
    let mut client = MessageClient::of_node(&server, &alice, MESSAGES).await;
    let node = format!("/v1/clusters/default/nodes/{}", NodeId::from(&alice));
    assert!(call(Method::DELETE, &node).admin(&server).await.status.is_success());
    assert_eq!(client.closed().await, 1008);
    server.stop().await.unwrap();
}

async fn on_a_full_disk(data: &Path) {
    let server = Running::start(config(data, &[])).await.unwrap();
    let (alice, _control) = join(&server, 1, "alice").await;
    let mut client = MessageClient::of_node(&server, &alice, MESSAGES).await;
    let answer = client.report(&alice, "block:location", json!({"blockId": "a", "held": true})).await;
    assert_eq!(
        (&answer["data"]["status"], &answer["data"]["code"]),
        (&json!(507), &json!("disk_full")),
        "{answer}"
    );
    server.stop().await.unwrap();
}

/// The directory wants more room than there is.
#[test]
fn report_on_a_full_disk_gets_disk_full() {
    let dir = tempfile::tempdir().unwrap();
    on_a_small_disk(dir.path(), || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(on_a_full_disk(&dir.path().join("data")));
    });
}

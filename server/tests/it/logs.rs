//! Logs by REST and by WebSocket, whose frames are compared with `asyncapi.yaml`.

use std::path::Path;

use futures_util::{SinkExt as _, StreamExt as _};
use hyper::Method;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use crate::client::{Reply, call, get};
use crate::events::{messages, socket};
use crate::running::{Running, config};
use crate::schema::misfit;
use meetpoint_test_support::small_disk::on_a_small_disk;

const ORDERS: &str = "/v1/clusters/default/logs/orders";

async fn append(server: &Running, entry: &Value) -> Reply {
    call(Method::POST, &format!("{ORDERS}/entries")).json(entry).admin(server).await
}

struct Client {
    socket: WebSocketStream<TcpStream>,
    contract: Value,
}

impl Client {
    async fn open(server: &Running, query: &str) -> Self {
        let headers = [("authorization", format!("Bearer {}", server.admin_token()))];
        let socket = socket(server.info.http, &format!("{ORDERS}/socket{query}"), &headers)
            .await
            .expect("the server upgrades");
        Self {
            socket,
            contract: yaml_serde::from_str(&get("/asyncapi.yaml").send(server.info.http).await.text).unwrap(),
        }
    }

    fn check(&self, operation: &str, frame: &Value) {
        let schema = &messages(&self.contract, operation)[frame["type"].as_str().unwrap()];
        assert_eq!(misfit(&self.contract, schema, frame), None, "{frame}");
    }

    async fn say(&mut self, frame: Value) {
        self.check("useLog", &frame);
        self.socket.send(Message::text(frame.to_string())).await.unwrap();
    }

    /// The next frame, which is of this type.
    async fn next(&mut self, kind: &str) -> Value {
        loop {
            if let Message::Text(text) =
                timeout(STEP_TIMEOUT, self.socket.next()).await.unwrap().unwrap().unwrap()
            {
                let frame: Value = serde_json::from_str(&text).unwrap();
                self.check("tellOfLog", &frame);
                assert_eq!(frame["type"], kind, "{frame}");
                return frame;
            }
        }
    }
}

#[tokio::test]
async fn largest_entry_is_accepted_with_every_character_escaped() {
    let (server, _dir) = Running::fresh(&[]).await;
    let text = "\u{1}".repeat(1 << 20);
    assert_eq!(append(&server, &json!({"text": text})).await.json()["number"], 1);
    let mut client = Client::open(&server, "").await;
    client.say(json!({"type": "append", "text": text})).await;
    assert_eq!(client.next("appended").await["number"], 2);
    drop(client);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn entries_are_appended_and_read_by_rest() {
    let (server, dir) = Running::fresh(&[]).await;
    get(ORDERS).viewer(&server).await.assert_problem(404, "unknown_log");
    assert!(!dir.path().join("entries").exists(), "a server without logs has no database for them");
    for (entry, expect) in [
        (json!({"text": "1 Äpfel\n", "id": "a"}), json!({"number": 1, "repeated": false})),
        (json!({"text": "again", "id": "a"}), json!({"number": 1, "repeated": true})),
        (json!({"base64": "/wA=", "key": "k", "expected": 2}), json!({"number": 2, "repeated": false})),
    ] {
        assert_eq!(append(&server, &entry).await.json(), expect);
    }
    append(&server, &json!({"text": "", "expected": 2})).await.assert_problem(409, "other_number");
    append(&server, &json!({"text": "", "base64": ""})).await.assert_problem(422, "invalid");
    append(&server, &json!({"text": "x".repeat((1 << 20) + 1)})).await.assert_problem(413, "body_too_large");

    let entries = format!("{ORDERS}/entries");
    get(&entries).viewer(&server).await.assert_problem(403, "forbidden");
    let page = get(&entries).admin(&server).await.json();
    assert_eq!(
        (&page["items"][0]["text"], &page["items"][1]["base64"], &page["next"]),
        (&json!("1 Äpfel\n"), &json!("/wA="), &json!(3))
    );
    let (waiting, third) =
        (get(&format!("{entries}?from=3&wait=true")).admin(&server), json!({"text": "third"}));
    let (page, _) = tokio::join!(waiting, append(&server, &third));
    assert_eq!(page.json()["items"][0]["text"], "third");
    let metrics = get("/metrics").send(server.info.http).await.text;
    assert!(
        metrics.contains("meetpoint_logs_entries 3\n")
            && metrics.contains("meetpoint_logs_appended_total 3\n"),
        "{metrics}"
    );

    assert_eq!(call(Method::DELETE, ORDERS).admin(&server).await.status.as_u16(), 204);
    assert!(get("/v1/audit").admin(&server).await.text.contains("log.delete"));
    server.stop().await.unwrap();
}

#[tokio::test]
async fn dead_letters_are_also_served_under_their_former_name() {
    let (server, _dir) = Running::fresh(&[]).await;
    assert_eq!(append(&server, &json!({"text": "an order"})).await.json()["number"], 1);
    let mut reader = Client::open(&server, "?group=billing").await;
    reader.next("entry").await;
    assert_eq!(get(ORDERS).admin(&server).await.json()["groups"][0]["aside"], 0);
    let metrics = get("/metrics").send(server.info.http).await.text;
    for (segment, metric) in [("dead-letters", "logs_dead_letters"), ("aside", "logs_aside")] {
        let path = format!("{ORDERS}/groups/billing/{segment}");
        assert_eq!(get(&path).admin(&server).await.json()["items"], json!([]));
        for (method, end) in [(Method::POST, "/retry"), (Method::DELETE, "")] {
            let reply = call(method, &format!("{path}{end}?number=1")).admin(&server).await;
            reply.assert_problem(404, "not_aside");
        }
        assert!(metrics.contains(&format!("meetpoint_{metric} 0\n")), "{metrics}");
    }
    drop(reader);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn cluster_that_is_added_again_has_none_of_the_old_logs() {
    let (server, _dir) = Running::fresh(&[]).await;
    let add = || {
        call(Method::POST, "/v1/clusters").json(&json!({"name": "fleet", "type": "DYNAMIC"})).admin(&server)
    };
    let log = "/v1/clusters/fleet/logs/orders";
    assert_eq!(add().await.status.as_u16(), 201);
    assert_eq!(
        call(Method::PUT, log).json(&json!({"compacted": true})).admin(&server).await.json()["settings"]["compacted"],
        true
    );
    get(ORDERS).admin(&server).await.assert_problem(404, "unknown_log");
    assert_eq!(call(Method::DELETE, "/v1/clusters/fleet").admin(&server).await.status.as_u16(), 204);
    assert!(get("/metrics").send(server.info.http).await.text.contains("meetpoint_logs 0\n"));
    assert_eq!(add().await.status.as_u16(), 201);
    get(log).admin(&server).await.assert_problem(404, "unknown_log");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn websocket_appends_follows_and_works_in_a_group() {
    let (server, _dir) = Running::fresh(&[]).await;
    let mut writer = Client::open(&server, "").await;
    for frame in [
        json!({"type": "append", "text": "one"}),
        json!({"type": "ack", "number": 1}),
        json!({"type": "append", "base64": "/w=="}),
    ] {
        writer.say(frame).await;
    }
    assert_eq!(writer.next("appended").await["number"], 1);
    assert_eq!(writer.next("refused").await["problem"]["code"], "invalid");
    assert_eq!(writer.next("appended").await["number"], 2);

    let mut lost = Client::open(&server, "?group=billing").await;
    assert_eq!(lost.next("entry").await["text"], "one");
    drop(lost);
    let mut worker = Client::open(&server, "?group=billing&prefetch=2").await;
    let mut jobs = [worker.next("entry").await, worker.next("entry").await]
        .map(|job| (job["number"].as_u64(), job["failures"].as_u64()));
    jobs.sort_unstable();
    assert_eq!(jobs, [(Some(1), Some(1)), (Some(2), Some(0))]);
    worker.say(json!({"type": "ack", "number": 1})).await;
    worker.say(json!({"type": "later", "number": 2, "delay_ms": 60_000})).await;
    assert_eq!(
        (&worker.next("settled").await["number"], &worker.next("settled").await["number"]),
        (&json!(1), &json!(2))
    );

    call(Method::DELETE, &format!("{ORDERS}/entries?before=2")).admin(&server).await;
    let mut follower = Client::open(&server, "?from=1").await;
    assert_eq!(follower.next("missed").await["last"], 1);
    assert_eq!(follower.next("entry").await["base64"], "/w==");
    call(Method::DELETE, ORDERS).admin(&server).await;
    assert_eq!(follower.next("ended").await["problem"]["code"], "unknown_log");
    drop((writer, worker, follower));
    server.stop().await.unwrap();
}

async fn fill_and_free(data: &Path) {
    let server = Running::start(config(data, &[])).await.unwrap();
    let entry = json!({"text": "x".repeat(100_000)});
    let fill = async || {
        for count in 0.. {
            let reply = append(&server, &entry).await;
            if reply.status.as_u16() != 200 {
                reply.assert_problem(507, "disk_full");
                return count;
            }
        }
        0
    };
    let stored = fill().await;
    assert_eq!(get(ORDERS).viewer(&server).await.json()["entries"], stored);
    let token = call(Method::POST, "/v1/clusters/default/join-tokens").json(&json!({})).admin(&server).await;
    assert_eq!(token.status.as_u16(), 201, "the registry still has room");
    assert_eq!(call(Method::DELETE, ORDERS).admin(&server).await.status.as_u16(), 204);
    let freed = async {
        while append(&server, &entry).await.status.as_u16() != 200 {
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    };
    timeout(STEP_TIMEOUT, freed).await.expect("deleting frees the disk");
    assert!(stored > 100, "only {stored} entries fit into 24 MB");
    server.stop().await.unwrap();
}

#[test]
fn logs_stop_before_the_disk_is_full_and_give_space_back() {
    let dir = tempfile::tempdir().unwrap();
    on_a_small_disk(dir.path(), || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(fill_and_free(&dir.path().join("data")));
    });
}

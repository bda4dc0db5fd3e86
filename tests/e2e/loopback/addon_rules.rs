//! Access rules in logs, kept messages, the block directory and the cluster layer.

use std::fmt::Display;
use std::time::Duration;

use meetpoint::Node;
use meetpoint_cluster::{Cluster, Message};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use serde_json::json;
use tokio::time::{sleep, timeout};

/// Starts a node whose tag is its name.
async fn start(server: &Server, name: &str) -> Node {
    let builder = Node::builder(server.url()).name(name).join_token(server.token_with_tag(name));
    builder.start().await.expect("it joins")
}

/// Expects that a call fails with this text within two seconds, and returns the whole error.
pub(super) async fn denied<T, E: Display>(call: impl Future<Output = Result<T, E>>, text: &str) -> String {
    let result = timeout(Duration::from_secs(2), call).await.unwrap_or_else(|_| panic!("no answer: {text}"));
    let Err(error) = result else { panic!("allowed: {text}") };
    let error = error.to_string();
    assert!(error.contains(text), "{error}");
    error
}

#[tokio::test(flavor = "multi_thread")]
async fn each_use_of_a_log_needs_its_rule_and_open_readers_end_without_it() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    let writers = json!({"from": ["tag:writer"], "allow": ["log-append:*"]});
    server.set_rules(
        &json!([writers, {"from": ["tag:reader"], "allow": ["log-read:orders", "log-read:audit.*"]}]),
    );
    let writer = start(&server, "writer").await;
    let reader = start(&server, "reader").await;
    writer.logs().open("audit").await.expect("a log");
    let written = writer.logs().open("orders").await.expect("a log");
    written.append("one").await.expect("stored");
    denied(written.group("billing"), "log-read:orders").await;
    denied(written.trim_before(2), "log-manage:orders").await;

    let listed = reader.logs().list().await.expect("a list");
    assert_eq!(listed.iter().map(|log| log.name.as_str()).collect::<Vec<_>>(), ["orders"]);
    for name in ["audit", "audit.", "absent"] {
        denied(reader.logs().open(name), "no access rule").await;
    }
    let log = reader.logs().open("Orders").await.expect("a log");
    denied(log.append("two"), "log-append:").await;
    let mut entries = log.read_from(1).await.expect("a reader");
    assert_eq!(entries.next().await.expect("an entry").number, 1);
    let mut group = log.group("billing").await.expect("a group");
    group.next().await.expect("a job").ack().await.expect("stored");

    server.set_rules(&json!([writers]));
    denied(entries.next(), "log-read:").await;
    denied(group.next(), "log-read:").await;
    assert_eq!(written.append("two").await, Ok(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn directory_needs_its_rule_and_names_only_reachable_holders() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    server.set_rules(&json!([
        {"from": ["tag:alice", "tag:bob", "tag:carol"], "allow": ["blocks"]},
        {"from": ["tag:alice"], "to": ["tag:bob"], "allow": ["protocol:meetpoint-blocks/1"]},
    ]));
    let film = data.path().join("film");
    std::fs::write(&film, "a film").expect("a file");
    let holders = [start(&server, "bob").await, start(&server, "carol").await];
    for holder in &holders {
        holder.directory().share("film", &film).await.expect("a file");
        holder.directory().flush().await.expect("it is acknowledged");
    }
    let alice = start(&server, "alice").await;
    assert_eq!(alice.directory().holders("film").await.expect("an answer").len(), 1);
    let from = alice.directory().fetch("film", data.path().join("copy")).await.expect("the film");
    assert_eq!(from.name.as_str(), "bob");
    denied(start(&server, "dave").await.directory().holders("film"), "no access rule").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operation_of_the_cluster_layer_needs_its_rule() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(data.path(), &[]);
    server.set_rules(&json!([
        {"from": ["*"], "to": ["*"], "allow": ["cluster:membership"]},
        {"from": ["tag:ada"], "to": ["tag:bea"], "allow": ["cluster:messages"]},
    ]));
    let ada = Cluster::start(start(&server, "ada").await).expect("a member");
    let bea = Cluster::start(start(&server, "bea").await).expect("a member");
    let met = async {
        while ada.alive().len() < 2 || bea.alive().len() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(STEP_TIMEOUT, met).await.expect("they meet");
    let mut jobs = bea.receive("job").expect("a mailbox");
    let (answer, _) = tokio::join!(
        ada.request("bea", "job", "?"),
        timeout(STEP_TIMEOUT, async { jobs.next().await.expect("a request").answer("!") })
    );
    assert_eq!(answer.expect("an answer"), "!");
    denied(bea.send("ada", Message::new("job", "")), "access rules").await;
    denied(bea.send_stream("ada", "file", tokio::io::empty(), drop), "access rules").await;
    denied(ada.remove_node("bea"), "access rules").await;
    for name in ["service:search", "transaction:stock", "cluster:sessions"] {
        denied(ada.request("bea", name, ""), "access rules").await;
    }

    let kept = || Message::new("job", "").keep(STEP_TIMEOUT);
    ada.send("bea", kept()).await.expect("it is kept");
    let of_absent = denied(bea.send("nobody", kept()), "cluster:messages").await;
    assert_eq!(denied(bea.send("ada", kept()), "cluster:messages").await, of_absent);
}

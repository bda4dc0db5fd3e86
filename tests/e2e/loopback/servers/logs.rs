//! Logs at several servers.

use std::process::Command;

use meetpoint::Node;
use meetpoint::logs::Log;
use meetpoint_test_support::binary::{meetpoint, send_signal};
use nix::sys::signal::Signal;

use super::Servers;

const ORDERS: &str = "/v1/clusters/default/logs/orders";

async fn orders(servers: &Servers, name: &str) -> (Log, Node) {
    let builder =
        Node::builder(servers.running[0].url()).name(name).join_token(servers.running[0].join_token());
    let node = servers.running[1..]
        .iter()
        .fold(builder, |builder, server| builder.server(server.url()))
        .start()
        .await;
    let node = node.expect("it joins");
    (node.logs().open("orders").await.expect("a log"), node)
}

#[tokio::test(flavor = "multi_thread")]
async fn appends_go_on_without_the_leader_and_an_edge_server_reads_alone() {
    let mut servers = Servers::bootstrap();
    let (log, early) = orders(&servers, "early").await;
    log.append("before the others").await.expect("stored");
    early.leave().await;
    servers.join(1);
    servers.join(2);
    let first = servers.raft[0].clone();
    servers.start(3, &["--join", &first, "--edge"]);
    servers.until(|servers| servers.len() == 4 && servers.iter().all(|server| server["behind"] == 0));
    let (log, _node) = orders(&servers, "anna").await;
    let mut reader = log.read_from(1).await.expect("a reader");
    let mut receipts = Vec::new();
    for count in 0..1_000 {
        receipts.push(log.enqueue(count.to_string()).await.expect("room"));
    }
    (&mut receipts[0]).await.expect("the first is stored");
    servers.running.remove(0).process.kill().expect("SIGKILL");
    let appended = futures_util::future::try_join_all(receipts.drain(1..)).await;
    assert!(
        appended
            .unwrap_or_else(|error| panic!("{error}{}", servers.logs()))
            .iter()
            .map(|appended| appended.number)
            .eq(3..=1_001)
    );
    for number in 1..=1_001 {
        assert_eq!(reader.next().await.map(|entry| entry.number), Ok(number));
    }

    servers.running.drain(..2);
    servers.until_all_answer(ORDERS, |log| {
        log["age_ms"].as_u64() >= Some(4_000) && log["last"].as_u64() >= Some(1)
    });
    let mut stale = log.read_from(1).await.expect("a reader without a majority");
    assert_eq!(stale.try_next().await.expect("an entry").expect("the first").payload, "before the others");
    assert!(stale.age().is_some());
    let waiting = log.enqueue("when the majority is back").await.expect("room");
    servers.start(0, &[]);
    servers.start(2, &[]);
    assert_eq!(waiting.await.map(|appended| appended.number), Ok(1_002), "{}", servers.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_has_entries_ids_and_groups() {
    let mut servers = Servers::bootstrap_stable();
    let (log, node) = orders(&servers, "anna").await;
    let append = |servers: &Servers, id: &str| {
        let (_, answer) = servers.running[0].operate_here(
            "POST",
            &format!("{ORDERS}/entries"),
            &format!(r#"{{"text":"x","id":"{id}"}}"#),
        );
        answer["number"].as_u64()
    };
    assert_eq!((append(&servers, "a"), append(&servers, "b")), (Some(1), Some(2)));
    let mut group = log.group("billing").await.expect("a group");
    group.next().await.expect("a job").ack().await.expect("stored");
    node.leave().await;
    let file = servers.folder.path().join("backup");
    servers.operate(&servers.running[0], &["backup", file.to_str().expect("a path")]).expect("a backup");
    assert_eq!(append(&servers, "after the backup"), Some(3));
    servers.running.clear();

    let restored = Command::new(meetpoint())
        .args(["restore", "--force"])
        .arg(file)
        .arg("--data")
        .arg(servers.data(0))
        .output();
    assert!(restored.as_ref().is_ok_and(|output| output.status.success()), "{restored:?}");
    servers.start(0, &[]);
    servers.join(1);
    servers.until_all_answer(ORDERS, |log| {
        log["last"] == 2 && log["groups"][0]["behind"] == 1 && log["age_ms"].is_null()
    });
    assert_eq!(append(&servers, "b"), Some(2));
    assert!(append(&servers, "c") > Some(3), "the lost number is not given again");
}

/// An append is given up before the control connection's idle timeout.
#[tokio::test(flavor = "multi_thread")]
async fn appends_go_on_when_the_server_of_the_node_goes_silent() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    servers.join(2);
    servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
    let builder =
        Node::builder(servers.running[2].url()).name("anna").join_token(servers.running[0].join_token());
    let node = builder.start().await.expect("it joins");
    node.add_server(servers.running[0].url()).await;
    let log = node.logs().open("orders").await.expect("a log");
    log.append("before").await.expect("stored");
    send_signal(servers.running[2].process.id(), Signal::SIGSTOP);
    assert_eq!(log.append("after").await.expect("stored"), 2);
}

//! Readers of logs at servers that do not lead.

use std::process::Command;

use meetpoint::Node;
use meetpoint::logs::Log;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use tokio::time::timeout;

use super::Servers;

const PAYLOAD_BYTES: usize = 256 << 10;

/// The bytes that the first server has sent on the open connections that it has accepted. It replicates over others.
fn sent_by_leader(servers: &Servers) -> usize {
    let filter = format!("( src {} or src {} )", servers.raft[0], servers.http[0]);
    let output = Command::new("ss").args(["-tinH", &filter]).output().expect("ss runs");
    let sockets = String::from_utf8_lossy(&output.stdout);
    let counts = sockets.split_whitespace().filter_map(|field| field.strip_prefix("bytes_sent:"));
    counts.map(|count| count.parse::<usize>().expect("a number")).sum()
}

/// Whether a new entry reaches a waiting reader and a later one without the leader sending it to either.
async fn is_read_locally(servers: &Servers, log: &Log) -> bool {
    let before = sent_by_leader(servers);
    let mut waiting = log.read_new().await.expect("a reader");
    let (entry, number) = tokio::join!(waiting.next(), log.append("x".repeat(PAYLOAD_BYTES)));
    let number = number.expect("stored");
    assert_eq!(entry.map(|entry| entry.number), Ok(number));
    let mut later = log.read_from(number).await.expect("a reader");
    assert_eq!(later.try_next().await.expect("a page").expect("an entry").payload.len(), PAYLOAD_BYTES);
    (before..before + PAYLOAD_BYTES / 2).contains(&sent_by_leader(servers))
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_edge_server_serve_acknowledged_entries_from_their_own_copy() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    servers.join(2);
    let first = servers.raft[0].clone();
    servers.start(3, &["--join", &first, "--edge"]);
    servers.until(|servers| servers.len() == 4 && servers.iter().all(|server| server["behind"] == 0));
    for (server, name) in [(&servers.running[1], "follower"), (&servers.running[3], "edge")] {
        let builder = Node::builder(server.url()).name(name).join_token(servers.running[0].join_token());
        let node = builder.start().await.expect("it joins");
        let log = node.logs().open(name).await.expect("a log");
        // The leader answers until the server's copy is current.
        let local = timeout(STEP_TIMEOUT, async { while !is_read_locally(&servers, &log).await {} }).await;
        assert!(local.is_ok(), "{name}: the entries come from the leader{}", servers.logs());

        let mut reader = log.read_new().await.expect("a reader");
        for _ in 0..50 {
            let number = log.append("own write").await.expect("stored");
            assert_eq!(reader.try_next().await.expect("a page").map(|entry| entry.number), Some(number));
            assert_eq!(reader.age(), None);
        }

        // Groups stay at the leader, which also shows that its bytes are counted.
        let before = sent_by_leader(&servers);
        let mut group = log.group("billing").await.expect("a group");
        group.next().await.expect("a job").ack().await.expect("stored");
        assert!(sent_by_leader(&servers) >= before + PAYLOAD_BYTES);
        node.leave().await;
    }
}

//! The block directory is replicated, and survives a change of the leader.

use std::time::Duration;

use meetpoint::Node;

use super::Servers;

/// All servers have the directory of blocks, also one that joins later.
#[tokio::test(flavor = "multi_thread")]
async fn the_holders_of_a_block_outlive_the_leading_server() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    let node = holder(&servers).await;
    report(&node, "films/1").await;
    servers.join(2);
    report(&node, "films/2").await;
    servers.running.remove(0).process.kill().expect("SIGKILL");
    for block in ["films%2F1", "films%2F2"] {
        let path = format!("/v1/clusters/default/blocks/{block}");
        servers.until_all_answer(&path, |found| found["holders"][0]["name"] == "alice");
    }
    // The new leader accepts reports too.
    report(&node, "films/3").await;
    node.leave().await;
}

/// A server that can't store the directory does not cause its loss. The directory works whenever both others run.
#[tokio::test(flavor = "multi_thread")]
async fn two_servers_keep_the_directory_that_the_third_cannot_store() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    let node = holder(&servers).await;
    report(&node, "films/1").await;
    std::fs::create_dir(servers.data(2)).expect("a directory");
    std::fs::write(servers.data(2).join("blocks"), "This is no directory.").expect("a file");
    servers.join(2);
    for (leading, is_killed) in [(0, false), (1, true), (0, true), (1, false)] {
        let mut last = servers.take(leading);
        let ended = if is_killed { last.process.kill() } else { last.process.terminate() };
        ended.expect("it ends");
        servers.start(leading, &[]);
        report(&node, "films/2").await;
        servers.until_all_answer("/v1/clusters/default/blocks/films%2F1", |found| {
            found["holders"][0]["name"] == "alice"
        });
    }
    node.leave().await;
}

/// A node that knows all running servers.
async fn holder(servers: &Servers) -> Node {
    let (first, others) = servers.running.split_first().expect("a server");
    let node = Node::builder(first.url()).name("alice").join_token(first.join_token());
    let node = others.iter().fold(node, |node, other| node.server(other.url()));
    let node = node.backoff(Duration::from_millis(50), Duration::from_millis(500)).start().await;
    node.unwrap_or_else(|error| panic!("{error}"))
}

async fn report(node: &Node, block: &str) {
    node.directory().announce(block, None).await.expect("an id");
    node.directory().flush().await.expect("it is acknowledged");
}

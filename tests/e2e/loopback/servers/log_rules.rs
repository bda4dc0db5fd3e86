//! Access rules for a reader at a server that does not lead.

use meetpoint::Node;
use serde_json::json;

use super::Servers;
use crate::loopback::addon_rules::denied;

#[tokio::test(flavor = "multi_thread")]
async fn first_rules_end_a_reader_at_a_follower() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    servers.join(2);
    servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
    let builder = Node::builder(servers.running[1].url()).name("reader");
    let node = builder.join_token(servers.running[0].join_token()).start().await.expect("it joins");
    let log = node.logs().open("orders").await.expect("a log");
    let mut reader = log.read_new().await.expect("a reader");
    servers.running[0].set_rules(&json!([{"from": ["*"], "allow": ["log-append:orders"]}]));
    denied(reader.next(), "log-read:orders").await;
    log.append("one").await.expect("stored");
    denied(reader.next(), "log-read:orders").await;
}

//! `--max-nodes` and its warning.

use meetpoint_proto::Code;

use crate::client::get;
use crate::node::Node;
use crate::running::Running;

#[tokio::test]
async fn status_warns_before_nodes_are_refused() {
    let (server, _dir) = Running::fresh(&["--max-nodes", "5"]).await;
    let addr = server.info.http;
    let node = |number: u8| Node::new(number, &format!("node-{number}"), &server.join_token());
    let mut connected = Vec::new();
    for number in 1..=5 {
        connected.push(node(number).joins(addr).await);
        let status = get("/v1/status").send(addr).await.text;
        assert_eq!(status.contains("near_max_nodes"), number >= 4, "{status}");
    }
    assert_eq!(node(6).is_refused(addr).await, Code::ServerFull);
    drop(connected);
    server.stop().await.unwrap();
}

//! Tests of `--admin-network`.

use hyper::Method;

use crate::client::{call, get};
use crate::node::Node;
use crate::running::Running;

const OFFICE: &str = "20.0.1.7";
const ELSEWHERE: &str = "20.0.2.7";
const FORWARDED_FOR: &str = "x-forwarded-for";

#[tokio::test]
async fn tokens_only_work_for_clients_in_the_listed_networks() {
    let flags = ["--admin-network", "20.0.1.0/24", "--trusted-proxy", "127.0.0.1/32"];
    let (server, _dir) = Running::fresh(&flags).await;
    let http = server.info.http;

    for path in ["/v1/clusters", "/metrics"] {
        assert_eq!(get(path).admin(&server).await.status, 200);
        assert_eq!(get(path).header(FORWARDED_FOR, OFFICE).admin(&server).await.status, 200);

        // The client controls the beginning of the header.
        for client in
            [ELSEWHERE.to_owned(), format!("{OFFICE}, {ELSEWHERE}"), format!("127.0.0.1, {ELSEWHERE}")]
        {
            let request = || get(path).header(FORWARDED_FOR, &client);
            request().admin(&server).await.assert_problem(403, "admin_network");
            request().viewer(&server).await.assert_problem(403, "admin_network");
            request().bearer("a guess").send(http).await.assert_problem(403, "admin_network");
        }
    }

    let ticket = call(Method::POST, "/v1/events/tickets").admin(&server).await.json();
    let path = format!("/v1/events?ticket={}", ticket["ticket"].as_str().unwrap());
    let socket = get(&path).header("upgrade", "websocket").header("connection", "upgrade");
    socket.header(FORWARDED_FOR, ELSEWHERE).send(http).await.assert_problem(403, "admin_network");

    assert_eq!(get("/v1/status").header(FORWARDED_FOR, ELSEWHERE).send(http).await.status, 200);
    Node::new(1, "alice", &server.join_token()).joins(http).await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_proxy_that_is_not_trusted_does_not_count_as_this_machine() {
    let (server, _dir) = Running::fresh(&["--admin-network", "20.0.1.0/24"]).await;

    let reply = get("/v1/clusters").header(FORWARDED_FOR, OFFICE).admin(&server).await;
    reply.assert_problem(403, "admin_network");
    assert!(reply.text.contains("--trusted-proxy"), "{reply:?}");
    server.stop().await.unwrap();
}

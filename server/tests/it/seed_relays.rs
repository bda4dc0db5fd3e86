//! Tests of the region, capacity and state of the relays of seeds and servers.

use std::net::{IpAddr, Ipv4Addr};

use hyper::Method;
use meetpoint_proto::wire::{ClientMessage, ServerMessage};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::{Value, json};

use crate::client::{Reply, call, get};
use crate::node::{Control, Node};
use crate::running::Running;
use meetpoint_test_support::turn_client::Client;

const SEED: &str = "/v1/clusters/default/seeds/far";

async fn put(server: &Running, port: u16, mut body: Value) -> Reply {
    body["host"] = "127.0.0.1".into();
    body["port"] = port.into();
    call(Method::PUT, SEED).json(&body).admin(server).await
}

#[tokio::test]
async fn region_and_capacity_stay_until_they_are_removed() {
    let (server, _dir) = Running::fresh(&[]).await;
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second] = listeners.each_ref().map(|listener| listener.local_addr().unwrap().port());
    for (port, body, expected) in [
        (first, json!({ "region": "eu", "capacity": 5 }), json!(["eu", 5])),
        (second, json!({ "region": null }), json!(["eu", 5])),
        (second, json!({ "region": "" }), json!([null, 5])),
        (second, json!({ "region": "us", "capacity": 0 }), json!(["us", null])),
    ] {
        assert!(put(&server, port, body).await.status.is_success());
        let seed = get(SEED).admin(&server).await.json();
        assert_eq!(json!([seed["region"], seed["capacity"]]), expected);
    }
    put(&server, first, json!({ "region": "e u" })).await.assert_problem(422, "invalid");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_server_is_one_site_and_is_not_drained_as_a_seed() {
    let (server, _dir) = Running::fresh(&[]).await;
    let sites = get("/v1/sites").admin(&server).await.json();
    let [site] = sites["items"].as_array().unwrap().as_slice() else { panic!("{sites}") };
    assert_eq!(json!([site["id"], site["role"], site["nodes"]]), json!(["server:0", "single", 0]));
    for (name, status, code) in [("default", 409, "not_drainable"), ("far", 404, "unknown_seed")] {
        let path = format!("/v1/clusters/default/seeds/{name}/drain");
        call(Method::PUT, &path).admin(&server).await.assert_problem(status, code);
    }
    server.stop().await.unwrap();
}

/// The next list of closed relays. An idle node gets it only in answer to its candidates.
async fn closed_relays(node: &mut Control) -> Vec<IpAddr> {
    let candidates = ClientMessage::Candidates { host: vec![], relay: vec![], mapped: vec![] };
    let closed = |message| match message {
        ServerMessage::Relays { closed, .. } => Some(closed),
        _ => None,
    };
    for _ in 0..20 {
        node.send(&candidates).await;
        if let Ok(closed) = tokio::time::timeout(STEP_TIMEOUT / 20, node.until(closed)).await {
            return closed;
        }
    }
    panic!("the node gets no list of relays");
}

#[tokio::test]
async fn nodes_learn_that_the_servers_relay_is_full_and_open_again() {
    let flags = ["--external-ip=20.0.0.1", "--relay-ip=127.0.0.1", "--relay-allocations=1"];
    let (server, dir) = Running::fresh(&flags).await;
    let mut node = Node::new(1, "alice", &server.join_token()).joins(server.info.http).await;
    // Only a public cluster relays.
    let seed = json!({ "host": "20.0.0.9", "port": 8080 });
    assert!(call(Method::PUT, SEED).json(&seed).admin(&server).await.status.is_success());
    let stun = (Ipv4Addr::LOCALHOST, server.info.stun[0].primary.port()).into();
    let mut client = Client::new(stun, dir.path(), "bob").await;
    client.allocate().await;
    assert_eq!(closed_relays(&mut node).await, [Ipv4Addr::new(20, 0, 0, 1)]);
    client.release().await;
    assert!(closed_relays(&mut node).await.is_empty());
    server.stop().await.unwrap();
}

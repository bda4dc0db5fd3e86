//! Tests who can use the member relay once a seed has enabled it.

use std::net::{Ipv4Addr, SocketAddr};

use hyper::Method;
use meetpoint_proto::wire::{ClientMessage, MEMBER_RELAY_NAME, ServerMessage, StunAccess};
use meetpoint_test_support::turn_client::{Client, TRANSPORT};
use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION};
use serde_json::{Value, json};

use crate::client::{call, get};
use crate::node::{Control, Node};
use crate::pages::log_in;
use crate::running::Running;

/// Nodes claim a public address through this proxy, because a public cluster rejects loopback.
const FLAGS: [&str; 4] = ["--trusted-proxy", "127.0.0.1/32", "--seed", "main@20.0.0.1:8080"];

async fn put_seed(server: &Running, cluster: &str, query: &str, relay: Option<bool>) -> Value {
    let path = format!("/v1/clusters/{cluster}/seeds/main{query}");
    let body = json!({ "host": "20.0.0.1", "port": 8080, "relay": relay });

    let reply = call(Method::PUT, &path).json(&body).admin(server).await;
    assert_eq!(reply.status, 200, "{reply:?}");
    reply.json()
}

fn member_relay(access: Option<StunAccess>) -> Option<StunAccess> {
    access?.others.into_iter().find(|site| site.seed.as_deref() == Some(MEMBER_RELAY_NAME))
}

async fn join(server: &Running, node: &Node) -> (Control, Option<StunAccess>) {
    let mut control = Control::open_with(server.info.http, &[("x-forwarded-for", "20.0.0.7")]).await;
    let welcome = control.join(node).await.unwrap();
    (control, member_relay(welcome.stun))
}

async fn allocate(server: &Running, control: &mut Control, access: &StunAccess) -> (Client, SocketAddr) {
    let mut client = log_in(server, access).await;
    let addr = client.allocate().await;

    control
        .send(&ClientMessage::Candidates { host: Vec::new(), relay: vec![addr], mapped: Vec::new() })
        .await;
    (client, addr)
}

#[tokio::test]
async fn a_seed_enables_the_relay_only_for_the_nodes_of_its_cluster() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let token = server.join_token();
    assert_eq!(put_seed(&server, "default", "?dry_run=true", Some(true)).await["effect"]["relay"], true);
    assert_eq!(put_seed(&server, "default", "", None).await["effect"]["relay"], false);
    assert_eq!(put_seed(&server, "default", "", Some(true)).await["seed"]["relay"], true);
    assert_eq!(put_seed(&server, "default", "", None).await["effect"]["relay"], true);

    let cluster = call(Method::POST, "/v1/clusters").json(&json!({ "name": "other" }));
    assert_eq!(cluster.admin(&server).await.json()["admit_relayed"], false);
    let created = call(Method::POST, "/v1/clusters/other/join-tokens").json(&json!({})).admin(&server).await;
    let other_token = created.json()["secret"].as_str().unwrap().parse().unwrap();
    let stranger = Node { cluster: "other".to_owned(), ..Node::new(1, "carol", &other_token) };
    assert_eq!(join(&server, &stranger).await.1, None);

    // A member cannot use the relay to reach other hosts, and other TURN clients have no relay.
    let (mut control, access) = join(&server, &Node::new(2, "alice", &token)).await;
    let access = access.expect("a member should get the relay");
    let (mut alice, _) = allocate(&server, &mut control, &access).await;
    let outside = SocketAddr::from((Ipv4Addr::LOCALHOST, server.info.http.port()));
    assert_eq!(alice.code(CREATE_PERMISSION, &[], Some(outside)).await, Some(403));

    assert_eq!(get("/v1/relay/endpoints").admin(&server).await.json()["items"], json!([]));
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_reload_changes_the_limits_before_and_after_the_relay_starts() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("meetpoint.toml");
    std::fs::write(&file, "").unwrap();
    let flags = [&FLAGS[..], &["--config", file.to_str().unwrap()]].concat();
    let server = Running::with_source(&dir.path().join("data"), &flags).await;
    let limit_allocations = async |limit: u32| {
        std::fs::write(&file, format!("relay-allocations = {limit}")).unwrap();
        let reloaded = call(Method::POST, "/v1/reload").admin(&server).await;
        assert_eq!(reloaded.json()["changed"], json!(["relay-allocations"]));
    };

    limit_allocations(1).await;
    put_seed(&server, "default", "", Some(true)).await;
    let (mut alice_control, access) = join(&server, &Node::new(1, "alice", &server.join_token())).await;
    let _alice = allocate(&server, &mut alice_control, &access.unwrap()).await;
    let (_bob_control, access) = join(&server, &Node::new(2, "bob", &server.join_token())).await;
    let mut bob = log_in(&server, &access.unwrap()).await;
    assert_eq!(bob.code(ALLOCATE, &[TRANSPORT], None).await, Some(508));

    limit_allocations(2).await;
    bob.allocate().await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn disabling_the_relay_separates_nodes_that_keep_their_allocations() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    put_seed(&server, "default", "", Some(true)).await;
    let (mut alice_control, access) = join(&server, &Node::new(1, "alice", &server.join_token())).await;
    let (mut alice, alice_addr) = allocate(&server, &mut alice_control, &access.unwrap()).await;
    let (mut bob_control, access) = join(&server, &Node::new(2, "bob", &server.join_token())).await;
    let (mut bob, bob_addr) = allocate(&server, &mut bob_control, &access.unwrap()).await;
    alice.ask(CREATE_PERMISSION, &[], Some(bob_addr)).await;
    bob.ask(CREATE_PERMISSION, &[], Some(alice_addr)).await;

    let mut introduce = async |control: &mut Control, request, alice: &mut Client| {
        control
            .send(&ClientMessage::Connect { request, peer: "bob".to_owned(), wait: true, traceparent: None })
            .await;
        let repeat = async {
            loop {
                alice.send(bob_addr, format!("introduction {request}").as_bytes()).await;
                alice.refresh().await;
            }
        };
        let receive = async {
            loop {
                let data = bob.data().await;
                assert_ne!(data, b"disabled");
                if data == format!("introduction {request}").as_bytes() {
                    break;
                }
            }
        };
        tokio::select! {
            () = receive => {}
            () = repeat => {}
        }
    };
    introduce(&mut alice_control, 1, &mut alice).await;

    put_seed(&server, "default", "", Some(false)).await;
    let is_withdrawn = |message| match message {
        ServerMessage::Cluster { stun, .. } => member_relay(stun).is_none().then_some(()),
        _ => None,
    };
    alice_control.until(is_withdrawn).await;
    alice.refresh().await;
    alice.send(bob_addr, b"disabled").await;
    alice.refresh().await;

    put_seed(&server, "default", "", Some(true)).await;
    introduce(&mut alice_control, 2, &mut alice).await;
    server.stop().await.unwrap();
}

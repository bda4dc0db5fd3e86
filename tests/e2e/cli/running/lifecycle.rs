//! Replicated servers and seeds reload and drain like a single server, and each request acts on
//! the process that received it.

use std::net::TcpStream;

use meetpoint_test_support::binary::{raw_request, send_signal};
use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION};
use nix::sys::signal::Signal;
use serde_json::json;

use super::deployment::{Pair, config_file, seed};
use super::node::{node, said};
use super::server::{STEP_TIMEOUT, Server};
use super::turn::BusyAllocation;
use crate::cli::scratch::Scratch;
use meetpoint_test_support::turn_client::{Client, TRANSPORT};

/// RFC 8656, section 19.
const FORBIDDEN: Option<u16> = Some(403);
const INSUFFICIENT_CAPACITY: Option<u16> = Some(508);

/// A client of the relay of `at`. A follower learns the credentials shortly after it has joined.
async fn client(pair: &Pair, at: &Server) -> Client {
    let deadline = std::time::Instant::now() + STEP_TIMEOUT;
    loop {
        let mut client = Client::new(at.stun, &pair.leader.data, "carol").await;
        if client.code(ALLOCATE, &[TRANSPORT], None).await.is_none() {
            client.release().await;
            return Client::new(at.stun, &pair.leader.data, "carol").await;
        }
        assert!(std::time::Instant::now() < deadline, "the relay rejects the credentials");
    }
}

/// Whether the relay of `at` permits a peer on loopback.
async fn permits_loopback(pair: &Pair, at: &Server) -> bool {
    let mut client = client(pair, at).await;
    client.allocate().await;
    let code = client.code(CREATE_PERMISSION, &[], Some(([127, 0, 0, 2], 9).into())).await;
    client.release().await;
    code != FORBIDDEN
}

/// Requests a reload. A follower on a saturated machine may not confirm it in time, and the response
/// is then 503.
fn reload(pair: &Pair, at: &Server) -> (u16, serde_json::Value) {
    let deadline = std::time::Instant::now() + STEP_TIMEOUT;
    loop {
        let (status, body) = pair.call(at, "POST", "/v1/reload", "").expect("a response");
        if status != 503 || std::time::Instant::now() >= deadline {
            return (status, body);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_applies_to_the_server_that_received_it() {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &[]);
    let write =
        |server: &Server, text: &str| std::fs::write(config_file(&server.data), text).expect("written");

    for (server, other) in [(&pair.follower, &pair.leader), (&pair.leader, &pair.follower)] {
        write(server, "relay-allow-peer = [\"127.0.0.0/8\"]");
        server.signal(Signal::SIGHUP);
        server.logs("changed=\"relay-allow-peer\"");
        assert!(permits_loopback(&pair, server).await);
        assert!(!permits_loopback(&pair, other).await);

        write(server, "relay-rate = \"fast\"");
        let (status, problem) = reload(&pair, server);
        assert_eq!((status, &problem["code"]), (422, &json!("config_refused")), "{problem}");

        write(server, "");
        let (status, reloaded) = reload(&pair, server);
        assert_eq!(status, 200, "{reloaded}");
        assert!(!permits_loopback(&pair, server).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_keeps_its_reloaded_settings_when_it_begins_to_lead() {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &["--drain-timeout", "10m"]);
    std::fs::write(config_file(&pair.follower.data), "limit-rest = \"77777/1s\"").expect("written");
    pair.follower.signal(Signal::SIGHUP);
    pair.follower.logs("reloaded");

    // The allocation keeps the draining leader, and so the majority, alive.
    let mut held = client(&pair, &pair.leader).await;
    held.allocate().await;
    pair.leader.signal(Signal::SIGTERM);
    pair.follower.logs("became the leader");

    let stream = TcpStream::connect(pair.follower.http).expect("a connection");
    let response = raw_request(stream, "", "GET", "/v1/status", "").expect("a response");
    assert!(response.contains("q=77777;w=1"), "{response}");
}

/// Drains one of two servers while it has a node and a busy allocation.
async fn check_drain(drains_leader: bool, begin: impl Fn(&Pair, &Server)) {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &["--relay-allow-peer", "127.0.0.0/8", "--drain-timeout", "10m"]);
    let (server, other) =
        if drains_leader { (&pair.leader, &pair.follower) } else { (&pair.follower, &pair.leader) };
    let allocation = BusyAllocation::start(client(&pair, server).await).await;
    let mut alice = node(server, "alice", &[]);

    begin(&pair, server);
    server.logs("draining: rejecting new nodes");
    pair.until(server, "/readyz", |status, body| status == 503 && body.to_string().contains("draining"));
    pair.until(server, "/node/status", |_, body| body["status"] == "draining");
    other.logs("became the leader");
    pair.until(other, "/readyz", |status, _| status == 200);
    pair.until(other, "/node/status", |_, body| body["status"] == "running");

    let mut late = Client::new(server.stun, &pair.leader.data, "dave").await;
    assert_eq!(late.code(ALLOCATE, &[TRANSPORT], None).await, INSUFFICIENT_CAPACITY);
    let mut bob = node(other, "bob", &[]);
    allocation.goes_on().await;

    alice.terminate().expect("an exit");
    allocation.stop().await.release().await;
    server.logs("drain complete; all nodes have disconnected");
    bob.terminate().expect("an exit");
    said(&mut bob, "left");

    let mut server = if drains_leader { pair.leader } else { pair.follower };
    let status = server.process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(status.code(), Some(0), "{}", server.process.output());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_hands_over_and_drains_after_sigterm() {
    check_drain(true, |_, server| server.signal(Signal::SIGTERM)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_request_drains_the_follower_that_received_it() {
    check_drain(false, |pair, server| {
        let (status, body) =
            pair.call(server, "POST", "/v1/drain", r#"{"timeout_s": 600}"#).expect("a response");
        assert_eq!(status, 202, "{body}");
    })
    .await;
}

#[test]
fn the_nodes_of_a_draining_follower_move_to_another_server() {
    let dir = Scratch::new();
    let pair = Pair::start(dir.path(), &["--drain-timeout", "10m"]);
    let leader = format!("https://{}", pair.leader.http);
    let mut alice = node(&pair.follower, "alice", &["--rendezvous", &leader]);

    pair.follower.signal(Signal::SIGTERM);
    let moved = said(&mut alice, "joined");
    assert!(moved["server"].to_string().contains(&pair.leader.http.to_string()), "{moved}");
    pair.follower.logs("drain complete; all nodes have disconnected");
}

#[test]
fn a_seed_reloads_on_sighup_and_drains_on_sigterm() {
    let dir = Scratch::new();
    let home = Server::start(&dir.path().join("home"), 0);
    let (mut seed, _) = seed(&home, &dir.path().join("seed"));

    send_signal(seed.id(), Signal::SIGHUP);
    seed.expect_log("reloaded", STEP_TIMEOUT).expect("a reload");
    send_signal(seed.id(), Signal::SIGTERM);
    seed.expect_log("drain complete; all nodes have disconnected", STEP_TIMEOUT).expect("a drain");
    assert_eq!(seed.wait(STEP_TIMEOUT).expect("an exit").code(), Some(0), "{}", seed.output());
}

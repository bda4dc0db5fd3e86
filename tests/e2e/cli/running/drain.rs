//! Draining after a signal.

use std::time::{Duration, Instant};

use meetpoint_test_support::port::free_port;
use meetpoint_turn::message::ALLOCATE;
use nix::sys::signal::Signal;
use serde_json::Value;

use super::node::{node, said};
use super::server::{STEP_TIMEOUT, Server};
use super::turn::BusyAllocation;
use crate::cli::scratch::Scratch;
use meetpoint_test_support::turn_client::{Client, TRANSPORT};

/// RFC 8656: insufficient capacity. The client may try another server.
const INSUFFICIENT_CAPACITY: Option<u16> = Some(508);
const RELAYING: [&str; 2] = ["--relay-allow-peer", "127.0.0.0/8"];

/// Another server of the same cluster.
fn away(home: &Server, data: &std::path::Path) -> Server {
    let cluster = home.caller().call("GET", "/v1/clusters/default", "").expect("an answer").1;
    let key = cluster["public_key"].as_str().expect("a key");
    Server::start_with(data, 0, &["--foreign-cluster", &format!("default={key}")])
}

fn is_ready(server: &Server) -> (u16, Value) {
    server.caller().call("GET", "/readyz", "").expect("an answer")
}

#[tokio::test(flavor = "multi_thread")]
async fn first_sigterm_drains_until_no_client_is_left() {
    let dir = Scratch::new();
    let flags = [&RELAYING[..], &["--drain-timeout", "10m"]].concat();
    let mut home = Server::start_with(&dir.path().join("home"), free_port(), &flags);
    let away = away(&home, &dir.path().join("away"));
    let other = format!("https://{}", away.http);
    let mut alice = node(&home, "alice", &["--rendezvous", &other, "--fingerprint", &away.fingerprint]);
    let pulse = BusyAllocation::start(Client::new(home.stun, &home.data, "carol").await).await;
    assert_eq!(is_ready(&home).0, 200);

    home.signal(Signal::SIGTERM);
    home.logs("draining: ");
    let moved = said(&mut alice, "joined");
    assert!(
        moved["server"].as_str().is_some_and(|server| server.contains(&away.http.to_string())),
        "{moved}"
    );
    let (status, told) = is_ready(&home);
    assert_eq!((status, told["code"].as_str()), (503, Some("not_ready")), "{told}");
    // The shards receive the new policy one after another.
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let mut late = Client::new(home.stun, &home.data, "dave").await;
        match late.code(ALLOCATE, &[TRANSPORT], None).await {
            None => late.release().await,
            refused => break assert_eq!(refused, INSUFFICIENT_CAPACITY),
        }
        assert!(Instant::now() < deadline, "it goes on to allocate");
    }
    // Existing allocations continue as long as their clients refresh them, and the server waits for them.
    let mut held = pulse.stop().await;
    assert_eq!(held.refresh().await, None);
    held.release().await;
    let status = home.process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(status.code(), Some(0), "{}", home.process.output());
    assert_eq!(home.log("drain complete").len(), 1, "{}", home.process.output());
}

/// A node that knows no other server stays. Checks the exit code and the duration.
async fn check(drain_timeout: &str, signals: usize, at_least: Duration, says: &str) {
    let dir = Scratch::new();
    let flags = [&RELAYING[..], &["--drain-timeout", drain_timeout]].concat();
    let mut server = Server::start_with(&dir.path().join("data"), 0, &flags);
    let _alice = node(&server, "alice", &[]);
    let mut held = Client::new(server.stun, &server.data, "carol").await;
    held.allocate().await;
    let begun = Instant::now();
    server.signal(Signal::SIGTERM);
    server.logs("draining: ");
    for _ in 1..signals {
        server.signal(Signal::SIGTERM);
    }
    let status = server.process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(status.code(), Some(0), "{}", server.process.output());
    assert!(begun.elapsed() >= at_least, "{:?}", begun.elapsed());
    assert_eq!(server.log(says).len(), 1, "{says}: {}", server.process.output());
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_ends_at_the_deadline() {
    let second = Duration::from_secs(1);
    check("1s", 1, second, "drain timed out").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_sigterm_does_not_wait() {
    check("10m", 2, Duration::ZERO, "shutting down").await;
}

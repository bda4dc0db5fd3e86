//! Nodes that can't meet directly are relayed at once, with the real binary.

use std::time::Duration;

use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::{keep_apart, lab_or_skip};
use meetpoint_test_support::poll::wait_until;
use serde_json::Value;

/// Bytes that `--connect` sends through a stream and expects back.
const ECHO_BYTES: u64 = 65_536;
/// Limit for the time from the connect call to the first path, without added latency.
const MAX_MEETING_MS: f64 = 2_000.0;
/// Timeout for the fallback to the relay. Detecting a dead path takes about 7 s at worst; the rest is for a busy machine.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(20);

fn pair(server: &Server, alice: &Host, bob: &Host) -> [Node; 2] {
    let (url, token) = (server.url(), server.join_token());
    let second = Node::start(bob.command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    let first = Node::start(alice.command(meetpoint()), &url, "alice", Some(&token), &["--connect", "bob"]);
    [first, second]
}

/// The next path of this kind.
fn path(node: &mut Node, kind: &str, within: Duration) -> Value {
    loop {
        let path = node.event_within("path", within);
        if path["kind"] == kind {
            return path;
        }
    }
}

fn leave(nodes: &mut [Node]) {
    for node in nodes {
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
        node.event("left");
    }
}

/// Checks a pair that can have no direct path: it gets a relayed one, and 64 KiB go there and back.
fn is_relayed(kinds: [NatKind; 2], more: &[&str]) {
    let Some(mut lab) = lab_or_skip("is_relayed") else { return };
    let hosts = kinds.map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), more);
    let mut nodes = pair(&server, &hosts[0], &hosts[1]);
    let path = nodes[0].event("path");
    assert_eq!(path["kind"], "relayed", "{path}");
    let elapsed_ms = path["elapsed_ms"].as_f64().expect("milliseconds");
    println!("{kinds:?}: relayed after {elapsed_ms} ms");
    assert!(elapsed_ms < MAX_MEETING_MS, "{path}");
    assert_eq!(nodes[0].event("echo")["bytes"], ECHO_BYTES);
    leave(&mut nodes);
}

#[test]
fn two_symmetric_nats_are_relayed() {
    is_relayed([NatKind::SymmetricRandom, NatKind::SymmetricRandom], &[]);
}

#[test]
fn without_udp_on_one_side_the_relay_is_reached_by_tcp() {
    is_relayed([NatKind::UdpBlocked, NatKind::PortRestricted], &[]);
    is_relayed([NatKind::PortRestricted, NatKind::UdpBlocked], &[]);
}

#[test]
fn without_udp_on_both_sides_the_relay_is_reached_by_tcp() {
    is_relayed([NatKind::UdpBlocked, NatKind::UdpBlocked], &[]);
}

#[test]
fn where_tcp_is_closed_too_the_relay_is_reached_by_tls() {
    is_relayed([NatKind::UdpBlocked, NatKind::SymmetricRandom], &["--stun-tcp", "off"]);
}

/// The two check for a direct path until their ticket expires, and only then report the relayed one.
#[test]
fn a_pair_that_is_relayed_over_tcp_is_listed_and_counted() {
    let Some(mut lab) = lab_or_skip("a_pair_that_is_relayed_over_tcp_is_listed_and_counted") else { return };
    let hosts = [NatKind::UdpBlocked, NatKind::PortRestricted].map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let mut nodes = pair(&server, &hosts[0], &hosts[1]);
    nodes[0].event("echo");
    let is_counted = |line: &str| line.contains("outcome=\"relay") && !line.ends_with(" 0");
    let metrics = || shell(lab.server(), "curl -sS --noproxy '*' http://127.0.0.1:8080/metrics");
    server.process.expect_log("introduction finished", FALLBACK_TIMEOUT).expect("the ticket ends");
    wait_until(|| metrics().lines().any(is_counted), metrics);
    let (_, paths) = server.operate(lab.server(), "GET", "/v1/clusters/default/paths", "");
    assert_eq!(paths["items"][0]["path"], "relay", "{paths}");
}

/// A direct path is used while the NATs allow it, and the relay takes over when it is cut.
#[test]
fn a_direct_path_that_is_cut_falls_back_to_the_relay() {
    let Some(mut lab) = lab_or_skip("a_direct_path_that_is_cut_falls_back_to_the_relay") else { return };
    let mut gateways = [(); 2].map(|()| lab.gateway(NatKind::PortRestricted).expect("a gateway"));
    let [first, second] = &mut gateways;
    let alice = lab.host_behind(first).expect("a host");
    let bob = lab.host_behind(second).expect("a host");
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let mut nodes = pair(&server, &alice, &bob);
    path(&mut nodes[0], "direct", FALLBACK_TIMEOUT);
    assert_eq!(nodes[0].event("echo")["bytes"], ECHO_BYTES);
    keep_apart(&lab, &gateways[0], &gateways[1]);
    path(&mut nodes[0], "relayed", FALLBACK_TIMEOUT);
    // The connection is the same, and goes on.
    nodes[0].event("echo");
    leave(&mut nodes);
}

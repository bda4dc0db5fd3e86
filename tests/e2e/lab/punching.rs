//! Port guessing closes its sockets, also if the server dies meanwhile. With the real binary.

use std::fs;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::{keep_apart, lab_or_skip};
use meetpoint_test_support::poll::poll;

/// A node with this many sockets is guessing ports: the symmetric side opens 512.
const MIN_PUNCH_SOCKETS: usize = 200;
/// Each of two nodes keeps up to four pairs to the other. Mostly it is one; on a busy machine several guesses hit before the first one
/// ends the others.
const MAX_KEPT_SOCKETS: usize = 8;
/// Pause between two counts of a node's sockets.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Echoes of an established path that show that it goes on.
const ECHOES: usize = 40;

fn start(server: &Server, host: &Host, name: &str, args: &[&str]) -> Node {
    Node::start(host.command(meetpoint()), &server.url(), name, Some(&server.join_token()), args)
}

/// The UDP sockets of the network namespace that a node has for itself.
fn sockets(node: &Node) -> usize {
    let count = |table: &str| {
        let text = fs::read_to_string(format!("/proc/{}/net/{table}", node.process.id()));
        text.expect("the table of a running process").lines().count() - 1
    };
    count("udp") + count("udp6")
}

/// Waits until the number of a node's sockets satisfies `fits`.
fn await_sockets(node: &Node, what: &str, timeout: Duration, fits: impl Fn(usize) -> bool) {
    poll(timeout, POLL_INTERVAL, || {
        let open = sockets(node);
        fits(open).then_some(()).ok_or_else(|| format!("{what}: {open} sockets are open"))
    });
}

/// A node behind a symmetric NAT punches to a peer behind a port-restricted one. The node must close all sockets but those that were
/// hit, and these too once they are unused.
fn leaves_nothing(name: &str, wins: bool) {
    let Some(mut lab) = lab_or_skip(name) else { return };
    let mut home = lab.gateway(NatKind::SymmetricRandom).expect("a gateway");
    let mut other = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let (near, far) =
        (lab.host_behind(&mut home).expect("a host"), lab.host_behind(&mut other).expect("a host"));
    if !wins {
        keep_apart(&lab, &home, &other);
    }
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let mut alice = start(&server, &near, "alice", &["--settle", "--connect", "bob"]);
    alice.event("behavior");
    // The socket for the NAT tests is closed by now.
    await_sockets(&alice, "before", STEP_TIMEOUT, |count| count <= 2);
    let before = sockets(&alice);
    let mut bob = start(&server, &far, "bob", &["--echo"]);
    bob.event("behavior");
    await_sockets(&alice, "guessing", STEP_TIMEOUT, |count| count > MIN_PUNCH_SOCKETS);
    let kept = if wins { MAX_KEPT_SOCKETS } else { 0 };
    await_sockets(&alice, "after the punch", STEP_TIMEOUT, |count| count <= before + kept);
    let wanted = if wins { "direct" } else { "relayed" };
    while alice.event("path")["kind"] != wanted {}
    assert_eq!(bob.process.terminate().expect("a clean end").code(), Some(0));
    await_sockets(&alice, "alone again", STEP_TIMEOUT, |count| count <= before);
    assert_eq!(alice.process.terminate().expect("a clean end").code(), Some(0));
}

#[test]
fn a_won_punch_leaves_few_sockets() {
    leaves_nothing("a_won_punch_leaves_few_sockets", true);
}

#[test]
fn a_lost_punch_leaves_no_socket() {
    leaves_nothing("a_lost_punch_leaves_no_socket", false);
}

/// macOS allows a process 256 open files. The application's files have higher numbers than the
/// node's sockets here, as they do after it has closed older ones.
#[test]
fn guessing_leaves_half_of_the_file_descriptors_to_the_application() {
    let Some(mut lab) = lab_or_skip("guessing_leaves_half_of_the_file_descriptors") else { return };
    let [home, phone] =
        [NatKind::PortRestricted, NatKind::SymmetricRandom].map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let mut bob = start(&server, &home, "bob", &["--echo"]);
    bob.event("behavior");

    let script = r#"ulimit -n 256; for fd in {156..255}; do eval "exec $fd</dev/null"; done; exec "$@""#;
    let mut limited = phone.command("bash");
    limited.args(["-c", script, "bash"]).arg(meetpoint());
    let args = ["--settle", "--connect", "bob"];
    let alice = Node::start(limited, &server.url(), "alice", Some(&server.join_token()), &args);

    await_sockets(&alice, "guessing", STEP_TIMEOUT, |count| count > 40);
    await_sockets(&alice, "after the punch", 2 * STEP_TIMEOUT, |count| {
        assert!(count <= 78, "{count} sockets are open");
        count <= 2 + MAX_KEPT_SOCKETS
    });
}

/// Waits for the outcome of a punch that was under way when the server died: a path, or the node's reason for having none. Returns the
/// node if it still runs.
fn outcome(mut alice: Node) -> Option<Node> {
    let end = Instant::now() + STEP_TIMEOUT;
    loop {
        if let Ok(path) = alice.next_event("path", Duration::from_millis(200)) {
            println!("the punch in flight: {path}");
            return Some(alice);
        }
        if let Ok(status) = alice.process.wait(Duration::ZERO) {
            let said = alice.process.output().to_string();
            println!("the punch in flight failed: {said}");
            assert_eq!(status.code(), Some(1), "{said}");
            assert!(said.contains("failed to connect to bob"), "{said}");
            return None;
        }
        assert!(Instant::now() < end, "neither a path nor a reason: {}", alice.process.output());
    }
}

/// The server is killed while ports are guessed. Existing paths and the guessing go on. When the server is back at the same address, it
/// introduces both the former nodes and new ones.
#[test]
fn nodes_recover_from_a_server_killed_during_a_punch() {
    let Some(mut lab) = lab_or_skip("nodes_recover_from_a_server_killed_during_a_punch") else { return };
    let kinds = [NatKind::SymmetricRandom, NatKind::PortRestricted, NatKind::PortRestricted, NatKind::Remap];
    let [near, far, left, right] = kinds.map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let data = data.path().join("data");
    let mut server = Server::on_the_internet(&lab, &data, &[]);
    let mut dave = start(&server, &right, "dave", &["--echo"]);
    dave.event("classified");
    let mut carol = start(&server, &left, "carol", &["--connect", "dave", "--ping-interval", "20ms"]);
    assert_eq!(carol.event("path")["kind"], "direct");
    carol.event("echo");
    let mut bob = start(&server, &far, "bob", &["--echo"]);
    bob.event("behavior");
    let mut alice = start(&server, &near, "alice", &["--settle", "--connect", "bob"]);
    alice.event("behavior");

    await_sockets(&alice, "guessing", STEP_TIMEOUT, |count| count > MIN_PUNCH_SOCKETS);
    server.process.kill().expect("SIGKILL");
    while carol.take_passed("echo").is_some() {}
    (0..ECHOES).for_each(|_| drop(carol.event("echo")));
    assert!(carol.take_passed("path").is_none_or(|path| path["kind"] == "direct"));
    let alice = outcome(alice);

    let server = Server::on_the_internet(&lab, &data, &[]);
    // Each node's first join was before the server died.
    for node in [&mut bob, &mut carol, &mut dave] {
        node.event("joined");
        node.event("joined");
    }
    let mut erin = start(&server, &near, "erin", &["--settle", "--connect", "bob"]);
    assert_eq!(erin.event("path")["kind"], "direct");
    erin.event("echo");
    carol.event("echo");
    for mut node in [Some(bob), Some(carol), Some(dave), Some(erin), alice].into_iter().flatten() {
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
    }
}

/// Two random symmetric NATs rule out guessing, and the server has no relay.
#[test]
fn a_manually_forwarded_port_gives_a_direct_path() {
    let Some(mut lab) = lab_or_skip("a_manually_forwarded_port_gives_a_direct_path") else { return };
    let mut gateway = lab.gateway(NatKind::SymmetricRandom).expect("a gateway");
    let nas = lab.host_behind(&mut gateway).expect("a host");
    let [caller, called] = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));

    let rule = format!("add rule ip nat_lab from_world iifname wan udp dport 41000 dnat to {}", nas.addr());
    assert!(lab.router(&gateway).command("nft").arg(rule).status().expect("nft runs").success());

    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let mut called = start(&server, &called, "called", &["--echo"]);
    called.event("behavior");

    let mut nas = start(&server, &nas, "nas", &["--port", "41000", "--echo", "--connect", "called"]);
    assert_eq!(nas.event("path")["kind"], "direct");
    nas.event("echo");

    let mut caller = start(&server, &caller, "caller", &["--connect", "nas"]);
    assert_eq!(caller.event("path")["kind"], "direct");
    caller.event("echo");
}

/// After one early packet, Linux uses another port for all of the socket's later flows.
#[test]
fn a_moved_mapping_does_not_lock_out_later_peers() {
    let Some(mut lab) = lab_or_skip("a_moved_mapping_does_not_lock_out_later_peers") else { return };
    let [home, open, phone] = [NatKind::PortRestrictedEarlyInbound, NatKind::Open, NatKind::SymmetricRandom]
        .map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let mut hub = start(&server, &home, "hub", &["--port", "41000", "--echo"]);
    hub.event("behavior");

    let send_early = || UdpSocket::bind("0.0.0.0:42000")?.send_to(b"early", (home.public_addr(), 41_000));
    open.run_in(send_early).expect("the namespace").expect("the packet is sent");
    let mut first = start(&server, &open, "first", &["--port", "42000", "--connect", "hub"]);
    let path = first.event("path");
    assert!(!path["remote"].as_str().expect("an address").ends_with(":41000"), "{path}");
    first.event("echo");

    let mut second = start(&server, &phone, "second", &["--settle", "--connect", "hub"]);
    assert_eq!(second.event("path")["kind"], "direct");
    second.event("echo");
}

//! Two nodes behind two NATs meet, with the real binary.

use std::time::Duration;

use meetpoint_lab::probe::measure;
use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;

/// Number of times that the same two hosts connect anew.
const RUNS: usize = 20;
/// Limit for the time from the connect call to the first verified packet, without added latency.
const MAX_MEETING_MS: f64 = 1_000.0;
/// Timeout for a relayed path to become direct.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(8);
/// Bytes that `--connect` sends through a stream and expects back.
const ECHO_BYTES: u64 = 65_536;

/// One meeting: alice waits for bob, 64 KiB go there and back, and the path is direct.
fn meet(server: &Server, alice: &Host, bob: &Host) -> f64 {
    let (url, token) = (server.url(), server.join_token());
    let mut first =
        Node::start(alice.command(meetpoint()), &url, "alice", Some(&token), &["--connect", "bob"]);
    let mut second = Node::start(bob.command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    for (node, host) in [(&mut first, alice), (&mut second, bob)] {
        assert_eq!(node.event("joined")["effective"], "PUBLIC");
        let class = node.event("classified");
        assert_eq!((&class["class"], &class["evidence"]), (&"Private".into(), &"observed".into()));
        let observed = class["observed"].as_str().expect("an observed mapping");
        assert!(observed.starts_with(&format!("{}:", host.public_addr())), "{observed}");
    }
    let path = first
        .next_event("path", STEP_TIMEOUT)
        .unwrap_or_else(|error| panic!("{error}\nbob's NAT: {}", second.event("behavior")));
    assert_eq!(path["kind"], "direct");
    let remote = path["remote"].as_str().expect("a remote address");
    assert!(remote.starts_with(&format!("{}:", bob.public_addr())), "straight to bob's NAT, not to {remote}");
    assert_eq!(first.event("echo")["bytes"], ECHO_BYTES);
    for node in [&mut first, &mut second] {
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
        node.event("left");
    }
    path["elapsed_ms"].as_f64().expect("milliseconds")
}

#[test]
fn two_port_restricted_nats_meet_directly_every_time() {
    let Some(mut lab) = lab_or_skip("two_port_restricted_nats_meet_directly_every_time") else { return };
    let homes = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a home"));
    for home in &homes {
        assert_eq!(measure(lab.server(), home).expect("a measurement"), NatKind::PortRestricted.promise());
    }
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let mut elapsed: Vec<f64> = (0..RUNS).map(|_| meet(&server, &homes[0], &homes[1])).collect();
    elapsed.sort_by(f64::total_cmp);
    println!("{RUNS} of {RUNS} direct; median {} ms, slowest {} ms", elapsed[RUNS / 2], elapsed[RUNS - 1]);
    assert!(elapsed[RUNS - 1] < MAX_MEETING_MS, "{elapsed:?}");
}

/// No observed packet shows which port the symmetric side will use: the port is predicted or guessed, whichever side connects, and data
/// flows through the socket that was hit.
#[test]
fn symmetric_nats_are_traversed_by_port_prediction_and_guessing() {
    let Some(mut lab) = lab_or_skip("symmetric_nats_are_traversed_by_port_prediction_and_guessing") else {
        return;
    };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    for (asker, asked) in [
        (NatKind::SymmetricSequential, NatKind::PortRestricted),
        (NatKind::PortRestricted, NatKind::SymmetricSequential),
        (NatKind::PortRestricted, NatKind::SymmetricBlock),
        (NatKind::PortRestricted, NatKind::SymmetricRandom),
        (NatKind::SymmetricRandom, NatKind::Remap),
        (NatKind::SymmetricSequential, NatKind::SymmetricSequential),
    ] {
        let homes = [asker, asked].map(|kind| lab.node(kind).expect("a home"));
        let elapsed = meet(&server, &homes[0], &homes[1]);
        println!("{asker} to {asked}: direct after {elapsed} ms");
    }
}

/// No packet of the peer may reach such a NAT before the node has sent to the peer, neither directly nor through the relay, whichever
/// side starts late.
#[test]
fn nats_that_early_packets_confuse_meet_directly_every_time() {
    const MEETINGS: usize = 3;
    let Some(mut lab) = lab_or_skip("nats_that_early_packets_confuse_meet_directly_every_time") else {
        return;
    };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    let early = NatKind::PortRestrictedEarlyInbound;
    for (number, (asker, asked)) in [
        (early, early),
        (NatKind::PortRestricted, early),
        (NatKind::SymmetricSequential, early),
        (early, NatKind::SymmetricSequential),
    ]
    .into_iter()
    .enumerate()
    {
        let [near, far] = [asker, asked].map(|kind| lab.node(kind).expect("a home"));
        let bob = format!("bob-{number}");
        let mut waits = Node::start(far.command(meetpoint()), &url, &bob, Some(&token), &["--echo"]);
        waits.event("behavior");
        for meeting in 0..MEETINGS {
            let name = format!("alice-{number}-{meeting}");
            let args = ["--settle", "--connect", &bob];
            let mut asks = Node::start(near.command(meetpoint()), &url, &name, Some(&token), &args);
            let mut path = asks.event("path");
            while path["kind"] != "direct" {
                path = asks.event_within("path", UPGRADE_TIMEOUT);
            }
            println!("{asker} to {asked}: direct after {} ms", path["elapsed_ms"]);
        }
    }
}

/// A NAT remembers for a while that a port has sent to the server's second address, which proves nothing about the node that has the
/// port now. With few ports, each start reuses the port of an earlier one.
#[test]
fn a_nat_that_remembers_an_earlier_node_proves_nothing() {
    let Some(mut lab) = lab_or_skip("a_nat_that_remembers_an_earlier_node_proves_nothing") else { return };
    let home = lab.node(NatKind::PortRestricted).expect("a home");
    let few_ports = "cd /proc/sys/net/ipv4 && echo 40000 40007 >ip_local_port_range && echo 1 >tcp_tw_reuse";
    shell(&home, few_ports);
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::with_two_addresses(&lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    for _ in 0..12 {
        let mut node = Node::start(home.command(meetpoint()), &url, "subject", Some(&token), &[]);
        let class = node.event("classified");
        assert_eq!((&class["class"], &class["evidence"]), (&"Private".into(), &"observed".into()), "{class}");
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
    }
}

/// Behind each kind of NAT a node gets the matching class; address-restricted NATs must not look open.
/// The proof is a dial-back, which requires a second address.
#[test]
fn a_node_is_classified_by_what_its_nat_does() {
    let Some(mut lab) = lab_or_skip("a_node_is_classified_by_what_its_nat_does") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::with_two_addresses(&lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    for kind in NatKind::ALL {
        let expect = match kind {
            // A port that the router maps is reachable by whoever knows it.
            NatKind::Open | NatKind::FullCone | NatKind::UpnpRouter | NatKind::PcpRouter => {
                Some(("PublicReachable", "proven"))
            }
            NatKind::AddressRestricted
            | NatKind::PortRestricted
            | NatKind::PortRestrictedEarlyInbound
            | NatKind::Remap
            | NatKind::AddressDependent
            | NatKind::SymmetricRandom
            | NatKind::SymmetricSequential
            | NatKind::SymmetricBlock
            | NatKind::DoubleNat => Some(("Private", "observed")),
            NatKind::UdpBlocked => None,
        };
        let host = lab.node(kind).expect("a host");
        let mut node = Node::start(host.command(meetpoint()), &url, "subject", Some(&token), &[]);
        if let Some((class, evidence)) = expect {
            // Until the mapped port has been tried, there is no evidence that the node is reachable.
            let is_mapped = matches!(kind, NatKind::UpnpRouter | NatKind::PcpRouter);
            let found = node.event_where("classified", |event| !is_mapped || event["class"] != "Private");
            let found = (found["class"].as_str(), found["evidence"].as_str());
            assert_eq!(found, (Some(class), Some(evidence)), "{kind}");
            assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
        } else {
            assert_eq!(node.event("rejected")["code"], "unreachable");
            assert_eq!(node.exit_code(), Some(3));
        }
    }
}

//! Two relayed nodes talk far from their server, while a seed beside them is enrolled, drained and killed.
//! The simulator bounds the pauses, in virtual time.

use std::time::{Duration, Instant};

use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::harness::delay::{SlowSwitch, TOOL};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};

const ONE_WAY: Duration = Duration::from_millis(75);
/// An echo through the server takes at least 300 ms, so a quicker one has passed the seed.
const FAR_MS: f64 = 290.0;
/// The echoes in a row that show which relay is in use.
const STEADY_ECHOES: usize = 8;

/// Reads echoes until their round trips fit.
#[track_caller]
fn talk_until(node: &mut Node, fits: impl Fn(f64) -> bool) {
    let start = Instant::now();
    let mut fitting = 0;
    while fitting < STEADY_ECHOES {
        let rtt_ms = node.event("echo")["rtt_ms"].as_f64().expect("milliseconds");
        assert!(start.elapsed() < STEP_TIMEOUT, "{}", node.process.output());
        fitting = if fits(rtt_ms) { fitting + 1 } else { 0 };
    }
}

#[test]
fn a_stream_follows_the_nearest_relay() {
    let name = "a_stream_follows_the_nearest_relay";
    if !is_installed(TOOL) {
        return skip(name, "ethtool is not installed");
    }
    let Some(mut lab) = lab_or_skip(name) else { return };
    let [left, right, rented] = [NatKind::SymmetricRandom, NatKind::SymmetricRandom, NatKind::Open]
        .map(|kind| lab.node(kind).expect("a host"));
    let _switch = SlowSwitch::with_far_server(&lab, ONE_WAY).expect("a slow switch");
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, &folder.path().join("meetpoint-data"), &[]);
    let seeds = |args: [&str; 2]| {
        let mut command = lab.server().command(meetpoint());
        succeeds(
            command.current_dir(folder.path()).env("XDG_CONFIG_HOME", folder.path()).arg("seeds").args(args),
        )
    };
    let token = server.join_token();
    let mut bob = Node::start(right.command(meetpoint()), &server.url(), "bob", Some(&token), &["--echo"]);
    bob.event("classified");
    let args = ["--connect", "bob", "--ping-interval", "20ms"];
    let mut alice = Node::start(left.command(meetpoint()), &server.url(), "alice", Some(&token), &args);
    talk_until(&mut alice, |ms| ms > FAR_MS);

    let line = seeds(["invite", &format!("near@{}:8080", rented.public_addr())]);
    let invitation = line.split_whitespace().find(|word| word.starts_with("mpi1")).expect("an invitation");
    let mut command = rented.command(meetpoint());
    command.args(["seed", invitation, "--data"]).arg(folder.path().join("seed"));
    let mut seed = started(&mut command, "listening");
    talk_until(&mut alice, |ms| ms < FAR_MS);
    seeds(["drain", "near"]);
    talk_until(&mut alice, |ms| ms > FAR_MS);
    seeds(["undrain", "near"]);
    talk_until(&mut alice, |ms| ms < FAR_MS);
    seed.kill().expect("SIGKILL");
    talk_until(&mut alice, |ms| ms > FAR_MS);
    let output = alice.process.output().to_string();
    assert!(!output.contains("connection lost; waiting for the peer"), "{output}");
}

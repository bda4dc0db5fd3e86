//! The ports, default seeds and network types of `node`, `up` and `cluster start`. Fixed ports need a machine of the test's own.

use std::process::Command;

use meetpoint_lab::{Host, NatKind};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, shell, started};
use meetpoint_test_support::lab::lab_or_skip;
use serde_json::json;
use tempfile::{TempDir, tempdir};

fn command(host: &Host, home: &TempDir, line: &str) -> Command {
    let mut command = host.command(meetpoint());
    command
        .current_dir(home)
        .env("XDG_CONFIG_HOME", home.path())
        .env("CLUSTER_SECRET", "correct horse battery staple");
    command.args(line.split(' '));
    command
}

#[track_caller]
fn assert_listens(host: &Host, port: u16) {
    let sockets = shell(host, "ss -Huln");
    assert!(sockets.contains(&format!("0.0.0.0:{port} ")), "{port}: {sockets}");
}

/// Starts the member `first`, and returns it as the server that it runs.
fn found(host: &Host, home: &TempDir, flags: &str) -> Server {
    let process = started(&mut command(host, home, &format!("cluster start --name first {flags}")), "alive");
    Server { process, http: ([127, 0, 0, 1], 4369).into(), data: home.path().join("meetpoint-first") }
}

#[test]
fn a_node_listens_at_its_port() {
    let Some(mut lab) = lab_or_skip("a_node_listens_at_its_port") else { return };
    let host = lab.node(NatKind::Open).expect("a host");
    let home = tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &home.path().join("data"), &[]);
    let join = format!("--rendezvous {} --join-token {}", server.url(), server.join_token());
    for (line, words, port) in [
        ("node --name a --node-addr 20.0.0.11:8000", "20.0.0.11:8000", 8000),
        ("node --name b --node-addr 20.0.0.11:8000 --port 8001", "joined", 8001),
        ("up --name c --port 8002", "c offers", 8002),
    ] {
        let _node = started(&mut command(&host, &home, &format!("{line} {join}")), words);
        assert_listens(&host, port);
        fails(&mut command(&host, &home, &format!("node --name d --port {port} {join}")), "another port");
    }
}

#[test]
fn a_node_without_a_seed_tries_its_own_machine() {
    let Some(lab) = lab_or_skip("a_node_without_a_seed_tries_its_own_machine") else { return };
    let home = tempdir().expect("a directory");
    let output = command(lab.server(), &home, "node --name a --give-up-after 1s").output().expect("it runs");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{errors}");
    assert!(errors.contains("no seed configured") && errors.contains("127.0.0.1:8080"), "{errors}");
    let server = Server::start(lab.server().command(meetpoint()), &home.path().join("data"), &[]);
    started(command(lab.server(), &home, "node --name a --join-token").arg(server.join_token()), "joined");
}

#[test]
fn members_without_a_seed_meet_on_one_machine_and_count_in_their_regions() {
    let Some(lab) = lab_or_skip("members_without_a_seed_meet_on_one_machine_and_count_in_their_regions")
    else {
        return;
    };
    let home = tempdir().expect("a directory");
    let first = found(lab.server(), &home, "--datacenter north");
    let second =
        started(&mut command(lab.server(), &home, "cluster start --name second --datacenter south"), "first");
    second.expect_log("no seed configured", STEP_TIMEOUT).expect("a warning");
    let (_, blocks) = first.operate(lab.server(), "GET", "/v1/clusters/default/blocks", "");
    assert_eq!(blocks["regionDistribution"], json!({ "north": 1, "south": 1 }));
}

#[test]
fn a_founder_declares_its_network() {
    let Some(lab) = lab_or_skip("a_founder_declares_its_network") else { return };
    for (kind, port, flags) in [
        ("PRIVATE", 4369, ""),
        ("PUBLIC", 8000, " --node-addr 20.0.0.1:8000"),
        ("PUBLIC", 4369, " --node-addr 20.0.0.1:4369"),
    ] {
        let home = tempdir().expect("a directory");
        let first = found(
            lab.server(),
            &home,
            &format!("--cluster-network-type {kind} --node-network-type {kind}{flags}"),
        );
        assert_eq!(first.operate(lab.server(), "GET", "/v1/clusters/default", "").1["type"], kind);
        let (_, nodes) = first.operate(lab.server(), "GET", "/v1/clusters/default/nodes", "");
        assert_eq!(nodes["items"][0]["declared"], kind, "{nodes}");
        assert_listens(lab.server(), port);
        let mut other =
            command(lab.server(), &home, "cluster start --name second --seed first@127.0.0.1:4369");
        fails(other.env("MEETPOINT_CLUSTER_NETWORK_TYPE", "DYNAMIC"), "mismatch");
    }
}

#[test]
fn a_second_seed_serves_members_that_insist_on_the_type() {
    let Some(lab) = lab_or_skip("a_second_seed_serves_members_that_insist_on_the_type") else { return };
    let home = tempdir().expect("a directory");
    let _first = found(lab.server(), &home, "--cluster-network-type PRIVATE");
    let join = |flags| {
        let line = format!("cluster start --cluster-network-type PRIVATE {flags}");
        started(&mut command(lab.server(), &home, &line), "first")
    };
    let _second = join("--name second --port 4370 --seed first@127.0.0.1:4369");
    join("--name third --seed second@127.0.0.1:4370");
}

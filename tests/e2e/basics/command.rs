//! The command line's contract, on loopback: events, exit codes, files, signals.

use std::process::{Command, Output};

use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::port::free_port;
use serde_json::Value;

use crate::basics::identity::operate;

fn run(args: &[&str]) -> Output {
    Command::new(meetpoint()).args(args).output().expect("the binary runs")
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn two_nodes_on_loopback_connect_and_print_events() {
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_loopback(&data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    let mut bob = Node::start(Command::new(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    assert_eq!(bob.event("joined")["effective"], "PRIVATE");
    assert_eq!(bob.event("classified")["class"], "Loopback");
    let mut alice =
        Node::start(Command::new(meetpoint()), &url, "alice", Some(&token), &["--connect", "bob"]);
    assert_eq!(alice.event("joined")["cluster"], "default");
    let path = alice.event("path");
    assert_eq!((path["peer"].as_str(), path["kind"].as_str()), (Some("bob"), Some("direct")));
    assert!(path["rtt_ms"].is_f64() && path["elapsed_ms"].is_f64(), "{path}");
    assert_eq!(alice.event("echo")["bytes"], 65_536);
    assert_eq!(alice.event("echo")["bytes"], 64);
    for node in [&mut alice, &mut bob] {
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
        node.event("left");
    }
    assert_eq!(server.process.terminate().expect("a clean end").code(), Some(0));
    // The server's output is not a terminal, so it must contain no secret.
    let said = server.process.output().to_string();
    let admin = std::fs::read_to_string(server.data.join("admin-token")).expect("an admin token");
    assert!(!said.contains(&token) && !said.contains(admin.trim()), "{said}");
}

#[test]
fn a_rejected_node_exits_3_with_code_and_hint() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let good = server.join_token();
    let cases: &[(Option<&str>, &[&str], &str)] = &[
        (None, &[], "token_required"),
        (Some("not-the-servers-token"), &[], "bad_token"),
        (Some(&good), &["--cluster", "other"], "unknown_cluster"),
        (Some(&good), &["--cluster-network-type", "PRIVATE"], "cluster_type_mismatch"),
    ];
    for (token, args, code) in cases {
        // Without the minted token there is no fingerprint, so these speak plain HTTP to loopback.
        let url = format!("http://{}", server.http);
        let mut node = Node::start(Command::new(meetpoint()), &url, "mallory", *token, args);
        let rejected = node.event("rejected");
        assert_eq!(rejected["code"], *code);
        assert!(rejected["hint"].as_str().is_some_and(|hint| !hint.is_empty()));
        assert_eq!(node.exit_code(), Some(3), "{code}");
    }
    let mut holder = Node::start(Command::new(meetpoint()), &server.url(), "alice", Some(&good), &[]);
    holder.event("joined");
    let mut second = Node::start(Command::new(meetpoint()), &server.url(), "alice", Some(&good), &[]);
    assert_eq!(second.event("rejected")["code"], "name_taken");
    assert_eq!(second.exit_code(), Some(3));
}

#[test]
fn a_node_refuses_a_server_with_another_fingerprint() {
    let (one, two) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let mine = Server::on_loopback(&one.path().join("data"), &[]);
    let impostor = Server::on_loopback(&two.path().join("data"), &["--open-join"]);
    let mut node =
        Node::start(Command::new(meetpoint()), &impostor.url(), "alice", Some(&mine.join_token()), &[]);
    assert_eq!(node.exit_code(), Some(4));
    let said = node.process.output().to_string();
    assert!(said.contains("fingerprint"), "{said}");
}

#[test]
fn the_operator_manages_the_relay_by_commands() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &["--relay-ip", "127.0.0.1"]);
    let (url, file) = (format!("http://{}", server.http), server.data.join("admin-token"));
    let operate = |args: &[&str]| -> String {
        let mut command = Command::new(meetpoint());
        command.arg("relay").args(args).args(["--server", &url, "--admin-token-file"]).arg(&file);
        let output = command.output().expect("the binary runs");
        assert!(output.status.success(), "{args:?}: {}", stderr(&output));
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let json = |args: &[&str]| -> Value {
        serde_json::from_str(&operate(&[args, &["--json"]].concat())).expect("JSON")
    };
    let password = data.path().join("password");
    std::fs::write(&password, "winter garden\n").expect("written");
    let given = json(&["users", "set", "alice", "--password-file", password.to_str().expect("UTF-8")]);
    assert_eq!((&given["user"]["name"], given.get("password")), (&Value::from("alice"), None));
    let made = operate(&["users", "set", "bob"]);
    assert_eq!(made.trim().len(), 32, "the password alone: {made}");
    assert!(operate(&["users", "list"]).contains("alice"));
    operate(&["users", "remove", "alice"]);
    assert_eq!(json(&["users", "list"]).as_array().map(Vec::len), Some(1));

    let value = operate(&["secrets", "add", "--overlap", "60"]);
    let file = std::fs::read_to_string(server.data.join("credential-secret")).expect("a secret");
    assert_eq!(value, file);
    let list = json(&["secrets", "list"]);
    assert_eq!((&list[0]["state"], &list[1]["state"]), (&"current".into(), &"accepted".into()));
    operate(&["secrets", "drop", list[1]["id"].as_str().expect("an id")]);
    assert_eq!(operate(&["secrets", "list"]).lines().count(), 2);
    assert_eq!(json(&["sessions", "list"]), Value::Array(vec![]));
}

#[test]
fn the_operator_sees_nodes_and_revokes_tokens() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let made = operate(&server, &["tokens", "create"]);
    let (id, token) = (made["token"]["id"].as_str().expect("an id"), made["secret"].as_str());
    let mut alice = Node::start(Command::new(meetpoint()), &server.url(), "alice", token, &[]);
    alice.event("joined");
    operate(&server, &["tokens", "revoke", id]);
    let list = operate(&server, &["tokens", "list"]);
    let revoked = list.as_array().expect("a list").iter().find(|entry| entry["id"] == id).expect("the token");
    assert_eq!(revoked["state"], "revoked");
    let url = format!("http://{}", server.http);
    let nodes = |file: &str| run(&["nodes", "--server", &url, "--admin-token-file", file]);
    let table = nodes(server.data.join("admin-token").to_str().expect("UTF-8")).stdout;
    let table = String::from_utf8(table).expect("UTF-8");
    assert!(table.starts_with("NAME") && table.contains("alice") && table.contains("online"), "{table}");
    let denied = nodes("/dev/null");
    assert_eq!(denied.status.code(), Some(2), "{}", stderr(&denied));
}

#[test]
fn the_audit_log_is_checked_over_the_wire_and_on_disk() {
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_loopback_at(free_port(), &data.path().join("data"), &[]);
    let (url, dir) = (format!("http://{}", server.http), server.data.clone());
    let verify = |args: &[&str]| -> Output {
        let mut command = Command::new(meetpoint());
        command.args(["audit", "verify"]).args(args).output().expect("the binary runs")
    };
    let head = |args: &[&str]| -> String {
        let output = verify(args);
        assert!(output.status.success(), "{args:?}: {}", stderr(&output));
        let said = String::from_utf8(output.stdout).expect("UTF-8");
        said.lines().find_map(|line| line.strip_prefix("head ")).expect("a head").to_owned()
    };
    let (viewer, dir) = (dir.join("viewer-token"), dir.to_str().expect("UTF-8"));
    let served = ["--server", &url, "--viewer-token-file", viewer.to_str().expect("UTF-8")];
    let noted = head(&served);
    assert_eq!(head(&["--data", dir]), noted, "both look at the same log");
    server.process.terminate().expect("a clean end");
    let longer = head(&["--data", dir, "--head", &noted]);
    assert_ne!(longer, noted);
    let forged = format!("{}:{}", longer.split_once(':').expect("a number").0, "00".repeat(32));
    let output = verify(&["--data", dir, "--head", &forged]);
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    assert!(stderr(&output).contains("the log has been rewritten"), "{}", stderr(&output));
    assert_eq!(verify(&["--data", "/nowhere"]).status.code(), Some(1));
    assert_eq!(verify(&["--data", dir, "--head", "x"]).status.code(), Some(2));
    let output = verify(&served);
    assert_eq!(output.status.code(), Some(4), "{}", stderr(&output));
}

#[test]
fn the_demo_runs_without_root() {
    let output = run(&["demo", "--loopback", "--once"]);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}{}", stderr(&output));
    for part in [
        "skips the remaining steps",
        "joined",
        "private only",
        "direct path established in",
        "dry_run=true",
        "will be rejected",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
}

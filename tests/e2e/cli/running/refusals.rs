//! What an operator sees when the relay rejects a client.

use std::net::SocketAddr;
use std::process::Command;

use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::turn_client::{Client, TRANSPORT};
use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION};
use serde_json::{Value, json};

use crate::cli::scratch::Scratch;

fn start(dir: &Scratch, flags: &[&str]) -> (Server, SocketAddr) {
    let server =
        Server::on_loopback(&dir.path().join("data"), &[&["--relay-ip", "127.0.0.1"], flags].concat());
    let port = get(&server, "/v1/status")["stun"]["udp"].as_u64().expect("a port");
    (server, format!("127.0.0.1:{port}").parse().expect("an address"))
}

fn get(server: &Server, path: &str) -> Value {
    server.operate_here("GET", path, "").1
}

fn relay_command(server: &Server, name: &str) -> String {
    let mut command = Command::new(meetpoint());
    command.args(["relay", name, "--server", &server.url(), "--admin-token-file"]);
    succeeds(command.arg(server.data.join("admin-token")))
}

#[tokio::test]
async fn a_refusal_names_its_user_peer_and_setting_everywhere() {
    let dir = Scratch::new();
    let (server, relay) = start(&dir, &["--relay-deny-peer", "30.0.0.0/8"]);
    let mut anna = Client::new(relay, &server.data, "anna").await;
    anna.allocate().await;

    for (peer, reason, setting) in [
        ("10.0.0.5:7000", "private_peer", "--relay-allow-peer"),
        ("127.0.0.1:7000", "local_peer", "--relay-allow-peer"),
        ("30.0.0.1:7000", "denied_peer", "--relay-deny-peer"),
    ] {
        assert_eq!(anna.code(CREATE_PERMISSION, &[], peer.parse().ok()).await, Some(403));

        let refusals = get(&server, "/v1/relay/refusals");
        let items = refusals["items"].as_array().expect("a list");
        let item = items.iter().find(|item| item["reason"] == reason).expect("the refusal");
        assert_eq!([&item["user"], &item["peer"], &item["setting"]], ["anna", peer, setting]);
        assert_eq!(refusals["totals"][reason], 1);

        let table = relay_command(&server, "refusals");
        assert!(
            table.lines().any(|line| ["anna", peer, setting].iter().all(|part| line.contains(part))),
            "{table}"
        );
    }

    let mut guesser = Client::with(relay, "9999999999:\u{1b}[2Jbob", "wrong").await;
    assert_eq!(guesser.code(ALLOCATE, &[TRANSPORT], None).await, Some(401));
    assert!(relay_command(&server, "refusals").contains("?[2Jbob"));
    server.process.expect_log("peer=10.0.0.5:7000", STEP_TIMEOUT).expect("a log message");
}

#[test]
fn a_relay_that_denies_its_own_address_is_ready_and_warns_of_nothing() {
    let dir = Scratch::new();
    let (server, _) = start(&dir, &["--relay-deny-peer", "0.0.0.0/0"]);

    assert_eq!(server.operate_here("GET", "/readyz", "").0, 200);
    assert_eq!(get(&server, "/v1/relay/refusals")["totals"], json!({}));
    assert!(!get(&server, "/v1/status")["warnings"].to_string().contains("private_only"));
    assert!(!server.process.output().to_string().contains("effectively PRIVATE"));
}

#[test]
fn urls_that_cannot_work_are_withheld_with_a_reason() {
    let dir = Scratch::new();
    let flags = ["--relay-no-udp", "--relay-no-http", "--stun-tls", "off", "--turns-port", "443"];
    let (server, _) = start(&dir, &flags);

    let table = relay_command(&server, "urls");
    for (url, flag) in [("transport=udp", "--relay-no-udp"), ("turns:", "--relay-no-http")] {
        assert!(table.lines().any(|line| line.contains(url) && line.contains(flag)), "{table}");

        let (_, credentials) = server.operate_here("POST", "/v1/relay/credentials", r#"{"user":"anna"}"#);
        assert!(!credentials["iceServers"].to_string().contains(url), "{credentials}");
    }
}

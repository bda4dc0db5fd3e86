//! Tests of operating a running server: metrics, health, reload and drain.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use data_encoding::BASE64;
use hyper::Method;
use meetpoint_proto::wire::{ClientMessage, ServerMessage};
use meetpoint_proto::{Code, PresenceId};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_turn::message::{CREATE_PERMISSION, Class};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::client::{call, get};
use crate::node::{Control, Node};
use crate::relay::{Client, FLAGS};
use crate::running::{Running, args, config};

/// The text of `/metrics`.
async fn scraped(server: SocketAddr) -> String {
    let reply = get("/metrics").send(server).await;
    assert_eq!(reply.status.as_u16(), 200, "{reply:?}");
    assert!(reply.header("content-type").starts_with("text/plain; version=0.0.4"), "{reply:?}");
    let open =
        get("/metrics").header("accept", "application/openmetrics-text, text/plain;q=0.5").send(server).await;
    assert!(
        open.header("content-type").starts_with("application/openmetrics-text; version=1.0.0"),
        "{open:?}"
    );
    assert!(open.text.ends_with("# EOF\n"));
    reply.text
}

/// The value of the only series with this prefix.
fn value(text: &str, series: &str) -> f64 {
    let lines: Vec<&str> = text.lines().filter(|line| line.starts_with(series)).collect();
    assert_eq!(lines.len(), 1, "{series}: {lines:?}");
    lines[0].rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn metrics_count_joins_requests_and_traffic() {
    let (server, dir) = Running::fresh(&[&FLAGS[..], &["--metrics", "127.0.0.1:0"]].concat()).await;
    let http = server.info.http;
    let _node = Node::new(1, "alice", &server.join_token()).joins(http).await;
    let stun = server.info.stun[0].primary;
    let (mut one, mut other) =
        (Client::new(stun, dir.path(), "alice").await, Client::new(stun, dir.path(), "bob").await);
    let (here, there) = (one.allocate().await, other.allocate().await);
    assert_eq!(one.ask(CREATE_PERMISSION, &[], Some(there)).await.0, Class::Success);
    assert_eq!(other.ask(CREATE_PERMISSION, &[], Some(here)).await.0, Class::Success);
    one.send(there, b"hello").await;
    assert_eq!(other.data().await, b"hello");
    get("/v1/clusters").admin(&server).await;
    get("/nowhere").send(http).await;

    let text = scraped(http).await;
    let check = |series: &str, at_least: f64| {
        let value = value(&text, series);
        assert!(value >= at_least, "{series} {value}");
    };
    check("meetpoint_joins_total{outcome=\"joined\",code=\"none\"}", 1.0);
    check("meetpoint_sessions{class=\"Loopback\"}", 1.0);
    check("meetpoint_relay_allocations ", 2.0);
    check("meetpoint_stun_success_responses_total{method=\"allocate\"}", 2.0);
    check("meetpoint_stun_error_responses_total{method=\"allocate\",code=\"401\"}", 2.0);
    check("meetpoint_relay_bytes_total{direction=\"inside\"}", 5.0);
    check("meetpoint_sqlite_seconds_count{operation=\"commit\"}", 1.0);
    check("meetpoint_sqlite_seconds_count{operation=\"write\"}", 1.0);
    check("meetpoint_http_requests_total{method=\"GET\",route=\"/v1/clusters\",status=\"2xx\"}", 1.0);
    check("meetpoint_http_requests_total{method=\"GET\",route=\"none\",status=\"4xx\"}", 1.0);
    #[cfg(target_os = "linux")]
    check("process_resident_memory_bytes ", 1e6);
    check("meetpoint_data_free_bytes ", 1.0);
    check("meetpoint_draining ", 0.0);

    // A listener of its own has nothing else.
    let own = server.info.metrics.unwrap();
    assert!(scraped(own).await.contains("meetpoint_build_info{version="));
    get("/v1/status").send(own).await.assert_problem(404, "not_found");
    server.stop().await.unwrap();
}

/// A forwarded request does not count as local, even if the proxy is.
#[tokio::test]
async fn metrics_are_for_this_machine_and_for_tokens() {
    let (server, _dir) = Running::fresh(&[]).await;
    let http = server.info.http;
    for header in ["x-forwarded-for", "forwarded", "via"] {
        let reply = get("/metrics").header(header, "for=20.0.0.9").send(http).await;
        reply.assert_problem(401, "unauthorized");
        let reply = get("/metrics").header(header, "for=20.0.0.9").viewer(&server).await;
        assert_eq!(reply.status.as_u16(), 200);
    }
    for path in ["/metrics/", "/readyz/", "/healthz/"] {
        assert_eq!(get(path).send(http).await.status.as_u16(), 200, "{path}");
    }
    let basic = |password: &str| {
        let user = BASE64.encode(format!("prometheus:{password}").as_bytes());
        get("/metrics").header("via", "1.1 proxy").header("authorization", &format!("Basic {user}"))
    };
    assert_eq!(basic(&server.viewer_token()).send(http).await.status.as_u16(), 200);
    let refused = basic("guess").send(http).await;
    let offered = refused.headers.get_all("www-authenticate").iter().map(|value| value.as_bytes());
    assert!(offered.into_iter().any(|offer| offer.starts_with(b"Basic ")), "{refused:?}");
    refused.assert_problem(401, "unauthorized");
    server.stop().await.unwrap();
}

/// Names of series, without their values.
fn series(text: &str) -> BTreeSet<String> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned())).collect()
}

/// Paths, methods, names, users and codes that clients invent create no series.
#[tokio::test]
async fn client_input_creates_no_labels() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let (http, stun) = (server.info.http, server.info.stun[0].primary);
    let attack = async |round: u8| {
        // A scrape is a request too.
        scraped(http).await;
        for number in 0..5 {
            let word = format!("evil-{round}-{number}");
            get(&format!("/{word}")).send(http).await;
            get(&format!("/v1/clusters/{word}/nodes")).admin(&server).await;
            call(Method::from_bytes(word.to_uppercase().as_bytes()).unwrap(), "/v1/status").send(http).await;
            let mut control = Control::open(http).await;
            let mut hello = Node::new(9, "mallory", &server.join_token()).hello();
            hello.cluster = word.clone();
            control.send(&ClientMessage::Hello(Box::new(hello))).await;
            control.refused().await;
            Client::new(stun, dir.path(), &word).await.allocate().await;
        }
        scraped(http).await
    };
    let (first, second) = (attack(1).await, attack(2).await);
    assert_eq!(series(&first), series(&second));
    assert!(!second.contains("evil") && !second.contains("EVIL"), "{second}");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn readiness_lists_its_checks() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let reply = get("/readyz").send(server.info.http).await;
    assert_eq!(reply.status.as_u16(), 200, "{reply:?}");
    let checks = reply.json()["checks"].clone();
    let checks: Vec<(&str, bool)> = checks
        .as_array()
        .unwrap()
        .iter()
        .map(|check| (check["name"].as_str().unwrap(), check["ok"].as_bool().unwrap()))
        .collect();
    let all = ["registry", "broker", "stun", "disk", "relay"];
    assert_eq!(checks, all.map(|name| (name, true)));
    // The probe's allocations are gone again, and counted for no user.
    let text = scraped(server.info.http).await;
    assert_eq!(value(&text, "meetpoint_relay_allocations "), 0.0);
    assert!(value(&text, "meetpoint_relay_bytes_total{direction=\"inside\"}") >= 16.0);
    drop(dir);
    server.stop().await.unwrap();
}

/// Client and server share a thread, so each round hangs up at a later step of the checks, until one is answered.
#[tokio::test]
async fn readiness_probes_that_hang_up_leave_no_allocations() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let http = server.info.http;
    for steps in 0..1000 {
        let mut probe = TcpStream::connect(http).await.unwrap();
        probe.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        if probe.try_read(&mut [0]).is_ok() {
            break;
        }
    }
    assert_eq!(get("/readyz").send(http).await.status.as_u16(), 200);
    assert_eq!(value(&scraped(http).await, "meetpoint_relay_allocations "), 0.0);
    server.stop().await.unwrap();
}

/// A server whose configuration comes from this file.
async fn configured(file: &Path, data: &Path) -> Running {
    Running::with_source(data, &["--config", file.to_str().unwrap()]).await
}

/// Covers the parts of a reload that the tests of the binary do not: a renewed certificate, the REST policy, and settings that need a
/// restart.
#[tokio::test]
async fn reload_reports_its_changes() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("meetpoint.toml"), dir.path().join("data"));
    std::fs::write(&file, "limit-rest = \"1000/60s\"\n").unwrap();
    let server = configured(&file, &data).await;
    let reload = async || call(Method::POST, "/v1/reload").admin(&server).await;
    // By then the server has looked at the certificate's files by itself, and does so again in half a minute.
    assert_eq!(reload().await.json()["changed"], json!([]));
    std::fs::write(&file, "limit-rest = \"2000/60s\"\nstun-budget = 999\n").unwrap();
    let certificate = data.join("tls");
    let key =
        rcgen::KeyPair::from_pem(&std::fs::read_to_string(certificate.join("key.pem")).unwrap()).unwrap();
    let renewed =
        rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(certificate.join("cert.pem"), renewed.pem()).unwrap();
    let mut expected = json!({
        "certificate": "renewed", "tokens": [], "changed": ["limit-rest"], "needs_restart": ["stun-budget"],
    });
    let done = reload().await;
    assert_eq!((done.json(), done.status.as_u16()), (expected.clone(), 200));
    (expected["certificate"], expected["changed"]) = (json!("same"), json!([]));
    let again = reload().await;
    assert_eq!((again.json(), again.header("ratelimit-policy")), (expected, "\"rest\";q=2000;w=60"));

    std::fs::write(&file, "join-token = \"a-new-join-token\"\nadmin-token = \"a-new-admin-token\"\n")
        .unwrap();
    assert_eq!(reload().await.json()["needs_restart"], json!(["admin-token", "join-token"]));
    server.stop().await.unwrap();
}

/// `--external-ip` may be a name, and a reload can change it. Existing allocations keep their addresses.
#[tokio::test]
async fn reload_changes_the_external_address() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("meetpoint.toml"), dir.path().join("data"));
    let set = |external: &str| {
        let text = format!("external-ip = \"{external}\"\nrelay-ip = [\"127.0.0.1\"]\n");
        std::fs::write(&file, text).unwrap();
    };
    set("20.0.0.1");
    let server = configured(&file, &data).await;
    let stun = server.info.stun[0].primary;
    assert_eq!(stun.ip(), IpAddr::from([20, 0, 0, 1]));
    let here = SocketAddr::new([127, 0, 0, 1].into(), stun.port());
    let mut first = Client::new(here, &data, "alice").await;
    let relayed = first.allocate().await;
    assert_eq!(relayed.ip(), IpAddr::from([20, 0, 0, 1]));
    for (external, ip) in [("20.0.0.99", [20, 0, 0, 99]), ("localhost", [127, 0, 0, 1])] {
        set(external);
        let done = call(Method::POST, "/v1/reload").admin(&server).await;
        assert_eq!(done.json()["changed"], json!(["external-ip"]));
        let moved = async {
            loop {
                let mut next = Client::new(here, &data, external).await;
                if next.allocate().await.ip() == IpAddr::from(ip) {
                    break;
                }
                next.release().await;
            }
        };
        tokio::time::timeout(STEP_TIMEOUT, moved).await.expect("relayed addresses are there");
    }
    assert_eq!(first.refresh().await, None, "the first one goes on");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn the_only_server_admits_nodes_while_it_waits_for_calls() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(config(dir.path(), &FLAGS)).await.unwrap();
    let http = server.info.http;
    let stun = server.info.stun[0].primary;
    let mut call_in_progress = Client::new(stun, dir.path(), "alice").await;
    call_in_progress.allocate().await;

    let mut alice = Node::new(1, "alice", &server.join_token()).joins(http).await;
    let drain = call(Method::POST, "/v1/drain").json(&json!({ "timeout_s": 3600 })).admin(&server).await;
    assert_eq!(drain.status.as_u16(), 202, "{drain:?}");
    alice.until(|message| matches!(message, ServerMessage::Draining { .. }).then_some(())).await;

    let bob = Node::new(2, "bob", &server.join_token()).joins(http).await;
    let user = meetpoint_turn::node_user(&PresenceId::from_bytes([7; 16]));
    Client::new(stun, dir.path(), &user).await.allocate().await;

    // The nodes and their idle allocation remain.
    call_in_progress.release().await;
    let ended = async { tokio::join!(alice.refused(), bob.refused(), server.ended()).2 };
    tokio::time::timeout(STEP_TIMEOUT, ended).await.unwrap().unwrap();
}

/// Returns the flags of a relay that also serves a cluster of another server, to which nodes can move.
fn one_of_several() -> Vec<&'static str> {
    const FOREIGN: &str = "other=lbtgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmzta";
    [&FLAGS[..], &["--foreign-cluster", FOREIGN]].concat()
}

#[tokio::test]
async fn a_draining_server_takes_nobody_new_and_ends_when_all_are_gone() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(config(dir.path(), &one_of_several())).await.unwrap();
    let (http, stun) = (server.info.http, server.info.stun[0].primary);
    let alice = Node::new(1, "alice", &server.join_token());
    let mut node = alice.joins(http).await;
    let mut held = Client::new(stun, dir.path(), "alice").await;
    held.allocate().await;
    let drain = call(Method::POST, "/v1/drain").json(&json!({ "timeout_s": 60 })).admin(&server).await;
    assert_eq!(drain.status.as_u16(), 202, "{drain:?}");
    node.until(|message| matches!(message, ServerMessage::Draining { in_ms: 1..=60_000 }).then_some(()))
        .await;

    get("/readyz").send(http).await.assert_problem(503, "not_ready");
    let mut second = Control::open(http).await;
    second.send(&ClientMessage::Hello(Box::new(Node::new(2, "bob", &server.join_token()).hello()))).await;
    let refusal = second.refused().await;
    assert_eq!(refusal.code, Code::Shutdown);
    assert!(refusal.retry_after_ms.is_some());
    assert_eq!(value(&scraped(http).await, "meetpoint_draining "), 1.0);

    held.release().await;
    node.send(&ClientMessage::Leave).await;
    tokio::time::timeout(STEP_TIMEOUT, server.ended()).await.unwrap().unwrap();
}

#[tokio::test]
async fn draining_ends_at_the_deadline() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--drain-timeout", "1s"];
    let server = Running::start(config(dir.path(), &flags)).await.unwrap();
    let node = Node::new(1, "alice", &server.join_token()).joins(server.info.http).await;
    server.drain.begin();
    let (refusal, ended) = tokio::join!(node.refused(), server.ended());
    assert_eq!(refusal.code, Code::Shutdown);
    ended.unwrap();
    assert!(args(dir.path(), &["--drain-timeout", "soon"]).is_err());
    assert!(args(dir.path(), &["--drain-timeout", "0s"]).is_ok());
}

/// Nodes that went elsewhere, or died, may leave an allocation behind.
#[tokio::test]
async fn drain_does_not_wait_for_unused_allocations() {
    let dir = tempfile::tempdir().unwrap();
    let flags = [&one_of_several()[..], &["--drain-timeout", "12s"]].concat();
    let server = Running::start(config(dir.path(), &flags)).await.unwrap();
    let user = meetpoint_turn::node_user(&PresenceId::from_bytes([7; 16]));
    Client::new(server.info.stun[0].primary, dir.path(), &user).await.allocate().await;
    let begun = tokio::time::Instant::now();
    server.drain.begin();
    server.ended().await.unwrap();
    // An allocation in use would have been waited for; an unused one only for a quarter of the timeout.
    let took = begun.elapsed();
    assert!(took >= Duration::from_secs(3) && took < Duration::from_secs(11), "{took:?}");
}

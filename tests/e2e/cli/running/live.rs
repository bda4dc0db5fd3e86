//! Reloads by SIGHUP and by `POST /v1/reload`, which must not disturb any connection.

use std::path::{Path, PathBuf};

use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::node::NodePair;
use super::server::{Caller, Server, meetpoint};
use super::turn::{BusyAllocation, tls};
use crate::cli::scratch::Scratch;
use meetpoint_test_support::turn_client::{Client, Stream, TRANSPORT, Wire};

/// The server's debug log about a rejected node.
const REJECTION_LOG: &str = "join rejected source=";
/// RFC 8656, section 19: the codes for a forbidden peer, and for too many allocations.
const FORBIDDEN: Option<u16> = Some(403);
const INSUFFICIENT_CAPACITY: Option<u16> = Some(508);

/// Tries to join with an invalid token.
fn intrude(server: &Server) {
    let mut command = meetpoint();
    command.args(["node", "--name", "mallory", "--rendezvous", &format!("https://{}", server.http)]);
    command.args(["--fingerprint", &server.fingerprint]).env("MEETPOINT_JOIN_TOKEN", "a-token-of-nobody");
    let output = command.output().expect("it runs");
    assert_eq!(output.status.code(), Some(3), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Starts a server with a configuration file.
fn configured(dir: &Path, text: &str) -> (Server, PathBuf) {
    let file = dir.join("meetpoint.toml");
    std::fs::write(&file, text).expect("written");
    let server = Server::start_with(&dir.join("data"), 0, &["--config", file.to_str().expect("UTF-8")]);
    (server, file)
}

fn reload(caller: &mut Caller) -> (u16, Value) {
    caller.call("POST", "/v1/reload", "").expect("an answer")
}

async fn allocate(server: &Server, user: &str) -> Option<u16> {
    let mut client = Client::new(server.stun, &server.data, user).await;
    let refused = client.code(ALLOCATE, &[TRANSPORT], None).await;
    if refused.is_none() {
        client.release().await;
    }
    refused
}

const INITIAL_CONFIG: &str = "log-level = \"info\"\nrelay-allow-peer = [\"127.0.0.0/8\"]\n";

#[tokio::test(flavor = "multi_thread")]
async fn reload_applies_reloadable_settings_and_keeps_connections() {
    let dir = Scratch::new();
    let (server, file) = configured(dir.path(), INITIAL_CONFIG);
    let mut caller = server.caller();
    let mut pair = NodePair::meet(&server);
    let pulse = BusyAllocation::start(Client::new(server.stun, &server.data, "alice").await).await;

    // The log level: rejections are logged only after the change.
    intrude(&server);
    std::fs::write(&file, INITIAL_CONFIG.replace("info", "debug")).expect("written");
    server.signal(Signal::SIGHUP);
    server.logs("reloaded certificate=\"same\" changed=\"log-level\"");
    assert!(server.log(REJECTION_LOG).is_empty(), "{}", server.process.output());
    intrude(&server);
    server.logs(REJECTION_LOG);

    // A refused reload changes nothing, also not its valid settings.
    for (text, part) in [
        ("log-level = \"info\"\nrelay-allocations = 1\nrelay-rate = \"fast\"\n", "relay-rate"),
        (
            "log-level = \"info\"\nrelay-allocations = 1\nrelay-alocations = 1\n",
            "did you mean `relay-allocations`",
        ),
        ("log-level = \"info\"\nrelay-allocations = 1\nrelay-allow-peer = [\"x\"]\n", "relay-allow-peer"),
        ("log-level = \"loud\"\nrelay-allocations = 1\n", "log-level"),
        ("log-level = ", "line 1"),
    ] {
        std::fs::write(&file, text).expect("written");
        let (status, told) = reload(&mut caller);
        assert_eq!((status, &told["code"]), (422, &json!("config_refused")), "{told}");
        assert!(told["detail"].as_str().is_some_and(|detail| detail.contains(part)), "{part}: {told}");
        server.signal(Signal::SIGHUP);
        server.logs_until("failed to reload configuration; keeping the current settings", |lines| {
            lines.iter().any(|line| line.contains(part))
        });
    }
    assert_eq!(allocate(&server, "bob").await, None);
    let heard = server.log(REJECTION_LOG).len();
    intrude(&server);
    server.logs_until(REJECTION_LOG, |lines| lines.len() > heard);
    pair.goes_on();
    pulse.goes_on().await;

    // Quotas, peer rules, the log level and a token.
    std::fs::write(&file, "log-level = \"info\"\nrelay-allow-peer = []\nrelay-allocations = 1\n")
        .expect("written");
    std::fs::write(server.data.join("viewer-token"), "another-viewer-token\n").expect("written");
    let (status, told) = reload(&mut caller);
    let changed = json!(["relay-allow-peer", "relay-allocations", "log-level"]);
    let expected =
        json!({ "certificate": "same", "tokens": ["viewer"], "changed": changed, "needs_restart": [] });
    assert_eq!((status, told), (200, expected));
    assert_eq!(allocate(&server, "bob").await, INSUFFICIENT_CAPACITY);
    let of_viewer =
        |token: &str| Caller::new(server.http, token).call("GET", "/v1/clusters", "").expect("an answer").0;
    assert_eq!(of_viewer("another-viewer-token"), 200);
    let heard = server.log(REJECTION_LOG).len();
    intrude(&server);

    // A token by signal. From here on, the caller's own token is outdated.
    std::fs::write(server.data.join("admin-token"), "another-admin-token\n").expect("written");
    server.signal(Signal::SIGHUP);
    server.logs("tokens=\"admin\"");
    assert_eq!(server.log(REJECTION_LOG).len(), heard, "it is at info again: {}", server.process.output());
    assert_eq!(reload(&mut caller).0, 401);
    assert_eq!(reload(&mut server.caller()).0, 200);

    // Existing grants remain; new requests are judged by the new settings.
    pair.part();
    let mut held = pulse.stop().await;
    assert_eq!(held.refresh().await, None);
    assert_eq!(held.code(CREATE_PERMISSION, &[], "127.0.0.2:9".parse().ok()).await, FORBIDDEN);
}

/// Writes a new key and its certificate to the same two files. Returns the certificate.
fn write_pair(dir: &Path) -> Vec<u8> {
    let key = rcgen::KeyPair::generate().expect("a key");
    let names = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("names");
    let certificate = names.self_signed(&key).expect("a certificate");
    std::fs::write(dir.join("c.pem"), certificate.pem()).expect("written");
    std::fs::write(dir.join("k.pem"), key.serialize_pem()).expect("written");
    certificate.der().to_vec()
}

/// Sends a request on an open connection.
async fn is_answered(stream: &mut dyn Stream) {
    stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n").await.expect("written");
    stream.flush().await.expect("written");
    let mut answer = Vec::new();
    while !answer.windows(4).any(|window| window == b"\r\n\r\n") {
        assert!(
            stream.read_buf(&mut answer).await.expect("read") > 0,
            "the server has closed the connection"
        );
    }
    let answer = String::from_utf8_lossy(&answer);
    // Skips the rest of the previous response.
    assert!(answer.contains("HTTP/1.1 200 "), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reloaded_certificate_applies_only_to_new_connections() {
    let dir = Scratch::new();
    let first = write_pair(dir.path());
    let [cert, key] = ["c.pem", "k.pem"].map(|name| dir.path().join(name));
    let flags = ["--tls-cert", cert.to_str().expect("UTF-8"), "--tls-key", key.to_str().expect("UTF-8")];
    let flags = [&flags[..], &["--relay-allow-peer", "127.0.0.0/8"]].concat();
    let server = Server::start_with(&dir.path().join("data"), 0, &flags);
    let mut pair = NodePair::meet(&server);
    let (mut open, shown) = tls(server.http).await;
    let (stream, shown_by_turn) = tls(server.stun_tls).await;
    let client = Client::over(Wire::stream(stream), &server.data, "alice").await;
    assert!(shown == first && shown_by_turn == first);
    is_answered(&mut *open).await;
    let pulse = BusyAllocation::start(client).await;
    let shown = async || [tls(server.http).await.1, tls(server.stun_tls).await.1];

    // A key that does not match the certificate.
    let good = std::fs::read(&cert).expect("a certificate");
    write_pair(dir.path());
    std::fs::write(&cert, good).expect("written");
    let (status, told) = reload(&mut server.caller());
    assert_eq!((status, &told["code"]), (422, &json!("config_refused")), "{told}");
    server.signal(Signal::SIGHUP);
    server.logs("failed to reload configuration; keeping the current settings");
    assert!(!server.log("does not match the private key").is_empty(), "{}", server.process.output());
    assert_eq!(shown().await, [first.clone(), first.clone()]);

    for by_signal in [true, false] {
        let next = write_pair(dir.path());
        if by_signal {
            server.signal(Signal::SIGHUP);
            server.logs("reloaded certificate=\"rekeyed\"");
        } else {
            let (status, told) = reload(&mut server.caller());
            assert_eq!((status, &told["certificate"]), (200, &json!("rekeyed")), "{told}");
        }
        assert_eq!(shown().await, [next.clone(), next]);
        is_answered(&mut *open).await;
        pair.goes_on();
        pulse.goes_on().await;
    }
    pair.part();
    assert_eq!(pulse.stop().await.refresh().await, None);
}

//! Nodes that have nothing but the cluster secret: no join token, no fingerprint, and a server whose certificate nobody knows.

use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Builder, Event, Fingerprint, Node, ServerUrl};
use meetpoint_proto::JoinToken;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::port::free_port;
use parking_lot::Mutex;
use rcgen::CertifiedKey;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::basics::identity::operate;
use crate::loopback::survival::{assert_echoes, echo};

fn new_secret(server: &Server) -> String {
    operate(server, &["secrets", "create"])["value"].as_str().expect("a secret").to_owned()
}

fn builder(url: &str, name: &str, secret: &str) -> Builder {
    let (base, max) = (Duration::from_millis(50), Duration::from_millis(500));
    Node::builder(url).name(name).cluster_secret(secret).backoff(base, max)
}

async fn refusal(builder: Builder) -> String {
    builder.start().await.expect_err("it is refused").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_alone_admits() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&folder.path().join("data"), &[]);
    let secret = new_secret(&server);
    let node = builder(&server.url(), "alice", &secret).start().await.expect("the secret is right");
    node.leave().await;

    let other = Server::on_loopback(&folder.path().join("other"), &[]);
    let why = refusal(builder(&server.url(), "alice", &new_secret(&other))).await;
    assert!(why.contains("cluster secret mismatch"), "{why}");
    server.process.expect_log("cluster secret mismatch", STEP_TIMEOUT).expect("the operator is told");
    // With a fingerprint the certificate counts, as ever.
    let why =
        refusal(builder(&server.url(), "alice", &secret).fingerprint(Fingerprint::from_bytes([7; 32]))).await;
    assert!(why.contains("does not match"), "{why}");
}

/// Starts a man in the middle: it terminates TLS with its own certificate, forwards the bytes, and records those of the nodes. Returns
/// its URL.
async fn relay(server: &Server, heard: Arc<Mutex<Vec<u8>>>) -> String {
    let CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
    let key = PrivatePkcs8KeyDer::from(signing_key.serialize_der()).into();
    let provider = Arc::new(meetpoint_io::tls::crypto_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("TLS")
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .expect("they match");
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let url: ServerUrl = server.url().parse().expect("a URL");
    let token: JoinToken = server.join_token().parse().expect("a token");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let at = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            let Ok(node) = acceptor.accept(tcp).await else { continue };
            let onward = meetpoint::open_stream(&url, token.fingerprint(), false).await.expect("the server");
            let (mut from_node, mut to_node) = tokio::io::split(node);
            let (mut from_server, mut to_server) = tokio::io::split(onward);
            let heard = Arc::clone(&heard);
            tokio::spawn(async move {
                let mut buffer = [0; 4096];
                while let Ok(len @ 1..) = from_node.read(&mut buffer).await {
                    heard.lock().extend_from_slice(&buffer[..len]);
                    if to_server.write_all(&buffer[..len]).await.is_err() {
                        return;
                    }
                }
            });
            tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_node).await });
        }
    });
    format!("https://{at}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_in_the_middle_gets_nothing() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&folder.path().join("data"), &[]);
    let secret = new_secret(&server);
    let heard = Arc::new(Mutex::new(Vec::new()));
    let url = relay(&server, Arc::clone(&heard)).await;
    let why = refusal(builder(&url, "alice", &secret)).await;
    assert!(why.contains("cluster secret mismatch") && why.contains("a TLS-terminating proxy"), "{why}");
    let heard = String::from_utf8_lossy(&heard.lock()).into_owned();
    assert!(heard.starts_with("GET /v1/control ") && heard.contains("meetpoint-secret-proof"), "{heard}");
    assert!(!heard.contains("alice") && !heard.contains("default"), "{heard}");
    server.process.expect_log("cluster secret mismatch", STEP_TIMEOUT).expect("the operator is told");
    // The relay works: a node that checks nothing of the server's would get through.
    let token = server.join_token().parse::<JoinToken>().expect("a token");
    let why = refusal(Node::builder(&url).name("alice").join_token(token.reveal())).await;
    assert!(why.contains("does not match the token's fingerprint"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_is_replaced_under_traffic() {
    let folder = tempfile::tempdir().expect("a directory");
    let data = folder.path().join("data");
    let mut server = Server::on_loopback_at(free_port(), &data, &[]);
    let old = new_secret(&server);
    let url = server.url();
    let alice = builder(&url, "alice", &old).start().await.expect("alice");
    let bob = builder(&url, "bob", &old).start().await.expect("bob");
    let (to_bob, to_alice) = tokio::join!(alice.connect_when_present("bob"), bob.accept());
    let answers = tokio::spawn(echo(to_alice.expect("a connection")));
    let to_bob = to_bob.expect("a connection");
    let (mut send, mut recv) = to_bob.open_bi().await.expect("a stream");
    assert_echoes(&mut send, &mut recv, b"both").await;

    let new = new_secret(&server);
    for node in [&alice, &bob] {
        node.set_cluster_secrets(&[new.clone(), old.clone()]).await.expect("two secrets");
    }
    let listed = operate(&server, &["secrets", "list"]);
    let ids: Vec<&str> =
        listed.as_array().expect("a list").iter().filter_map(|row| row["id"].as_str()).collect();
    assert_eq!(ids.len(), 2);
    operate(&server, &["secrets", "remove", ids[1]]);
    assert_echoes(&mut send, &mut recv, b"more").await;
    assert!(refusal(builder(&url, "late", &old)).await.contains("cluster secret mismatch"));
    builder(&url, "carol", &new).start().await.expect("the new one admits").leave().await;

    // The server comes back with another certificate, and has to prove the secret that is left.
    let mut events = alice.events();
    server.process.kill().expect("SIGKILL");
    std::fs::remove_dir_all(data.join("tls")).expect("the certificate's folder");
    let _server = Server::on_loopback_at(server.http.port(), &data, &[]);
    let back = async {
        while !matches!(events.next().await.expect("the node goes on"), Event::Joined { again: true, .. }) {}
    };
    timeout(STEP_TIMEOUT, back).await.expect("alice is back");
    assert_echoes(&mut send, &mut recv, b"last").await;
    drop(send);
    answers.abort();
}

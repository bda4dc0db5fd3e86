//! Tests that an operator's change takes effect even if the client disconnects before the response.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ed25519_dalek::SigningKey;
use meetpoint_proto::{Certificate, Code, PublicKey, Revocation};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::json;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, SqliteConnection};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::client::get;
use crate::identity::{ADMIN, FLAGS, joins};
use crate::node::{Control, Node};
use crate::running::Running;

/// The time for the server to read a request, and to notice that the client has gone.
const READ_DELAY: Duration = Duration::from_millis(100);

/// Keeps the server from writing until it is dropped.
async fn busy_registry(data: &Path) -> SqliteConnection {
    let mut conn = SqliteConnectOptions::new().filename(data.join("meetpoint.db")).connect().await.unwrap();
    sqlx::query("BEGIN IMMEDIATE").execute(&mut conn).await.unwrap();
    conn
}

/// Sends a request, and hangs up without waiting for the answer.
async fn send_and_disconnect(server: SocketAddr, head: &str, body: &str) {
    let mut stream = TcpStream::connect(server).await.unwrap();
    let request = format!(
        "{head} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {ADMIN}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    sleep(READ_DELAY).await;
}

/// Why the server ends a node's connection, if it does so soon.
async fn ended(control: Control) -> Option<Code> {
    // This must expire before `refused` panics, because the server may not have read the request.
    timeout(STEP_TIMEOUT / 3, control.refused()).await.ok().map(|refusal| refusal.code)
}

#[tokio::test]
async fn change_takes_effect_if_the_client_disconnects() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let cases = [("", Code::Removed), ("/session", Code::SessionRevoked)];
    for (seed, (path, expect)) in (1..).zip(cases) {
        let mut node = Node::new(seed, &format!("n{seed}"), &server.join_token());
        let registered = format!("/v1/clusters/default/nodes/{}", node.id());
        loop {
            let (control, _) = joins(&server, &mut node).await;
            let busy = busy_registry(dir.path()).await;
            send_and_disconnect(server.info.http, &format!("DELETE {registered}{path}"), "").await;
            sleep(READ_DELAY).await;
            busy.close().await.unwrap();
            if let Some(code) = ended(control).await {
                assert_eq!(code, expect);
                break;
            }
            // On a slow machine the client may be gone before the request is read: then nothing has changed.
            let row = get(&registered).bearer(ADMIN).send(server.info.http).await;
            assert!(
                row.json()["session_expires_unix_ms"].is_i64(),
                "{expect}: done, and the node is still here"
            );
        }
    }
    server.stop().await.unwrap();
}

/// As above, for a revocation from a foreign cluster's home.
#[tokio::test]
async fn revocation_takes_effect_if_the_client_disconnects() {
    let key = SigningKey::from_bytes(&[42; 32]);
    let flag = format!("fleet={}", PublicKey::from(&key));
    let (away, _dir) = Running::fresh(&["--foreign-cluster", &flag, "--admin-token", ADMIN]).await;
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let mut alice = Node { cluster: "fleet".to_owned(), ..Node::new(1, "alice", &away.join_token()) };
    let certificate = Certificate {
        cluster: "fleet".parse().unwrap(),
        node: alice.id(),
        name: "alice".parse().unwrap(),
        not_before_unix_s: now_s,
        not_after_unix_s: now_s + 3600,
        capabilities: Vec::new(),
    };
    alice.certificate = Some(certificate.sign(&key));
    let (mut control, _) = joins(&away, &mut alice).await;
    let word = Revocation { node: alice.id(), until_unix_s: now_s + 7200 }.sign(&certificate.cluster, &key);
    let body = json!({ "revocations": [word] }).to_string();
    loop {
        send_and_disconnect(away.info.http, "POST /v1/clusters/fleet/revocations", &body).await;
        if let Some(code) = ended(control).await {
            break assert_eq!(code, Code::Removed);
        }
        control = joins(&away, &mut alice).await.0;
    }
    away.stop().await.unwrap();
}

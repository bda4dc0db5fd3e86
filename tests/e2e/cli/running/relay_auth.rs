//! Application secrets and the realm, on standalone and replicated servers.

use std::time::{Duration, Instant};

use meetpoint_test_support::poll::poll;
use meetpoint_test_support::turn_client::{Client, TRANSPORT};
use meetpoint_turn::credentials::mint;
use meetpoint_turn::message::{ALLOCATE, Message};
use meetpoint_turn::{Secret, attr};
use nix::sys::signal::Signal;
use serde_json::json;

use super::deployment::{Pair, config_file};
use super::server::{STEP_TIMEOUT, Server, run};
use crate::cli::scratch::Scratch;

const SYNAPSE: &str = "-Qm4r,V8t Zx2#LpN7cH5";
const SHORT: &str = "n0rth";
const TALK: &str = "sJd9wYb3KfG6aTe-talk";
const JITSI: &str = "Lr8Kb3Nd6Hq2wVx-jitsi";

fn credentials(secret: &str) -> (String, String) {
    mint(&Secret::of_any_length(secret.as_bytes()), "@anna:example.org", u32::MAX.into())
}

/// Waits until an Allocate request has the expected error code, because the relay applies changes
/// asynchronously.
async fn allocate(server: &Server, (username, password): (String, String), expected: Option<u16>) -> Client {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let mut client = Client::with(server.stun, &username, &password).await;
        let code = client.code(ALLOCATE, &[TRANSPORT], None).await;
        if code == expected {
            return client;
        }

        assert!(Instant::now() < deadline, "expected {expected:?} for {username}, got {code:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn application_secrets_survive_rotation_follow_reloads_and_stay_hidden() {
    let scratch = Scratch::new();
    let config = scratch.path().join("server.toml");
    let file = scratch.path().join("secrets");
    let settings =
        format!("relay-secret = ['{SYNAPSE}', '{SHORT}', '']\nrelay-secret-file = '{}'", file.display());
    std::fs::write(&config, settings).expect("written");
    std::fs::write(&file, format!("# Talk\r\n{TALK}\r\n")).expect("written");
    let config = config.to_str().expect("a path");
    let server = Server::start_with(&scratch.path().join("data"), 0, &["--config", config]);
    let call = |method, path, body| server.caller().call(method, path, body).expect("a response");

    let mut synapse = allocate(&server, credentials(SYNAPSE), None).await;
    allocate(&server, credentials(SHORT), None).await;
    allocate(&server, credentials(TALK), None).await;
    for unknown in [JITSI, "", "# Talk"] {
        allocate(&server, credentials(unknown), Some(401)).await;
    }
    server.logs("shorter than 16 bytes");
    assert_eq!(call("GET", "/v1/relay/secrets", "").1["configured"], 3);

    // Neither a rotation nor a rejected reload removes a secret.
    assert_eq!(call("POST", "/v1/relay/secrets", "{}").0, 201);
    std::fs::write(&file, "").expect("written");
    assert_ne!(call("POST", "/v1/reload", "").0, 200);
    allocate(&server, credentials(TALK), None).await;

    std::fs::write(&file, JITSI).expect("written");
    assert_eq!(call("POST", "/v1/reload", "").1["changed"], json!(["relay-secret"]));
    allocate(&server, credentials(JITSI), None).await;
    allocate(&server, credentials(TALK), Some(401)).await;
    assert_eq!(synapse.refresh().await, None);
    let (_, sessions) = call("GET", "/v1/relay/sessions", "");
    assert_eq!(sessions["items"].as_array().map(Vec::len), Some(3), "{sessions}");

    let explained = run(&["config", "explain", "serve", "--config", config]);
    assert!(explained.status.success(), "{explained:?}");
    let shown = format!("{explained:?} {:?}", server.log(""));
    for secret in [SYNAPSE, SHORT, TALK, JITSI] {
        assert!(!shown.contains(secret), "{shown}");
    }
}

#[tokio::test]
async fn replicated_servers_use_the_realm_and_reload_application_secrets() {
    const REALM: &str = "turn.example.org";
    let scratch = Scratch::new();
    let pair = Pair::start(scratch.path(), &["--relay-realm", REALM]);

    let body = json!({ "password": TALK }).to_string();
    let response = pair.call(&pair.leader, "PUT", "/v1/relay/users/phone", &body);
    assert!(matches!(response, Some((200 | 201, _))), "{response:?}");

    for server in [&pair.leader, &pair.follower] {
        allocate(server, ("phone".to_owned(), TALK.to_owned()), None).await;

        let mut rejected = allocate(server, credentials(SYNAPSE), Some(401)).await;
        let challenge = rejected.signed(ALLOCATE, &[TRANSPORT], None).await;
        assert_eq!(Message::parse(&challenge).expect("STUN").attribute(attr::REALM), Some(REALM.as_bytes()));

        std::fs::write(config_file(&server.data), format!("relay-secret = '{SYNAPSE}'")).expect("written");
        poll(STEP_TIMEOUT, Duration::from_millis(500), || {
            server.signal(Signal::SIGHUP);
            server.log("configuration reloaded").pop().ok_or_else(|| server.process.output().to_string())
        });
        allocate(server, credentials(SYNAPSE), None).await;
    }
}

//! Issuers, passes, lock-outs and access rules, by REST and the control channel.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signer as _, SigningKey};
use hyper::Method;
use meetpoint_proto::Code;
use meetpoint_proto::wire::{ClientMessage, Pass, ServerMessage};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::client::{Reply, call, get};
use crate::node::{Control, Node};
use crate::running::{Running, config};

const CLUSTER: &str = "/v1/clusters/default";

async fn put(server: &Running, path: &str, body: &Value) -> Reply {
    call(Method::PUT, &format!("{CLUSTER}/{path}")).json(body).admin(server).await
}

async fn read(server: &Running, path: &str) -> Reply {
    get(&format!("{CLUSTER}/{path}")).viewer(server).await
}

async fn delete(server: &Running, path: &str) -> Reply {
    call(Method::DELETE, &format!("{CLUSTER}/{path}")).admin(server).await
}

pub(crate) fn jwks(signer: u8) -> Value {
    let x = BASE64URL_NOPAD.encode(SigningKey::from_bytes(&[signer; 32]).verifying_key().as_bytes());
    json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": signer.to_string(), "x": x }] })
}

/// A node whose pass has this owner, and names it `phone` with its seed.
fn user(seed: u8, owner: &str, signer: u8) -> Node {
    named_user(seed, owner, signer, &format!("phone{seed}"))
}

fn named_user(seed: u8, owner: &str, signer: u8, name: &str) -> Node {
    let node = Node::new(seed, "chosen", &"not-shown-to-anybody".parse().unwrap());
    let header = json!({ "alg": "EdDSA", "kid": signer.to_string() });
    let claims = json!({
        "iss": "app", "aud": "meetpoint:default", "sub": owner, "exp": 9_000_000_000_u64, "node": node.id(), "name": name
    });
    let message = [header, claims].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    let signature = SigningKey::from_bytes(&[signer; 32]).sign(message.as_bytes());
    let pass = Pass(format!("{message}.{}", BASE64URL_NOPAD.encode(&signature.to_bytes())));
    Node { token: None, pass: Some(pass), ..node }
}

#[tokio::test]
async fn lock_out_and_removal_of_the_issuer_disconnect_nodes() {
    let (server, _dir) = Running::fresh(&[]).await;
    let http = server.info.http;
    assert_eq!(
        put(&server, "issuers/app", &json!({ "jwks": jwks(8) })).await.json()["audience"],
        "meetpoint:default"
    );
    let token = call(Method::POST, &format!("{CLUSTER}/join-tokens"))
        .json(&json!({ "owner": "ann" }))
        .admin(&server)
        .await
        .json();
    let nodes =
        [user(1, "ann", 8), Node::new(2, "laptop", &token["secret"].as_str().unwrap().parse().unwrap())];
    let controls = [nodes[0].joins(http).await, nodes[1].joins(http).await];
    let mut bob = user(3, "bob", 8).joins(http).await;

    assert_eq!(put(&server, "lockouts/ann", &json!({})).await.status, 204);
    for (node, control) in nodes.iter().zip(controls) {
        assert_eq!(control.refused().await.code, Code::LockedOut);
        assert_eq!(node.is_refused(http).await, Code::LockedOut);
    }
    assert_eq!(read(&server, "lockouts").await.json()["items"][0]["owner"], "ann");
    assert_eq!(delete(&server, "lockouts/ann").await.status, 204);
    delete(&server, "lockouts/ann").await.assert_problem(404, "unknown_lockout");
    nodes[1].joins(http).await;

    bob.send(&ClientMessage::Pass { pass: user(3, "bob", 8).pass.unwrap() }).await;
    bob.until(|message| matches!(message, ServerMessage::Certificate(_)).then_some(())).await;
    assert_eq!(delete(&server, "issuers/app").await.status, 204);
    assert_eq!(bob.refused().await.code, Code::BadPass);
    assert_eq!(read(&server, "nodes").await.json()["items"].as_array().unwrap().len(), 1);
    let audit = get("/v1/audit").admin(&server).await.text;
    for action in ["issuer.put", "user.lock", "user.unlock", "issuer.remove"] {
        assert!(audit.contains(action), "{action}");
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn unusable_issuer_is_refused() {
    let (server, _dir) = Running::fresh(&[]).await;
    for body in [
        json!({}),
        json!({ "public_key": "text" }),
        json!({ "jwks": { "keys": [{ "kty": "RSA", "n": "AQAB", "e": "AQAB" }] } }),
        json!({ "jwks_url": format!("ftp://{}", server.info.http) }),
    ] {
        put(&server, "issuers/app", &body).await.assert_problem(422, "invalid");
    }
    let body = json!({ "issuer": "app", "jwks": jwks(8) });
    assert_eq!(put(&server, "issuers/app", &body).await.status, 200);
    put(&server, "issuers/second", &body).await.assert_problem(409, "known_issuer");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn fetched_keys_follow_a_rotation_and_outlast_an_outage_and_a_restart() {
    let requests = Arc::new(AtomicU8::new(0));
    let counted = Arc::clone(&requests);
    // The backend has the key 8, then the key 9, and then fails.
    let answer = move || {
        let number = counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(if number < 2 { jwks(8 + number).to_string() } else { "maintenance".to_owned() })
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/keys", listener.local_addr().unwrap());
    let backend =
        tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(answer)).await });
    let (server, dir) = Running::fresh(&[]).await;
    put(&server, "issuers/app", &json!({ "jwks_url": url })).await;
    for (seed, signer) in [(1, 8), (2, 8), (3, 9)] {
        user(seed, "ann", signer).joins(server.info.http).await;
    }
    assert_eq!(requests.load(Ordering::Relaxed), 2);
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    assert_eq!(user(4, "ann", 8).is_refused(server.info.http).await, Code::KeysUnavailable);
    assert!(get("/v1/status").viewer(&server).await.text.contains("issuer_keys_unavailable"));
    assert!(read(&server, "issuers").await.json()["items"][0]["jwks_error"].is_string());
    user(4, "ann", 9).joins(server.info.http).await;
    server.stop().await.unwrap();
    backend.abort();
}

#[tokio::test]
async fn rules_are_checked_explained_and_kept() {
    let (server, dir) = Running::fresh(&[]).await;
    put(&server, "issuers/app", &json!({ "jwks": jwks(8) })).await;
    let rule = |number: usize| json!({ "name": format!("r{number}"), "from": [format!("owner:u{number}")], "to": ["tag:db"], "allow": ["connect"] });
    let failing = json!({ "rules": [], "tests": [{ "from": {}, "allow": ["blocks"] }] });
    assert!(put(&server, "rules", &failing).await.text.contains("tests[0].allow[0]"));
    let document = json!({ "rules": (0..2_000).map(rule).collect::<Vec<_>>() });
    assert_eq!(put(&server, "rules?dry_run=true", &document).await.status, 200);
    read(&server, "rules").await.assert_problem(404, "no_rules");
    assert!(get("/v1/status").viewer(&server).await.text.contains("issuer_without_rules"));
    assert_eq!(put(&server, "rules", &document).await.status, 200);
    assert!(!get("/v1/status").viewer(&server).await.text.contains("issuer_without_rules"));

    let phone = user(1, "u7", 8);
    let database = Node::new(2, "db", &server.join_token());
    let controls = [phone.joins(server.info.http).await, database.joins(server.info.http).await];
    let explain = "rules/explain?from=phone1&to=db";
    assert_eq!(read(&server, explain).await.json()["allowed"], json!([]));
    let tags = json!({ "tags": ["db"] });
    put(&server, &format!("nodes/{}/attributes", phone.id()), &tags).await.assert_problem(422, "invalid");
    assert_eq!(
        put(&server, &format!("nodes/{}/attributes", database.id()), &tags).await.json()["tags"],
        tags["tags"]
    );
    assert_eq!(
        read(&server, explain).await.json()["rules"],
        json!([{ "index": 7, "name": "r7", "allow": ["connect"] }])
    );
    drop(controls);
    let admin = server.admin_token();
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    assert_eq!(read(&server, "rules").await.json(), document);
    assert!(Control::open(server.info.http).await.join(&database).await.unwrap().has_rules);
    call(Method::DELETE, &format!("{CLUSTER}/rules")).bearer(&admin).send(server.info.http).await;
    assert!(!Control::open(server.info.http).await.join(&phone).await.unwrap().has_rules);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_device_with_a_new_key_takes_its_name_from_a_silent_session() {
    let (server, _dir) = Running::fresh(&[]).await;
    let http = server.info.http;
    put(&server, "issuers/app", &json!({ "jwks": jwks(8) })).await;
    let phone = |seed| named_user(seed, "ann", 8, "phone");

    let _silent = phone(1).joins(http).await;
    let responsive = phone(2).joins(http).await.lives();
    assert_eq!(phone(3).is_refused(http).await, Code::NameTaken);

    responsive.abort();
    server.stop().await.unwrap();
}

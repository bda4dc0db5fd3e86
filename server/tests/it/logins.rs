//! Tests OIDC discovery, claim mappings and the endpoint that checks a pass.

use std::sync::Arc;

use axum::http::Uri;
use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signer as _, SigningKey};
use hyper::Method;
use meetpoint_proto::Code;
use meetpoint_proto::access::PassTerms;
use meetpoint_proto::wire::{ClientMessage, Pass, ServerMessage};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::client::{Reply, call, get};
use crate::node::Node;
use crate::passes::jwks;
use crate::running::{Running, config};

const CLUSTER: &str = "/v1/clusters/default";
const DISCOVERY: &str = "/.well-known/openid-configuration";

/// A provider that serves a JSON document for each path until the test ends.
#[derive(Default)]
struct Provider {
    documents: Value,
    requests: usize,
}

impl Provider {
    async fn start() -> (String, Arc<Mutex<Self>>) {
        let provider = Arc::new(Mutex::new(Self::default()));
        let shared = Arc::clone(&provider);
        let respond = move |uri: Uri| {
            let mut provider = shared.lock();
            provider.requests += 1;
            std::future::ready(provider.documents[uri.path()].to_string())
        };

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(respond)).await });
        (url, provider)
    }

    /// Publishes one key, at a path that is specific to that key.
    fn publish(&mut self, url: &str, issuer: &str, signer: u8) {
        let path = format!("/keys/{signer}");
        self.documents = json!({ DISCOVERY: { "issuer": issuer, "jwks_uri": format!("{url}{path}") } });
        self.documents[path] = jwks(signer);
    }
}

fn node() -> Node {
    Node { token: None, ..Node::new(1, "chosen", &"not-shown-to-anybody".parse().unwrap()) }
}

/// Signs a valid pass of the issuer `app`, with some claims replaced.
fn sign(signer: u8, changes: &Value) -> String {
    let mut claims = json!({
        "iss": "app", "aud": "meetpoint:default", "sub": 42, "exp": 9_000_000_000_u64, "node": node().id(),
    });
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());

    let header = json!({ "alg": "Ed25519", "kid": signer });
    let message = [header, claims].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    let signature = SigningKey::from_bytes(&[signer; 32]).sign(message.as_bytes());
    format!("{message}.{}", BASE64URL_NOPAD.encode(&signature.to_bytes()))
}

async fn put(server: &Running, path: &str, body: Value) -> Reply {
    call(Method::PUT, &format!("{CLUSTER}/{path}")).json(&body).admin(server).await
}

async fn check(server: &Running, pass: &str) -> Value {
    let request = call(Method::POST, &format!("{CLUSTER}/passes/check")).json(&json!({ "pass": pass }));
    request.viewer(server).await.json()
}

#[tokio::test]
async fn id_tokens_survive_moved_keys_and_a_restart_during_an_outage() {
    let (url, provider) = Provider::start().await;
    let (server, dir) = Running::fresh(&[]).await;
    let issuer = format!("{url}/");
    provider.lock().publish(&url, &issuer, 8);
    for suffix in ["", "/", DISCOVERY] {
        let body = json!({ "oidc_url": format!("{url}{suffix}"), "audience": "web", "node_claim": "nonce" });
        assert_eq!(put(&server, "issuers/login", body).await.json()["issuer"], issuer);
    }

    let mut claims = json!({ "iss": issuer, "aud": ["api", "web"], "azp": "web", "name": "Ann" });
    assert!(check(&server, &sign(8, &claims)).await["reason"].as_str().unwrap().contains("`nonce`"));

    claims["nonce"] = json!(node().id());
    provider.lock().publish(&url, &issuer, 9);
    assert!(check(&server, &sign(9, &claims)).await["name"].as_str().unwrap().starts_with("node-"));
    server.stop().await.unwrap();

    provider.lock().documents["/keys/9"] = json!({ "keys": [] });
    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    assert_eq!(check(&server, &sign(8, &claims)).await["accepted"], false);
    Node { pass: Some(Pass(sign(9, &claims))), ..node() }.joins(server.info.http).await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_wrong_url_is_reported_when_the_issuer_is_added() {
    let (url, provider) = Provider::start().await;
    let (server, _dir) = Running::fresh(&[]).await;
    for (issuer, hint) in [("{tenantid}", "tenant ID"), ("app", "--issuer")] {
        provider.lock().publish(&url, issuer, 8);
        let reply = put(&server, "issuers/app", json!({ "oidc_url": url })).await;
        assert!(reply.status == 422 && reply.text.contains(hint), "{reply:?}");
    }
    assert_eq!(put(&server, "issuers/app", json!({ "oidc_url": url, "issuer": "app" })).await.status, 200);

    let saved = put(&server, "issuers/app", json!({ "jwks_url": format!("{url}{DISCOVERY}") })).await.json();
    assert!(saved["jwks_error"].as_str().unwrap().contains("--oidc"));
    server.stop().await.unwrap();
}

#[tokio::test]
async fn damaged_and_expired_passes_do_not_flood_the_provider() {
    let (url, provider) = Provider::start().await;
    let (server, _dir) = Running::fresh(&[]).await;
    provider.lock().publish(&url, "app", 8);
    put(&server, "issuers/app", json!({ "jwks_url": format!("{url}/keys/8") })).await;

    for _ in 0..5 {
        assert_eq!(check(&server, &format!("{}AA", sign(8, &json!({})))).await["code"], "bad_pass");
        assert_eq!(check(&server, &sign(9, &json!({ "exp": 1 }))).await["code"], "pass_expired");
    }
    assert_eq!(provider.lock().requests, 2);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn an_unknown_key_does_not_block_a_rotation_that_reuses_the_kid() {
    let (url, provider) = Provider::start().await;
    let (server, _dir) = Running::fresh(&[]).await;
    provider.lock().documents = json!({ "/keys": jwks(8) });
    provider.lock().documents["/keys"]["keys"][0]["kid"] = jwks(9)["keys"][0]["kid"].clone();
    put(&server, "issuers/app", json!({ "jwks_url": format!("{url}/keys") })).await;
    assert_eq!(check(&server, &sign(7, &json!({}))).await["code"], "bad_pass");

    provider.lock().documents["/keys"] = jwks(9);
    assert_eq!(check(&server, &sign(9, &json!({}))).await["accepted"], true);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn claims_are_read_in_the_forms_that_providers_use() {
    let (server, _dir) = Running::fresh(&[]).await;
    for (setting, value, claims, field, expected) in [
        ("tags_claim", "realm.roles", json!({ "realm": { "roles": ["/a b"] } }), "tags", json!(["/a b"])),
        (
            "tags_claim",
            "https://a.test/b.c",
            json!({ "https://a.test/b": { "c": "x" } }),
            "tags",
            json!(["x"]),
        ),
        ("tags_claim", "roles", json!({ "roles": { "admin": { "1": "acme" } } }), "tags", json!(["admin"])),
        ("tags_claim", "roles", json!({ "roles": { "admin": false } }), "tags", json!([])),
        ("tags_claim", "", json!({ "tags": ["admin"] }), "tags", json!([])),
        ("rooms_claim", "teams", json!({ "teams": ["", 7, "a\n", "a b"] }), "rooms", json!(["7", "a b"])),
        ("name_claim", "device", json!({ "device": "phone" }), "name", json!("phone")),
        ("name_claim", "name", json!({ "name": "Ann Lee" }), "accepted", json!(true)),
        ("owner_claim", "email", json!({ "email": "a@b", "email_verified": "true" }), "owner", json!("a@b")),
        (
            "owner_claim",
            "email",
            json!({ "email": "a@b", "email_verified": false }),
            "code",
            json!("bad_pass"),
        ),
        ("owner_prefix", "app:", json!({ "sub": "" }), "code", json!("bad_pass")),
        ("owner_prefix", "app:", json!({ "node": null, "relay": true }), "owner", json!("app:42")),
        (
            "node_claim",
            "nonce",
            json!({ "node": null, "nonce": node().id(), "relay": true }),
            "relay",
            json!(false),
        ),
        ("audience", "web", json!({ "aud": null, "client_id": "web" }), "accepted", json!(true)),
        ("audience", "web", json!({ "aud": null, "client_id": "other" }), "accepted", json!(false)),
        ("audience", "web", json!({ "aud": "other", "azp": "web" }), "accepted", json!(false)),
    ] {
        assert_eq!(put(&server, "issuers/app", json!({ "jwks": jwks(8), setting: value })).await.status, 200);
        let report = check(&server, &sign(8, &claims)).await;
        assert_eq!(report[field], expected, "{report}");
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn rooms_from_a_provider_are_plain_text_unless_the_operator_opts_in() {
    let (url, provider) = Provider::start().await;
    let (server, _dir) = Running::fresh(&[]).await;
    provider.lock().publish(&url, "app", 8);
    let longest = "*".repeat(255);
    let groups = ["*", "A*", r"B\*", r"C\", longest.as_str()];
    let pass = sign(8, &json!({ "nonce": node().id(), "rooms": groups }));

    for (issuer, allows_patterns) in [
        (json!({ "oidc_url": url, "issuer": "app" }), false),
        (json!({ "oidc_url": url, "issuer": "app", "room_syntax": "patterns" }), true),
        (json!({ "jwks": jwks(8), "node_claim": "nonce" }), false),
        (json!({ "jwks": jwks(8), "room_syntax": "plain" }), false),
        (json!({ "jwks": jwks(8) }), true),
    ] {
        assert_eq!(put(&server, "issuers/app", issuer.clone()).await.status, 200);
        let rooms = serde_json::from_value(check(&server, &pass).await["rooms"].clone()).unwrap();
        let terms = PassTerms { rooms, until_unix_s: 0, issued_unix_s: None, for_peers: None };

        assert!(groups.iter().all(|group| terms.has_room(group)), "{issuer}");
        for other in ["Accounting", "B*", r"B\x"] {
            assert_eq!(terms.has_room(other), allows_patterns, "{other} with {issuer}");
        }
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_token_without_an_audience_needs_an_unambiguous_issuer() {
    let (server, _dir) = Running::fresh(&[]).await;
    let pass = sign(8, &json!({ "aud": null, "azp": "web" }));
    put(&server, "issuers/app", json!({ "jwks": jwks(8) })).await;
    assert_eq!(check(&server, &pass).await["accepted"], true);

    let second = json!({ "jwks": jwks(8), "issuer": "app", "audience": "other" });
    assert!(put(&server, "issuers/second", second).await.text.contains("without `aud`"));
    assert_eq!(check(&server, &pass).await["accepted"], false);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn an_id_token_with_several_audiences_must_be_for_the_registered_client() {
    let (server, _dir) = Running::fresh(&[]).await;
    put(&server, "issuers/app", json!({ "jwks": jwks(8), "audience": "game", "node_claim": "nonce" })).await;

    for (client, is_accepted) in [(Some("game"), true), (Some("wiki"), false), (None, false)] {
        let pass = sign(8, &json!({ "aud": ["wiki", "game"], "azp": client, "nonce": node().id() }));
        assert_eq!(check(&server, &pass).await["accepted"], is_accepted, "{client:?}");
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_provider_can_publish_many_keys() {
    let (server, _dir) = Running::fresh(&[]).await;
    let keys: Vec<_> = (1..=100).map(|signer| jwks(signer)["keys"][0].clone()).collect();

    put(&server, "issuers/app", json!({ "jwks": { "keys": keys } })).await;
    assert_eq!(check(&server, &sign(100, &json!({}))).await["accepted"], true);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_user_with_many_groups_keeps_those_that_the_rules_use() {
    let (server, _dir) = Running::fresh(&[]).await;
    let groups: Vec<String> = (0..200).map(|number| format!("{number:036}")).collect();
    let rule = json!({ "from": [format!("tag:{}", groups[199])], "to": ["*"], "allow": ["connect"] });
    assert_eq!(put(&server, "rules", json!({ "rules": [rule] })).await.status, 200);
    put(&server, "issuers/app", json!({ "jwks": jwks(8) })).await;

    let pass = sign(8, &json!({ "tags": groups }));
    let report = check(&server, &pass).await;
    assert!(report["tags"].as_array().unwrap().contains(&json!(groups[199])), "{report}");
    assert!(report["warnings"][0].as_str().unwrap().contains("200 tags"));
    Node { pass: Some(Pass(pass)), ..node() }.joins(server.info.http).await;
    server.stop().await.unwrap();
}

#[tokio::test]
async fn owner_prefixes_keep_the_users_of_two_issuers_apart() {
    let (server, _dir) = Running::fresh(&[]).await;
    put(&server, "issuers/app", json!({ "jwks": jwks(8), "owner_prefix": "app:" })).await;
    for (prefix, warnings) in [("", 1), ("app", 1), ("app:2", 1), ("other:", 0)] {
        let saved = put(&server, "issuers/other", json!({ "jwks": jwks(9), "owner_prefix": prefix })).await;
        assert_eq!(saved.json()["warnings"].as_array().unwrap().len(), warnings, "{prefix}");
    }

    put(&server, "lockouts/app:42", json!({})).await;
    assert_eq!(check(&server, &sign(8, &json!({}))).await["code"], "locked_out");
    assert_eq!(check(&server, &sign(9, &json!({ "iss": "other" }))).await["accepted"], true);
    assert_eq!(get(&format!("{CLUSTER}/nodes")).viewer(&server).await.json()["items"], json!([]));
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_token_without_a_nonce_continues_only_the_login_of_its_node() {
    let (server, dir) = Running::fresh(&[]).await;
    put(&server, "issuers/app", json!({ "jwks": jwks(8), "node_claim": "nonce" })).await;
    let with = |claims: Value| Node { pass: Some(Pass(sign(8, &claims))), ..node() };
    let refreshed = with(json!({ "sid": "first" }));
    assert_eq!(refreshed.is_refused(server.info.http).await, Code::BadPass);

    let mut control = with(json!({ "sid": "first", "nonce": node().id() })).joins(server.info.http).await;
    for (claims, is_accepted) in [
        (json!({ "sid": "first" }), true),
        (json!({ "sid": "second" }), false),
        (json!({}), false),
        (json!({ "sid": "first", "sub": 43 }), false),
        (json!({ "sid": "first", "nonce": "another" }), false),
        (json!({ "sid": "first", "events": { "backchannel-logout": {} } }), false),
    ] {
        control.send(&ClientMessage::Pass { pass: Pass(sign(8, &claims)) }).await;
        let response = control.until(|message| match message {
            ServerMessage::Certificate(_) => Some(true),
            ServerMessage::PassRefused(_) => Some(false),
            _ => None,
        });
        assert_eq!(response.await, is_accepted, "{claims}");
    }
    control.send(&ClientMessage::Leave).await;
    control.until(|message| matches!(message, ServerMessage::Left).then_some(())).await;
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    let thief = Node { key: SigningKey::from_bytes(&[2; 32]), ..with(json!({ "sid": "first" })) };
    assert_eq!(thief.is_refused(server.info.http).await, Code::BadPass);
    refreshed.joins(server.info.http).await;
    server.stop().await.unwrap();
}

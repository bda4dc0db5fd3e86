//! The relay's usage, quotas and revocations in a replicated service.

use hyper::Method;
use serde_json::json;

use super::*;
use crate::client::call;
use crate::relay::usage::{refused, say_hello};
use crate::relay::{CREDENTIALS, Client, FLAGS};

#[tokio::test(flavor = "multi_thread")]
async fn quotas_and_revocations_hold_at_a_follower() {
    let dir = tempfile::tempdir().unwrap();
    let first = Member::new(dir.path());
    let second = Member::new(dir.path());
    let seeds = format!("a@{},b@{}", first.http, second.http);
    let running = [first.start_with(&seeds, &[], &FLAGS), second.start_with(&seeds, &[&first], &FLAGS)];
    until(second.http, "/v1/status", "", |reply| reply.status == 200).await;
    let token = std::fs::read_to_string(first.data.join("admin-token")).unwrap();
    let admin = |method, path: &str| call(method, path).bearer(token.trim());
    let client = async |user: &str| {
        let made =
            admin(Method::POST, CREDENTIALS).json(&json!({ "user": user })).send(second.http).await.json();
        let stun = made["iceServers"][0]["urls"][0]
            .as_str()
            .and_then(|url| url.strip_prefix("stun:"))
            .unwrap_or_else(|| panic!("{made}"));
        let [username, password] = ["username", "password"].map(|field| made[field].as_str().unwrap());
        Client::with(stun.parse().unwrap(), username, password).await
    };
    let mut alice = client("alice").await;
    let mut bob = client("bob").await;
    // The follower has the secret once it misses only the allocation.
    refused(&mut alice, 437).await;
    say_hello(&mut alice, &mut bob).await;
    assert!(get("/metrics").send(second.metrics).await.text.contains("relay_allocations 2"));
    until(first.http, "/v1/relay/usage", token.trim(), |reply| {
        reply.json()["items"][0]["bytes_to_peer"] == 5
    })
    .await;

    let quota = admin(Method::PUT, "/v1/relay/quotas/alice").json(&json!({ "bytes_per_day": 5 }));
    assert_eq!(quota.send(first.http).await.status, 204);
    refused(&mut alice, 486).await;
    assert_eq!(admin(Method::PUT, "/v1/relay/revocations/bob").send(first.http).await.status, 204);
    refused(&mut bob, 403).await;

    // A follower applies each change separately, and keeps the restrictions of other users.
    assert_eq!(admin(Method::DELETE, "/v1/relay/quotas/alice").send(first.http).await.status, 204);
    refused(&mut alice, 437).await;
    refused(&mut bob, 403).await;

    first.stop.cancel();
    second.stop.cancel();
    for server in running {
        server.join().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_service_takes_a_quota_as_soon_as_it_answers() {
    let dir = tempfile::tempdir().unwrap();
    let first = Member::new(dir.path());
    let running = first.start_with(&format!("a@{}", first.http), &[], &FLAGS);
    until(first.http, "/v1/status", "", |reply| reply.status == 200).await;
    let token = std::fs::read_to_string(first.data.join("admin-token")).unwrap();
    let quota = call(Method::PUT, "/v1/relay/quotas/alice").json(&json!({ "bytes_per_day": 5 }));
    let reply = quota.bearer(token.trim()).send(first.http).await;
    assert_eq!(reply.status, 204, "{reply:?}");
    first.stop.cancel();
    running.join().unwrap();
}

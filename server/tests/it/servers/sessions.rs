//! The leader lists and ends the allocations of all servers.

use hyper::Method;
use meetpoint_turn::message::CREATE_PERMISSION;
use serde_json::{Value, json};

use super::*;
use crate::client::call;
use crate::relay::usage::refused;
use crate::relay::{CREDENTIALS, Client, FLAGS};

const SESSIONS: &str = "/v1/relay/sessions";

#[tokio::test(flavor = "multi_thread")]
async fn sessions_are_paged_and_ended_at_all_servers() {
    let dir = tempfile::tempdir().unwrap();
    let first = Member::new(dir.path());
    let second = Member::new(dir.path());
    let seeds = format!("a@{},b@{}", first.http, second.http);
    let running = [first.start_with(&seeds, &[], &FLAGS), second.start_with(&seeds, &[&first], &FLAGS)];
    until(second.http, "/v1/status", "", |reply| reply.status == 200).await;
    let token = std::fs::read_to_string(first.data.join("admin-token")).unwrap();
    let admin = |method, path: &str| call(method, path).bearer(token.trim());
    let both_have = async |allocations: u64| {
        let holds =
            |reply: &Reply| (0..2_usize).all(|at| reply.json()["items"][at]["allocations"] == allocations);
        until(first.http, "/v1/sites", token.trim(), holds).await
    };
    both_have(0).await;
    let made =
        admin(Method::POST, CREDENTIALS).json(&json!({ "user": "alice" })).send(first.http).await.json();
    let mut clients = Vec::new();
    for at in [0_usize, 0, 1, 1] {
        let ice = &made["iceServers"][at];
        let stun = ice["urls"][0].as_str().unwrap().strip_prefix("stun:").unwrap().parse().unwrap();
        let [username, password] = ["username", "credential"].map(|field| ice[field].as_str().unwrap());
        let mut client = Client::with(stun, username, password).await;
        // The follower has the secret once it misses only the allocation.
        refused(&mut client, 437).await;
        client.allocate().await;
        clients.push(client);
    }
    both_have(2).await;

    for client in &mut clients {
        assert_eq!(client.code(CREATE_PERMISSION, &[], "10.0.0.5:7000".parse().ok()).await, Some(403));
    }
    let has_all = |reply: &Reply| reply.json()["totals"]["private_peer"] == 4;
    until(second.http, "/v1/relay/refusals", token.trim(), has_all).await;
    let has_both = |reply: &Reply| reply.json()["items"][1]["certificate"]["self_signed"] == true;
    until(second.http, "/v1/relay/endpoints", token.trim(), has_both).await;

    let mut sessions: Vec<Value> = Vec::new();
    let mut next = Some(format!("{SESSIONS}?limit=1"));
    while let Some(path) = next {
        let page = until(second.http, &path, token.trim(), |reply| reply.json()["missing"] == json!([]))
            .await
            .json();
        sessions.push(page["items"][0].clone());
        next = page["next"].as_str().map(|after| format!("{SESSIONS}?limit=1&after={after}"));
    }
    assert_eq!(sessions.len(), 4);
    assert_ne!(sessions[0]["relay"], sessions[3]["relay"]);
    for session in sessions {
        let path = format!("{SESSIONS}/{}", session["id"].as_str().unwrap());
        assert_eq!(admin(Method::DELETE, &path).send(first.http).await.status, 204);
        admin(Method::DELETE, &path).send(first.http).await.assert_problem(404, "unknown_relay_session");
    }
    for mut client in clients {
        assert_eq!(client.refresh().await, Some(437));
    }
    first.stop.cancel();
    second.stop.cancel();
    for server in running {
        server.join().unwrap();
    }
}

//! The life of scoped tokens, and the limits that depend on more than the route.

use data_encoding::BASE64;
use futures_util::StreamExt as _;
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::client::{Call, call, get};
use crate::events::socket;
use crate::node::Node;
use crate::relay::{CREDENTIALS, FLAGS, STEP_TIMEOUT};
use crate::running::{Running, config};

const TOKENS: &str = "/v1/scoped-tokens";
const JOIN_TOKENS: &str = "/v1/clusters/default/join-tokens";

fn post(path: &str, body: &Value) -> Call {
    call(Method::POST, path).json(body)
}

/// Creates a token, and returns its value.
pub(crate) async fn create(server: &Running, body: &Value) -> String {
    let created = post(TOKENS, body).admin(server).await;
    assert_eq!(created.status, 201, "{created:?}");
    created.json()["value"].as_str().unwrap().to_owned()
}

pub(crate) async fn add_cluster(server: &Running, name: &str) {
    let added = post("/v1/clusters", &json!({ "name": name })).admin(server).await;
    assert_eq!(added.status, 201, "{added:?}");
}

#[tokio::test]
async fn a_token_is_shown_once_and_named_in_the_audit_log() {
    let (server, dir) = Running::fresh(&[]).await;
    let body = json!({ "name": "ci", "scopes": ["invite"] });
    let token = create(&server, &body).await;
    post(TOKENS, &body).admin(&server).await.assert_problem(409, "known_scoped_token");
    assert!(get(TOKENS).viewer(&server).await.json()["items"][0]["last_used_unix_ms"].is_null());
    assert_eq!(post(JOIN_TOKENS, &json!({})).bearer(&token).send(server.info.http).await.status, 201);
    assert!(get("/v1/audit?action=join_token.create").viewer(&server).await.text.contains("\"token:ci\""));
    assert!(!call(Method::POST, "/v1/backup").admin(&server).await.text.contains(&token));
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &[])).await.unwrap();
    assert!(get(TOKENS).viewer(&server).await.json()["items"][0]["last_used_unix_ms"].is_i64());
    assert_eq!(call(Method::HEAD, JOIN_TOKENS).bearer(&token).send(server.info.http).await.status, 200);
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_stream_ends_when_its_token_expires_is_revoked_or_loses_its_cluster() {
    let (server, _dir) = Running::fresh(&[]).await;
    add_cluster(&server, "fleet").await;
    for (body, deleted) in [
        (json!({ "name": "a", "scopes": ["read"] }), Some("/v1/scoped-tokens/a")),
        (json!({ "name": "a", "scopes": ["read"], "cluster": "fleet" }), Some("/v1/clusters/fleet")),
        (json!({ "name": "a", "scopes": ["read"], "expires_in_s": 2 }), None),
    ] {
        let token = create(&server, &body).await;
        let headers = [("authorization", format!("Bearer {token}"))];
        let mut events = socket(server.info.http, "/v1/events", &headers).await.unwrap();
        if let Some(path) = deleted {
            assert_eq!(call(Method::DELETE, path).admin(&server).await.status, 204);
        }
        let end = async {
            while events.next().await.is_some_and(|frame| frame.is_ok_and(|frame| !frame.is_close())) {}
        };
        assert!(timeout(STEP_TIMEOUT, end).await.is_ok(), "{body}");
        get(TOKENS).bearer(&token).send(server.info.http).await.assert_problem(401, "unauthorized");
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn inviting_gives_no_rights_of_other_scopes() {
    let (server, _dir) = Running::fresh(&[]).await;
    let narrow = create(&server, &json!({ "name": "narrow", "scopes": ["invite"] })).await;
    let wide = create(&server, &json!({ "name": "wide", "scopes": ["invite", "seeds", "nodes"] })).await;
    let addr = server.info.http;
    for body in [json!({ "scope": "seed" }), json!({ "owner": "root" }), json!({ "tags": ["ops"] })] {
        post(JOIN_TOKENS, &body).bearer(&narrow).send(addr).await.assert_problem(403, "forbidden");
        assert_eq!(post(JOIN_TOKENS, &body).bearer(&wide).send(addr).await.status, 201);
    }
    let invitation = post("/v1/clusters/default/invitations", &json!({ "tags": ["ops"] }));
    invitation.bearer(&narrow).send(addr).await.assert_problem(403, "forbidden");
    let basic = format!("Basic {}", BASE64.encode(format!("any:{narrow}").as_bytes()));
    let scrape = get("/metrics").header("via", "1.1 proxy").header("authorization", &basic);
    scrape.send(addr).await.assert_problem(403, "forbidden");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn events_tickets_and_relay_users_are_confined_to_the_cluster() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let addr = server.info.http;
    add_cluster(&server, "fleet").await;
    let token = create(&server, &json!({ "name": "tenant", "scopes": ["admin"], "cluster": "fleet" })).await;
    let _present = Node::new(1, "stranger", &server.join_token()).joins(addr).await;
    let events = || get("/v1/events?after=0&for_s=1");
    let (all, own) = tokio::join!(events().viewer(&server), events().bearer(&token).send(addr));
    assert!(all.text.contains("stranger"), "{all:?}");
    assert!(own.status == 200 && !own.text.contains("stranger"), "{own:?}");
    for (path, may) in [
        ("/v1/clusters/fleet/messages?", cfg!(feature = "blocks")),
        ("/v1/clusters/default/messages?", false),
        ("/messages?", false),
        ("/v1/events?cluster=default&", false),
    ] {
        let ticket = call(Method::POST, "/v1/events/tickets").bearer(&token).send(addr).await.json();
        let url = format!("{path}ticket={}", ticket["ticket"].as_str().unwrap());
        assert_eq!(socket(addr, &url, &[]).await.is_ok(), may, "{path}");
    }
    for (user, status) in
        [("fleet/alice", 200), ("default/alice", 403), ("fleet2/alice", 403), ("alice", 403)]
    {
        let reply = post(CREDENTIALS, &json!({ "user": user })).bearer(&token).send(addr).await;
        assert_eq!(reply.status.as_u16(), status, "{user}");
    }
    server.stop().await.unwrap();
}

//! Checks every operation against the table of callers in `docs/concepts/security.md`, and against
//! its scopes in the OpenAPI specification.

use std::path::Path;
use std::time::UNIX_EPOCH;

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signer as _, SigningKey};
use hyper::Method;
use serde_json::{Value, json};

use crate::client::call;
use crate::contract::{contract, operations};
use crate::node::Node;
use crate::running::Running;
use crate::scoped_tokens::{add_cluster, create};

const FLAGS: [&str; 4] = ["--relay-ip", "127.0.0.1", "--limit-rest", "1000000/24h"];

/// Returns the operations that require a token, along with the scopes that allow each one.
fn guarded() -> Vec<(String, Vec<String>)> {
    let contract = contract();
    let mut guarded = Vec::new();
    for (name, operation) in operations(&contract) {
        let Some(security) = operation["security"].as_array() else { continue };
        let scopes: Vec<_> = security.iter().filter_map(|one| one["scoped"][0].as_str()).collect();
        assert!(!scopes.is_empty(), "{name}: add it to server/src/http/middleware/scopes/table.rs");
        let is_for_viewer = security.iter().any(|one| one.get("viewer").is_some());
        assert_eq!(scopes.contains(&"read"), is_for_viewer, "{name}: its handler and its scopes differ");
        guarded.push((name, scopes.into_iter().map(str::to_owned).collect()));
    }
    guarded
}

/// Returns whether the server authorizes the request. The path parameters, query and body are
/// deliberately invalid, so that the request cannot open a stream or drain the server.
async fn is_let_in(server: &Running, token: Option<&str>, request: &str) -> bool {
    let (method, path) = request.split_once(' ').unwrap();
    let method: Method = method.to_uppercase().parse().unwrap();
    let path = path.replace("...", "/v1/clusters/default").replace(['{', '}'], "");
    let body = if path == "/v1/relay/credentials" { json!({}) } else { json!({ "nodeId": "none" }) };
    // Add a proxy header, because direct local requests can read the metrics without a token.
    let mut asked = call(method.clone(), &format!("{path}?for_s=0")).header("via", "1.1 proxy");
    if method != Method::GET {
        asked = asked.json(&body);
    }
    if let Some(token) = token {
        asked = asked.bearer(token);
    }
    !matches!(asked.send(server.info.http).await.status.as_u16(), 401 | 403)
}

/// Registers an issuer, and signs a pass that includes the given additional claim.
async fn pass(server: &Running, claim: &str, value: Value) -> String {
    let key = SigningKey::from_bytes(&[7; 32]);
    let public = BASE64URL_NOPAD.encode(key.verifying_key().as_bytes());
    let issuer = json!({ "jwks": { "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": public }] } });
    let put = call(Method::PUT, "/v1/clusters/default/issuers/backend").json(&issuer).admin(server).await;
    assert!(put.status.is_success(), "{put:?}");
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs() + 600;
    let mut claims = json!({ "iss": "backend", "aud": "meetpoint:default", "sub": "alice", "exp": end });
    claims[claim] = value;
    let parts = [json!({ "alg": "EdDSA", "typ": "JWT" }), claims];
    let signed = parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    format!("{signed}.{}", BASE64URL_NOPAD.encode(&key.sign(signed.as_bytes()).to_bytes()))
}

async fn token_of(server: &Running, caller: &str) -> Option<String> {
    Some(match caller {
        "anonymous" => return None,
        "viewer token" => server.viewer_token(),
        "admin token" => server.admin_token(),
        "relay pass" => pass(server, "relay", true.into()).await,
        "node pass" => {
            pass(server, "node", Node::new(1, "a", &server.join_token()).id().to_string().into()).await
        }
        _ => {
            let scope = caller.strip_prefix("scope ").unwrap();
            create(server, &json!({ "name": scope, "scopes": [scope] })).await
        }
    })
}

#[tokio::test]
async fn each_caller_can_do_what_the_table_says() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/concepts/security.md");
    let page = std::fs::read_to_string(page).unwrap().replace('`', "").to_lowercase();
    let table = page.lines().skip_while(|line| !line.starts_with("| caller |")).skip(2);
    let rows: Vec<_> = table.take_while(|line| line.starts_with('|')).collect();
    let guarded = guarded();
    for scope in guarded.iter().flat_map(|(_, scopes)| scopes) {
        assert!(rows.iter().any(|row| row.starts_with(&format!("| scope {scope} |"))), "no row for {scope}");
    }
    let (server, _dir) = Running::fresh(&FLAGS).await;
    for row in rows {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let [_, caller, scope, can, cannot, _] = cells[..] else { panic!("{row}") };
        let token = token_of(&server, caller).await;
        let examples = [(can, true), (cannot, false)].into_iter().filter(|(request, _)| !request.is_empty());
        let all = guarded.iter().map(|(name, scopes)| {
            (name.as_str(), scope == "all" || name == can || scopes.iter().any(|one| one == scope))
        });
        for (request, may) in examples.chain(all) {
            assert_eq!(is_let_in(&server, token.as_deref(), request).await, may, "{caller}: {request}");
        }
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_bound_token_reaches_nothing_beyond_its_cluster() {
    const CONFINED: [&str; 4] = [
        "put /v1/relay/quotas/{user}",
        "get /v1/events",
        "post /v1/events/tickets",
        "post /v1/relay/credentials",
    ];
    const SHARED: [&str; 3] = [
        "patch /v1/clusters/{cluster}",
        "delete /v1/clusters/{cluster}",
        "put /v1/clusters/{cluster}/publishers/{publisher}",
    ];
    let (server, _dir) = Running::fresh(&FLAGS).await;
    add_cluster(&server, "fleet").await;
    let token = create(&server, &json!({ "name": "tenant", "scopes": ["admin"], "cluster": "fleet" })).await;
    for (name, _) in guarded().into_iter().filter(|(name, _)| !CONFINED.contains(&name.as_str())) {
        let is_own = name.contains("{cluster}") && !SHARED.contains(&name.as_str());
        for (cluster, may) in [("%46leet", is_own), ("default", false), ("absent", false)] {
            let request = name.replace("{cluster}", cluster);
            assert_eq!(is_let_in(&server, Some(&token), &request).await, may, "{request}");
        }
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_backend_sets_relay_quotas_only_in_its_cluster() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let backend = json!({ "name": "backend", "scopes": ["relay-credentials"], "cluster": "default" });
    let token = create(&server, &backend).await;

    for (user, status) in [("default%2Fann", 204), ("other%2Fann", 403), ("*", 403)] {
        let path = format!("/v1/relay/quotas/{user}");
        let set = call(Method::PUT, &path).json(&json!({ "bytes_per_day": 5 }));
        for request in [set, call(Method::DELETE, &path)] {
            assert_eq!(request.bearer(&token).send(server.info.http).await.status, status, "{user}");
        }
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn the_status_warns_while_a_token_has_the_deprecated_relay_scope() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let has_warning =
        async || call(Method::GET, "/v1/status").viewer(&server).await.text.contains("wide_relay_scope");

    create(&server, &json!({ "name": "narrow", "scopes": ["relay-issue", "relay-quotas"] })).await;
    assert!(!has_warning().await);
    create(&server, &json!({ "name": "wide", "scopes": ["relay-credentials"] })).await;
    assert!(has_warning().await);
    call(Method::DELETE, "/v1/scoped-tokens/wide").admin(&server).await;
    assert!(!has_warning().await);
    server.stop().await.unwrap();
}

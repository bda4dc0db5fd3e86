//! Whatever can be written with PUT can be read at the same URL, and written back unchanged.

use hyper::Method;
use serde_json::{Value, json};

use crate::client::{call, get};
use crate::node::Node;
use crate::relay::FLAGS;
use crate::running::Running;

/// Each repeated revocation has a later time, so that it covers newer credentials too.
const CHANGES_WITH_EACH_PUT: &str = "revoke_relay_credentials";

#[tokio::test]
async fn every_resource_can_be_read_and_written_back() {
    let (server, _dir) = Running::fresh(&FLAGS).await;
    let _alice = Node::new(1, "alice", &server.join_token()).joins(server.info.http).await;
    let nodes = get("/v1/clusters/default/nodes").admin(&server).await.json();
    let node = nodes["items"][0]["id"].as_str().unwrap();

    let contract: Value = yaml_serde::from_str(&meetpoint_server::openapi_yaml()).unwrap();
    let mut writable: Vec<_> = contract["paths"].as_object().unwrap().iter().collect();
    writable.retain(|(_, item)| item["put"].is_object());
    // A public seed makes the node leave, so the seeds come last.
    writable.sort_by_key(|(path, _)| path.contains("/seeds/"));
    assert!(writable.len() >= 9);

    for (template, item) in writable {
        let segment = |segment| match segment {
            "{cluster}" => "default",
            "{id}" => node,
            "{publisher}" => "alice",
            _ if segment.starts_with('{') => "example",
            _ => segment,
        };
        let path = template.split('/').map(segment).collect::<Vec<_>>().join("/");
        let put = async |body: &Value| {
            let reply = call(Method::PUT, &path).json(body).admin(&server).await;
            assert!(reply.status.is_success(), "PUT {path} {body}: {reply:?}");
            reply
        };
        let read = async || {
            let reply = get(&path).viewer(&server).await;
            assert_eq!(reply.status, 200, "GET {path}: {reply:?}");
            reply.json()
        };

        if !template.contains("{id}") {
            assert_eq!(get(&path).viewer(&server).await.status, 404, "{path}");
        }
        put(&match item["put"]["operationId"].as_str().unwrap() {
            "put_seed" => json!({ "host": "20.0.0.7", "port": 8080, "region": "eu", "relay": true }),
            _ => item["put"]["requestBody"]["content"]["application/json"]["example"].clone(),
        })
        .await;

        let written = read().await;
        let reply = put(&written).await;
        assert!(!reply.text.contains("password"), "{reply:?}");
        if item["put"]["operationId"] != CHANGES_WITH_EACH_PUT {
            assert_eq!(read().await, written, "{path}");
        }
    }
    server.stop().await.unwrap();
}

#[tokio::test]
async fn mistakes_are_still_rejected() {
    let (server, _dir) = Running::fresh(&[]).await;
    let seeds = "/v1/clusters/default/seeds";

    let body = json!({ "name": "main", "host": "20.0.0.7", "port": 8080, "rely": true });
    let reply = call(Method::PUT, &format!("{seeds}/main")).json(&body).admin(&server).await;
    reply.assert_problem(422, "invalid");
    assert!(reply.text.contains("rely"), "{reply:?}");

    let reply = call(Method::POST, seeds).json(&body).admin(&server).await;
    reply.assert_problem(422, "invalid");
    assert!(reply.json()["hint"].as_str().unwrap().contains("with PUT"), "{reply:?}");
    server.stop().await.unwrap();
}

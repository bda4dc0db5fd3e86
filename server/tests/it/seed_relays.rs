//! Tests of the region, capacity and draining of seeds in the registry.

use hyper::Method;
use serde_json::{Value, json};

use crate::client::{Reply, call, get};
use crate::running::Running;

const SEED: &str = "/v1/clusters/default/seeds/far";

async fn put(server: &Running, port: u16, mut body: Value) -> Reply {
    body["host"] = "127.0.0.1".into();
    body["port"] = port.into();
    call(Method::PUT, SEED).json(&body).admin(server).await
}

#[tokio::test]
async fn region_and_capacity_stay_until_they_are_removed() {
    let (server, _dir) = Running::fresh(&[]).await;
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second] = listeners.each_ref().map(|listener| listener.local_addr().unwrap().port());
    for (port, body, expected) in [
        (first, json!({ "region": "eu", "capacity": 5 }), json!(["eu", 5])),
        (second, json!({ "region": null }), json!(["eu", 5])),
        (second, json!({ "region": "" }), json!([null, 5])),
        (second, json!({ "region": "us", "capacity": 0 }), json!(["us", null])),
    ] {
        assert!(put(&server, port, body).await.status.is_success());
        let seed = get(SEED).admin(&server).await.json();
        assert_eq!(json!([seed["region"], seed["capacity"]]), expected);
    }
    put(&server, first, json!({ "region": "e u" })).await.assert_problem(422, "invalid");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn a_server_is_one_site_and_is_not_drained_as_a_seed() {
    let (server, _dir) = Running::fresh(&[]).await;
    let sites = get("/v1/sites").admin(&server).await.json();
    let [site] = sites["items"].as_array().unwrap().as_slice() else { panic!("{sites}") };
    assert_eq!(json!([site["id"], site["role"], site["nodes"]]), json!(["server:0", "single", 0]));
    for (name, status, code) in [("default", 409, "not_drainable"), ("far", 404, "unknown_seed")] {
        let path = format!("/v1/clusters/default/seeds/{name}/drain");
        call(Method::PUT, &path).admin(&server).await.assert_problem(status, code);
    }
    server.stop().await.unwrap();
}

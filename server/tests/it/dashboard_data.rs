//! Tests of the history and of the search for nodes.

use std::time::Duration;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::client::get;
use crate::node::Node;
use crate::running::Running;

#[tokio::test]
async fn the_history_begins_at_the_start() {
    let (server, _dir) = Running::fresh(&[]).await;
    let sampled = async {
        while get("/v1/history").viewer(&server).await.json()["items"][0].is_null() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(STEP_TIMEOUT, sampled).await.unwrap();
    let day = get("/v1/history?range=day").viewer(&server).await.json();
    assert_eq!(day["items"][0]["nodes"], json!(0.0));
    get("/v1/history?range=year").viewer(&server).await.assert_problem(400, "bad_query");
    server.stop().await.unwrap();
}

#[tokio::test]
async fn nodes_are_found_by_name_id_and_join_token() {
    let (server, _dir) = Running::fresh(&[]).await;
    let _alice = Node::new(1, "Alice", &server.join_token()).joins(server.info.http).await;
    let _bob = Node::new(2, "bob", &server.join_token()).joins(server.info.http).await;
    let search = async |text: &str| {
        get(&format!("/v1/clusters/default/nodes?search={text}")).viewer(&server).await.json()
    };
    let alice = search("aLi").await["items"][0].clone();
    assert_eq!(alice["name"], "Alice");
    let id = alice["id"].as_str().unwrap();
    let token = alice["join_token"].as_str().unwrap();
    for (text, count) in [("bob", 1), (id, 1), (token, 2), ("%25", 0)] {
        assert_eq!(search(text).await["items"].as_array().unwrap().len(), count, "{text}");
    }
    let first = search(&format!("{token}&limit=1")).await;
    let second = search(&format!("{token}&after={}", first["next"].as_str().unwrap())).await;
    assert_eq!(second["items"].as_array().unwrap().len(), 1);
    server.stop().await.unwrap();
}

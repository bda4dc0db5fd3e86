//! A server's view of the members, with real connections and a member that crashes.

use std::time::Duration;

use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::{sleep, timeout};

use super::common::start;

/// The members, each with its state and by how many others it is reported, in the order of their names.
fn shown(server: &Server) -> String {
    let (status, page) = server.operate_here("GET", "/v1/clusters/default/members", "");
    assert_eq!(status, 200, "{page}");
    let mut members = Vec::new();
    for member in page["items"].as_array().expect("a page") {
        let [name, state] = ["name", "state"].map(|key| member[key].as_str().expect("a word"));
        members.push(format!("{name} {state} {}/{}", member["reported_by"], member["reporters"]));
    }
    members.sort();
    members.join(", ")
}

async fn wait_for(server: &Server, expected: &str) {
    let come = async {
        while shown(server) != expected {
            sleep(Duration::from_millis(100)).await;
        }
    };
    if timeout(STEP_TIMEOUT, come).await.is_err() {
        assert_eq!(shown(server), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn server_shows_a_crashed_member_as_suspected_and_then_dead() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let mut members = Vec::new();
    for name in ["ada", "bea", "cid", "dan"] {
        members.push(start(&server, name).await);
    }
    wait_for(&server, "ada alive 3/3, bea alive 3/3, cid alive 3/3, dan alive 3/3").await;
    // Also of members without a service.
    let has_scores = async {
        let has_score = |member: &serde_json::Value| member["link_score"].is_number();
        loop {
            let (_, page) = server.operate_here("GET", "/v1/clusters/default/members", "");
            if page["items"].as_array().is_some_and(|members| members.iter().all(has_score)) {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(STEP_TIMEOUT, has_scores).await.expect("in time");
    // Without a goodbye, as if its process had been killed.
    drop(members.pop());
    wait_for(&server, "ada alive 2/2, bea alive 2/2, cid alive 2/2, dan suspect 3/3").await;
    wait_for(&server, "ada alive 2/2, bea alive 2/2, cid alive 2/2, dan dead 3/3").await;
}

//! `GET /v1/sites` with several servers.

use serde_json::{Value, json};

use super::*;
use crate::relay::FLAGS;

/// Whether the server in a region leads, and its state.
fn standing(reply: &Reply, region: &str) -> Option<Value> {
    let sites = reply.json();
    let site = sites["items"].as_array()?.iter().find(|site| site["region"] == region)?;
    Some(json!([site["role"] == "leader", site["state"]]))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_server_is_listed_with_its_own_report() {
    let dir = tempfile::tempdir().unwrap();
    let first = Member::new(dir.path());
    let second = Member::new(dir.path());
    let seeds = format!("a@{},b@{}", first.http, second.http);
    let [eu, us] = ["eu", "us"].map(|region| [&FLAGS[..], &["--region", region]].concat());
    let running = [first.start_with(&seeds, &[], &eu), second.start_with(&seeds, &[&first], &us)];
    until(second.http, "/v1/status", "", |reply| reply.status == 200).await;
    let token = std::fs::read_to_string(first.data.join("admin-token")).unwrap();
    let are_open = |reply: &Reply| {
        standing(reply, "eu") == Some(json!([true, "open"]))
            && standing(reply, "us") == Some(json!([false, "open"]))
    };
    let sites = until(second.http, "/v1/sites", token.trim(), are_open).await.json();
    let sites = sites["items"].as_array().unwrap();
    assert_eq!(sites.len(), 2, "the servers' own seeds are no further sites");
    assert_ne!(sites[0]["id"], sites[1]["id"]);
    for site in sites {
        assert_eq!(site["version"], env!("CARGO_PKG_VERSION"));
        assert_eq!(site["nodes"], 0);
        assert_eq!(site["link_rtt_ms"].is_null(), site["role"] == "leader");
        assert!(site["lag"].is_u64() && site["capacity"].is_u64(), "{site}");
    }
    first.stop.cancel();
    second.stop.cancel();
    for server in running {
        server.join().unwrap();
    }
}

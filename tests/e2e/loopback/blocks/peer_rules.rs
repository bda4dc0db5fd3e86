//! The nodes that the directory names under access rules.

use data_encoding::BASE64URL_NOPAD;
use meetpoint_proto::directory::Signed;
use meetpoint_test_support::binary::Server;
use serde_json::json;

use super::{now_ms, start, start_with_key};

#[tokio::test(flavor = "multi_thread")]
async fn neither_pages_nor_cursors_nor_events_name_an_unreachable_node() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (_alice, key) = start_with_key(&server, data.path()).await;
    let _others = [start(&server, "bob").await, start(&server, "carol").await];
    let get = |path: &str| {
        let signed = serde_json::to_vec(&Signed::new(&key, now_ms(), format!("GET {path}"))).expect("JSON");
        server.ask_here(
            &format!("authorization: Node {}\r\n", BASE64URL_NOPAD.encode(&signed)),
            "GET",
            path,
            "",
        )
    };
    server.set_rules(&json!([
        {"from": ["name:alice"], "allow": ["blocks"]},
        {"from": ["*"], "to": ["name:alice", "name:bob"], "allow": ["connect"]},
    ]));
    let (_, page) = get("/node/peers?limit=2");
    let text = page.to_string();
    assert!(text.contains("alice") && text.contains("bob") && page["next"].is_null(), "{text}");
    assert_eq!(get("/messages?types=node:announce").0, 403);

    server.set_rules(&json!([]));
    for path in [
        "/node/peers",
        "/node/info",
        "/node/status",
        "/messages",
        "/blocks/film",
        "/v1/clusters/default/blocks",
    ] {
        assert_eq!(get(path).0, 403, "{path}");
    }
}

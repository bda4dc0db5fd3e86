//! The block directory: nodes announce their blocks, and fetch missing ones from each other.

mod members;
mod peer_rules;
mod peers;
mod sync;

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use meetpoint::Node;
use meetpoint::directory::{Content, Metadata, MissingBlocks, Rarity, Settings};
use meetpoint_proto::directory::Signed;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use serde_json::json;
use tokio::time::{sleep, timeout};

/// The private key that has the byte 7 32 times, as PKCS#8.
const KEY: &str = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIAcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcH\n-----END PRIVATE KEY-----\n";

async fn start(server: &Server, name: &str) -> Node {
    let settings = Settings::default().watch_interval(Duration::from_millis(200));
    let builder = Node::builder(server.url()).name(name).join_token(server.join_token()).directory(settings);
    timeout(STEP_TIMEOUT, builder.start())
        .await
        .expect("in time")
        .unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_is_fetched_from_one_of_its_holders() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (alice, bob, carol) =
        (start(&server, "alice").await, start(&server, "bob").await, start(&server, "carol").await);
    let film: Vec<u8> = (0..300_000u32).map(|at| (at ^ (at >> 9)) as u8).collect();
    let path = |name: &str| data.path().join(name);
    std::fs::write(path("film"), &film).expect("a file");

    alice.directory().share("films/1", path("film")).await.expect("a file");
    alice.directory().flush().await.expect("it is acknowledged");
    let from = bob.directory().fetch("films/1", path("copy")).await.expect("the film");
    assert_eq!((from.name.as_str(), std::fs::read(path("copy")).expect("a file")), ("alice", film.clone()));
    bob.directory().share("films/1", path("copy")).await.expect("a file");
    bob.directory().touch("films/1", 3.0).await.expect("an amount");
    bob.directory().flush().await.expect("it is acknowledged");

    let (status, seen) = server.operate_here("GET", "/v1/clusters/default/blocks/films%2F1", "");
    assert_eq!(
        (status, seen["holders"].as_array().map(Vec::len), seen["metadata"]["size"].as_u64()),
        (200, Some(2), Some(300_000)),
        "{seen}"
    );
    assert!(seen["temperature"].as_f64().is_some_and(|heat| (2.9..=3.0).contains(&heat)), "{seen}");

    // A node that has left is no longer listed as a holder.
    alice.leave().await;
    let left = async {
        while carol.directory().holders("films/1").await.expect("an answer").len() > 1 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(STEP_TIMEOUT, left).await.expect("it is noticed");
    let from = carol.directory().fetch("films/1", path("another")).await.expect("the film");
    assert_eq!((from.name.as_str(), std::fs::read(path("another")).expect("a file")), ("bob", film));
}

/// Storage networks use short paths, which are about the cluster `default`.
#[tokio::test(flavor = "multi_thread")]
async fn single_updates_come_from_the_node_or_the_operator() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (_alice, key) = start_with_key(&server, data.path()).await;
    let id = meetpoint_proto::NodeId::from(&key).to_string();
    let sign = |payload: serde_json::Value| {
        serde_json::to_string(&Signed::new(&key, now_ms(), payload.to_string())).expect("JSON")
    };
    let location = sign(json!({"type": "LOCATION", "blockId": "films/1", "data": {"held": true}}));
    let heat = sign(json!({"type": "TEMPERATURE", "blockId": "films/1", "data": {"amount": 2}}));
    let other = sign(json!({"type": "LOCATION", "blockId": "films/2", "data": {"held": true}}));
    let elsewhere =
        sign(json!({"type": "LOCATION", "blockId": "films/1", "data": {"held": false}, "cluster": "other"}));
    let named = json!({"nodeId": id, "data": {"amount": 3}}).to_string();
    let bad = json!({"nodeId": id, "data": {"amount": -3}}).to_string();
    let post = |headers: &str, what: &str, body: &str| {
        server.ask_here(headers, "POST", &format!("/blocks/films%2F1/{what}"), body)
    };
    // A repeated message counts once.
    for (what, body, status, code) in [
        ("location", &location, 204, None),
        ("temperature", &heat, 204, None),
        ("temperature", &heat, 204, None),
        ("temperature", &location, 422, Some("invalid")),
        ("location", &other, 422, Some("invalid")),
        ("location", &elsewhere, 422, Some("invalid")),
        ("temperature", &named, 401, Some("unauthorized")),
    ] {
        let (got, answer) = post("", what, body);
        assert_eq!((got, answer["code"].as_str()), (status, code), "{what} {body}: {answer}");
    }
    let path = "/v1/clusters/default/blocks/films%2F1/temperature";
    assert_eq!(server.operate_here("POST", path, &named).0, 204);
    assert_eq!(server.operate_here("POST", path, &bad).0, 422);

    let ask_with = |signed: &Signed, path: &str| {
        let signed = serde_json::to_vec(signed).expect("JSON");
        let signed = data_encoding::BASE64URL_NOPAD.encode(&signed);
        server.ask_here(&format!("authorization: Node {signed}\r\n"), "GET", path, "")
    };
    let ask = |key, path: &str| ask_with(&Signed::new(key, now_ms(), format!("GET {path}")), path);
    let (status, seen) = ask(&key, "/blocks/films%2F1");
    assert_eq!((status, &seen["holders"][0]["nodeId"]), (200, &json!(id)), "{seen}");
    assert!(seen["temperature"].as_f64().is_some_and(|heat| (4.9..=5.0).contains(&heat)), "{seen}");
    let (status, seen) = ask(&key, "/blocks/films%2F1/metadata");
    assert_eq!((status, &seen["size"], &seen["fields"]), (200, &json!(null), &json!({})), "{seen}");
    let stranger = ed25519_dalek::SigningKey::from_bytes(&[8; 32]);
    let (status, answer) = ask(&stranger, "/blocks/films%2F1");
    assert_eq!((status, &answer["code"]), (404, &json!("unknown_node")), "{answer}");

    // One signature for all blocks.
    let all = |at_ms| Signed::new(&key, at_ms, "GET /blocks/*".to_owned());
    let (fresh, old) = (all(now_ms()), all(now_ms() - 6 * 60 * 1_000));
    for (signed, path, status) in [
        (&fresh, "/blocks/films%2F1", 200),
        (&fresh, "/blocks/films%2F1/metadata", 200),
        (&fresh, "/blocks/films%2F2", 404),
        (&fresh, "/node/info", 401),
        (&Signed { timestamp: fresh.timestamp + 1, ..fresh.clone() }, "/blocks/films%2F1", 401),
        (&old, "/blocks/films%2F1", 401),
    ] {
        let (got, answer) = ask_with(signed, path);
        assert_eq!(got, status, "{path}: {answer}");
    }
}

/// Starts a node whose key the test has, to sign with it.
async fn start_with_key(server: &Server, folder: &std::path::Path) -> (Node, ed25519_dalek::SigningKey) {
    let file = folder.join("key");
    std::fs::write(&file, KEY).expect("a file");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("a mode");
    let builder = Node::builder(server.url()).name("alice").join_token(server.join_token());
    let node =
        timeout(STEP_TIMEOUT, builder.key_file(&file).start()).await.expect("in time").expect("it joins");
    (node, ed25519_dalek::SigningKey::from_bytes(&[7; 32]))
}

fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("a clock");
    now.as_millis() as u64
}

/// Returns the next change: the block, and its number of holders if these are too few.
async fn change(missing: &mut MissingBlocks) -> (String, Option<usize>) {
    match timeout(STEP_TIMEOUT, missing.next()).await.expect("in time").expect("a change") {
        Rarity::Rare(block) => (block.block_id.to_string(), Some(block.active_holders)),
        Rarity::Well(id) => (id.to_string(), None),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_under_replicated_block_is_reported_until_it_has_enough_holders() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (alice, bob) = (start(&server, "alice").await, start(&server, "bob").await);
    let metadata = Metadata { redundancy: Some(2), ..Metadata::default() };
    let film = || Ok(Content::new(4, &b"film"[..]));
    alice.directory().serve("films/1", film).expect("it is served");
    alice.directory().announce("films/1", metadata).await.expect("an id");
    alice.directory().flush().await.expect("it is acknowledged");

    let mut missing = bob.directory().watch_missing();
    assert_eq!(change(&mut missing).await, ("films/1".to_owned(), Some(1)));
    let (status, page) = server.operate_here("GET", "/v1/clusters/default/blocks?limit=1", "");
    let rare = json!([{"blockId": "films/1", "activeHolders": 1, "redundancy": 2}]);
    assert_eq!((status, &page["items"], &page["totalBlocks"]), (200, &rare, &json!(1)), "{page}");
    assert_eq!((&page["nodes"][0]["name"], &page["activeNodes"]), (&json!("alice"), &json!(2)), "{page}");

    bob.directory().fetch("films/1", data.path().join("copy")).await.expect("the film");
    bob.directory().announce("films/1", None).await.expect("an id");
    assert_eq!(change(&mut missing).await, ("films/1".to_owned(), None));
    alice.leave().await;
    assert_eq!(change(&mut missing).await, ("films/1".to_owned(), Some(1)));
}

/// The server says what is wrong, and takes nothing from strangers.
#[tokio::test(flavor = "multi_thread")]
async fn bad_reports_get_clear_answers() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let key = ed25519_dalek::SigningKey::from_bytes(&[7; 32]);
    let post = |signed: &Signed| {
        let body = serde_json::to_string(signed).expect("JSON");
        server.operate_here("POST", "/v1/clusters/default/blocks", &body)
    };
    let now = now_ms();
    let batch = |updates: serde_json::Value| {
        json!({"batchId": "b1", "timestamp": now, "updates": updates}).to_string()
    };
    let good = json!({"type": "LOCATION", "blockId": "a", "data": {"held": true}});
    let signed = Signed::new(&key, now, batch(json!([good])));
    let (status, answer) = post(&signed);
    assert_eq!((status, &answer["code"]), (404, &json!("unknown_node")), "{answer}");

    let _alice = start_with_key(&server, data.path()).await;
    let day_ms = 24 * 60 * 60 * 1_000;
    for (signed, status, code) in [
        (Signed { payload: "{}".to_owned(), ..signed.clone() }, 403, "bad_signature"),
        (Signed::new(&key, now - day_ms, batch(json!([good]))), 422, "clock_skew"),
        (Signed::new(&key, now, "no batch".to_owned()), 422, "invalid"),
        // A replay of a message that was signed for another cluster.
        (Signed::new(&key, now, signed.payload.replacen('{', r#"{"cluster":"other","#, 1)), 422, "invalid"),
    ] {
        let (got, answer) = post(&signed);
        assert_eq!((got, &answer["code"]), (status, &json!(code)), "{answer}");
    }
    let bad = json!({"type": "LOCATION", "blockId": "a\nb", "data": {"held": true}});
    let signed = Signed::new(&key, now, batch(json!([bad, good])));
    let (status, answer) = post(&signed);
    assert_eq!(
        (status, &answer["accepted"], &answer["rejected"][0]["index"]),
        (200, &json!(1), &json!(0)),
        "{answer}"
    );
    assert_eq!(post(&signed).1["repeated"], json!(true));
}

//! Incremental sync: a returning node reports only its changes, in few bytes, and a copy of the directory gets only the changes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use meetpoint::Node;
use meetpoint::directory::{Metadata, MetadataCopy, TemperatureCopy};
use meetpoint_test_support::binary::Server;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::net::{TcpListener, TcpStream};

/// The operator's own token has no fingerprint, so nodes speak plain HTTP to this machine, and the bytes are those of the requests.
const TOKEN: &str = "a-token-of-the-operator";

/// Passes on connections to a server, and counts the bytes of both directions.
struct CountingProxy {
    url: String,
    bytes: Arc<AtomicU64>,
}

impl CountingProxy {
    async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let bytes = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&bytes);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let (near_read, near_write) = split(near);
                let (far_read, far_write) = split(TcpStream::connect(server).await.expect("the server"));
                tokio::spawn(pass_on(near_read, far_write, Arc::clone(&counted)));
                tokio::spawn(pass_on(far_read, near_write, Arc::clone(&counted)));
            }
        });
        Self { url, bytes }
    }

    /// The bytes since the last call.
    fn take(&self) -> u64 {
        self.bytes.swap(0, Relaxed)
    }
}

async fn pass_on(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, counted: Arc<AtomicU64>) {
    let mut bytes = vec![0; 64 << 10];
    while let Ok(len @ 1..) = from.read(&mut bytes).await {
        counted.fetch_add(len as u64, Relaxed);
        if to.write_all(&bytes[..len]).await.is_err() {
            break;
        }
    }
    // The other side may be gone.
    let _ = to.shutdown().await;
}

fn ids(numbers: std::ops::Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("films/{number:010}")).collect()
}

/// Announces `blocks` blocks, and comes back after a change of one in a hundred: half of these are gone, the others new. Returns the
/// bytes of the sync as a percentage of those of the first announcement.
async fn percentage(blocks: usize) -> f64 {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &["--join-token", TOKEN]);
    let meter = CountingProxy::start(server.http).await;
    let builder =
        || Node::builder(&meter.url).name("alice").join_token(TOKEN).key_file(data.path().join("key"));
    let alice = builder().start().await.expect("it joins");
    meter.take();
    let told = alice.directory().sync(&ids(0..blocks)).await.expect("it is told");
    let all = meter.take();
    assert_eq!((told.announced, told.withdrawn), (blocks, 0));
    alice.leave().await;

    let alice = builder().start().await.expect("it joins");
    let changed = blocks / 200;
    meter.take();
    let began = std::time::Instant::now();
    let told = alice.directory().sync(&ids(changed..blocks + changed)).await.expect("it is told");
    let differences = meter.take();
    println!("{blocks} blocks: {differences} of {all} bytes, in {:?}", began.elapsed());
    assert_eq!((told.announced, told.withdrawn), (changed, changed));
    let holders = |id: String| {
        let (_, block) = server.operate_here("GET", &format!("/v1/clusters/default/blocks/{id}"), "");
        block["holders"].as_array().map_or(0, Vec::len)
    };
    let edges = [0, changed - 1, changed, blocks, blocks + changed - 1];
    assert_eq!(edges.map(|number| holders(format!("films%2F{number:010}"))), [0, 0, 1, 1, 1]);
    100.0 * differences as f64 / all as f64
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returning_node_reports_only_its_changes() {
    let percentage = percentage(5_000).await;
    // With so few blocks, the request headers and the node's own announcement add one percent.
    assert!(percentage < 3.0, "{percentage} %");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "it takes minutes: run it after a change of the protocol"]
async fn a_million_blocks() {
    let percentage = percentage(1_000_000).await;
    assert!(percentage < 2.0, "{percentage} %");
}

/// Not even the operator learns what a node has to report: the request must be signed.
#[tokio::test(flavor = "multi_thread")]
async fn unsigned_sync_requests_are_refused() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (status, answer) = server.operate_here("POST", "/v1/clusters/default/sync/request", "");
    assert_eq!((status, &answer["code"]), (403, &"bad_signature".into()), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_the_directory_get_only_the_changes() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (alice, bob) = (super::start(&server, "alice").await, super::start(&server, "bob").await);
    let film = |size| Metadata { size: Some(size), ..Metadata::default() };
    let (mut known, mut heat) = (MetadataCopy::default(), TemperatureCopy::default());
    for size in [7, 8] {
        alice.directory().announce("films/1", film(size)).await.expect("an id");
        alice.directory().touch("films/1", 1.0).await.expect("an amount");
        alice.directory().flush().await.expect("it is acknowledged");
        bob.directory().sync_metadata(&mut known).await.expect("the changes");
        bob.directory().sync_temperatures(&mut heat).await.expect("the changes");
        assert_eq!(known.blocks().map(|(_, metadata)| metadata.size).collect::<Vec<_>>(), [Some(size)]);
    }
    let temperature = heat.temperature(&"films/1".parse().expect("an id"), super::now_ms());
    assert!((1.9..=2.0).contains(&temperature), "{temperature}");

    // An operator's program has a token instead of a key.
    let ask = |what: &str, body: serde_json::Value| {
        server.operate_here("POST", &format!("/sync/{what}"), &body.to_string())
    };
    let (status, all) = ask("metadata", json!({}));
    assert_eq!((status, &all["items"][0]["metadata"]["size"]), (200, &json!(8)), "{all}");
    let (status, none) = ask("metadata", json!({"after": all["next"]}));
    assert_eq!((status, &none["items"], &none["next"]), (200, &json!([]), &all["next"]), "{none}");
    let (status, stale) = ask("metadata", json!({"after": "ffffffffffffffff"}));
    assert_eq!((status, &stale["stale"]), (200, &json!(true)), "{stale}");
    let (status, whole) = ask("metadata", json!({"ranges": [{"range": "", "digest": ""}]}));
    assert_eq!((status, &whole["whole"], &whole["items"]), (200, &json!([""]), &all["items"]), "{whole}");
    let (status, used) = ask("temperature", json!({}));
    assert_eq!((status, &used["items"][0]["blockId"]), (200, &json!("films/1")), "{used}");
    assert_eq!(ask("temperature", json!({"after": "now"})).0, 422);
    let (status, answer) = server.ask_here("", "POST", "/sync/metadata", "{}");
    assert_eq!((status, &answer["code"]), (401, &json!("unauthorized")), "{answer}");
}

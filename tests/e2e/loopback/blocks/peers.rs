//! Storage nodes without the SDK, which only send signed HTTP requests.

use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint::Node;
use meetpoint::directory::Settings;
use meetpoint_proto::directory::{Signed, Voucher};
use meetpoint_proto::{JoinToken, NodeId};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{now_ms, start};

/// A node that speaks only HTTP.
struct HttpNode<'a> {
    server: &'a Server,
    key: SigningKey,
    /// The time stamp of the last message; it rises with each one.
    clock: u64,
}

impl<'a> HttpNode<'a> {
    fn new(server: &'a Server, byte: u8) -> Self {
        Self { server, key: SigningKey::from_bytes(&[byte; 32]), clock: now_ms() }
    }

    fn id(&self) -> NodeId {
        NodeId::from(&self.key)
    }

    /// Signs and posts a message.
    fn post(&mut self, path: &str, message: &Value) -> (u16, Value) {
        self.clock += 1;
        let signed = Signed::new(&self.key, self.clock, message.to_string());
        let body = serde_json::to_string(&signed).expect("JSON");
        self.server.ask_here("", "POST", path, &body)
    }

    fn announce(&mut self, data: &Value) -> (u16, Value) {
        self.post("/peers/announce", &json!({"type": "node:announce", "data": data}))
    }

    fn hold(&mut self, block: &str) {
        let update = json!({"type": "LOCATION", "blockId": block, "data": {"held": true}});
        assert_eq!(self.post(&format!("/blocks/{block}/location"), &update).0, 204);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_speaks_only_http_is_a_holder_until_it_leaves() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let alice = start(&server, "alice").await;
    let mut store = HttpNode::new(&server, 9);
    let (status, answer) = store.announce(&json!({}));
    assert_eq!((status, &answer["code"]), (404, &json!("unknown_node")), "{answer}");
    let (status, answer) = store.announce(&json!({"join": {"name": "store"}}));
    assert_eq!((status, &answer["code"]), (403, &json!("bad_token")), "{answer}");

    let token: JoinToken = server.join_token().parse().expect("a token");
    let [cluster, name] = ["default", "store"];
    let voucher =
        Voucher::new(&token, &cluster.parse().expect("a name"), &store.id(), &name.parse().expect("a name"));
    let join = json!({"name": name, "voucher": voucher});
    let here = json!({"join": join, "addresses": ["127.0.0.1:9000"], "region": "eu-west"});
    let (status, answer) = store.announce(&here);
    assert_eq!(status, 200, "{answer}");
    assert!(answer["until"].as_u64().is_some_and(|until| until > now_ms() + 60_000), "{answer}");
    store.hold("films");

    let holders = alice.directory().holders("films").await.expect("an answer");
    assert_eq!(
        holders.iter().map(|holder| (holder.name.as_str(), &*holder.addresses)).collect::<Vec<_>>(),
        [("store", &["127.0.0.1:9000".to_owned()][..])]
    );
    let ask = |path: &str| server.operate_here("GET", path, "").1;
    let refused = &ask("/v1/audit?action=join.refuse")["items"][0];
    assert_eq!(
        (&refused["actor"], &refused["detail"]["code"]),
        (&json!(format!("node:{}", store.id())), &json!("bad_token"))
    );
    let health = ask("/v1/clusters/default/blocks");
    assert_eq!(
        (&health["activeNodes"], &health["regionDistribution"], &health["nodes"][0]["region"]),
        (&json!(2), &json!({"eu-west": 1}), &json!("eu-west")),
        "{health}"
    );

    // A signed announcement is not valid as a request to disconnect.
    let (status, answer) = store.post("/peers/disconnect", &json!({"type": "node:announce", "data": {}}));
    assert_eq!((status, &answer["code"]), (422, &json!("invalid")), "{answer}");
    assert_eq!(store.post("/peers/disconnect", &json!({"type": "node:leave"})).0, 204);
    assert!(alice.directory().holders("films").await.expect("an answer").is_empty());
    let peers = ask("/node/peers");
    let status = |name: &str| {
        let peers = peers["items"].as_array().expect("a list");
        peers.iter().find(|peer| peer["name"] == name).map(|peer| peer["status"].clone())
    };
    assert_eq!((status("store"), status("alice")), (Some(json!("absent")), Some(json!("present"))));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_sdk_node_announces_its_location_and_metrics() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let builder = Node::builder(server.url()).name("alice").join_token(server.join_token());
    let builder = builder.directory(Settings::default().region("eu-west"));
    let alice = timeout(STEP_TIMEOUT, builder.start()).await.expect("in time").expect("it joins");
    alice.directory().count(3, 1);
    let told = async {
        loop {
            let peer = server.operate_here("GET", "/node/peers", "").1["items"][0].take();
            if peer["metrics"].is_object() {
                return peer;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let peer = timeout(STEP_TIMEOUT, told).await.expect("it is told");
    assert_eq!(
        (&peer["region"], &peer["metrics"]["operationsDone"], &peer["metrics"]["operationsFailed"]),
        (&json!("eu-west"), &json!(3), &json!(1)),
        "{peer}"
    );
    // An announcement does not keep the node present once its control connection is gone.
    alice.leave().await;
    assert_eq!(server.operate_here("GET", "/node/status", "").1["activeNodes"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_registers_a_node_by_its_key() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let mut store = HttpNode::new(&server, 9);
    let named = json!({"nodeId": store.id().to_string(), "data": {"join": {"name": "store"}}}).to_string();
    assert_eq!(server.ask_here("", "POST", "/peers/announce", &named).0, 401);
    let (status, answer) = server.operate_here("POST", "/peers/announce", &named);
    assert_eq!(status, 200, "{answer}");
    assert_eq!(store.announce(&json!({"region": "eu-west"})).0, 200, "it is registered now");

    let ask = |path: &str| server.operate_here("GET", path, "").1;
    let audit = ask("/v1/audit?action=node.register");
    assert_eq!(audit["items"][0]["detail"]["name"], "store", "{audit}");
    let status = ask("/node/status");
    assert_eq!((&status["status"], &status["activeNodes"]), (&json!("running"), &json!(1)), "{status}");
    let info = ask("/node/info");
    assert_eq!((&info["nodeId"], &info["ports"]["http"]), (&status["nodeId"], &json!(server.http.port())));
}

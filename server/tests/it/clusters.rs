//! Several clusters whose home is one server.

use std::time::Duration;

use hyper::Method;
use meetpoint_proto::Code;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use serde_json::{Value, json};

use crate::audit::tamper;
use crate::client::{Reply, call, get};
use crate::identity::{ADMIN, FLAGS, admin, joins};
use crate::node::{Control, Node};
use crate::running::{Running, config};

const CLUSTERS: &str = "/v1/clusters";
const FLEET: &str = "/v1/clusters/fleet";

async fn ask(server: &Running, method: Method, path: &str, body: &Value) -> Reply {
    call(method, path).json(body).bearer(ADMIN).send(server.info.http).await
}

async fn node_of(server: &Running, cluster: &str, number: u8, name: &str) -> Node {
    let path = format!("{CLUSTERS}/{cluster}/join-tokens");
    let created = admin(server, Method::POST, &path, &json!({})).await;
    let token = created["secret"].as_str().unwrap().parse().unwrap();
    Node { cluster: cluster.to_owned(), ..Node::new(number, name, &token) }
}

async fn refused(server: &Running, node: &Node) -> Code {
    Control::open(server.info.http).await.join(node).await.expect_err("it is not let in").code
}

#[tokio::test]
async fn clusters_of_one_server_are_isolated() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let add = async |new: Value| ask(&server, Method::POST, CLUSTERS, &new).await;
    let created = add(json!({ "name": "fleet" })).await;
    assert_eq!((created.status.as_u16(), &created.json()["foreign"]), (201, &json!(false)));
    for name in ["fleet", "Fleet"] {
        let known = add(json!({ "name": name })).await;
        assert_eq!((known.status.as_u16(), &known.json()["name"]), (200, &json!("fleet")), "{name}");
        let shown = ask(&server, Method::GET, &format!("{CLUSTERS}/{name}/nodes"), &Value::Null).await;
        assert!(shown.status.is_success(), "{name}");
    }
    add(json!({ "name": "fleet", "type": "PRIVATE" })).await.assert_problem(409, "known_cluster");

    let mut alice = node_of(&server, "fleet", 1, "alice").await;
    let (_alice, _) = joins(&server, &mut alice).await;
    let stranger = Node { cluster: "default".to_owned(), ..node_of(&server, "fleet", 2, "bob").await };
    assert_eq!(refused(&server, &stranger).await, Code::BadToken);
    // The same name and the same key in another cluster are another node.
    let mut namesake = node_of(&server, "default", 1, "alice").await;
    let (_namesake, _) = joins(&server, &mut namesake).await;

    let limited = admin(&server, Method::PATCH, FLEET, &json!({ "max_nodes": 1 })).await;
    assert_eq!(limited["max_nodes"], 1);
    let bob = node_of(&server, "fleet", 2, "bob").await;
    assert_eq!(refused(&server, &bob).await, Code::ServerFull);
    // Only absent nodes can be forgotten to make room.
    let forgotten = admin(&server, Method::DELETE, &format!("{FLEET}/nodes?away_days=1"), &Value::Null).await;
    assert_eq!(forgotten["removed"], 0);

    let remove = async |server: &Running, path: &str| ask(server, Method::DELETE, path, &Value::Null).await;
    remove(&server, FLEET).await.assert_problem(409, "cluster_in_use");
    remove(&server, "/v1/clusters/default").await.assert_problem(409, "own_cluster");
    server.stop().await.unwrap();

    let server = Running::start(config(dir.path(), &FLAGS)).await.unwrap();
    let nodes = ask(&server, Method::GET, &format!("{FLEET}/nodes"), &Value::Null).await.json();
    assert_eq!(nodes["items"].as_array().unwrap().len(), 1, "{nodes}");
    assert!(remove(&server, &format!("{FLEET}/nodes/{}", alice.id())).await.status.is_success());
    assert_eq!(remove(&server, FLEET).await.status.as_u16(), 204);
    ask(&server, Method::GET, FLEET, &Value::Null).await.assert_problem(404, "unknown_cluster");
    server.stop().await.unwrap();
}

/// Most machines of a registry are gone after some years. Nodes that have been absent for long can make room; present ones stay.
#[tokio::test]
async fn nodes_that_are_long_gone_make_room() {
    let (server, dir) = Running::fresh(&FLAGS).await;
    let token = server.join_token();
    let (mut here, mut gone) = (Node::new(1, "here", &token), Node::new(2, "gone", &token));
    let (_control, _) = joins(&server, &mut here).await;
    drop(joins(&server, &mut gone).await);
    let path = format!("{CLUSTERS}/default/nodes");
    let left = async {
        while get(&format!("{path}/{}", gone.id())).bearer(ADMIN).send(server.info.http).await.json()["presence"]
            != Value::Null
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(STEP_TIMEOUT, left).await.expect("it leaves");
    // The node's deferred last-seen update is stored before this write.
    admin(&server, Method::POST, &format!("{CLUSTERS}/default/join-tokens"), &json!({})).await;
    tamper(dir.path(), "UPDATE nodes SET last_seen_ms = last_seen_ms - 100 * 86400000").await;
    for (days, removed) in [(101, 0), (99, 1), (99, 0)] {
        let forgotten =
            admin(&server, Method::DELETE, &format!("{path}?away_days={days}"), &Value::Null).await;
        assert_eq!(forgotten["removed"], removed, "{days}");
    }
    joins(&server, &mut gone).await;
    server.stop().await.unwrap();
}

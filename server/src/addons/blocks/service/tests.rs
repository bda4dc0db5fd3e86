//! Tests of the block directory's use cases, with a real registry, directory and broker.

use meetpoint_directory::{Replica, Role};
use meetpoint_proto::directory::{Batch, Held, Update};
use serde_json::{Value, json};

use super::health::Health;
use super::*;
use crate::broker::tests::{Rig, id, join, rig};
use crate::service::Actor;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

fn blocks(rig: &Rig) -> Blocks {
    let directory = Directory::new(Replica::new(&folder(rig.dir.path())), Role::Single);
    Blocks::new(directory, Arc::clone(&rig.service), rig.handle.clone())
}

/// Reports that the node with this key has these blocks.
async fn has(blocks: &Blocks, rig: &Rig, key: u8, held: &[&str]) {
    let now = UnixMs::now();
    let updates = held.iter().map(|id| {
        let block_id = id.parse().unwrap();
        Update::Location { block_id, data: Held { held: true } }
    });
    let batch = Batch { batch_id: format!("{key}"), timestamp: now.unsigned(), updates: updates.collect() };
    let accepted = blocks.report(rig.cluster.as_str(), id(key), now, batch.into()).await.unwrap();
    assert_eq!(accepted.accepted, held.len());
}

/// How many nodes have the block, present or not.
async fn holders(blocks: &Blocks, rig: &Rig, block: &str) -> usize {
    let found = blocks.find(rig.cluster.as_str(), &block.parse().unwrap(), None, UnixMs::now()).await;
    found.unwrap().map_or(0, |found| found.block.holders.len())
}

#[tokio::test]
async fn unregistered_node_cannot_query_blocks() {
    let rig = rig().await;
    let blocks = blocks(&rig);
    let _alice = join(&rig, 1).await;
    has(&blocks, &rig, 1, &["a"]).await;
    let ask = async |node| blocks.find("default", &"a".parse().unwrap(), node, UnixMs::now()).await;
    assert!(ask(Some(id(1))).await.unwrap().is_some());
    assert!(matches!(ask(Some(id(9))).await, Err(BlocksError::Service(ServiceError::UnknownNode))));
}

#[tokio::test]
async fn locations_of_nodes_that_are_gone_are_forgotten() {
    let rig = rig().await;
    let blocks = blocks(&rig);
    let now = UnixMs::now();
    assert_eq!(blocks.forget_gone(now).await.unwrap(), 0, "it is not open yet");
    let (_here, away, removed) = (join(&rig, 1).await, join(&rig, 2).await, join(&rig, 3).await);
    for key in 1..=3 {
        has(&blocks, &rig, key, &["a", "b"]).await;
    }
    rig.handle.closed(away.id, meetpoint_broker::Disconnect::Exited).await.unwrap();
    rig.handle.closed(removed.id, meetpoint_broker::Disconnect::Exited).await.unwrap();
    assert_eq!(blocks.forget_gone(now).await.unwrap(), 0, "they may come back");
    rig.service.remove_node(now, &Actor::SERVER, rig.cluster.as_str(), id(3)).await.unwrap();
    assert_eq!(blocks.forget_gone(now).await.unwrap(), 2);
    assert_eq!(holders(&blocks, &rig, "a").await, 2);
    let later = |days| UnixMs(now.0 + days * DAY_MS);
    assert_eq!(blocks.forget_gone(later(6)).await.unwrap(), 0);
    assert_eq!(blocks.forget_gone(later(8)).await.unwrap(), 2, "it was away for more than a week");
    assert_eq!(holders(&blocks, &rig, "a").await, 1, "who is present stays");
}

#[tokio::test]
async fn rare_blocks_are_scanned_once_for_all_callers() {
    let rig = rig().await;
    let blocks = blocks(&rig);
    let ask = async |after: Option<&str>| {
        let after = after.map(|id| id.parse().unwrap());
        blocks.health(rig.cluster.as_str(), None, after).await.unwrap()
    };
    assert_eq!(*ask(None).await, Health::default());
    assert!(!folder(rig.dir.path()).exists(), "asking alone makes no store");

    let (_alice, _bob, _carol) = (join(&rig, 1).await, join(&rig, 2).await, join(&rig, 3).await);
    has(&blocks, &rig, 1, &["a", "b", "c"]).await;
    has(&blocks, &rig, 2, &["a", "b"]).await;
    has(&blocks, &rig, 3, &["a"]).await;
    blocks.results.lock().await.clear();
    let health = ask(None).await;
    assert_eq!((health.active_nodes, health.total_blocks, health.average_redundancy), (3, 3, 2.0));
    assert_eq!(health.nodes.iter().map(|node| node.blocks).collect::<Vec<_>>(), [3, 2, 1]);
    let mut rare: Vec<_> =
        health.rare.iter().map(|rare| (rare.id.as_str(), rare.holders, rare.wanted)).collect();
    rare.sort_unstable();
    assert_eq!(rare, [("b", 2, 3), ("c", 1, 3)]);
    assert!(Arc::ptr_eq(&health, &ask(None).await));
    let first = health.rare[0].id.as_str();
    assert_eq!(ask(Some(first)).await.rare, health.rare[1..]);
}

#[tokio::test]
async fn a_node_that_speaks_only_http_joins_holds_blocks_and_leaves() {
    let rig = rig().await;
    let blocks = blocks(&rig);
    let origin = |at_ms| MessageOrigin {
        node: id(7),
        operator: None,
        source: [127, 0, 0, 1].into(),
        at_ms: Some(at_ms),
    };
    let say = async |at_ms, said: Value| {
        let said = serde_json::from_value(said).unwrap();
        blocks.announce("default", origin(at_ms), UnixMs::now(), said).await
    };
    assert!(matches!(say(1, json!({})).await, Err(BlocksError::Unregistered)));
    let bad = json!({"join": {"name": "a b"}});
    assert!(matches!(say(1, bad).await, Err(BlocksError::Name(_))));
    assert!(matches!(say(1, json!({"addresses": ["a"]})).await, Err(BlocksError::Announcement(_))));
    let metrics = json!({"operationsDone": 5});
    say(1, json!({"join": {"name": "store"}, "region": "eu", "addresses": ["a:1"], "metrics": metrics}))
        .await
        .unwrap();

    has(&blocks, &rig, 7, &["a"]).await;
    let find = async || {
        let found = blocks.find("default", &"a".parse().unwrap(), None, UnixMs::now()).await.unwrap();
        found.unwrap().holders
    };
    let holder = find().await.remove(0);
    assert_eq!((holder.name.as_str(), holder.region(), holder.is_connected), ("store", Some("eu"), false));
    let health = blocks.health("default", None, None).await.unwrap();
    assert_eq!((health.active_nodes, health.regions["eu"], health.nodes[0].blocks), (1, 1, 1));
    let page = async || blocks.peers("default", None, UnixMs::now(), None, 9).await.unwrap().items;
    let peer = page().await.remove(0);
    assert_eq!((peer.is_present, peer.blocks, peer.said.addresses), (true, 1, vec!["a:1".to_owned()]));

    assert!(matches!(say(0, json!({})).await, Err(BlocksError::NotAnnounced(NotAnnounced::Stale))));
    blocks.depart("default", origin(2), UnixMs::now()).await.unwrap();
    assert_eq!(find().await.len(), 0);
    assert!(!page().await[0].is_present);
}

#[tokio::test]
async fn holders_in_the_callers_region_come_first() {
    let rig = rig().await;
    let blocks = blocks(&rig);
    let _nodes = (join(&rig, 1).await, join(&rig, 2).await, join(&rig, 3).await);
    // Without regions the lower id would be the first.
    let mut holders = [2, 3];
    holders.sort_by_key(|key| id(*key));
    for key in holders {
        has(&blocks, &rig, key, &["a"]).await;
    }
    for key in [1, holders[1]] {
        let origin =
            MessageOrigin { node: id(key), operator: None, source: [127, 0, 0, 1].into(), at_ms: None };
        let said = serde_json::from_value(json!({"region": "eu"})).unwrap();
        blocks.announce("default", origin, UnixMs::now(), said).await.unwrap();
    }
    let found = blocks.find("default", &"a".parse().unwrap(), Some(id(1)), UnixMs::now()).await.unwrap();
    let found: Vec<_> = found.unwrap().holders.iter().map(|holder| holder.node).collect();
    assert_eq!(found, [id(holders[1]), id(holders[0])]);
}

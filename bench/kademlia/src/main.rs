//! How fast one node publishes that it provides blocks, in a Kademlia table of 20 nodes over loopback (rust-libp2p). Each record
//! goes to all of them, and stays in their memory.
//!
//! `cargo run --release -- BLOCKS`

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use libp2p::kad::store::{MemoryStore, MemoryStoreConfig};
use libp2p::kad::{Behaviour, Event, Mode, QueryResult};
use libp2p::swarm::SwarmEvent;
use libp2p::{Swarm, SwarmBuilder, noise, tcp, yamux};

/// The number of nodes, equal to the default replication factor.
const NODES: usize = 20;
/// Records in flight at a time.
const MAX_IN_FLIGHT: usize = 64;

type Node = Swarm<Behaviour<MemoryStore>>;

fn node() -> Node {
    let store = MemoryStoreConfig { max_provided_keys: usize::MAX, ..MemoryStoreConfig::default() };
    let mut node = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)
        .expect("TCP")
        .with_behaviour(|key| {
            let id = key.public().to_peer_id();
            Behaviour::new(id, MemoryStore::with_config(id, store))
        })
        .expect("a table")
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(600)))
        .build();
    node.behaviour_mut().set_mode(Some(Mode::Server));
    node.listen_on("/ip4/127.0.0.1/tcp/0".parse().expect("an address")).expect("a port");
    node
}

/// Starts another node, and makes it known to this one.
async fn add_node(to: &mut Node) {
    let mut node = node();
    let addr = loop {
        if let SwarmEvent::NewListenAddr { address, .. } = node.select_next_some().await {
            break address;
        }
    };
    to.behaviour_mut().add_address(node.local_peer_id(), addr);
    tokio::spawn(async move {
        loop {
            node.select_next_some().await;
        }
    });
}

/// Publishes blocks, and returns when all other nodes have the records.
async fn publish(node: &mut Node, blocks: std::ops::Range<usize>) {
    let (mut left, mut waiting) = (blocks.clone(), blocks.len());
    let mut next = |node: &mut Node| {
        if let Some(block) = left.next() {
            let key = format!("films/{block:016}").into_bytes().into();
            node.behaviour_mut().start_providing(key).expect("room");
        }
    };
    (0..MAX_IN_FLIGHT).for_each(|_| next(node));
    while waiting > 0 {
        let event = node.select_next_some().await;
        if let SwarmEvent::Behaviour(Event::OutboundQueryProgressed { result, .. }) = event
            && let QueryResult::StartProviding(published) = result
        {
            published.expect("published");
            waiting -= 1;
            next(node);
        }
    }
}

#[tokio::main]
async fn main() {
    let blocks =
        std::env::args().nth(1).map_or(Ok(10_000), |count| count.parse()).expect("a number of blocks");
    let mut publisher = node();
    for _ in 1..NODES {
        add_node(&mut publisher).await;
    }
    // The first one opens the connections.
    publish(&mut publisher, 0..1).await;
    let begun = Instant::now();
    publish(&mut publisher, 1..1 + blocks).await;
    println!("{:.0} blocks a second", blocks as f64 / begun.elapsed().as_secs_f64());
}

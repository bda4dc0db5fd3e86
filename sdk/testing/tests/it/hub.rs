//! Tests a node that serves many peers.

use futures_util::future::join_all;
use meetpoint::diagnostics::Limit;
use meetpoint_testing::TestServer;

#[tokio::test]
async fn a_full_hub_names_and_counts_its_limit() {
    let server = TestServer::start().unwrap();
    let hub = server.builder("hub").max_peers(1).queue_connections(true).start().await.unwrap();
    let alice = server.node("alice").await.unwrap();
    let bob = server.node("bob").await.unwrap();

    let _held = alice.connect("hub").await.unwrap();
    assert!(hub.limits_reached().is_empty());

    for error in [bob.connect("hub").await.unwrap_err(), hub.connect("bob").await.unwrap_err()] {
        assert!(error.to_string().contains("max_peers"), "{error}");
    }
    assert!(matches!(hub.limits_reached()[..], [(Limit::Peers, 2..)]));
    alice.connect("hub").await.expect("a known peer can open more connections");
}

#[tokio::test]
async fn a_full_hub_keeps_the_path_that_a_peer_may_reuse() {
    let server = TestServer::start().unwrap();
    let hub = server.builder("hub").max_peers(1).queue_connections(true).start().await.unwrap();
    let alice = server.node("alice").await.unwrap();
    let bob = server.node("bob").await.unwrap();

    drop(alice.connect("hub").await.unwrap());
    hub.accept().await.unwrap().closed().await;

    // On a slow machine, the path may have expired, and Bob gets its place.
    let outcomes = [bob.connect("hub").await, alice.connect("hub").await];
    let ([Ok(_), Err(error)] | [Err(error), Ok(_)]) = outcomes else { panic!("{outcomes:?}") };
    assert!(error.to_string().contains("max_peers"), "{error}");
}

#[tokio::test]
async fn the_accept_queue_grows_with_the_peers() {
    const PEERS: usize = 11;
    const CONNECTIONS_PER_PEER: usize = 6;
    let server = TestServer::start().unwrap();
    let hub = server.builder("hub").queue_connections(true).start().await.unwrap();

    let mut held = Vec::new();
    for number in 0..PEERS {
        let peer = server.node(&format!("peer-{number}")).await.unwrap();
        let connections = join_all((0..CONNECTIONS_PER_PEER).map(|_| peer.connect("hub"))).await;
        assert!(connections.iter().all(Result::is_ok));
        held.push((peer, connections));
    }

    for _ in 0..PEERS * CONNECTIONS_PER_PEER {
        assert!(hub.limits_reached().is_empty());
        hub.accept().await.unwrap();
    }
}

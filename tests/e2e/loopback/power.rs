//! Dormant and suspended nodes against the real server.

use meetpoint::Node;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::POLL_INTERVAL;
use tokio::time::{sleep, timeout};

use crate::basics::sdk::{builder, pair, serve, start};
use crate::common::nodes::echo;

async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let wait = async {
        while !condition().await {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(STEP_TIMEOUT, wait).await.expect(what);
}

fn peers(node: &Node) -> Vec<String> {
    node.peers().into_iter().map(|peer| peer.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_wakes_a_dormant_node_which_catches_up_on_the_directory() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let carol = start(&server, "carol").await;
    let bob = builder(&server, "bob").dormant(true).start().await.expect("a node");
    until("dormancy", async || bob.is_dormant().await).await;
    assert_eq!(peers(&bob), ["carol"]);
    let alice = start(&server, "alice").await;
    carol.leave().await;
    let to_bob = alice.connect("bob").await.expect("a connection");
    let to_alice = bob.accept().await.expect("a connection");
    echo(&to_bob, &to_alice, b"awake").await;
    assert!(!bob.is_dormant().await);
    assert_eq!(peers(&bob), ["alice"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_outlasts_the_suspension_of_either_side() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let (alice, bob, to_bob, to_alice) = pair(&server).await;
    for (node, other) in [(&bob, &alice), (&alice, &bob)] {
        node.suspend().await;
        node.suspend().await;
        until("the departure", async || other.peers().is_empty()).await;
        node.resume().await;
        node.resume().await;
        echo(&to_bob, &to_alice, b"resumed").await;
        node.network_changed().await;
        echo(&to_alice, &to_bob, b"checked").await;
    }
}

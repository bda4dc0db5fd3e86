//! The reasons that both kinds of streams report on both sides of a closed connection.

use std::time::Duration;

use meetpoint::{
    CloseReason, Connection, ConnectionError, Node, NodeKey, RecvStream, SendStream, Stream, WaitingFor,
    is_transient,
};
use meetpoint_test_support::binary::Server;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::lifetimes::with_server;
use crate::basics::sdk::{builder, start};
use crate::common::nodes::{connect, expect_event};

/// One node's ends of a QUIC stream and of a dialed stream.
struct Side {
    node: Node,
    connection: Connection,
    quic: (SendStream, RecvStream),
    dialed: Stream,
}

impl Side {
    async fn expect(&mut self, expected: &CloseReason) {
        let read = self.quic.1.read_to_end(100).await.expect_err("the connection closes");
        let write = self.quic.0.write(b"?").await.expect_err("the connection is closed");
        let dialed = self.dialed.read_u8().await.expect_err("the stream closes");

        let reasons = [
            CloseReason::of(&read),
            CloseReason::of(&std::io::Error::from(write)),
            CloseReason::of(&dialed),
            self.connection.reason(),
            self.dialed.close_reason(),
        ];
        assert!(reasons.iter().all(|reason| reason.as_ref() == Some(expected)), "{expected}: {reasons:?}");
        assert_eq!(is_transient(&dialed), expected.is_transient());
    }
}

async fn sides(alice: Node, bob: Node) -> [Side; 2] {
    let [outbound, inbound] = connect(&alice, &bob).await;
    let mut opened = outbound.open_bi().await.expect("a stream");
    opened.0.write_all(b"?").await.expect("a write");
    let accepted = inbound.accept_bi().await.expect("a stream");

    let listener = bob.listen("mail").expect("a listener");
    let near = alice.dial("bob", "mail").await.expect("a stream");
    let (far, _) = listener.accept().await.expect("a stream");
    [
        Side { node: alice, connection: outbound, quic: opened, dialed: near },
        Side { node: bob, connection: inbound, quic: accepted, dialed: far },
    ]
}

async fn default_sides(server: &Server) -> [Side; 2] {
    sides(start(server, "alice").await, start(server, "bob").await).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_application_closes() {
    with_server(async |server| {
        let [mut alice, mut bob] = default_sides(server).await;
        alice.connection.close(3, "enough");
        alice.dialed.connection().close(3, "enough");

        alice.expect(&CloseReason::Closed).await;
        bob.expect(&CloseReason::ClosedByPeer { code: 3, message: "enough".to_owned() }).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_leaves() {
    with_server(async |server| {
        let [mut alice, mut bob] = default_sides(server).await;
        // Without unread data, the stream would end normally.
        bob.dialed.write_all(b"unread").await.unwrap();
        alice.node.leave().await;

        bob.expect(&CloseReason::PeerLeft).await;
        let error = alice.dialed.write_all(b"?").await.unwrap_err();
        assert_eq!(CloseReason::of(&error), Some(CloseReason::NodeEnded));
        assert_eq!(alice.connection.reason(), Some(CloseReason::NodeEnded));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn access_is_revoked() {
    with_server(async |server| {
        let sides = default_sides(server).await;
        server.set_rules(&json!([{"from": ["*"], "to": ["*"], "allow": ["protocol:other"]}]));

        for mut side in sides {
            side.expect(&CloseReason::AccessRevoked).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_path_is_lost() {
    with_server(async |server| {
        let alice = builder(server, "alice").path_loss_timeout(Duration::from_secs(1)).start().await.unwrap();
        let [mut alice, _bob] = sides(alice, start(server, "bob").await).await;
        alice.node.suspend().await;

        alice.expect(&CloseReason::PathLost).await;
        assert_eq!(alice.connection.closed().await, ConnectionError::LocallyClosed);
        assert_eq!(alice.connection.local_close_reason(), Some("all paths to the peer were lost"));

        alice.node.leave().await;
        let reported: Vec<_> = alice.node.undelivered().into_iter().map(|report| report.protocol).collect();
        assert_eq!(reported, ["meetpoint/1"], "nothing was written to the dialed stream");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_restarts() {
    with_server(async |server| {
        let bobs_builder = builder(server, "bob").key(NodeKey::ephemeral().unwrap()).linger(Duration::ZERO);
        let [mut alice, bob] =
            sides(start(server, "alice").await, bobs_builder.clone().start().await.unwrap()).await;
        bob.node.suspend().await;
        let _restarted = bobs_builder.start().await.unwrap();

        alice.expect(&CloseReason::PeerRestarted).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_removes_a_node() {
    with_server(async |server| {
        let [mut alice, mut bob] = default_sides(server).await;
        let (status, body) =
            server.operate_here("DELETE", &format!("/v1/clusters/default/nodes/{}", bob.node.id()), "");
        assert!(status < 300, "{body}");

        alice.expect(&CloseReason::PeerRemoved).await;
        bob.expect(&CloseReason::Removed).await;
    })
    .await;
}

#[tokio::test]
async fn a_dial_on_a_suspended_node_times_out_with_that_cause() {
    with_server(async |server| {
        let alice = start(server, "alice").await;
        assert_eq!(alice.waiting_for("bob"), WaitingFor::Peer);
        let mut events = alice.events();
        alice.suspend().await;
        expect_event(&mut events, |event| matches!(event, meetpoint::Event::Disconnected { .. })).await;

        tokio::time::pause();
        let error = alice.dial("bob", "mail").await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
        assert!(error.to_string().contains("it is suspended") && is_transient(&error), "{error}");
    })
    .await;
}

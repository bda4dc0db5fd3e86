//! Connections to nodes that accept them late, or never.

use std::process::Command;

use futures_util::FutureExt as _;
use meetpoint::{CloseReason, ConnectError, HandshakeError, StartError};
use meetpoint_test_support::binary::meetpoint;
use meetpoint_test_support::command::succeeds;

use super::lifetimes::with_server;
use crate::basics::sdk::{builder, start};
use crate::common::nodes::{connect, echo};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_never_accepts_rejects_connections_but_responds_to_pings() {
    with_server(async |server| {
        let alice = start(server, "alice").await;
        let listening = start(server, "listening").await;
        let _listener = listening.listen("mail").unwrap();
        let queueing = builder(server, "queueing").queue_connections(true).start().await.unwrap();
        let queued = alice.connect("queueing").await.unwrap();

        // The grace period of this connection ends after those of the other two nodes.
        let _idle = start(server, "idle").await;
        let error = alice.connect("idle").await.unwrap().accept_uni().await.unwrap_err();
        assert_eq!(CloseReason::of(&error), Some(CloseReason::NotAccepted));

        let error = alice.connect("listening").await.unwrap_err();
        assert!(matches!(error, ConnectError::Handshake(HandshakeError::ProtocolNotAccepted)), "{error}");
        assert!(!error.is_transient());
        echo(&queued, &queueing.accept().await.unwrap(), b"late").await;

        let mut ping = Command::new(meetpoint());
        ping.args(["ping", "listening", "--count", "1", "--rendezvous", &server.url()]);
        succeeds(ping.args(["--join-token", &server.join_token()]));

        assert!(listening.accept().now_or_never().is_none());
        connect(&alice, &listening).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_builder_registers_services_and_protocols() {
    with_server(async |server| {
        let alice = start(server, "alice").await;
        let chat = alice.protocol("chat/1").unwrap();
        let starting = builder(server, "bob").listen("mail").protocol("chat/1").start();
        let (stream, connection, bob) =
            tokio::join!(alice.dial_when_present("bob", "mail"), chat.connect_when_present("bob"), starting);
        let bob = bob.unwrap();

        assert_eq!(stream.unwrap().peer().id, bob.id());
        assert_eq!(bob.listen("mail").unwrap().accept().await.unwrap().1.name, "alice");
        echo(&connection.unwrap(), &bob.protocol("chat/1").unwrap().accept().await.unwrap(), b"hello").await;

        for invalid in [builder(server, "carol").listen(""), builder(server, "carol").protocol("meetpoint/2")]
        {
            let error = invalid.start().await.unwrap_err();
            assert!(matches!(error, StartError::Register { .. }) && !error.is_transient(), "{error}");
        }
    })
    .await;
}

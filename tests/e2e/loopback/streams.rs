//! Split streams, stream limits, bursts of dials and tonic servers.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::try_join_all;
use http_body_util::BodyExt as _;
use hyper::{Request, Response};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use meetpoint::PeerIdentity;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::lifetimes::{INITIAL_WINDOW, with_server};
use crate::basics::sdk::{builder, pair, serve, start};
use crate::common::nodes::echo;

#[tokio::test(flavor = "multi_thread")]
async fn each_half_works_after_the_other_is_dropped() {
    with_server(async |server| {
        let listener = start(server, "bob").await.listen("mail").unwrap();
        let near = start(server, "alice").await.dial("bob", "mail").await.unwrap();
        let (mut near_reader, mut near_writer) = near.into_split();
        let (mut far_reader, mut far_writer) = listener.accept().await.unwrap().0.into_split();

        near_writer.write_all(b"request").await.unwrap();
        drop(near_writer);
        assert_eq!(far_reader.read_to_end(&mut Vec::new()).await.unwrap(), 7);
        drop(far_reader);

        far_writer.write_all(b"response").await.unwrap();
        drop(far_writer);
        assert_eq!(near_reader.read_to_end(&mut Vec::new()).await.unwrap(), 8);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_the_peer_has_read_is_not_reported_as_undelivered() {
    with_server(async |server| {
        let listener = start(server, "bob").await.listen("web").unwrap();
        let alice = start(server, "alice").await;
        let mut near = alice.dial("bob", "web").await.unwrap();
        near.write_all(b"GET").await.unwrap();

        // Without a request to stop, alice only learns from the close how much was read.
        let (mut far, _) = listener.accept().await.unwrap();
        far.read_exact(&mut [0; 3]).await.unwrap();
        far.connection().close_gracefully().await;

        near.connection().closed().await;
        alice.leave().await;
        assert_eq!(alice.undelivered(), []);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_window_that_was_filled_exactly_grows_for_a_later_write() {
    with_server(async |server| {
        let (_alice, _bob, to_bob, _to_alice) = pair(server).await;
        let mut first = to_bob.open_uni().await.unwrap();
        first.write_all(&vec![7; INITIAL_WINDOW]).await.unwrap();
        first.finish().unwrap();
        first.stopped().await.unwrap();

        // Let the connection become idle.
        tokio::time::sleep(Duration::from_secs(2)).await;
        to_bob.open_uni().await.unwrap().write_all(b"more").await.unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_node_sets_the_stream_limit_of_its_peers() {
    with_server(async |server| {
        let alice = builder(server, "alice").max_streams(2).start().await.unwrap();
        let bob = builder(server, "bob").max_streams(300).start().await.unwrap();
        let (to_bob, to_alice) = tokio::join!(alice.connect("bob"), bob.accept());

        let to_bob = to_bob.unwrap();
        let to_alice = to_alice.unwrap();

        let _all = try_join_all((0..2).map(|_| to_alice.open_bi())).await.unwrap();
        assert!(to_alice.open_bi().now_or_never().is_none());

        // The last free stream can be used again and again.
        let mut held = Vec::new();
        for _ in 1..300 {
            let (mut send, recv) = to_bob.open_bi().await.unwrap();
            send.write_all(b"held").await.unwrap();
            held.push((send, recv, to_alice.accept_bi().await.unwrap()));
        }
        for _ in 0..100 {
            echo(&to_bob, &to_alice, b"request").await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_dials_succeeds() {
    const DIALS: usize = 600;
    let data = tempfile::tempdir().unwrap();
    let server = serve(data.path());
    let listener = start(&server, "bob").await.listen("mail").unwrap();
    let alice = start(&server, "alice").await;

    let _dialed = try_join_all((0..DIALS).map(|_| alice.dial("bob", "mail"))).await.unwrap();
    for _ in 0..DIALS {
        assert_eq!(listener.accept().await.unwrap().0.close_reason(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tonic_server_knows_its_caller_and_stops_with_its_node() {
    with_server(async |server| {
        let bob = start(server, "bob").await;
        let greet = tower::service_fn(async |request: Request<tonic::body::Body>| {
            let peer = request.extensions().get::<PeerIdentity>().unwrap();
            Ok::<_, Infallible>(Response::new(peer.name.clone()))
        });
        let incoming = bob.listen("grpc").unwrap().into_incoming();
        let serving = tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(greet, incoming));

        let connector = start(server, "alice").await.connector("grpc");
        let client: Client<_, String> =
            Client::builder(TokioExecutor::new()).http2_only(true).build(connector);
        let response = client.get("http://bob/".parse().unwrap()).await.unwrap();
        assert_eq!(response.collect().await.unwrap().to_bytes(), "alice");

        bob.leave().await;
        serving.await.unwrap().unwrap();
    })
    .await;
}

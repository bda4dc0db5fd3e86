//! `meetpoint node --echo` with streams that exceed the flow control windows.

use std::time::Duration;

use meetpoint::Node;
use tokio::io::{self, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::dev::DevServer;

/// Only detects a hang. A debug build transfers data slowly on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Runs a test with a node that can reach the echoing node bob.
async fn with_bob(test: impl AsyncFnOnce(&Node)) {
    let server = DevServer::start();
    let _bob = server.bob();
    let node =
        Node::builder(server.url.as_str()).port_mapping(false).name("alice").start().await.expect("it joins");

    tokio::time::timeout(TIMEOUT, test(&node)).await.expect("the echo does not hang");
    node.leave().await;
}

async fn write_then_read(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let sent = (0..251).collect::<Vec<u8>>().repeat(25_000);
    stream.write_all(&sent).await.expect("the data is accepted");
    stream.shutdown().await.expect("the stream finishes");

    let mut received = Vec::new();
    stream.read_to_end(&mut received).await.expect("an echo");
    assert!(received == sent, "sent {} bytes, received {}", sent.len(), received.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_can_write_megabytes_before_it_reads() {
    with_bob(async |node| {
        let connection = node.connect_when_present("bob").await.unwrap();
        let (send, recv) = connection.open_bi().await.unwrap();
        write_then_read(io::join(recv, send)).await;

        write_then_read(node.dial("bob", "echo").await.unwrap()).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_aborted_stream_does_not_look_complete() {
    with_bob(async |node| {
        let connection = node.connect_when_present("bob").await.unwrap();
        let (mut send, mut recv) = connection.open_bi().await.unwrap();
        send.write_all(b"x").await.unwrap();
        assert_eq!(recv.read_u8().await.unwrap(), b'x');

        send.reset(0_u32.into()).unwrap();
        assert_eq!(recv.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_never_reads_gets_an_explanation() {
    with_bob(async |node| {
        let connection = node.connect_when_present("bob").await.unwrap();
        let (mut send, _recv) = connection.open_bi().await.unwrap();
        io::copy(&mut io::repeat(0), &mut send).await.unwrap_err();
        let error = connection.closed().await;
        assert!(error.to_string().contains("read the response while you write"), "{error}");

        // This only succeeds if the buffer has been released.
        let connection = node.connect("bob").await.unwrap();
        let (send, recv) = connection.open_bi().await.unwrap();
        write_then_read(io::join(recv, send)).await;
    })
    .await;
}

//! Starts and connects SDK nodes inside the test process.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use meetpoint::{Builder, Connection, Event, Events, Node};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::passes::{HOUR, sign};
use tokio::time::timeout;

/// A connection ends this soon after it has lost its right.
pub(crate) const DENIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that gets passes for this owner.
pub(crate) fn user(server: &Server, owner: &'static str) -> Builder {
    user_at(&server.url(), server, owner)
}

/// Like [`user`], at another server of the same service.
pub(crate) fn user_at(url: &str, server: &Server, owner: &'static str) -> Builder {
    Node::builder(url)
        .fingerprint(server.fingerprint())
        .backoff(Duration::from_millis(50), Duration::from_millis(500))
        .pass(move |key| ready(Ok::<_, Infallible>(sign(key, owner, HOUR))))
}

pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout(STEP_TIMEOUT, future).await.unwrap_or_else(|_| panic!("timeout: {what}"))
}

pub(crate) async fn expect_event(events: &mut Events, is_expected: fn(&Event) -> bool) {
    soon("the event", async { while !is_expected(&events.next().await.expect("an event")) {} }).await;
}

/// Both ends of a new connection that has carried data.
pub(crate) async fn connect(from: &Node, to: &Node) -> [Connection; 2] {
    let outbound = from.connect(to.id()).await.expect("a connection");
    let inbound = soon("its other end", to.accept()).await.expect("a connection");
    echo(&outbound, &inbound, b"hello").await;
    [outbound, inbound]
}

pub(crate) async fn echo(from: &Connection, to: &Connection, message: &[u8]) {
    let ask = async {
        let (mut send, mut recv) = from.open_bi().await.expect("a stream");
        send.write_all(message).await.expect("it goes");
        send.finish().expect("it ends");
        recv.read_to_end(message.len()).await.expect("it comes back")
    };
    let answer = async {
        let (mut send, mut recv) = to.accept_bi().await.expect("a stream");
        let bytes = recv.read_to_end(message.len()).await.expect("it arrives");
        send.write_all(&bytes).await.expect("it goes back");
        send.finish().expect("it ends");
    };
    let (back, ()) = timeout(STEP_TIMEOUT, async { tokio::join!(ask, answer) }).await.expect("in time");
    assert_eq!(back, message);
}

//! Tests relaying, outages, limits and cleanup.

use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use meetpoint::{CloseReason, Event, Events, Node, PathKind, Stream};
use meetpoint_testing::{Error, Options, TestServer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Builder;
use tokio::time::timeout;

/// Only reached if a test fails.
const TIMEOUT: Duration = Duration::from_secs(90);

fn start(relay_only: bool) -> TestServer {
    TestServer::start_with(&Options::default().relay_only(relay_only)).unwrap()
}

async fn connect(from: &Node, to: &Node) -> [Stream; 2] {
    let listener = to.listen("test").unwrap();
    let outgoing = from.dial(to.name(), "test").await.unwrap();
    let mut streams = [outgoing, listener.accept().await.unwrap().0];

    transfer(&mut streams).await;
    streams
}

async fn connect_new_nodes(server: &TestServer) -> [Stream; 2] {
    connect(&server.node("alice").await.unwrap(), &server.node("bob").await.unwrap()).await
}

async fn transfer([from, to]: &mut [Stream; 2]) {
    from.write_u8(7).await.unwrap();
    assert_eq!(timeout(TIMEOUT, to.read_u8()).await.unwrap().unwrap(), 7);
}

async fn wait_for(events: &mut Events, is_wanted: impl Fn(&Event) -> bool) {
    timeout(TIMEOUT, async { while !is_wanted(&events.next().await.unwrap()) {} }).await.unwrap();
}

#[tokio::test]
async fn parallel_servers_use_the_requested_kind_of_path() {
    let kinds = [PathKind::Direct, PathKind::Relayed, PathKind::Direct, PathKind::Relayed];
    let servers = kinds.map(|kind| start(kind == PathKind::Relayed));
    let pairs = join_all(servers.iter().map(connect_new_nodes)).await;

    for (streams, kind) in pairs.iter().zip(kinds) {
        let path = streams[0].connection().path();
        assert_eq!(path.borrow().kind, kind);
        assert!(path.borrow().remote.ip().is_loopback());
    }
}

#[tokio::test]
async fn a_disconnected_node_goes_offline_and_returns_with_its_streams() {
    for relay_only in [false, true] {
        let server = start(relay_only);
        let alice = server.builder("alice").path_loss_timeout(TIMEOUT).start().await.unwrap();
        let bob = server.builder("bob").path_loss_timeout(TIMEOUT).start().await.unwrap();
        let mut streams = connect(&alice, &bob).await;
        let mut at_alice = alice.events();
        let mut at_bob = bob.events();
        assert!(alice.known_servers().is_empty(), "the node could bypass its link");

        server.disconnect("alice").unwrap();
        wait_for(&mut at_alice, |event| matches!(event, Event::Disconnected { .. })).await;
        let present: Vec<_> = alice.events().ready_chunks(16).next().await.unwrap();
        assert!(matches!(present[..], [Event::Joined { .. }, .., Event::Disconnected { .. }]), "{present:?}");
        wait_for(&mut at_bob, |event| *event == Event::PeerLeft(alice.id())).await;
        if !relay_only {
            transfer(&mut streams).await;
        }

        server.reconnect("alice").unwrap();
        wait_for(&mut at_alice, |event| matches!(event, Event::Joined { again: true, .. })).await;
        wait_for(&mut at_bob, |event| matches!(event, Event::PeerJoined(_))).await;
        transfer(&mut streams).await;
        tokio::join!(alice.leave(), bob.leave());
    }
}

#[tokio::test]
async fn both_ends_of_a_relayed_stream_lose_their_path() {
    let server = start(true);
    let streams = connect_new_nodes(&server).await;

    server.disconnect("alice").unwrap();
    for mut stream in streams {
        let error = timeout(TIMEOUT, stream.read_u8()).await.unwrap().unwrap_err();
        assert_eq!(CloseReason::of(&error), Some(CloseReason::PathLost));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_joins_do_not_lock_out_other_nodes() {
    let server = start(false);
    let url = server.url();
    for _ in 0..25 {
        let builder = Node::builder(&url).name("mallory").udp_addr(([127, 0, 0, 1], 0).into());
        builder.join_token("this-is-not-the-token").start().await.unwrap_err();
    }

    let builder = Node::builder(&url).name("alice").udp_addr(([127, 0, 0, 1], 0).into());
    builder.join_token(server.join_token()).start().await.unwrap();
}

#[test]
fn mistakes_are_reported() {
    let error = TestServer::start_with(&Options::default().flags(["--no-such-flag"])).unwrap_err();
    assert!(error.to_string().contains("--no-such-flag"), "{error}");

    assert!(matches!(start(false).disconnect("nobody"), Err(Error::UnknownNode(_))));
}

#[tokio::test]
async fn a_panic_stops_the_server() {
    let server = start(false);
    let alice = server.node("alice").await.unwrap();
    let mut events = alice.events();

    let failing = tokio::spawn(async move { panic!("a test that owns {server:?} fails") });
    assert!(failing.await.unwrap_err().is_panic());
    wait_for(&mut events, |event| matches!(event, Event::Disconnected { .. })).await;
}

#[test]
fn open_relayed_streams_do_not_delay_the_end_of_a_test() {
    // This is how long a node waits for an unresponsive peer when it shuts down.
    const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(10);

    for mut builder in [Builder::new_current_thread(), Builder::new_multi_thread()] {
        let runtime = builder.enable_all().build().unwrap();
        runtime.block_on(async {
            let server = start(true);
            let mut streams = connect_new_nodes(&server).await;
            drop(server);

            let _ = streams[0].write_all(b"never delivered").await;
            tokio::spawn(async move {
                let _open = streams;
                std::future::pending::<()>().await;
            });
        });

        let started = Instant::now();
        drop(runtime);
        assert!(started.elapsed() < UNRESPONSIVE_TIMEOUT, "{:?}", started.elapsed());
    }
}

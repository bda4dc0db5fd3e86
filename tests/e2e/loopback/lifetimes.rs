//! What the SDK's handles keep alive, and how they end.

use std::io::ErrorKind;
use std::time::Duration;

use meetpoint::{ConnectError, ConnectionError, Node};
use meetpoint_test_support::binary::{Node as Process, STEP_TIMEOUT, Server, meetpoint, send_signal};
use nix::sys::signal::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::basics::sdk::{builder, pair, serve, start};
use crate::common::nodes::echo;

pub(super) async fn with_server(test: impl AsyncFnOnce(&Server)) {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    timeout(2 * STEP_TIMEOUT, Box::pin(test(&server))).await.expect("no call hangs");
}

/// The most that a new connection accepts while its peer is not running.
pub(super) const INITIAL_WINDOW: usize = 40 << 10;

/// Waits until a node has given up a path that became idle just now.
async fn outlast_an_idle_path(server: &Server, node: &Node) {
    let _carol = start(server, "carol").await;
    let connection = node.connect("carol").await.expect("a connection");
    connection.close(0, "");
    while connection.has_path() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiving_half_keeps_connection_and_path_alive() {
    with_server(async |server| {
        let (alice, _bob, to_bob, to_alice) = pair(server).await;
        let (_, mut recv) = to_bob.open_bi().await.unwrap();
        drop(to_bob);
        let (mut send, _) = to_alice.accept_bi().await.unwrap();
        outlast_an_idle_path(server, &alice).await;
        send.write_all(b"late").await.unwrap();
        recv.read_exact(&mut [0; 4]).await.unwrap();
        drop(recv);
        assert!(matches!(to_alice.closed().await, ConnectionError::ApplicationClosed(_)));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_is_accepted_and_read_long_after_its_sender_has_left() {
    with_server(async |server| {
        let (alice, bob) = tokio::join!(start(server, "alice"), start(server, "bob"));
        let connection = alice.connect(String::from("bob")).await.unwrap();
        connection.open_uni().await.unwrap().write_all(&vec![7; 300_000]).await.unwrap();
        alice.leave().await;
        assert_eq!(alice.undelivered(), []);
        outlast_an_idle_path(server, &bob).await;
        let accepted = bob.accept().await.unwrap();
        assert_eq!(accepted.peer_name(), "alice");
        assert_eq!(accepted.accept_uni().await.unwrap().read_to_end(1 << 20).await.unwrap().len(), 300_000);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn handles_of_a_dropped_node_fail_and_the_peer_is_told() {
    with_server(async |server| {
        let (alice, _bob, to_bob, to_alice) = pair(server).await;
        let protocol = alice.protocol("chat/1").unwrap();
        let mut lease = alice.lease("job", Duration::from_secs(600)).await.unwrap();
        let log = alice.logs().open("orders").await.unwrap();
        let directory = alice.directory();
        let ended = alice.ended();
        drop(alice);
        ended.await;
        assert!(to_bob.accept_bi().await.is_err());
        assert_eq!(to_bob.local_close_reason(), Some("the node was dropped"));
        assert!(to_alice.closed().await.to_string().contains("the node was dropped"));
        assert!(protocol.accept().await.is_none());
        assert!(matches!(protocol.connect("bob").await, Err(ConnectError::NodeEnded)));
        lease.lost().await;
        assert!(lease.write("state").await.is_err());
        assert!(log.append("entry").await.is_err());
        assert!(directory.lookup("block").await.is_err());
        assert!(directory.watch_missing().next().await.is_err());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_port_is_free_after_leave_while_handles_are_held() {
    with_server(async |server| {
        let (alice, _bob, to_bob, to_alice) = pair(server).await;
        let _streams = to_bob.open_bi().await.unwrap();
        let addr = to_alice.path().borrow().remote;
        assert!(std::net::UdpSocket::bind(addr).is_err());
        alice.leave().await;
        // A child that another test is just starting holds all descriptors for a moment.
        meetpoint_test_support::poll::wait_until(
            || std::net::UdpSocket::bind(addr).is_ok(),
            || format!("{addr} is in use"),
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_a_task_drops_lingers_through_an_outage() {
    /// Longer than the sockets outlive the driver.
    const OUTAGE: Duration = Duration::from_secs(2);
    with_server(async |server| {
        let command = std::process::Command::new(meetpoint());
        let bob = Process::start(command, &server.url(), "bob", Some(&server.join_token()), &[]);
        let alice = start(server, "alice").await;
        let mut send = alice.connect_when_present("bob").await.unwrap().open_uni().await.unwrap();
        send_signal(bob.process.id(), Signal::SIGSTOP);
        send.write_all(&vec![7; INITIAL_WINDOW]).await.unwrap();
        send.finish().unwrap();
        tokio::spawn(async move { drop(alice) }).await.unwrap();
        tokio::time::sleep(OUTAGE).await;
        send_signal(bob.process.id(), Signal::SIGCONT);
        assert_eq!(send.stopped().await, Ok(None));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leave_gives_up_at_its_limit_and_names_the_stream() {
    with_server(async |server| {
        let command = std::process::Command::new(meetpoint());
        let bob = Process::start(command, &server.url(), "bob", Some(&server.join_token()), &[]);
        let alice = builder(server, "alice").linger(Duration::from_millis(200)).start().await.unwrap();
        let connection = alice.connect_when_present("bob").await.unwrap();
        let mut send = connection.open_uni().await.unwrap();
        send_signal(bob.process.id(), Signal::SIGSTOP);
        send.write_all(&vec![7; INITIAL_WINDOW]).await.unwrap();
        send.finish().unwrap();
        alice.leave().await;
        send_signal(bob.process.id(), Signal::SIGCONT);
        let [report] = &alice.undelivered()[..] else { panic!("{:?}", alice.undelivered()) };
        assert_eq!(report.streams, [send.id()]);
        assert!(report.peer_name == "bob" && report.reason.contains("linger time"), "{report}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_that_the_peer_closes_need_no_server() {
    let data = tempfile::tempdir().expect("a directory");
    let mut server = serve(data.path());
    let (alice, bob, mut to_bob, mut to_alice) = pair(&server).await;
    server.process.kill().expect("SIGKILL");
    for _ in 0..100 {
        to_alice.close(0, "stored");
        to_bob.closed().await;
        drop((to_bob, to_alice));
        to_bob = timeout(STEP_TIMEOUT, alice.connect("bob")).await.expect("the path is used again").unwrap();
        to_alice = bob.accept().await.unwrap();
        echo(&to_bob, &to_alice, b"next").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_keep_their_nodes_alive_and_close_one_direction() {
    with_server(async |server| {
        let listener = start(server, "bob").await.listen("mail").unwrap();
        let mut near = start(server, "alice").await.dial("bob", "mail").await.unwrap();
        let (mut far, peer) = listener.accept().await.unwrap();
        drop(listener);
        assert_eq!((peer.id, peer.name.as_str()), (near.connection().local(), "alice"));
        far.write_all(b"ready").await.unwrap();
        far.shutdown().await.unwrap();
        far.shutdown().await.unwrap();
        assert_eq!(far.write(b"more").await.unwrap_err().kind(), ErrorKind::BrokenPipe);
        assert_eq!(near.read_to_end(&mut Vec::new()).await.unwrap(), 5);
        near.write_all(&vec![7; 300_000]).await.unwrap();
        drop(near);
        assert_eq!(far.read_to_end(&mut Vec::new()).await.unwrap(), 300_000);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_fail_as_those_of_tcp_do() {
    with_server(async |server| {
        let (alice, bob) = tokio::join!(start(server, "alice"), start(server, "bob"));
        let listener = bob.listen("mail").unwrap();
        assert_eq!(bob.listen("mail").unwrap_err().kind(), ErrorKind::AddrInUse);
        assert_eq!(bob.listen("").unwrap_err().kind(), ErrorKind::InvalidInput);
        for (peer, service) in [("bob", "web"), ("nobody", "mail")] {
            assert_eq!(alice.dial(peer, service).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        }
        for (read, shutdown) in [(5, Ok(())), (4, Err(ErrorKind::BrokenPipe))] {
            let mut near = alice.dial("bob", "mail").await.unwrap();
            near.write_all(b"hello").await.unwrap();
            listener.accept().await.unwrap().0.read_exact(&mut vec![0; read]).await.unwrap();
            near.connection().closed().await;
            assert_eq!(near.shutdown().await.map_err(|error| error.kind()), shutdown);
        }
        let mut near = alice.dial("bob", "mail").await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        far.write_all(b"bye").await.unwrap();
        bob.leave().await;
        assert_eq!(near.read_to_end(&mut Vec::new()).await.unwrap(), 3);
        assert_eq!(far.read_u8().await.unwrap_err().to_string(), "the node leaves the cluster");
        assert_eq!(listener.accept().await.unwrap_err().kind(), ErrorKind::NotConnected);
    })
    .await;
}

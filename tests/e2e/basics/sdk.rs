//! The SDK as an application uses it, against the real server.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::common::nodes::echo;
use futures_util::StreamExt;
use meetpoint::{
    Builder, Code, ConnectError, Connection, Event, NetworkClass, Node, NodeId, PathKind, StartError,
};
use meetpoint_lab::ProcessError;
use meetpoint_test_support::binary::{Node as Process, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::port::free_port;
use tokio::time::timeout;

/// Timeout for a new connection after a peer was killed. The node knows after 0.7 s that the path is dead; without a check that would
/// take up to 10 s.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a log line, which comes long before the start gives up after 30 s.
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn builder(server: &Server, name: &str) -> Builder {
    let backoff = (Duration::from_millis(50), Duration::from_millis(500));
    Node::builder(server.url()).name(name).join_token(server.join_token()).backoff(backoff.0, backoff.1)
}

pub(crate) async fn start(server: &Server, name: &str) -> Node {
    builder(server, name).start().await.unwrap_or_else(|error| panic!("{name}: {error}"))
}

pub(crate) fn serve(data: &Path) -> Server {
    Server::on_loopback(&data.join("data"), &[])
}

pub(crate) async fn pair(server: &Server) -> (Node, Node, Connection, Connection) {
    let (alice, bob) = (start(server, "alice").await, start(server, "bob").await);
    let (to_bob, to_alice) = tokio::join!(alice.connect_when_present("bob"), bob.accept());
    (alice, bob, to_bob.expect("a connection"), to_alice.expect("a connection"))
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_see_each_other_come_and_go() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let alice = start(&server, "alice").await;
    let mut events = alice.events();
    assert!(
        matches!(events.next().await, Some(Event::Joined { again: false, .. })),
        "what is so comes first"
    );
    let bob = start(&server, "bob").await;
    let wait_for = async |events: &mut meetpoint::Events, fits: &dyn Fn(&Event) -> bool| {
        loop {
            match timeout(STEP_TIMEOUT, events.next()).await.expect("in time") {
                Some(event) if fits(&event) => return,
                Some(_) => {}
                None => panic!("the events ended"),
            }
        }
    };
    wait_for(&mut events, &|event| matches!(event, Event::PeerJoined(peer) if peer.name == "bob")).await;
    assert_eq!(alice.peers().iter().map(|peer| peer.id).collect::<Vec<_>>(), [bob.id()]);
    // A reader that starts now gets an event for bob too. A cloned handle is the same node, and a reader is a stream.
    let is_bob =
        |event: Event| std::future::ready(matches!(event, Event::PeerJoined(peer) if peer.name == "bob"));
    let later = alice.clone().events().any(is_bob);
    assert!(timeout(STEP_TIMEOUT, later).await.expect("in time"));
    wait_for(
        &mut bob.events(),
        &|event| matches!(event, Event::Classified(found) if found.class == NetworkClass::Loopback),
    )
    .await;
    assert_eq!(bob.class().map(|found| found.class), Some(NetworkClass::Loopback));
    let id = bob.id();
    bob.leave().await;
    wait_for(&mut events, &|event| *event == Event::PeerLeft(id)).await;
    assert_eq!(alice.peers(), []);
    // After a node has left, each of its calls reports the end.
    assert!(bob.accept().await.is_none());
    assert!(matches!(bob.connect("alice").await, Err(ConnectError::NodeEnded)));
    let mut last = bob.events();
    while let Some(event) = timeout(STEP_TIMEOUT, last.next()).await.expect("in time") {
        assert!(!matches!(event, Event::Missed(_)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_carries_streams_and_datagrams_and_reports_its_path() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let (alice, bob, to_bob, to_alice) = pair(&server).await;
    assert_eq!((to_bob.peer(), to_alice.peer()), (bob.id(), alice.id()));
    let message: Vec<u8> = (0..200_000u32).map(|n| n.to_le_bytes()[0]).collect();
    echo(&to_bob, &to_alice, &message).await;
    echo(&to_alice, &to_bob, &message).await;
    for (from, to) in [(&to_bob, &to_alice), (&to_alice, &to_bob)] {
        from.send_datagram("unreliable".into()).expect("it fits");
        let got =
            timeout(STEP_TIMEOUT, to.read_datagram()).await.expect("in time").expect("the connection stands");
        assert_eq!(&got[..], b"unreliable");
        let path = *from.path().borrow();
        assert_eq!(path.kind, PathKind::Direct);
        assert!(
            path.remote.port() != 0 && path.rtt < STEP_TIMEOUT && path.elapsed < STEP_TIMEOUT,
            "{path:?}"
        );
    }
    let told = alice.explain("bob");
    assert!(told.starts_with("alice is on the same machine as the server; bob "), "{told}");
    assert!(
        told.contains("they are connected over a direct path (RTT ") && told.contains(", established in "),
        "{told}"
    );
    assert_eq!(told.split(", established").next(), alice.explain(bob.id()).split(", established").next());
    to_bob.close(7, "done");
    let why = timeout(STEP_TIMEOUT, to_alice.closed()).await.expect("in time").to_string();
    assert!(why.contains("done"), "{why}");
}

/// The path goes with the last connection, but not before the peer knows.
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_is_dropped_is_closed_for_the_peer_too() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let (alice, bob) = (start(&server, "alice").await, start(&server, "bob").await);
    for round in 0..100 {
        let (to_bob, to_alice) = tokio::join!(alice.connect_when_present("bob"), bob.accept());
        let to_alice = to_alice.expect("it is accepted");
        drop(to_bob.expect("a connection"));
        let closed = timeout(Duration::from_secs(5), to_alice.closed()).await;
        assert!(closed.is_ok(), "bob does not know in round {round}");
    }
}

/// A program that connects again at once waits for the peer, and does not run into one that is leaving.
#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_waits_for_a_peer_that_has_left() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let alice = start(&server, "alice").await;
    for round in 0..20 {
        let bob = start(&server, "bob").await;
        let (to_bob, _to_alice) = tokio::join!(alice.connect_when_present("bob"), bob.accept());
        let to_bob = to_bob.unwrap_or_else(|error| panic!("round {round}: {error}"));
        let leaving = tokio::spawn(async move { bob.leave().await });
        timeout(STEP_TIMEOUT, to_bob.closed()).await.expect("it is told");
        drop(to_bob);
        let again = timeout(Duration::from_millis(100), alice.connect_when_present("bob")).await;
        assert!(again.is_err(), "round {round}: {:?}", again.map(|again| again.map(drop)));
        leaving.await.expect("it leaves");
    }
}

/// An unused path stays for 3 s. Its end must not hit the connection that is being made then.
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_is_made_while_the_unused_path_ends() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let (alice, bob, to_bob, to_alice) = pair(&server).await;
    drop(to_alice);
    timeout(STEP_TIMEOUT, to_bob.closed()).await.expect("it is told");
    drop(to_bob);
    tokio::time::sleep(Duration::from_millis(2_800)).await;
    let (to_bob, to_alice) =
        timeout(STEP_TIMEOUT, async { tokio::join!(alice.connect("bob"), bob.accept()) })
            .await
            .expect("in time");
    echo(&to_bob.expect("a connection"), &to_alice.expect("the same"), b"again").await;
}

/// A peer that was killed says no goodbye, so the path to its former process looks as good as ever.
#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_reaches_a_peer_that_was_killed_and_restarted() {
    let data = tempfile::tempdir().expect("a directory");
    let (server, key) = (serve(data.path()), data.path().join("key"));
    let (token, key) = (server.join_token(), key.to_str().expect("a path"));
    let start_bob = || {
        let flags = ["--echo", "--key", key];
        let mut bob = Process::start(Command::new(meetpoint()), &server.url(), "bob", Some(&token), &flags);
        bob.event("joined");
        bob
    };
    let alice = start(&server, "alice").await;
    let mut bob = start_bob();
    for round in 0..6 {
        let to_bob = alice.connect_when_present("bob").await.expect("a connection");
        bob.process.kill().expect("SIGKILL");
        bob = start_bob();
        drop(to_bob);
        let again = timeout(RECONNECT_TIMEOUT, alice.connect_when_present("bob")).await;
        again.expect("in time").unwrap_or_else(|error| panic!("round {round}: {error}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_typed() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let alice = start(&server, "alice").await;
    for (peer, expect) in [("nobody", Code::PeerOffline), ("alice", Code::SelfConnect)] {
        match timeout(STEP_TIMEOUT, alice.connect(peer)).await.expect("in time") {
            Err(ConnectError::Refused(refusal)) => assert_eq!(refusal.code, expect),
            other => panic!("{peer}: {other:?}"),
        }
    }
    match builder(&server, "alice").start().await {
        Err(StartError::Rejected(refusal)) => assert_eq!(refusal.code, Code::NameTaken),
        other => panic!("{other:?}"),
    }
    assert!(matches!(builder(&server, "no good").start().await, Err(StartError::Name(_))));
    assert!(matches!(Node::builder("gopher://x").name("a").start().await, Err(StartError::Server(_))));
    let nowhere = Node::builder("http://127.0.0.1:1").name("a").start_timeout(Duration::from_millis(300));
    assert!(matches!(nowhere.start().await, Err(StartError::NoServer { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn mistyped_settings_are_reported_at_once() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let (alice, _home) = (start(&server, "alice").await, start(&server, "Home").await);
    match timeout(STEP_TIMEOUT, alice.connect("hoem")).await.expect("in time") {
        Err(ConnectError::Refused(refusal)) => {
            assert_eq!(refusal.hint, "no node named hoem; did you mean Home?");
        }
        other => panic!("{other:?}"),
    }
    timeout(STEP_TIMEOUT, alice.connect("home.")).await.expect("in time").expect("any spelling will do");
    // Nothing listens at this address. A server may still come, so the node logs the failure and keeps trying.
    let mut node = Command::new(meetpoint());
    node.args(["node", "--rendezvous", "http://127.0.0.1:1", "--name", "a"]);
    let mut node = meetpoint_lab::Process::spawn("a node without a server", &mut node).expect("it starts");
    node.expect_log("no server is reachable yet", LOG_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert!(matches!(node.wait(Duration::ZERO), Err(ProcessError::StillRunning { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_outlives_the_server() {
    let data = tempfile::tempdir().expect("a directory");
    let mut server = serve(data.path());
    let (alice, _bob, to_bob, to_alice) = pair(&server).await;
    let mut events = alice.events();
    server.process.kill().expect("SIGKILL");
    let lost = async {
        while !matches!(events.next().await.expect("the node lives on"), Event::Disconnected { .. }) {}
    };
    timeout(STEP_TIMEOUT, lost).await.expect("the node notices");
    let refused = async {
        while !alice.server_error().is_some_and(|error| error.contains("refused")) {
            events.next().await.expect("the node lives on");
        }
    };
    timeout(STEP_TIMEOUT, refused).await.expect("the next attempt tells that nothing listens");
    echo(&to_bob, &to_alice, b"still here").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_peers_connect_to_one_node_at_once() {
    const PEERS: usize = 20;
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let hub = start(&server, "hub").await;
    let mut peers = Vec::new();
    for number in 0..PEERS {
        peers.push(start(&server, &format!("peer-{number}")).await);
    }
    let connects = futures_util::future::join_all(peers.iter().map(|peer| peer.connect("hub")));
    let accepts = async {
        let mut accepted = Vec::new();
        while accepted.len() < PEERS {
            accepted.push(hub.accept().await.expect("the hub lives"));
        }
        accepted
    };
    let (connections, accepted) =
        timeout(STEP_TIMEOUT, async { tokio::join!(connects, accepts) }).await.expect("in time");
    for connection in connections {
        assert_eq!(connection.expect("a connection").peer(), hub.id());
    }
    let accepted: BTreeSet<NodeId> = accepted.iter().map(Connection::peer).collect();
    assert_eq!(accepted, peers.iter().map(Node::id).collect());
}

/// The node has a fixed port, which has to be free again for its second attempt.
#[tokio::test(flavor = "multi_thread")]
async fn the_case_of_a_clusters_name_makes_no_difference() {
    let data = tempfile::tempdir().expect("a directory");
    let server = serve(data.path());
    let builder =
        builder(&server, "alice").udp_addr(std::net::SocketAddr::from(([127, 0, 0, 1], free_port())));
    let alice = builder.cluster("Default").start().await.expect("it joins");
    assert_eq!(alice.cluster(), "default", "as it is registered");
    alice.leave().await;
}

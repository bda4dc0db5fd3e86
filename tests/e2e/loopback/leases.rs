//! Leases: one node at a time, also while connections break and the server ends.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint::{LeaseError, Node};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::port::free_port;
use serde_json::Value;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

/// A tenth of the TTL is more than the scheduling delay of a busy machine.
const TTL: Duration = Duration::from_secs(5);
const LEASES: &str = "/v1/clusters/default/leases";

/// A TCP proxy to a server. Tests cut it, or point it to another server.
struct TcpProxy {
    near: SocketAddr,
    far: watch::Sender<Option<SocketAddr>>,
}

impl TcpProxy {
    async fn to(server: &Server) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let near = listener.local_addr().expect("its address");
        let far = watch::Sender::new(Some(server.http));
        let target = far.subscribe();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(pass_on(stream, target.clone()));
            }
        });
        Self { near, far }
    }

    async fn node(&self, server: &Server, name: &str) -> Node {
        let (first, longest) = (Duration::from_millis(50), Duration::from_millis(500));
        let node = Node::builder(format!("https://{}", self.near)).name(name).join_token(server.join_token());
        node.backoff(first, longest).start().await.unwrap_or_else(|error| panic!("{name}: {error}"))
    }
}

/// Copies both directions until the proxy's target changes.
async fn pass_on(mut near: TcpStream, mut target: watch::Receiver<Option<SocketAddr>>) {
    let Some(far) = *target.borrow_and_update() else { return };
    let Ok(mut far) = TcpStream::connect(far).await else { return };
    tokio::select! {
        _ = copy_bidirectional(&mut near, &mut far) => {}
        _ = target.changed() => {}
    }
}

fn holder(server: &Server) -> Value {
    server.operate_here("GET", LEASES, "").1["items"][0]["holder"]["name"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_cut_off_loses_its_lease_before_another_one_has_it() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (line, other) = (TcpProxy::to(&server).await, TcpProxy::to(&server).await);
    let (alice, bob) = (line.node(&server, "alice").await, other.node(&server, "bob").await);
    let mut held = alice.lease("job", TTL).await.expect("it is free");
    held.write("by alice").await.expect("it is hers");
    match bob.try_lease("job", TTL).await {
        Err(LeaseError::Held { id, name }) => assert_eq!((id, name.as_str()), (alice.id(), "alice")),
        other => panic!("{other:?}"),
    }

    line.far.send_replace(None);
    let lost = async {
        held.lost().await;
        Instant::now()
    };
    let taken = async {
        let lease = bob.lease("job", TTL).await.expect("it ends");
        (lease, Instant::now())
    };
    let both = async { tokio::join!(lost, taken) };
    let (lost_at, (taken, taken_at)) = timeout(STEP_TIMEOUT, both).await.expect("in time");
    assert!(lost_at < taken_at, "{:?}", lost_at - taken_at);
    assert!(held.token() < taken.token(), "{held:?} {taken:?}");
    assert_eq!(taken.state(), b"by alice");

    line.far.send_replace(Some(server.http));
    let late = timeout(STEP_TIMEOUT, held.write("late")).await.expect("in time");
    assert!(matches!(late, Err(LeaseError::Lost)), "{late:?}");

    assert_eq!(holder(&server), "bob");
    let path = format!("{LEASES}/job");
    assert_eq!(server.operate_here("DELETE", &path, "").0, 204);
    timeout(STEP_TIMEOUT, taken.lost()).await.expect("the operator has broken it");
    assert_eq!(server.operate_here("DELETE", &path, "").0, 404);
    let next = timeout(STEP_TIMEOUT, alice.lease("job", TTL)).await.expect("in time").expect("it is free");
    assert_eq!(next.state(), b"by alice");
    next.release().await;
    assert_eq!(holder(&server), Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_outlives_the_server() {
    let data = tempfile::tempdir().expect("a directory");
    let data = data.path().join("data");
    let mut server = Server::on_loopback_at(free_port(), &data, &[]);
    let line = TcpProxy::to(&server).await;
    let (alice, bob) = (line.node(&server, "alice").await, line.node(&server, "bob").await);
    let mut held = alice.lease("job", STEP_TIMEOUT * 2).await.expect("it is free");
    let waits = tokio::spawn(async move { bob.lease("job", TTL).await.map(|lease| (bob, lease)) });
    server.process.kill().expect("SIGKILL");
    let server = Server::on_loopback(&data, &[]);
    line.far.send_replace(Some(server.http));

    timeout(STEP_TIMEOUT, held.write("after the restart")).await.expect("in time").expect("it is still hers");
    assert_eq!(holder(&server), "alice");
    let token = held.token();
    drop(held);
    let (_bob, taken) =
        timeout(STEP_TIMEOUT, waits).await.expect("in time").expect("no panic").expect("it is free");
    assert!(token < taken.token());
    assert_eq!(taken.state(), b"after the restart");
}

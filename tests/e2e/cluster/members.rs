//! Members with real connections, a real server, and processes that are killed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint::Node;
use meetpoint_cluster::{Cluster, Config, Event, Quorum, Reason, State, Watch};
use meetpoint_io::http::{Request, Response, exchange};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

use super::common::start;

async fn start_with(server: &Server, name: &str, config: Config) -> Cluster {
    let builder = Node::builder(server.url()).name(name).join_token(server.join_token());
    let node = builder.start().await.unwrap_or_else(|error| panic!("{name}: {error}"));
    Cluster::with_config(node, config).expect("a member")
}

/// The first event that is wanted.
async fn wait_for<T>(watch: &mut Watch, wanted: impl Fn(&Event) -> Option<T>) -> T {
    let next = async {
        loop {
            let event = watch.next().await.expect("the member is there");
            if let Some(found) = wanted(&event) {
                return found;
            }
        }
    };
    timeout(STEP_TIMEOUT, next).await.expect("in time")
}

async fn wait_until(cluster: &Cluster, is_so: impl Fn(&Cluster) -> bool) {
    let mut watch = cluster.watch();
    while !is_so(cluster) {
        wait_for(&mut watch, |_| Some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_detect_joins_and_failures_without_the_server() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let mut clusters = Vec::new();
    for name in ["ada", "bea", "cid", "dan"] {
        clusters.push(start(&server, name).await);
    }
    for cluster in &clusters {
        wait_until(cluster, |cluster| cluster.alive().len() == 4 && cluster.has_quorum()).await;
    }

    let mut watch = clusters[0].watch();
    let rack = BTreeMap::from([("rack".to_owned(), "b7".to_owned())]);
    clusters[1].set_metadata(&rack).await.expect("it is short");
    let told = |event: &Event| match event {
        Event::Updated(member) if !member.metadata.is_empty() => {
            Some((member.name.clone(), member.metadata.clone()))
        }
        _ => None,
    };
    assert_eq!(wait_for(&mut watch, told).await, ("bea".to_owned(), rack));

    // Nobody dies with the server, and members go on to find out who does.
    drop(server);
    clusters.pop().expect("dan").stop().await;
    let down = |event: &Event| match event {
        Event::Down { member, reason } => Some((member.name.clone(), *reason)),
        _ => None,
    };
    assert_eq!(wait_for(&mut watch, down).await, ("dan".to_owned(), Reason::GracefulShutdown));
    drop(clusters.pop().expect("cid"));
    assert_eq!(wait_for(&mut watch, down).await, ("cid".to_owned(), Reason::HeartbeatTimeout));
    let alive: Vec<String> = clusters[0].alive().into_iter().map(|member| member.name).collect();
    assert!(alive.len() == 2 && alive.contains(&"bea".to_owned()), "{alive:?}");
    let states = clusters[0].members().into_iter().map(|member| member.state);
    assert_eq!(states.filter(|state| *state == State::Dead).count(), 1);

    clusters[0].stop().await;
    assert!(timeout(STEP_TIMEOUT, async { while watch.next().await.is_some() {} }).await.is_ok());
}

#[allow(clippy::disallowed_methods, reason = "a test asks the member as a load balancer would")]
async fn get(addr: SocketAddr, path: &str) -> Response {
    let stream = TcpStream::connect(addr).await.expect("a connection");
    exchange(stream, &Request::get("member", path), usize::MAX).await.expect("a response")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_quorum_gets_no_requests_and_does_no_work() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let config = Config { quorum: Quorum::Members(2), ..Config::default() };
    let ada = start_with(&server, "ada", config.clone()).await;
    let addr = ada.serve_health("127.0.0.1:0").await.expect("a port");
    assert_eq!(get(addr, "/health").await.status, 503, "it is alone");
    let metrics = get(addr, "/metrics").await.text().into_owned();
    assert!(
        metrics.contains("meetpoint_cluster_average_latency_ms 0\n") && !metrics.contains(" -0"),
        "{metrics}"
    );

    let (place, began) = (Arc::new(Mutex::new(())), Arc::new(Notify::new()));
    let work = {
        let (ada, place, began) = (ada.clone(), place.clone(), began.clone());
        let work = move || {
            let (place, began) = (place.clone(), began.clone());
            async move {
                let _place = place.lock().await;
                began.notify_one();
                std::future::pending::<()>().await;
            }
        };
        tokio::spawn(async move { ada.with_quorum(work).await })
    };
    let bea = start_with(&server, "bea", config).await;
    timeout(STEP_TIMEOUT, began.notified()).await.expect("the work begins");
    assert_eq!(get(addr, "/health").await.status, 200);
    let metrics = get(addr, "/metrics").await.text().into_owned();
    assert!(metrics.contains("meetpoint_cluster_members{state=\"alive\"} 2"), "{metrics}");
    assert_eq!(get(addr, "/members").await.status, 404, "names are for the operator");

    bea.describe(|details| (details.rack, details.processes) = (Some("b7".to_owned()), Some(3)))
        .await
        .expect("it is short");
    let has_rack = |cluster: &Cluster| {
        cluster.members().iter().any(|member| {
            member.rack.as_deref() == Some("b7") && member.processes == Some(3) && member.address.is_some()
        })
    };
    wait_until(&ada, has_rack).await;

    bea.stop().await;
    assert_eq!(bea.status().state, State::Left);
    let free = timeout(STEP_TIMEOUT, place.lock()).await;
    assert!(free.is_ok(), "the work has stopped");
    assert_eq!(get(addr, "/health").await.status, 503);
    ada.stop().await;
    assert_eq!(timeout(STEP_TIMEOUT, work).await.expect("in time").expect("no panic"), None);
}

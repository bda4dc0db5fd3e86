//! Members for tests.

use meetpoint::Node;
use meetpoint_cluster::Cluster;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::timeout;

pub(crate) async fn start(server: &Server, name: &str) -> Cluster {
    start_at(&server.url(), &server.join_token(), name).await
}

pub(crate) async fn start_at(url: &str, join_token: &str, name: &str) -> Cluster {
    let builder = Node::builder(url).name(name).join_token(join_token);
    let node = builder.start().await.unwrap_or_else(|error| panic!("{name}: {error}"));
    Cluster::start(node).expect("a member")
}

/// Members that know each other.
pub(crate) async fn members<const N: usize>(server: &Server, names: [&str; N]) -> [Cluster; N] {
    let mut members = Vec::new();
    for name in names {
        members.push(start(server, name).await);
    }
    for member in &members {
        let mut watch = member.watch();
        while member.alive().len() < N {
            timeout(STEP_TIMEOUT, watch.next()).await.expect("in time").expect("the member is there");
        }
    }
    members.try_into().expect("all of them")
}

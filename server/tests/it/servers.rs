//! Tests of two servers with one registry, each of which reports its own health and metrics.

mod relay_usage;
mod replaced_credentials;
mod sessions;
mod sites;
#[cfg(unix)]
mod troubles;

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Duration;

use meetpoint_proto::ClusterSecret;
use meetpoint_server::{RaftServer, RaftSettings, SeedTiming};
use meetpoint_test_support::address::free_address;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::client::{Reply, get};
use crate::node::Node;
use crate::pages::{ORIGIN, assert_rejected, join_early};
use crate::running::config;

/// No test here waits for an election, so a busy machine should not cause one.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);

struct Member {
    data: PathBuf,
    http: SocketAddr,
    raft: SocketAddr,
    metrics: SocketAddr,
    stop: CancellationToken,
}

impl Member {
    /// With free ports on an address of its own. At a shared one, another test could take them before the server starts.
    fn new(dir: &Path) -> Self {
        let ip = free_address();
        let ports = [0; 3].map(|port| TcpListener::bind((ip, port)).unwrap());
        let [http, raft, metrics] = ports.map(|port| port.local_addr().unwrap());
        Self { data: dir.join(ip.to_string()), http, raft, metrics, stop: CancellationToken::new() }
    }

    /// Runs the server in a thread, until it is stopped.
    fn start(&self, seeds: &str, join: &[&Self]) -> JoinHandle<()> {
        self.start_with(seeds, join, &[])
    }

    fn start_with(&self, seeds: &str, join: &[&Self], more: &[&str]) -> JoinHandle<()> {
        let (http, metrics) = (self.http.to_string(), self.metrics.to_string());
        let flags = ["--http", &http, "--metrics", &metrics, "--seed", seeds, "--allow-origin", ORIGIN];
        let mut config = config(&self.data, &[&flags[..], more].concat());
        let short = Duration::from_millis(50);
        config.seed_timing =
            SeedTiming { settle: short, interval: short, timeout: short * 20, per_target: short };
        config.election_timeout = Some(ELECTION_TIMEOUT);
        let secret = ClusterSecret::from_phrase("a phrase that both servers share");
        let join = join.iter().map(|other| other.raft.to_string()).collect();
        let settings = RaftSettings { addr: self.raft, join, edge: false, secret };
        let stop = self.stop.clone();
        std::thread::spawn(move || {
            Runtime::new().unwrap().block_on(async {
                RaftServer::start(config, settings).await.unwrap().run(stop).await.unwrap();
            });
        })
    }
}

/// Asks until the answer is as expected.
async fn until(at: SocketAddr, path: &str, token: &str, is_well: impl Fn(&Reply) -> bool) -> Reply {
    let deadline = Instant::now() + STEP_TIMEOUT;
    while TcpStream::connect(at).await.is_err() {
        assert!(Instant::now() < deadline, "{at} does not listen");
        sleep(Duration::from_millis(20)).await;
    }
    loop {
        let reply = get(path).bearer(token).send(at).await;
        if is_well(&reply) {
            return reply;
        }
        assert!(Instant::now() < deadline, "{path} at {at}: {reply:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

fn checks(ready: &Reply) -> Vec<String> {
    let ready = ready.json();
    let checks = ready["checks"].as_array().into_iter().flatten();
    checks.filter_map(|check| Some(check["name"].as_str()?.to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_server_reports_its_own_health_and_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let first = Member::new(dir.path());
    let second = Member::new(dir.path());
    let seeds = format!("a@{},b@{}", first.http, second.http);
    let mut running = vec![second.start(&seeds, &[&first])];
    // The second server waits for the first. Its liveness probe must succeed meanwhile, or it would be restarted.
    until(second.http, "/healthz", "", |reply| reply.status == 200).await;
    get("/readyz").send(second.http).await.assert_problem(503, "not_ready");
    get("/v1/status").send(second.http).await.assert_problem(503, "not_leading");
    until(second.metrics, "/metrics", "", |reply| reply.status == 200).await;

    running.push(first.start(&seeds, &[]));
    until(second.http, "/readyz", "", |reply| reply.status == 200 && checks(reply) == ["stun", "disk"]).await;
    until(first.http, "/readyz", "", |reply| checks(reply).iter().any(|check| check == "registry")).await;
    for (at, leads) in
        [(first.http, true), (first.metrics, true), (second.http, false), (second.metrics, false)]
    {
        let metrics = get("/metrics").send(at).await;
        assert_eq!(metrics.status, 200, "{metrics:?}");
        assert!(metrics.text.contains("process_open_fds") && metrics.text.contains("relay_allocations"));
        assert_eq!(metrics.text.contains("meetpoint_sessions"), leads, "{at}: {}", metrics.text);
    }

    // The leading server asks each seed for a proof that it is there.
    let token = std::fs::read_to_string(first.data.join("admin-token")).unwrap();
    for name in ["a", "b"] {
        let path = format!("/v1/clusters/default/seeds/{name}");
        until(second.http, &path, token.trim(), |seed| seed.json()["status"] == "up").await;
    }

    // The follower reports the origin of the connections that it holds.
    let join_token = std::fs::read_to_string(first.data.join("join-token")).unwrap();
    let node = Node::new(1, "alice", &join_token.trim().parse().unwrap());
    assert_rejected(second.http, "https://example.com", &node).await;
    join_early(second.http, &node).await;

    first.stop.cancel();
    second.stop.cancel();
    for server in running {
        server.join().unwrap();
    }
}

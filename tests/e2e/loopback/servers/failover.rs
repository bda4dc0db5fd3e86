//! The leader or the majority is lost: changes, nodes and reads go on as far as they safely can.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use meetpoint::{Event, Node, Offer};
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, raw_request, send_signal};
use meetpoint_test_support::harness::registry::rows;
use nix::sys::signal::Signal;
use tokio::time::timeout;

use super::Servers;

const JOIN_TOKENS_PATH: &str = "/v1/clusters/default/join-tokens";

#[tokio::test(flavor = "multi_thread")]
async fn no_acknowledged_change_is_lost_with_the_leading_server() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let mut acknowledged = vec!["before".to_owned()];
    let mut write = |servers: &Servers, count: usize| {
        for _ in 0..count {
            let label = format!("change {}", acknowledged.len());
            servers.create_eventually(&label);
            acknowledged.push(label);
        }
    };
    write(&servers, 5);
    servers.running.remove(0).process.kill().expect("SIGKILL");
    write(&servers, 5);
    servers.until(|servers| servers.iter().filter(|server| server["behind"].is_null()).count() == 1);
    servers.start(0, &[]);
    write(&servers, 5);
    servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
    let labels = servers.labels();
    assert!(acknowledged.iter().all(|label| labels.contains(label)), "{acknowledged:?} {labels:?}");

    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let [a, b, c] = [0, 1, 2].map(|number| servers.data(number));
        let (a, b, c) = (rows(&a).await, rows(&b).await, rows(&c).await);
        let [a, b, c] = [a, b, c].map(|rows| rows.expect("a registry"));
        if a == b && b == c {
            break;
        }
        // The leading server may write by itself.
        assert!(Instant::now() < deadline, "{a:?}\n{b:?}\n{c:?}");
    }

    // Two servers are lost for good. The third one goes on alone after `servers recover --yes`.
    servers.running.clear();
    let data = servers.data(2);
    let mut refused = Command::new(meetpoint());
    let refused =
        refused.args(["serve", "--http", "127.0.0.1:0", "--data"]).arg(&data).output().expect("it ends");
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    recover(&data, &[], Some(2));
    recover(&data, &["--yes"], Some(0));
    servers.start(2, &[]);
    recover(&data, &["--yes"], Some(1));
    std::fs::remove_dir_all(servers.data(1)).expect("the directory");
    let last = servers.raft[2].clone();
    servers.start(1, &["--join", &last]);
    servers.until(|servers| servers.len() == 2 && servers.iter().all(|server| server["role"] != "learner"));
    let labels = servers.labels();
    assert!(acknowledged.iter().all(|label| labels.contains(label)), "{acknowledged:?} {labels:?}");
}

/// Runs `servers recover`. Without `--yes` the command asks for confirmation, and gets none.
pub(super) fn recover(data: &Path, more: &[&str], code: Option<i32>) {
    let mut command = Command::new(meetpoint());
    let output = command.args(["servers", "recover", "--data"]).arg(data).args(more).output();
    let output = output.expect("it runs");
    assert_eq!(output.status.code(), code, "{output:?}");
    let says = if code == Some(1) {
        "the directory is in use by another server"
    } else {
        "LATER CHANGES WILL BE LOST"
    };
    assert!(String::from_utf8_lossy(&output.stderr).contains(says), "{output:?}");
}

/// A node may connect to any of the servers, and finds the next leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_outlives_the_leading_server() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let token = servers.running[0].join_token();
    let (second, third) = (servers.running[1].url(), servers.running[2].url());
    let backoff = (Duration::from_millis(50), Duration::from_millis(500));
    let node =
        Node::builder(&second).server(third).name("alice").join_token(token).backoff(backoff.0, backoff.1);
    let node = node.start().await.unwrap_or_else(|error| panic!("{error}"));
    let mut events = node.events();
    node.set_offers(vec![Offer { name: "ssh".to_owned(), used_by: vec!["bob".to_owned()] }]).await;
    servers.until_all_say("nodes", |nodes| nodes[0]["presence"]["offers"][0]["name"] == "ssh");
    servers.running.remove(0).process.kill().expect("SIGKILL");
    let back = async {
        while !matches!(events.next().await.expect("the node goes on"), Event::Joined { again: true, .. }) {}
    };
    timeout(STEP_TIMEOUT, back).await.expect("it is back");
    servers.until_all_say("nodes", |nodes| nodes[0]["presence"]["offers"][0]["used_by"][0] == "bob");
    node.leave().await;
}

/// A paused leader does not know that another server leads by now. It must not answer the requests that came meanwhile from its stale
/// registry. Clients that other servers have proxied to it must not wait for it.
#[tokio::test(flavor = "multi_thread")]
async fn a_paused_leader_gives_no_stale_answer() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let paused = servers.running.remove(0);
    let authorization = format!("authorization: Bearer {}\r\n", servers.admin_token());
    let mut passed_on = TcpStream::connect(servers.running[0].http).expect("it listens");
    passed_on.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
    let head = format!("{authorization}accept: text/event-stream\r\n");
    write!(passed_on, "GET /v1/events HTTP/1.0\r\n{head}\r\n").expect("it goes");
    let mut begin = [0; 12];
    passed_on.read_exact(&mut begin).expect("events");
    assert_eq!(&begin[9..], b"200");
    let pid = paused.process.id();
    send_signal(pid, Signal::SIGSTOP);
    let at = paused.http;
    // The kernel queues the request for the paused server.
    let asked = std::thread::spawn(move || {
        raw_request(TcpStream::connect(at)?, &authorization, "GET", JOIN_TOKENS_PATH, "")
    });
    servers.create_eventually("meanwhile");
    passed_on.read_to_end(&mut Vec::new()).expect("the events end with the change of the leading server");
    send_signal(pid, Signal::SIGCONT);
    let late = asked.join().expect("no panic");
    // The server may instead close its connections when it learns of the new leader.
    let late = late.unwrap_or_default();
    assert!(!late.contains("200 OK") || late.contains("meanwhile"), "{late}");
}

/// A server without a majority answers from its own copy, gives the age of that, and refuses changes.
#[test]
fn a_server_without_a_majority_is_read_only() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    servers.running.truncate(1);
    let left = &servers.running[0];
    left.process.expect_log("no leader available", STEP_TIMEOUT).expect("it notices");
    servers.until(|servers| {
        let silent = servers.iter().filter(|server| server["behind"].is_null()).count();
        silent == 2 && servers.iter().all(|server| server["role"] == "follower")
    });
    let authorization = format!("authorization: Bearer {}\r\n", servers.admin_token());
    let stream = TcpStream::connect(left.http).expect("it listens");
    let status = raw_request(stream, &authorization, "GET", "/v1/status", "").expect("a response");
    assert!(status.contains("no_leader"), "{status}");

    let ask = |method: &str, header: &str| {
        let stream = TcpStream::connect(left.http).expect("it listens");
        let answer = raw_request(stream, &format!("{authorization}{header}"), method, JOIN_TOKENS_PATH, "");
        answer.expect("an answer").to_ascii_lowercase()
    };
    let known = ask("GET", "");
    assert!(known.contains("200 ok") && known.contains("before"), "{known}");
    let age =
        known.split_once("\r\nage: ").and_then(|(_, rest)| rest.split("\r\n").next()?.parse::<u64>().ok());
    assert!(age.is_some_and(|seconds| seconds >= 5), "{known}");
    for (method, header) in [("GET", "cache-control: no-cache\r\n"), ("POST", "")] {
        let refused = ask(method, header);
        assert!(refused.contains("503 ") && refused.contains("not_leading"), "{method}: {refused}");
    }
    servers.start(1, &[]);
    servers.create_eventually("after");
    assert!(!servers.data(0).join("raft/alone").exists(), "the copy is gone");
}

//! A node that knows several servers, by the command line.

use std::process::{Command, Output};
use std::time::{Duration, Instant};

use meetpoint_proto::JoinToken;
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::port::free_port;

const FAST_RETRY_FLAGS: [&str; 4] = ["--retry-base", "100ms", "--retry-max", "500ms"];

fn run(args: &[&str]) -> Output {
    Command::new(meetpoint()).args(["node", "--name", "alice"]).args(args).output().expect("the binary runs")
}

/// Asserts that the node exits with this code, and prints all of these texts.
fn check(args: &[&str], code: i32, says: &[&str]) {
    let output = run(args);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {said}");
    for part in says {
        assert!(said.contains(part), "{args:?}: {part}: {said}");
    }
}

fn fingerprint(server: &Server) -> String {
    let token: JoinToken = server.join_token().parse().expect("a token");
    token.fingerprint().expect("a fingerprint").to_string()
}

/// A loopback port that nobody listens on, as a seed.
fn nobody(name: &str) -> String {
    format!("{name}@127.0.0.1:{}", free_port())
}

#[test]
fn when_no_seed_answers_each_is_listed_with_its_error() {
    let (one, two) = (nobody("one"), nobody("two"));
    let limit = ["--give-up-after", "1s"];
    let started = Instant::now();
    let args = [&["--seed", &one, "--seed", &two][..], &FAST_RETRY_FLAGS, &limit].concat();
    check(&args, 4, &[&format!("{one}: failed to connect"), &format!("{two}: failed to connect")]);
    assert!(started.elapsed() >= Duration::from_secs(1));

    // A node that has joined gives up too, when it has lost its server for that long.
    let folder = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_loopback_at(free_port(), folder.path(), &[]);
    let live = format!("live@{}", server.http);
    let args = [&["--seed", &one, "--seed", &live][..], &FAST_RETRY_FLAGS, &limit].concat();
    let token = server.join_token();
    let mut node = Node::of_servers(Command::new(meetpoint()), "alice", Some(&token), &args);
    assert_eq!(node.event("joined")["server"], live.as_str());
    server.process.kill().expect("it dies");
    assert_eq!(node.exit_code(), Some(4));
    let said = node.process.output().to_string();
    assert!(said.contains(&format!("{one}: ")) && said.contains(&format!("{live}: ")), "{said}");
}

#[test]
fn a_node_fails_over_to_another_server_and_returns_home() {
    let folder = tempfile::tempdir().expect("a directory");
    let file = |name: &str| folder.path().join(name).to_str().expect("UTF-8").to_owned();
    let mut home = Server::on_loopback_at(free_port(), &folder.path().join("home"), &[]);
    let token = home.join_token();
    let home_seed = format!("home@{}", home.http);

    // A membership file has the cluster's key, which the other server needs.
    let (key, membership) = (file("scout.key"), file("scout.membership"));
    let files = ["--seed", &home_seed, "--key", &key, "--membership-file", &membership];
    let mut scout = Node::of_servers(Command::new(meetpoint()), "scout", Some(&token), &files);
    scout.event("joined");
    scout.process.terminate().expect("a clean end");
    let membership = std::fs::read_to_string(membership).expect("a membership");
    let (cluster_key, _) = membership.split_once(' ').expect("key and certificate");
    let flag = format!("default={cluster_key}");
    let away = Server::on_loopback(&folder.path().join("away"), &["--foreign-cluster", &flag]);
    let away_seed = format!("away@{}", away.http);

    // Without a membership the node can't join the other server, so it joins at home, whichever answers first.
    let fingerprint = fingerprint(&away);
    let servers = ["--seed", &home_seed, "--seed", &away_seed, "--fingerprint", &fingerprint];
    let args = [&servers[..], &FAST_RETRY_FLAGS].concat();
    let mut alice = Node::of_servers(Command::new(meetpoint()), "alice", Some(&token), &args);
    assert_eq!(alice.event("joined")["server"], home_seed.as_str());

    home.process.kill().expect("it dies");
    let lost = Instant::now();
    assert_eq!(alice.event("joined")["server"], away_seed.as_str());
    assert!(lost.elapsed() < Duration::from_secs(10), "{:?}", lost.elapsed());

    let _home = Server::on_loopback_at(home.http.port(), &folder.path().join("home"), &[]);
    assert_eq!(alice.event("joined")["server"], home_seed.as_str());
    assert_eq!(alice.process.terminate().expect("a clean end").code(), Some(0));
    assert_eq!(alice.event("left")["blocked"], 0);
}

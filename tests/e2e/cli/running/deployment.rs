//! Replicated servers and seeds as separate processes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_proto::ClusterSecret;
use meetpoint_test_support::address::free_address;
use meetpoint_test_support::poll::poll;
use serde_json::Value;

use super::server::{Caller, STEP_TIMEOUT, Server, meetpoint};

/// Two replicated servers, each with its own configuration file.
pub(crate) struct Pair {
    pub(crate) leader: Server,
    pub(crate) follower: Server,
}

impl Pair {
    pub(crate) fn start(dir: &Path, flags: &[&str]) -> Self {
        let secret = dir.join("secret");
        // Each reload would derive a key from a phrase, which takes seconds in an unoptimised build.
        std::fs::write(&secret, ClusterSecret::from_bytes([7; 32]).reveal()).expect("written");

        let raft = format!("{}:0", free_address());
        let start = |name: &str, join: &[&str]| {
            let data = dir.join(name);
            let config = config_file(&data);
            std::fs::write(&config, "").expect("written");
            let files = ["--secret-file", text(&secret), "--config", text(&config)];
            Server::start_with(&data, 0, &[&["--raft-addr", raft.as_str()], &files[..], join, flags].concat())
        };

        let leader = start("first", &[]);
        leader.logs("became the leader");
        let follower = start("second", &["--join", &leader.raft.expect("an address").to_string()]);
        let pair = Self { leader, follower };
        pair.until(&pair.follower, "/v1/servers", |_, list| {
            list["items"].as_array().is_some_and(|all| all.iter().any(|server| server["role"] == "follower"))
        });
        pair
    }

    /// Sends a request to either server, with the admin token of the service.
    pub(crate) fn call(&self, at: &Server, method: &str, path: &str, body: &str) -> Option<(u16, Value)> {
        let token = std::fs::read_to_string(self.leader.data.join("admin-token")).expect("a token");
        Caller::new(at.http, token.trim()).call(method, path, body)
    }

    /// Repeats a GET request until its status and body are as expected.
    pub(crate) fn until(&self, at: &Server, path: &str, is_expected: impl Fn(u16, &Value) -> bool) {
        poll(STEP_TIMEOUT, Duration::from_millis(50), || match self.call(at, "GET", path, "") {
            Some((status, body)) if is_expected(status, &body) => Ok(()),
            other => Err(format!("{path}: {other:?}\n{}", at.process.output())),
        });
    }
}

/// The configuration file of the server with this data directory.
pub(crate) fn config_file(data: &Path) -> PathBuf {
    data.with_extension("toml")
}

/// Starts a seed that `home` has invited, and returns its HTTP address. It has no link, because
/// neither side has a public address.
pub(crate) fn seed(home: &Server, data: &Path) -> (Process, SocketAddr) {
    let path = "/v1/clusters/default/seeds/invitations";
    let (_, created) = home.caller().call("POST", path, r#"{"name": "cloud"}"#).expect("a response");

    let mut command = meetpoint();
    command.args(["seed", created["invitation"].as_str().expect("an invitation"), "--data", text(data)]);
    command.args(["--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0"]);
    command.args(["--relay-ip", "127.0.0.1"]);
    let mut seed = Process::spawn("seed", &mut command).expect("it starts");
    let listening = |line: &str| line.strip_prefix("listening http ")?.parse().ok();
    let http = seed.expect_line("its address", STEP_TIMEOUT, listening).expect("it listens");
    (seed, http)
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

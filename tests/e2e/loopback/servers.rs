//! Replicated servers, each a process of its own. This file has the fixture; the tests are in the submodules.

use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;

use meetpoint_test_support::address::free_address;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint, request};
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use serde_json::Value;

use crate::common::election::ElectionTimeout;

mod blocks;
mod disks;
mod durability;
mod failover;
mod formats;
mod held;
mod history;
mod ingresses;
mod joining;
mod log_reads;
mod log_rules;
mod logs;
mod membership;
mod notifications;
mod reloads;
mod rights;
mod rooms;
mod scoped_tokens;
mod secret;
mod stale;
mod stalls;

/// A group of replicated servers, each with its own data directory.
struct Servers {
    folder: tempfile::TempDir,
    /// A loopback address of these servers alone, so that nothing takes the port of a stopped one: clients connect from 127.0.0.1.
    ip: String,
    running: Vec<Server>,
    raft: Vec<String>,
    /// The HTTP address of each server.
    http: Vec<String>,
    /// Further flags of all servers.
    flags: Vec<String>,
    election: ElectionTimeout,
}

impl Servers {
    /// A group in which no server runs yet.
    fn new(election: ElectionTimeout, flags: &[&str]) -> Self {
        super::turns::wait_for_turn();

        let folder = tempfile::tempdir().expect("a directory");
        std::fs::write(folder.path().join("secret"), "a phrase that all servers share").expect("a file");
        let ip = free_address().to_string();
        let flags = flags.iter().map(ToString::to_string).collect();
        Self { folder, ip, running: Vec::new(), raft: Vec::new(), http: Vec::new(), flags, election }
    }

    /// Starts a single server, stores a change, and restarts it as the first of a group.
    fn bootstrap() -> Self {
        Self::bootstrap_with(ElectionTimeout::Default, &[])
    }

    /// Like [`Self::bootstrap`], with a long election timeout. Use this unless you test failover.
    fn bootstrap_stable() -> Self {
        Self::bootstrap_with(ElectionTimeout::Long, &[])
    }

    /// Like [`Self::bootstrap`], with further flags for all servers of the group.
    fn bootstrap_with(election: ElectionTimeout, flags: &[&str]) -> Self {
        let mut servers = Self::new(election, flags);
        servers.running.push(Server::on_loopback(&servers.data(0), &[]));
        servers.create("before").expect("the only server takes it");
        let mut alone = servers.running.remove(0);
        alone.process.terminate().expect("a clean end");
        servers.start(0, &[]);
        servers
    }

    fn data(&self, number: usize) -> PathBuf {
        self.folder.path().join(number.to_string())
    }

    fn start(&mut self, number: usize, more: &[&str]) {
        let secret = self.folder.path().join("secret");
        let new = format!("{}:0", self.ip);
        let addr = self.raft.get(number).unwrap_or(&new).clone();
        let secret = secret.to_str().expect("a path");
        let http = self.http.get(number).unwrap_or(&new).clone();
        let args = ["--http", &http, "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];
        let flags: Vec<&str> = self.flags.iter().map(String::as_str).collect();
        let args = [&args[..], &["--raft-addr", &addr, "--secret-file", secret], &flags, more].concat();
        let command = self.election.apply(Command::new(meetpoint()));
        let mut server = Server::start(command, &self.data(number), &args);
        let raft = |line: &str| Some(line.strip_prefix("listening raft ")?.to_owned());
        let raft =
            server.process.expect_line("its address", STEP_TIMEOUT, raft).unwrap_or_else(|e| panic!("{e}"));
        if number == self.raft.len() {
            self.raft.push(raft);
            self.http.push(server.http.to_string());
        }
        self.running.push(server);
    }

    /// Takes a server out of the running ones.
    fn take(&mut self, number: usize) -> Server {
        let at = self.running.iter().position(|server| server.data == self.data(number));
        self.running.remove(at.expect("it runs"))
    }

    fn kill(&mut self, number: usize) {
        self.take(number).process.kill().expect("SIGKILL");
    }

    fn join(&mut self, number: usize) {
        let first = self.raft[0].clone();
        self.start(number, &["--join", &first]);
        self.until(|servers| {
            servers.iter().filter(|server| server["role"] != "learner").count() == number + 1
        });
    }

    /// Runs an operator's command against this server, with the admin token of the first one.
    fn operate(&self, at: &Server, args: &[&str]) -> Option<Value> {
        let output = Command::new(meetpoint())
            .args(args)
            .args(["--json", "--server", &format!("http://{}", at.http), "--admin-token-file"])
            .arg(self.data(0).join("admin-token"))
            .output()
            .expect("the binary runs");

        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        output.status.success().then(|| serde_json::from_slice(&output.stdout).expect("JSON"))
    }

    /// Waits until the service accepts a command that is not the subject of the test. On a busy
    /// machine, a late heartbeat can start an election at any time.
    fn must_operate(&self, args: &[&str]) -> Value {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let output = self.running.iter().find_map(|server| self.operate(server, args));
            output.ok_or_else(|| format!("no server accepts {args:?}"))
        })
    }

    fn create(&self, label: &str) -> Option<Value> {
        self.running.iter().find_map(|server| self.operate(server, &["tokens", "create", "--label", label]))
    }

    /// Waits until each running server gives the expected list of servers.
    fn until(&self, is_expected: impl Fn(&[Value]) -> bool) {
        self.until_all_say("servers", is_expected);
    }

    /// Waits until each running server gives the expected output for the command `list`.
    fn until_all_say(&self, list: &str, is_expected: impl Fn(&[Value]) -> bool) {
        let matches = |list: &Option<Value>| {
            list.as_ref().and_then(Value::as_array).is_some_and(|list| is_expected(list))
        };
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let lists: Vec<_> = self.running.iter().map(|server| self.operate(server, &[list])).collect();
            lists.iter().all(matches).then_some(()).ok_or_else(|| format!("{lists:?}"))
        });
    }

    /// Waits until each server answers this path as expected.
    fn until_all_answer(&self, path: &str, is_expected: impl Fn(&Value) -> bool) {
        let token = self.admin_token();
        for server in &self.running {
            poll(STEP_TIMEOUT, POLL_INTERVAL, || {
                // While another server takes over, connections may end.
                let answer = TcpStream::connect(server.http).and_then(|stream| {
                    stream.set_read_timeout(Some(STEP_TIMEOUT))?;
                    request(stream, &token, "GET", path, "")
                });
                let found = answer.as_ref().ok().and_then(|(_, body)| serde_json::from_str(body).ok());
                let matches = found.as_ref().is_some_and(&is_expected);
                matches.then_some(()).ok_or_else(|| format!("{path}: {answer:?}{}", self.logs()))
            });
        }
    }

    /// Repeats [`Self::create`] until a server acknowledges it, as is needed during an election.
    fn create_eventually(&self, label: &str) {
        self.must_operate(&["tokens", "create", "--label", label]);
    }

    fn admin_token(&self) -> String {
        let token = std::fs::read_to_string(self.data(0).join("admin-token")).expect("a token");
        token.trim().to_owned()
    }

    fn logs(&self) -> String {
        self.running.iter().map(|server| format!("\n{}", server.process.output())).collect()
    }

    fn labels(&self) -> Vec<String> {
        let list = self.must_operate(&["tokens", "list"]);
        let labels = list.as_array().expect("a list").iter().filter_map(|token| token["label"].as_str());
        labels.map(str::to_owned).collect()
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the logs of the running servers:{}", self.logs());
        }
    }
}

//! Nodes as separate processes.

use meetpoint_lab::Process;
use serde_json::Value;

use super::server::{STEP_TIMEOUT, Server, meetpoint};

/// Starts a node with these flags, and waits until it has joined.
pub(crate) fn node(server: &Server, name: &str, flags: &[&str]) -> Process {
    let token = std::fs::read_to_string(server.data.join("join-token")).expect("a token");
    let mut command = meetpoint();
    command.args(["node", "--json", "--name", name, "--rendezvous", &format!("https://{}", server.http)]);
    command.args(flags).env("MEETPOINT_JOIN_TOKEN", token.trim());
    let mut node = Process::spawn(name, &mut command).expect("it starts");
    said(&mut node, "joined");
    node
}

/// Waits for an event of a node.
pub(crate) fn said(node: &mut Process, event: &str) -> Value {
    let is_it = |line: &str| {
        let told: Value = serde_json::from_str(line).ok()?;
        (told["event"] == event).then_some(told)
    };
    node.expect_line(event, STEP_TIMEOUT, is_it).unwrap_or_else(|error| panic!("{error}"))
}

/// Two connected nodes that ping each other.
pub(crate) struct NodePair {
    alice: Process,
    bob: Process,
}

impl NodePair {
    pub(crate) fn meet(server: &Server) -> Self {
        let alice = node(server, "alice", &["--echo"]);
        let bob = node(server, "bob", &["--connect", "alice", "--ping-interval", "20ms"]);
        let mut pair = Self { alice, bob };
        pair.goes_on();
        pair
    }

    /// Waits for further pings. Neither node has lost the server or its peer meanwhile.
    pub(crate) fn goes_on(&mut self) {
        let mut more = 3;
        let echoed = |line: &str| {
            let told: Value = serde_json::from_str(line).expect("JSON");
            assert!(told["event"] != "joined" && told["event"] != "left", "{line}");
            more -= i32::from(told["event"] == "echo");
            (more == 0).then_some(())
        };
        self.bob.expect_line("echoes", STEP_TIMEOUT, echoed).unwrap_or_else(|error| panic!("{error}"));
    }

    /// Checks that neither node has joined again.
    pub(crate) fn part(mut self) {
        self.goes_on();
        for node in [&mut self.bob, &mut self.alice] {
            let complaints = node.output().stderr;
            assert!(complaints.is_empty(), "{complaints:?}");
            assert!(node.terminate().expect("an end").success(), "{}", node.output());
            let last = |line: &str| {
                assert!(!line.contains("\"event\":\"joined\""), "{line}");
                line.contains("\"event\":\"left\"").then_some(())
            };
            node.expect_line("left", STEP_TIMEOUT, last).unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

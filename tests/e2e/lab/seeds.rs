//! Seeds in the set-ups that people have: a server with several addresses, and seeds on other machines.

mod addresses;
mod enrolment;
mod host_proofs;
mod linked;
mod proxies;
mod regions;
mod relay;
mod sessions;
mod suspicions;
mod transports;
mod witnesses;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::{Gateway, Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::networks::forward_ports;
use meetpoint_test_support::poll::poll;
use serde_json::{Value, json};
use tempfile::TempDir;

const CLUSTER: &str = "/v1/clusters/default";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A cluster's home server, with its operator.
struct Home {
    server: Server,
    host: Host,
    folder: TempDir,
}

impl Home {
    fn start(host: &Host, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let server = Server::start(host.command(meetpoint()), &folder.path().join("meetpoint-data"), flags);
        Self { server, host: host.clone(), folder }
    }

    /// A server behind a NAT that forwards no port.
    fn in_office(lab: &mut Lab, flags: &[&str]) -> (Self, Gateway) {
        let mut office = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        (Self::start(&lab.host_behind(&mut office).expect("a host"), flags), office)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// An operator's command, beside the data directory.
    fn command(&self, line: &str) -> Command {
        let mut command = self.host.command(meetpoint());
        command
            .current_dir(self.folder.path())
            .env("XDG_CONFIG_HOME", self.folder.path())
            .args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> String {
        succeeds(&mut self.command(line))
    }

    fn get(&self, path: &str) -> Value {
        self.server.operate(&self.host, "GET", path, "").1
    }

    #[track_caller]
    fn wait_for(&self, path: &str, holds: impl Fn(&Value) -> bool) {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let found = self.get(path);
            holds(&found).then_some(()).ok_or_else(|| format!("{found}\n{}", self.server.process.output()))
        });
    }

    #[track_caller]
    fn wait_for_seed(&self, name: &str, field: &str, value: &str) {
        self.wait_for(&format!("{CLUSTER}/seeds/{name}"), |seed| seed[field] == json!(value));
    }

    /// The invitation in the line that `meetpoint seeds invite` prints.
    fn invite(&self, seed: &str) -> String {
        let line = self.run(&format!("seeds invite {seed}"));
        line.split_whitespace().find(|word| word.starts_with("mpi1")).expect("an invitation").to_owned()
    }

    /// Runs `meetpoint seed` with the data directory `data`.
    fn start_seed(&self, host: &Host, data: &str, args: &[&str]) -> Process {
        started(
            host.command(meetpoint()).arg("seed").arg("--data").arg(self.path(data)).args(args),
            "listening",
        )
    }

    /// Invites and starts a seed, and waits for its link.
    fn add_seed(&self, name: &str, host: &Host) -> Process {
        let invitation = self.invite(&format!("{name}@{}:8080", host.public_addr()));
        let seed = self.start_seed(host, name, &[&invitation]);
        self.wait_for_seed(name, "status", "up");
        seed
    }

    /// A node that joins at port 8080 of `server`.
    fn node(&self, host: &Host, server: impl std::fmt::Display, name: &str, flags: &[&str]) -> Node {
        let url = format!("https://{server}:8080");
        Node::start(host.command(meetpoint()), &url, name, Some(&self.server.join_token()), flags)
    }
}

/// The next event of this kind whose field begins with a text.
fn event(node: &mut Node, kind: &str, field: &str, start: &str) -> Value {
    loop {
        let event = node.event(kind);
        if event[field].as_str().is_some_and(|text| text.starts_with(start)) {
            return event;
        }
    }
}

fn is_seen_at(node: &mut Node, ip: Ipv4Addr) {
    event(node, "classified", "observed", &format!("{ip}:"));
}

fn is_disconnected(node: &Node) {
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let output = node.process.output().to_string();
        output.contains("disconnected from the server").then_some(()).ok_or(output)
    });
}

/// Waits for a path of this kind, and for data that has gone there and back.
fn connects(node: &mut Node, kind: &str) {
    event(node, "path", "kind", kind);
    while node.take_passed("echo").is_some() {}
    node.event("echo");
}

//! Runs a node process for the demo.
//!
//! Each step of the demo waits for a specific event from a node and prints it.

use std::net::Ipv4Addr;

use meetpoint_lab::{Host, Process};
use serde_json::Value;

use super::server::Server;
use super::timeline::{Timeline, own_command};
use crate::exit::Failure;

/// A running `meetpoint node`.
pub(super) struct Node {
    name: &'static str,
    process: Process,
    /// Events that came while another one was awaited.
    skipped: Vec<Value>,
}

impl Node {
    /// Starts a node that joins by this address of the server.
    pub(super) fn start(
        name: &'static str,
        host: Option<&Host>,
        server: &Server,
        server_ip: Ipv4Addr,
        flags: &[&str],
    ) -> Result<Self, Failure> {
        let url = format!("https://{server_ip}:{}", server.http.port());
        let mut command = own_command(host)?;
        command.args(["node", "--json", "--server", &url, "--name", name]).args(flags);
        // Pass the token in the environment, because other users can see command lines.
        command.env("MEETPOINT_JOIN_TOKEN", server.join_token()?);
        let process = Process::spawn(name, &mut command).map_err(Failure::failed)?;
        Ok(Self { name, process, skipped: Vec::new() })
    }

    pub(super) fn joined(&mut self, timeline: &Timeline) -> Result<(), Failure> {
        let event = self.event(timeline, "joined", |_| true)?;
        let [server, effective] = ["server", "effective"].map(|field| text(&event, field));
        timeline.print(self.name, &format!("joined via {server} (effective cluster type: {effective})"))
    }

    pub(super) fn rejected(&mut self, timeline: &Timeline) -> Result<(), Failure> {
        let event = self.event(timeline, "rejected", |_| true)?;
        timeline.print(self.name, &format!("rejected: {}", text(&event, "code")))
    }

    /// Waits until the node has this reachability.
    pub(super) fn reachable(&mut self, timeline: &Timeline, reachability: &str) -> Result<(), Failure> {
        let event = self.event(timeline, "classified", |event| event["reachability"] == reachability)?;
        let address = event["public_address"].as_str().map(|addr| format!(", at {addr}")).unwrap_or_default();
        timeline.print(self.name, &format!("reachability: {}{address}", reachability.replace('_', " ")))
    }

    /// Waits for a direct path, and for an echo.
    pub(super) fn connected(&mut self, timeline: &Timeline) -> Result<(), Failure> {
        let path = self.event(timeline, "path", |path| path["kind"] == "direct")?;
        let [peer, remote] = ["peer", "remote"].map(|field| text(&path, field));
        timeline.print(
            self.name,
            &format!(
                "introduced to {peer} at {remote}; direct path established in {} ms",
                path["elapsed_ms"]
            ),
        )?;
        let echo = self.event(timeline, "echo", |_| true)?;
        timeline.print(
            self.name,
            &format!("{} bytes echoed by {peer} in {} ms over QUIC", echo["bytes"], echo["rtt_ms"]),
        )
    }

    fn event(
        &mut self,
        timeline: &Timeline,
        kind: &str,
        fits: impl Fn(&Value) -> bool,
    ) -> Result<Value, Failure> {
        let is_wanted = |event: &Value| event["event"] == kind && fits(event);
        if let Some(at) = self.skipped.iter().position(is_wanted) {
            return Ok(self.skipped.remove(at));
        }
        timeline.wait_for(&mut self.process, kind, |line| {
            let event = serde_json::from_str(line).ok()?;
            if is_wanted(&event) {
                return Some(event);
            }
            self.skipped.push(event);
            None
        })
    }
}

fn text<'a>(event: &'a Value, field: &str) -> &'a str {
    event[field].as_str().unwrap_or_default()
}

//! The timeline: starts the server and the nodes, and prints their events with the time since the start.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use meetpoint_lab::{Process, ProcessError};
use serde_json::Value;

use super::Scratch;
use crate::exit::Failure;
use crate::output;

/// Timeout of each step. All of them together take about a second.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
/// How often to check for Ctrl-C while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The running processes. The nodes come first, so that they are stopped first.
pub(super) struct Processes {
    _nodes: Vec<Process>,
    _server: Process,
}

/// Prints the steps of the demo.
pub(super) struct Timeline {
    started: Instant,
    stopping: Arc<AtomicBool>,
}

impl Timeline {
    pub(super) fn new(stopping: Arc<AtomicBool>) -> Self {
        Self { started: Instant::now(), stopping }
    }

    pub(super) fn print(&self, who: &str, what: &str) -> Result<(), Failure> {
        output::print(format_args!("{:7.2} s  {who:<7} {what}", self.started.elapsed().as_secs_f64()))
    }

    /// Runs the steps. Adds the arguments that are the same with and without NATs to `serve` and the nodes' commands.
    pub(super) fn run(
        &mut self,
        mut serve: Command,
        nodes: [(&'static str, Command); 2],
        scratch: &Scratch,
    ) -> Result<(Processes, SocketAddr), Failure> {
        let data = scratch.path().join("data");
        let mut server = spawn("server", serve.arg("--data").arg(&data))?;
        let http = self.wait_for(&mut server, "its address", |line| {
            line.strip_prefix("listening http ")?.parse::<SocketAddr>().ok()
        })?;
        self.print("server", &format!("listening on {http}"))?;
        let token = std::fs::read_to_string(data.join("join-token")).map_err(Failure::failed)?;
        let url = format!("https://{http}");
        let [(alice, mut alice_command), (bob, mut bob_command)] = nodes;
        let base = ["node", "--json", "--rendezvous", &url, "--name"];
        for command in [&mut alice_command, &mut bob_command] {
            // In the environment, because other users can see command lines.
            command.args(base).env("MEETPOINT_JOIN_TOKEN", token.trim());
        }
        let mut first = spawn(alice, alice_command.args([alice, "--connect", bob]))?;
        self.joined(alice, &mut first)?;
        self.classified(alice, &mut first)?;
        let mut second = spawn(bob, bob_command.args([bob, "--echo"]))?;
        self.joined(bob, &mut second)?;
        // The classification may take longer than the path, so it is printed afterwards.
        let elapsed = self.direct(alice, &mut first)?;
        self.classified(bob, &mut second)?;
        output::print(format_args!("\ndirect in {elapsed} ms after the connect call."))?;
        Ok((Processes { _nodes: vec![first, second], _server: server }, http))
    }

    fn joined(&self, who: &'static str, node: &mut Process) -> Result<(), Failure> {
        let joined = self.event(node, "joined")?;
        self.print(
            who,
            &format!("joined cluster {} ({})", joined["cluster"], joined["effective"]).replace('"', ""),
        )
    }

    fn classified(&self, who: &'static str, node: &mut Process) -> Result<(), Failure> {
        let found = self.event(node, "classified")?;
        let seen = found["observed"].as_str().map(|addr| format!(", seen as {addr}")).unwrap_or_default();
        self.print(
            who,
            &format!("classified {} ({}){seen}", found["class"], found["evidence"]).replace('"', ""),
        )
    }

    /// Waits for the direct path. Returns the milliseconds since the connect call.
    fn direct(&self, who: &'static str, node: &mut Process) -> Result<Value, Failure> {
        let mut path = self.event(node, "path")?;
        while path["kind"] != "direct" {
            self.print(
                who,
                &format!("{} path to {} meanwhile", path["kind"], path["peer"]).replace('"', ""),
            )?;
            path = self.event(node, "path")?;
        }
        let peer = path["peer"].as_str().unwrap_or_default();
        let remote = path["remote"].as_str().unwrap_or_default();
        self.print(who, &format!("introduced to {peer}; direct path to {remote}"))?;
        let echo = self.event(node, "echo")?;
        let (bytes, rtt_ms) = (&echo["bytes"], &echo["rtt_ms"]);
        self.print(who, &format!("{bytes} bytes echoed by {peer} in {rtt_ms} ms over QUIC"))?;
        Ok(path["elapsed_ms"].clone())
    }

    fn event(&self, node: &mut Process, kind: &str) -> Result<Value, Failure> {
        self.wait_for(node, kind, |line| {
            serde_json::from_str::<Value>(line).ok().filter(|event| event["event"] == kind)
        })
    }

    /// Waits for a line of output, or for Ctrl-C.
    fn wait_for<T>(
        &self,
        process: &mut Process,
        what: &str,
        matcher: impl Fn(&str) -> Option<T>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match process.expect_line(what, POLL_INTERVAL, &matcher) {
                Ok(found) => return Ok(found),
                Err(_) if self.stopping.load(Ordering::Relaxed) => {
                    return Err(Failure::failed("interrupted"));
                }
                Err(ProcessError::NoLine { .. }) if Instant::now() < deadline => {}
                Err(error) => return Err(Failure::failed(error)),
            }
        }
    }
}

fn spawn(name: &str, command: &mut Command) -> Result<Process, Failure> {
    Process::spawn(name, command).map_err(Failure::failed)
}

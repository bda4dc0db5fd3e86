//! The lab of one contestant: a public server, a hub behind a NAT, and sites with peers.
//!
//! The lab has no uplink, so neither contestant can reach a public relay or discovery service.

use std::fmt::Display;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::Server;
use meetpoint_test_support::command::started;
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::hub_load::Worker;
use meetpoint_test_support::networks::without_proxy;
use tempfile::TempDir;

use crate::HarnessError;
use crate::compare::Series;
use crate::table::line;
use crate::workload::Figure;

/// Real peers run on other machines, so they must not take the CPU from the hub and the server.
const PEER_NICENESS: u8 = 10;

pub(super) enum Contestant {
    Meetpoint { server: PathBuf, server_args: Vec<String>, nodes: PathBuf },
    Iroh(PathBuf),
}

impl Contestant {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Meetpoint { .. } => "Meetpoint",
            Self::Iroh(_) => "iroh",
        }
    }

    /// Returns the server, and the environment variables that its nodes need.
    fn start_server(&self, lab: &Lab, home: &TempDir) -> (Process, Vec<(&'static str, String)>) {
        match self {
            Self::Meetpoint { server, server_args, .. } => {
                let args: Vec<&str> = server_args.iter().map(String::as_str).collect();
                let server = Server::public_by(server, lab, &home.path().join("data"), &args);
                let env = vec![
                    ("MEETPOINT_RENDEZVOUS", server.url()),
                    ("MEETPOINT_JOIN_TOKEN", server.join_token()),
                ];
                (server.process, env)
            }
            Self::Iroh(program) => {
                let address = format!("{}:8080", SERVER_ADDRS[0]);
                let relay = started(lab.server().command(program).arg("relay").arg(&address), "ready");
                (relay, vec![("BENCH_RELAY", address)])
            }
        }
    }

    fn worker_command(&self, host: &Host, niceness: u8) -> Command {
        let mut command = without_proxy(host.command("nice"));
        command.arg("-n").arg(niceness.to_string());
        match self {
            Self::Meetpoint { nodes, .. } => command.arg(nodes),
            Self::Iroh(program) => command.arg(program).arg("hub"),
        };
        command
    }
}

pub(super) struct Rig {
    pub(super) sites: Vec<Worker>,
    pub(super) hub: Worker,
    pub(super) hub_command: Command,
    pub(super) hub_router: Host,
    pub(super) server: Process,
    name: &'static str,
    started: Instant,
    rows: Vec<Series>,
    _switch: Option<SlowSwitch>,
    pub(super) lab: Lab,
    _home: TempDir,
}

impl Rig {
    /// Starts the server, the hub, and one worker without peers at each site.
    pub(super) fn new(
        contestant: &Contestant,
        hub_nat: NatKind,
        sites: u8,
        round_trip: Option<Duration>,
    ) -> Result<Self, HarnessError> {
        let home = tempfile::tempdir().map_err(HarnessError::io("failed to create a directory"))?;
        let mut lab = Lab::new()?;
        let mut gateway = lab.gateway(hub_nat)?;
        let hub_host = lab.host_behind(&mut gateway)?;
        let hosts = (0..sites).map(|_| lab.node(NatKind::PortRestricted)).collect::<Result<Vec<_>, _>>()?;
        let switch = round_trip.map(|time| SlowSwitch::replace(&lab, time / 2, None)).transpose()?;

        let (server, env) = contestant.start_server(&lab, &home);
        let command = |host: &Host, niceness: u8| {
            let mut command = contestant.worker_command(host, niceness);
            command.env("HOME", home.path()).envs(env.iter().cloned());
            command
        };

        let mut hub_command = command(&hub_host, 0);
        let hub = start_hub(&mut hub_command)?;
        let sites = hosts
            .iter()
            .map(|host| Worker::spawn(&mut command(host, PEER_NICENESS)))
            .collect::<Result<Vec<_>, _>>()
            .map_err(HarnessError::io("failed to start the peers"))?;

        Ok(Self {
            sites,
            hub,
            hub_command,
            hub_router: lab.router(&gateway),
            server,
            name: contestant.name(),
            started: Instant::now(),
            rows: Vec::new(),
            _switch: switch,
            lab,
            _home: home,
        })
    }

    /// Prints a progress message.
    pub(super) fn note(&self, message: impl Display) {
        eprintln!("{:5} s  {message}", self.started.elapsed().as_secs());
    }

    /// Adds a row to the table, and also prints it immediately.
    pub(super) fn record(&mut self, peers: usize, figures: Vec<Figure>) {
        let name = format!("{}, {peers} peers", self.name);
        self.note(format_args!("{name}: {}", line(&figures)));
        self.rows.push(Series { name, rounds: vec![figures] });
    }

    /// Prints the server's latest warnings, removes the lab, and returns the recorded rows.
    pub(super) fn finish(self) -> Vec<Series> {
        for message in self.server.output().stderr {
            if ["WARN", "ERROR", "panicked"].into_iter().any(|word| message.contains(word)) {
                self.note(format_args!("server: {message}"));
            }
        }
        self.rows
    }
}

/// Starts the hub, and waits until it is online.
pub(super) fn start_hub(command: &mut Command) -> Result<Worker, HarnessError> {
    let mut hub = Worker::spawn(command).map_err(HarnessError::io("failed to start the hub"))?;
    match hub.run("serve").errors.into_keys().next() {
        Some(error) => Err(HarnessError::Unexpected(format!("failed to start the hub: {error}"))),
        None => Ok(hub),
    }
}

//! A fresh pair of network namespaces for each measurement, with one cable between them, and servers to put there.
//!
//! The server has one namespace to itself, with no packet filter and no connection tracking; clients and peers share
//! the other. They use a direct cable, not the lab's switch, whose work the kernel would count as the sender's.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_turn::Secret;

use super::turn::{Credentials, await_relay, await_server};
use super::workload::{Sources, Target, Workload};
use super::{HarnessError, run_command};
use meetpoint_test_support::harness::meter::Meter;

// These look public on purpose: relays refuse peers that are not. Nothing leaves the machine.
const SERVER_IP: Ipv4Addr = Ipv4Addr::new(21, 0, 0, 1);
const CLIENT_IP: Ipv4Addr = Ipv4Addr::new(21, 0, 0, 2);
const PEER_IP: Ipv4Addr = Ipv4Addr::new(21, 0, 0, 3);
/// Further source addresses, all of which belong to the clients' namespace.
const SOURCES: Sources = Sources { first: Ipv4Addr::new(22, 0, 0, 1), count: 8192 };
const SOURCES_BLOCK: &str = "22.0.0.0/16";
/// Routed to the server's namespace, which has no such address and forwards nothing.
const BLACKHOLE_IP: Ipv4Addr = Ipv4Addr::new(23, 0, 0, 1);
const PORT: u16 = 3478;
const HTTP_PORT: u16 = 8080;
const VETH_NAME: &str = "bench";
/// The secret of coturn's credentials.
const SECRET: &str = "a secret of the benchmark alone";
/// Timeout for a server to start. That takes less than a second, or longer on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The flags that coturn's documentation advises for production, with time-limited credentials and no logging.
pub const COTURN_FLAGS: [&str; 14] = [
    "-n",
    "--no-cli",
    "--no-tls",
    "--no-software-attribute",
    "--no-rfc5780",
    "--response-origin-only-with-rfc5780",
    "--no-dynamic-ip-list",
    "--no-dynamic-realms",
    "--no-auth-pings",
    "--use-auth-secret",
    "--realm=bench",
    "--log-file=/dev/null",
    "--no-stdout-log",
    "--simple-log",
];

/// Meetpoint limits by default what coturn does not: answers to one address, and bytes. A closed loop from one address
/// is meant to go beyond. Not so for [`Workload::Flood`], where the limits are what is measured.
pub const UNBOUNDED_FLAGS: [&str; 5] = [
    "--stun-budget=1000000",
    "--relay-rate=1G",
    "--relay-rate-per-user=1G",
    "--relay-rate-per-source=1G",
    "--relay-rate-total=1G",
];

/// A server to measure.
#[derive(Debug, Clone)]
pub struct Contestant {
    /// The name in the table.
    pub name: String,
    pub kind: Kind,
}

/// The program of a server, with its arguments.
#[derive(Debug, Clone)]
pub enum Kind {
    /// coturn's `turnserver`.
    Coturn { program: PathBuf, args: Vec<String> },
    /// `meetpoint serve`, with `--relay-kernel` if `in_kernel`.
    Meetpoint { program: PathBuf, args: Vec<String>, in_kernel: bool },
    /// This program's own [`serve_echo`](super::socket::serve_echo): the least that can be done with a packet.
    Echo,
}

impl Contestant {
    /// Whether it can be measured with this workload.
    pub fn can_run(&self, workload: Workload) -> bool {
        match self.kind {
            Kind::Echo => workload.suits_an_echo(),
            Kind::Meetpoint { in_kernel: false, .. } => true,
            Kind::Meetpoint { .. } | Kind::Coturn { .. } => workload != Workload::Nodes,
        }
    }

    fn command(&self, workload: Workload, host: &Host, data: &Path) -> Result<Command, HarnessError> {
        let server = SERVER_IP.to_string();
        Ok(match &self.kind {
            Kind::Coturn { program, args } => {
                let mut command = host.command(program);
                command.args(COTURN_FLAGS).arg(format!("--static-auth-secret={SECRET}"));
                command.args([format!("--pidfile={}", data.join("pid").display())]);
                command.args([format!("--db={}", data.join("db").display())]);
                command.args([format!("--listening-ip={server}"), format!("--relay-ip={server}")]);
                command.arg(format!("--listening-port={PORT}")).args(args);
                command
            }
            Kind::Meetpoint { program, args, in_kernel } => {
                // Like coturn, the server listens only on the address that is measured.
                let http = SocketAddrV4::new(SERVER_IP, HTTP_PORT).to_string();
                let stun = SocketAddrV4::new(SERVER_IP, PORT).to_string();
                let mut command = host.command(program);
                command.arg("serve").arg("--data").arg(data.join("data")).args(["--http", &http]);
                command.args(["--stun", &stun, "--seed", &format!("main@{http}"), "--relay-ip", &server]);
                if workload != Workload::Flood {
                    command.args(UNBOUNDED_FLAGS);
                }
                command.args(args).args(in_kernel.then_some("--relay-kernel"));
                command
            }
            Kind::Echo => {
                let own = std::env::current_exe().map_err(HarnessError::io("this program's path"))?;
                let mut command = host.command(own);
                command.args(["echo", &SocketAddrV4::new(SERVER_IP, PORT).to_string()]);
                command
            }
        })
    }

    fn credentials(&self, data: &Path) -> Result<Option<Credentials>, HarnessError> {
        let secret = match &self.kind {
            Kind::Coturn { .. } => SECRET.to_owned(),
            Kind::Meetpoint { .. } => fs::read_to_string(data.join("data/credential-secret"))
                .map_err(HarnessError::io("the server's credential secret"))?,
            Kind::Echo => return Ok(None),
        };
        let secret = Secret::new(secret.trim().as_bytes());
        let secret = secret.map_err(|error| HarnessError::Unexpected(error.to_string()))?;
        Ok(Some(Credentials::Secret(secret)))
    }
}

/// A running server and a place to measure it from. Dropping it ends the server and removes the namespaces.
#[derive(Debug)]
pub struct MeasuredServer {
    // Dropped first, because the process runs in the other fields' namespaces.
    _process: Process,
    client: Host,
    pub target: Target,
    _lab: Lab,
}

/// Waits until the server logs that the kernel relays. Older builds use a different message.
fn await_kernel_relaying(server: &Process) -> Result<(), HarnessError> {
    // Both messages contain this text, but so does the warning that kernel relaying is unavailable.
    server.expect_log("kernel relay", START_TIMEOUT)?;
    let is_older_build = server.expect_log("the kernel relays on", Duration::ZERO).is_ok();
    if !is_older_build {
        server.expect_log("kernel relaying enabled on", START_TIMEOUT)?;
    }
    Ok(())
}

impl MeasuredServer {
    /// Lays the cable, starts the server for that work, and waits until it answers. `data` is an empty directory.
    pub fn new(contestant: &Contestant, workload: Workload, data: &Path) -> Result<Self, HarnessError> {
        let mut lab = Lab::new()?;
        let client = lab.node(NatKind::Open)?;
        connect(lab.server().namespace(), client.namespace())?;
        let in_kernel = matches!(contestant.kind, Kind::Meetpoint { in_kernel: true, .. });
        if in_kernel {
            // Without GRO a veth drops what the XDP program of its other end sends.
            run_command(client.command("ethtool").args(["-K", VETH_NAME, "gro", "on"]))?;
        }
        let mut command = contestant.command(workload, lab.server(), data)?;
        let mut process = Process::spawn(&contestant.name, &mut command)?;
        let mut meter = Meter::new(process.id())?;
        if in_kernel {
            await_kernel_relaying(&process)?;
            meter = meter.with_kernel_thread(receive_in_thread(lab.server())?)?;
        }
        let mut target = Target {
            server: SocketAddrV4::new(SERVER_IP, PORT),
            credentials: None,
            meter: Some(meter),
            local: CLIENT_IP,
            peer: PEER_IP,
            sources: Some(SOURCES),
            nobody: Some(SocketAddrV4::new(BLACKHOLE_IP, PORT)),
        };
        let mut awaited = client.run_in(|| await_server(&target.socket(CLIENT_IP)?, START_TIMEOUT))?;
        target.credentials = contestant.credentials(data)?;
        if let (Ok(()), Some(credentials)) = (&awaited, &target.credentials) {
            awaited =
                client.run_in(|| await_relay(|| target.socket(CLIENT_IP), credentials, START_TIMEOUT))?;
        }
        if let Err(error) = awaited {
            let _ = process.terminate();
            return Err(HarnessError::Unexpected(format!(
                "{}: {error}\n{}",
                contestant.name,
                process.output()
            )));
        }
        Ok(Self { _process: process, client, target, _lab: lab })
    }

    /// Runs a closure where the clients are.
    pub fn run<T: Send>(
        &self,
        inside: impl FnOnce(&Target) -> Result<T, HarnessError> + Send,
    ) -> Result<T, HarnessError> {
        let target = &self.target;
        self.client.run_in(|| inside(target))?
    }
}

/// Lays the cable between the two namespaces, and gives its ends their addresses.
fn connect(server: &str, client: &str) -> Result<(), HarnessError> {
    ip(&[
        "link", "add", VETH_NAME, "netns", server, "type", "veth", "peer", "name", VETH_NAME, "netns", client,
    ])?;
    let addr = |ip: Ipv4Addr| format!("{ip}/24");
    for (namespace, addrs) in [(server, &[SERVER_IP][..]), (client, &[CLIENT_IP, PEER_IP])] {
        for own in addrs {
            ip(&["-n", namespace, "addr", "add", &addr(*own), "dev", VETH_NAME])?;
        }
        ip(&["-n", namespace, "link", "set", VETH_NAME, "addrgenmode", "none", "up"])?;
    }
    ip(&["-n", server, "route", "add", SOURCES_BLOCK, "via", &CLIENT_IP.to_string()])?;
    ip(&["-n", client, "route", "add", &BLACKHOLE_IP.to_string(), "via", &SERVER_IP.to_string()])?;
    ip(&["-n", client, "route", "add", "local", SOURCES_BLOCK, "dev", "lo"])
}

/// Gives the server's end of the cable a kernel thread for receiving, and returns its id. Otherwise the driver and the XDP program would
/// run in the senders' time.
fn receive_in_thread(server: &Host) -> Result<u32, HarnessError> {
    let script = format!("echo 1 >/sys/class/net/{VETH_NAME}/threaded && pgrep --newest '^napi/{VETH_NAME}'");
    let id = run_command(server.command("sh").args(["-c", &script]))?;
    id.trim()
        .parse()
        .map_err(|_| HarnessError::Unexpected(format!("no kernel thread receives for {VETH_NAME}: {id}")))
}

fn ip(args: &[&str]) -> Result<(), HarnessError> {
    run_command(Command::new("ip").args(args)).map(drop)
}

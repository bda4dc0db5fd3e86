//! Three members of etcd on this machine.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::{Process, ProcessError};

use crate::BenchError;
use crate::meter::Meter;

const COUNT: u8 = 3;
/// Timeout for all members to start. One takes about a second.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout for a member to say whether it leads.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The processes of an etcd cluster, and their data.
pub(super) struct Members {
    program: PathBuf,
    folder: PathBuf,
    members: Vec<Member>,
}

struct Member {
    name: String,
    /// For clients, and for the other members.
    addrs: [SocketAddr; 2],
    process: Option<Process>,
}

impl Members {
    /// Starts the members, and waits until one of them leads.
    pub(super) fn start(program: &Path, folder: &Path) -> Result<Self, BenchError> {
        let member = |number: u8| {
            let addrs = [free_addr(number)?, free_addr(number)?];
            Ok(Member { name: format!("member{number}"), addrs, process: None })
        };
        let members = (0..COUNT).map(member).collect::<Result<Vec<_>, BenchError>>()?;
        let mut all = Self { program: program.to_owned(), folder: folder.to_owned(), members };
        for number in 0..all.members.len() {
            all.run(number)?;
        }
        all.leader()?;
        Ok(all)
    }

    /// The members' client addresses.
    pub(super) fn addrs(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.addrs[0]).collect()
    }

    /// Starts a member with the data that it has.
    pub(super) fn run(&mut self, number: usize) -> Result<(), BenchError> {
        let peer = |member: &Member| format!("{}=http://{}", member.name, member.addrs[1]);
        let peers: Vec<String> = self.members.iter().map(peer).collect();
        let member = &mut self.members[number];
        let [client, peer] = member.addrs.map(|addr| format!("http://{addr}"));
        let mut command = Command::new(&self.program);
        command.args(["--name", &member.name, "--log-level", "error"]);
        command.arg("--data-dir").arg(self.folder.join(&member.name));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &peers.join(",")]);
        member.process = Some(Process::spawn(&member.name, &mut command).map_err(|error| not_there(&error))?);
        Ok(())
    }

    pub(super) fn kill(&mut self, number: usize) -> Result<(), BenchError> {
        if let Some(mut process) = self.members[number].process.take() {
            process.kill()?;
        }
        Ok(())
    }

    /// The number of the member that leads.
    pub(super) fn leader(&self) -> Result<usize, BenchError> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if let Some(leader) = self.members.iter().position(|member| leads(member.addrs[0])) {
                return Ok(leader);
            }
            if Instant::now() > deadline {
                let outputs =
                    self.members.iter().filter_map(|member| Some(member.process.as_ref()?.output()));
                let outputs: Vec<String> = outputs.map(|output| output.to_string()).collect();
                return Err(BenchError::Unexpected(format!(
                    "no member of etcd leads\n{}",
                    outputs.join("\n")
                )));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// The CPU time that all members have used.
    pub(super) fn cpu(&self) -> Result<Duration, BenchError> {
        self.members
            .iter()
            .filter_map(|member| member.process.as_ref())
            .map(|process| Meter::new(process.id())?.cpu())
            .sum()
    }
}

/// A member's metrics say whether it leads.
fn leads(member: SocketAddr) -> bool {
    let metrics = || {
        let mut stream = TcpStream::connect_timeout(&member, STATUS_TIMEOUT)?;
        stream.set_read_timeout(Some(STATUS_TIMEOUT))?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut metrics = String::new();
        stream.read_to_string(&mut metrics)?;
        Ok::<_, std::io::Error>(metrics)
    };
    metrics().is_ok_and(|metrics| metrics.lines().any(|line| line == "etcd_server_is_leader 1"))
}

/// Clients' connections come from 127.0.0.1, so none of them takes the port before the member does.
fn free_addr(number: u8) -> Result<SocketAddr, BenchError> {
    let listener = TcpListener::bind((Ipv4Addr::new(127, 0, 0, 2 + number), 0));
    listener.and_then(|listener| listener.local_addr()).map_err(BenchError::io("a port for etcd"))
}

fn not_there(error: &ProcessError) -> BenchError {
    BenchError::Unexpected(format!(
        "{error}\nThe comparison needs etcd, for example from conda-forge: micromamba create -p DIR -c conda-forge etcd, \
         and then --etcd DIR/bin/etcd"
    ))
}

//! Several `meetpoint serve`, each on its own machine in the lab, and the injection of faults into them.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use meetpoint::{Builder, Node};
use meetpoint_lab::{Host, Lab, NatKind, Process, ProcessError};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::limit_upload;
use meetpoint_test_support::harness::registry::{Rows, log_rows, rows};
use meetpoint_test_support::rng::SeededRng;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::disk::{Disk, run_beside};
use super::fault::{Fault, Kind, PAIRED, Victim};
use super::{RECOVERY_TIMEOUT, client};
use meetpoint_test_support::harness::{HarnessError, run_command};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const HTTP_PORT: u16 = 8080;
const RAFT_PORT: u16 = 8081;
/// Lines of a server's log in an error.
const LOG_TAIL_LINES: usize = 40;
const SLOW_RATE: &str = "400kbit";
/// The time within which a leader with a hanging disk has to hand over.
const HANDOVER_LIMIT: Duration = Duration::from_secs(20);

/// A database of which all servers have a copy.
#[derive(Debug, Clone, Copy)]
pub(super) enum Database {
    Registry,
    Logs,
}

/// All servers.
pub(super) struct Group {
    pub(super) program: PathBuf,
    secret: PathBuf,
    pub(super) servers: Vec<Server>,
    /// The value of `--seed`: all servers, also those that have not started yet.
    seeds: String,
    token: String,
    /// The faults that can be part of a pair on this machine.
    paired: Vec<Kind>,
}

/// One server of the group: its machine, its disk and its process.
pub(super) struct Server {
    pub(super) host: Host,
    pub(super) disk: Disk,
    /// `None` while the server is down.
    process: Option<Process>,
}

impl Server {
    pub(super) fn http(&self) -> SocketAddr {
        (self.host.addr(), HTTP_PORT).into()
    }

    fn raft(&self) -> String {
        format!("{}:{RAFT_PORT}", self.host.addr())
    }

    pub(super) fn pid(&self) -> Result<u32, HarnessError> {
        let process =
            self.process.as_ref().ok_or_else(|| HarnessError::Unexpected("it is down".to_owned()))?;
        Ok(process.id())
    }

    fn signal(&self, signal: Signal) -> Result<(), HarnessError> {
        kill(Pid::from_raw(self.pid()?.cast_signed()), signal)
            .map_err(HarnessError::os("signalling a server"))
    }

    /// Stops the process. SIGSTOP goes to one thread, which may be waiting for the disk: all others run until it has taken the signal.
    fn pause(&self) -> Result<(), HarnessError> {
        self.signal(Signal::SIGSTOP)?;
        let path = format!("/proc/{}/status", self.pid()?);
        let is_running = |status: String| !status.contains("(stopped)") && !status.contains("(zombie)");
        let deadline = Instant::now() + STEP_TIMEOUT;
        while fs::read_to_string(&path).is_ok_and(is_running) {
            if Instant::now() > deadline {
                return Err(HarnessError::Unexpected(format!(
                    "a server runs {STEP_TIMEOUT:?} after SIGSTOP"
                )));
            }
            thread::yield_now();
        }
        Ok(())
    }

    /// Whether the process has ended by itself.
    pub(super) fn has_ended(&mut self) -> Result<bool, HarnessError> {
        match self.process.as_mut().map(|process| process.wait(Duration::ZERO)) {
            Some(Err(ProcessError::StillRunning { .. })) => Ok(false),
            Some(Err(error)) => Err(error.into()),
            Some(Ok(_)) | None => Ok(true),
        }
    }

    pub(super) fn kill(&mut self) -> Result<(), HarnessError> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
        }
        self.disk.await_detached()
    }

    /// Stops the server gracefully, as an operator does.
    pub(super) fn end(&mut self) -> Result<(), HarnessError> {
        if let Some(mut process) = self.process.take() {
            process.terminate()?;
        }
        self.disk.await_detached()
    }

    /// Drops packets from these addresses to the server and, with `both_ways`, from the server to them.
    fn cut_off(&self, others: &[String], both_ways: bool) -> Result<(), HarnessError> {
        let others = others.join(", ");
        let mut rules = format!(
            "table ip apart {{\nchain from {{ type filter hook input priority 0; ip saddr {{ {others} }} drop; }}\n"
        );
        if both_ways {
            rules += &format!(
                "chain to {{ type filter hook output priority 0; ip daddr {{ {others} }} drop; }}\n"
            );
        }
        run_command(self.host.command("nft").arg(rules + "}")).map(drop)
    }

    fn reconnect(&self) -> Result<(), HarnessError> {
        run_command(self.host.command("nft").arg("delete table ip apart")).map(drop)
    }
}

impl Group {
    /// Starts the servers, and waits until all have the same registry.
    pub(super) fn start(
        lab: &mut Lab,
        program: &Path,
        folder: &Path,
        count: usize,
        has_disks: bool,
    ) -> Result<Self, HarnessError> {
        let secret = folder.join("secret");
        fs::write(&secret, "a phrase that all servers share").map_err(HarnessError::io("the secret"))?;
        let hosts = (0..count).map(|_| lab.node(NatKind::Open)).collect::<Result<Vec<_>, _>>()?;
        let seed = |(number, host): (usize, &Host)| format!("server{number}@{}:{HTTP_PORT}", host.addr());
        let seeds = hosts.iter().enumerate().map(seed).collect::<Vec<_>>().join(",");
        let is_possible = |kind: &Kind| kind.is_available() && (has_disks || !kind.is_of_disks());
        let paired = PAIRED.into_iter().filter(is_possible).collect();
        let mut group = Self {
            program: program.to_owned(),
            secret,
            servers: Vec::new(),
            seeds,
            token: String::new(),
            paired,
        };
        group.build_hang_library()?;
        for (number, host) in hosts.into_iter().enumerate() {
            let disk = Disk::new(&folder.join(number.to_string()), has_disks)?;
            group.servers.push(Server { host, disk, process: None });
            group.run(number)?;
            if number == 0 {
                group.token = group.await_token("admin-token")?;
            }
        }
        group.await_all()?;
        Ok(group)
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.servers.iter().map(Server::http).collect()
    }

    /// The URLs that nodes use.
    pub(super) fn urls(&self) -> Vec<String> {
        self.servers.iter().map(|server| format!("https://{}", server.http())).collect()
    }

    pub(super) fn join_token(&self) -> Result<String, HarnessError> {
        self.await_token("join-token")
    }

    pub(super) fn token(&self) -> &str {
        &self.token
    }

    /// Starts a server with the data that it has.
    pub(super) fn run(&mut self, number: usize) -> Result<(), HarnessError> {
        self.run_by(number, &[])
    }

    /// Starts a server with its data and these environment variables.
    pub(super) fn run_by(&mut self, number: usize, env: &[(&str, &str)]) -> Result<(), HarnessError> {
        let mut command = self.serve(number);
        let mut process = Process::spawn(&format!("server {number}"), command.envs(env.iter().copied()))?;
        let listens = |line: &str| line.starts_with("listening http ").then_some(());
        process.expect_line("its address", STEP_TIMEOUT, listens)?;
        self.servers[number].process = Some(process);
        Ok(())
    }

    /// Starts a server. It can't read the files of other users, though it is root's.
    pub(super) fn serve(&self, number: usize) -> Command {
        let others = self.servers.iter().enumerate().filter(|(other, _)| *other != number);
        let others: Vec<String> = others.map(|(_, server)| server.raft()).collect();
        let server = &self.servers[number];
        let mut command = match Kind::Owners.needs().filter(|path| Path::new(path).exists()) {
            Some(setpriv) => {
                let mut command = server.disk.command(&server.host, Path::new(setpriv));
                command.args(["--bounding-set", "-dac_override,-dac_read_search"]).arg(&self.program);
                command
            }
            None => server.disk.command(&server.host, &self.program),
        };
        self.preload_hang_library(number, &mut command);
        command.arg("serve").arg("--data").arg(server.disk.data()).arg("--secret-file").arg(&self.secret);
        command.args(["--http", &server.http().to_string(), "--raft-addr", &server.raft()]);
        command.args(["--stun", &format!("{}:3478", server.host.addr())]);
        command.args(["--seed", &self.seeds]);
        // All requests come from one address.
        command.args(["--limit-rest", "1000000/1s", "--limit-connections", "100000"]);
        if !others.is_empty() {
            command.args(["--join", &others.join(",")]);
        }
        command
    }

    /// A file that no server sees.
    pub(super) fn beside(&self, name: &str) -> PathBuf {
        self.secret.with_file_name(name)
    }

    /// Waits for the file of a token, which the first server creates once it leads.
    fn await_token(&self, file: &str) -> Result<String, HarnessError> {
        let Server { disk, .. } = &self.servers[0];
        let path = disk.seen_from_here(self.servers[0].pid()?, &disk.data().join(file));
        let token = await_some(|| fs::read_to_string(&path).ok());
        token
            .map(|token| token.trim().to_owned())
            .ok_or_else(|| self.failed("the first server does not lead"))
    }

    /// Waits until each server says that all have all changes.
    pub(super) fn await_all(&self) -> Result<(), HarnessError> {
        let is_well = |server: &Server| {
            let list = client::servers(server.http(), &self.token).unwrap_or_default();
            list.len() == self.servers.len()
                && list.iter().all(|one| one["role"] != "learner" && one["behind"] == 0)
        };
        let are_well = || self.servers.iter().all(is_well).then_some(());
        await_some(are_well).ok_or_else(|| self.failed("the servers do not find together"))
    }

    /// Waits until a server other than `except` leads, and returns its number.
    fn leader(&self, except: Option<usize>) -> Result<usize, HarnessError> {
        let leader = || {
            let asked = self.servers.iter().enumerate().filter(|(number, _)| Some(*number) != except);
            let lists = asked.filter_map(|(_, server)| client::servers(server.http(), &self.token));
            let leaders = lists.flatten().find(|server| server["role"] == "leader");
            leaders.and_then(|leader| self.servers.iter().position(|one| leader["raft_addr"] == one.raft()))
        };
        await_some(|| leader().filter(|number| Some(*number) != except))
            .ok_or_else(|| self.failed("no healthy server leads"))
    }

    /// Injects a fault, and repairs it after `outage`. `choice` selects among the other servers.
    pub(super) fn inject(&mut self, fault: Fault, choice: u64, outage: Duration) -> Result<(), HarnessError> {
        let leader = self.leader(None)?;
        let count = self.servers.len();
        let victims: Vec<usize> = match fault.victim {
            Victim::Leader => vec![leader],
            Victim::Other => vec![(leader + 1 + choice as usize % (count - 1)) % count],
            Victim::All => (0..count).collect(),
        };
        let hits: Vec<(Kind, usize)> = if fault.kind == Kind::Pair {
            let mut rng = SeededRng::new(choice);
            let second = (victims[0] + 1 + rng.below(count as u64 - 1) as usize) % count;
            let pair = [victims[0], second].map(|victim| (rng.pick(self.paired.as_slice()), victim));
            eprintln!("at once, while server {leader} leads: {pair:?}");
            pair.to_vec()
        } else {
            victims.into_iter().map(|victim| (fault.kind, victim)).collect()
        };
        for (kind, victim) in &hits {
            self.strike(*kind, *victim)?;
        }
        if hits == [(Kind::HangingDisk, leader)] {
            let began = Instant::now();
            self.leader(Some(leader))?;
            if began.elapsed() > HANDOVER_LIMIT {
                return Err(self.failed(&format!("the handover took {:.1?}", began.elapsed())));
            }
        }
        // If all are down, nothing can happen before they are back.
        if hits.len() < count {
            thread::sleep(outage);
        }
        hits.into_iter().try_for_each(|(kind, victim)| self.mend(kind, victim))
    }

    fn strike(&mut self, kind: Kind, victim: usize) -> Result<(), HarnessError> {
        let others = self.servers.iter().enumerate().filter(|(number, _)| *number != victim);
        let others: Vec<String> = others.map(|(_, server)| server.host.addr().to_string()).collect();
        let server = &mut self.servers[victim];
        match kind {
            Kind::Kill => server.kill(),
            Kind::Restart => server.end(),
            Kind::Pause => server.pause(),
            Kind::Partition => server.cut_off(&others, true),
            Kind::OneWay => server.cut_off(&others, false),
            Kind::FullDisk => server.disk.fill(server.pid()?),
            Kind::PowerCut => {
                server.pause()?;
                server.disk.power_off(server.pid()?)?;
                server.kill()
            }
            Kind::SlowLine => run_command(&mut limit_upload(&server.host, Some(SLOW_RATE))).map(drop),
            Kind::HangingDisk => self.hang_disk(victim),
            kind => self.err(kind, victim),
        }
    }

    fn mend(&mut self, kind: Kind, victim: usize) -> Result<(), HarnessError> {
        let server = &mut self.servers[victim];
        match kind {
            Kind::Kill | Kind::Restart | Kind::PowerCut => self.run(victim),
            Kind::Pause => server.signal(Signal::SIGCONT),
            Kind::Partition | Kind::OneWay => server.reconnect(),
            Kind::FullDisk if server.has_ended()? => Ok(()),
            Kind::FullDisk => server.disk.free(server.pid()?),
            Kind::SlowLine => run_command(&mut limit_upload(&server.host, None)).map(drop),
            Kind::HangingDisk => self.release_disk(victim),
            kind => self.make_up_for(kind, victim),
        }
    }

    /// Starts servers again that have ended by themselves, as systemd does: without space on its disk one may have to.
    pub(super) fn restart_ended(&mut self) -> Result<(), HarnessError> {
        for number in 0..self.servers.len() {
            if self.servers[number].has_ended()? {
                self.servers[number].kill()?;
                self.run(number)?;
            }
        }
        Ok(())
    }

    /// Waits until all servers have the same rows, and gives them.
    pub(super) fn agree(&self, database: Database) -> Result<Rows, HarnessError> {
        self.await_all()?;
        let same = || {
            let first = self.rows(0, database)?;
            (1..self.servers.len())
                .all(|number| self.rows(number, database).as_ref() == Some(&first))
                .then_some(first)
        };
        await_some(same).ok_or_else(|| self.failed(&format!("the servers have different rows: {database:?}")))
    }

    /// Fails if a server has reported a loss, for which no fault here gives a reason.
    pub(super) fn check_no_loss(&self) -> Result<(), HarnessError> {
        let log: String = self.servers.iter().map(|server| server.disk.log()).collect();
        let loss = log.lines().find(|line| line.contains("acknowledged changes were lost"));
        loss.map_or(Ok(()), |line| Err(self.failed(line)))
    }

    /// The rows of a server's database; `None` while its file is being replaced.
    fn rows(&self, number: usize, database: Database) -> Option<Rows> {
        let server = &self.servers[number];
        let data = server.disk.data();
        let read = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
            match database {
                Database::Registry => runtime.block_on(rows(&data)).ok(),
                Database::Logs => runtime.block_on(log_rows(&data)).ok(),
            }
        };
        run_beside(server.pid().ok()?, read).ok()?
    }

    /// An error with the last log lines of all servers.
    pub(super) fn failed(&self, what: &str) -> HarnessError {
        let mut text = what.to_owned();
        for (number, server) in self.servers.iter().enumerate() {
            let log = server.disk.log();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
            text += &format!("\n--- server {number}, {} ---\n{}", server.host.addr(), last.join("\n"));
        }
        HarnessError::Unexpected(text)
    }
}

/// A node that begins at one server, and soon tries again when it has lost it.
pub(super) fn node(url: &str, name: &str, token: &str) -> Builder {
    let node = Node::builder(url).name(name).join_token(token).port_mapping(false);
    node.backoff(Duration::from_millis(100), Duration::from_secs(1)).start_timeout(RECOVERY_TIMEOUT)
}

/// Polls until there is an answer, or the recovery timeout has passed.
fn await_some<T>(ask: impl Fn() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        let answer = ask();
        if answer.is_some() || Instant::now() > deadline {
            return answer;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

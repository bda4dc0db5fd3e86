//! One machine reaches another by `meetpoint forward` and `meetpoint send`, beside `ssh -L` and `rsync` over ssh. This file sends
//! files over loopback. `tunnels`: the rate of a tunnel. `trips`: what a round trip takes.
//!
//! The figures count the CPU time of all processes on both sides, from their start to their end.

mod trips;
mod tunnels;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::ssh;
use nix::sys::resource::{UsageWho, getrusage};

use super::HarnessError;
use super::program::program;
use meetpoint_test_support::harness::meter::machine;

const SMALL_FILES: usize = 10_000;
const SMALL_LEN: usize = 10_000;
const LOOPBACK: &str = "127.0.0.1";

/// The arguments of `meetpoint-bench reach`.
#[derive(Debug, Args)]
pub struct ReachArgs {
    /// Megabytes of a tunnel's transfer, and of the large file.
    #[arg(long, default_value_t = 1_000, value_name = "MB")]
    pub megabytes: usize,
    /// Transfers through each tunnel, in turn.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    /// Round trip between two machines, in milliseconds.
    #[arg(long, default_value_t = 20, value_name = "MS")]
    pub round_trip: u64,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// Elapsed time, and processor time of both sides.
struct Cost {
    took: Duration,
    cpu: Duration,
}

fn broken(error: impl std::fmt::Display) -> HarnessError {
    HarnessError::Unexpected(error.to_string())
}

/// The CPU time of all children that have ended, and of their children.
fn cpu_of_children() -> Result<Duration, HarnessError> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).map_err(HarnessError::os("getrusage"))?;
    let time =
        |time: nix::sys::time::TimeVal| Duration::new(time.tv_sec() as u64, time.tv_usec() as u32 * 1_000);
    Ok(time(usage.user_time()) + time(usage.system_time()))
}

/// Runs something with the processes that it needs, and ends them.
fn cost(
    start: impl FnOnce() -> Result<Vec<Process>, HarnessError>,
    run: impl FnOnce() -> Result<Duration, HarnessError>,
) -> Result<Cost, HarnessError> {
    let before = cpu_of_children()?;
    let processes = start()?;
    let took = run()?;
    // The newest first: a tunnel before what it leads to.
    for mut process in processes.into_iter().rev() {
        process.terminate().map_err(broken)?;
    }
    Ok(Cost { took, cpu: cpu_of_children()? - before })
}

struct Setup<'a> {
    program: &'a Path,
    server: &'a Server,
    folder: &'a Path,
    /// The machine that is reached, and the one that reaches it. They may be the same.
    home: &'a Host,
    laptop: &'a Host,
    home_ip: &'a str,
}

impl Setup<'_> {
    fn meetpoint(&self, host: &Host, args: &[&str]) -> Command {
        let mut command = host.command(self.program);
        command.env("XDG_CONFIG_HOME", self.folder.join(args[0]));
        command.env("MEETPOINT_RENDEZVOUS", self.server.url());
        command.env("MEETPOINT_JOIN_TOKEN", self.server.join_token()).args(args);
        command
    }

    fn start(&self, host: &Host, args: &[&str], says: &'static str) -> Result<Process, HarnessError> {
        let mut process = Process::spawn(args[0], &mut self.meetpoint(host, args)).map_err(broken)?;
        process.expect_line(says, STEP_TIMEOUT, |line| line.contains(says).then_some(())).map_err(broken)?;
        Ok(process)
    }

    fn ssh(&self) -> Vec<String> {
        [ssh::client(self.folder), vec!["-p".to_owned(), ssh::PORT.to_owned()]].concat()
    }

    fn sshd(&self) -> Process {
        for key in ["host", "user", "host.pub", "user.pub"] {
            // The file is left from the run before.
            let _ = std::fs::remove_file(self.folder.join(key));
        }
        let mut sshd = self.home.command(ssh::PROGRAM);
        if self.home_ip != LOOPBACK {
            sshd.args(["-o", &format!("ListenAddress={}:{}", self.home_ip, ssh::PORT)]);
        }
        ssh::start(sshd, self.folder)
    }

    /// Sends a file or folder by both programs.
    fn files(&self, what: &str) -> Result<[Cost; 2], HarnessError> {
        let source = self.folder.join(what).display().to_string();
        let (inbox, copies) = (self.folder.join("inbox"), self.folder.join("copies"));
        std::fs::create_dir_all(&copies).map_err(HarnessError::io("a folder"))?;
        let timed = |command: &mut Command| {
            let begun = Instant::now();
            let output = command.stdin(Stdio::null()).output().map_err(HarnessError::io("a program"))?;
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            if output.status.success() { Ok(begun.elapsed()) } else { Err(HarnessError::Unexpected(said)) }
        };
        let into = inbox.display().to_string();
        let up = ["up", "--name", "home", "--inbox", &into, "--accept-from", "laptop"];
        let ours = cost(
            || Ok(vec![self.start(self.home, &up, "offers")?]),
            || timed(&mut self.meetpoint(self.laptop, &["send", "--as", "laptop", &source, "home"])),
        )?;
        let shell = format!("ssh {}", self.ssh().join(" "));
        let target = format!("root@{}:{}", self.home_ip, copies.display());
        let theirs = cost(
            || Ok(vec![self.sshd()]),
            || timed(self.laptop.command("rsync").args(["-a", "-e", &shell, &source, &target])),
        )?;
        Ok([ours, theirs])
    }
}

/// Prints the cost of both programs, as Markdown.
pub fn run(args: &ReachArgs) -> Result<(), HarnessError> {
    crate::run::prepare()?;
    let program = program(args.meetpoint.as_deref())?;
    println!("{}\n\n| | Meetpoint | ssh, rsync |\n|---|---|---|", machine());
    tunnels::run(&program, args)?;
    send_files(&program, args)?;
    trips::run(&program, Duration::from_millis(args.round_trip))
}

fn print_row(what: &str, costs: [Cost; 2]) {
    let [ours, theirs] =
        costs.map(|cost| format!("{:.2} s, {:.2} s CPU", cost.took.as_secs_f64(), cost.cpu.as_secs_f64()));
    println!("| {what} | {ours} | {theirs} |");
}

/// Starts a server that the machines reach at this address of `home`.
fn serve(program: &Path, home: &Host, ip: &str, folder: &Path) -> Server {
    let server = Server::start(home.command(program), &folder.join("data"), &[]);
    Server { http: format!("{ip}:8080").parse().expect("an address"), ..server }
}

fn send_files(program: &Path, args: &ReachArgs) -> Result<(), HarnessError> {
    let mut lab = Lab::new()?;
    let (home, folder) =
        (&lab.node(NatKind::PortRestricted)?, tempfile::tempdir().map_err(HarnessError::io("a directory"))?);
    let server = serve(program, home, LOOPBACK, folder.path());
    let setup =
        Setup { program, server: &server, folder: folder.path(), home, laptop: home, home_ip: LOOPBACK };
    let made = || -> std::io::Result<()> {
        let mut large = std::fs::File::create(folder.path().join("large"))?;
        for part in 0..args.megabytes {
            large.write_all(&vec![part as u8; 1_000_000])?;
        }
        std::fs::create_dir(folder.path().join("small"))?;
        for number in 0..SMALL_FILES {
            std::fs::write(folder.path().join(format!("small/{number}")), vec![number as u8; SMALL_LEN])?;
        }
        Ok(())
    };
    made().map_err(HarnessError::io("the files"))?;
    print_row(&format!("a file of {} MB: `send`, `rsync`", args.megabytes), setup.files("large")?);
    print_row(&format!("{SMALL_FILES} files of {} KB", SMALL_LEN / 1_000), setup.files("small")?);
    Ok(())
}

//! One machine reaches another by `meetpoint forward` and `meetpoint send`, beside `ssh -L` and `rsync` over ssh. Over loopback.
//! `trips`: what a round trip takes.
//!
//! The figures count the CPU time of all processes on both sides, from their start to their end.

mod trips;

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::Process;
use meetpoint_tests::binary::{STEP_TIMEOUT, Server};
use meetpoint_tests::ssh;
use nix::sys::resource::{UsageWho, getrusage};

use super::BenchError;
use super::meter::machine;
use super::program::program;

const SMALL_FILES: usize = 10_000;
const SMALL_LEN: usize = 10_000;
/// Where the tunnels listen.
const SSH_TUNNEL: &str = "9022";

/// The arguments of `meetpoint-bench reach`.
#[derive(Debug, Args)]
pub struct ReachArgs {
    /// Megabytes of a tunnel's transfer, and of the large file.
    #[arg(long, default_value_t = 1_000, value_name = "MB")]
    pub megabytes: usize,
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

fn broken(error: impl std::fmt::Display) -> BenchError {
    BenchError::Unexpected(error.to_string())
}

/// The CPU time of all children that have ended, and of their children.
fn cpu_of_children() -> Result<Duration, BenchError> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).map_err(BenchError::os("getrusage"))?;
    let time =
        |time: nix::sys::time::TimeVal| Duration::new(time.tv_sec() as u64, time.tv_usec() as u32 * 1_000);
    Ok(time(usage.user_time()) + time(usage.system_time()))
}

/// Runs something with the processes that it needs, and ends them.
fn cost(
    start: impl FnOnce() -> Result<Vec<Process>, BenchError>,
    run: impl FnOnce() -> Result<Duration, BenchError>,
) -> Result<Cost, BenchError> {
    let before = cpu_of_children()?;
    let processes = start()?;
    let took = run()?;
    // The newest first: a tunnel before what it leads to.
    for mut process in processes.into_iter().rev() {
        process.terminate().map_err(broken)?;
    }
    Ok(Cost { took, cpu: cpu_of_children()? - before })
}

/// Starts a server that discards its input and replies with the number of bytes.
fn sink() -> Result<u16, BenchError> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(BenchError::io("a port"))?;
    let port = listener.local_addr().map_err(BenchError::io("a port"))?.port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            std::thread::spawn(move || {
                let (mut buffer, mut total) = (vec![0; 256 << 10], 0u64);
                while let Ok(count @ 1..) = stream.read(&mut buffer) {
                    total += count as u64;
                }
                // The client may have gone.
                let _ = stream.write_all(&total.to_be_bytes());
            });
        }
    });
    Ok(port)
}

/// Sends `megabytes` to a port, and waits until the other end has them.
fn transfer(port: &str, megabytes: usize) -> Result<Duration, BenchError> {
    let failed = BenchError::io("the transfer");
    let send = || {
        let mut stream = TcpStream::connect(format!("127.0.0.1:{port}"))?;
        let (part, begun) = (vec![7; 1_000_000], Instant::now());
        for _ in 0..megabytes {
            stream.write_all(&part)?;
        }
        stream.shutdown(std::net::Shutdown::Write)?;
        let mut total = [0; 8];
        stream.read_exact(&mut total)?;
        assert_eq!(u64::from_be_bytes(total), megabytes as u64 * 1_000_000, "all of it arrives");
        Ok(begun.elapsed())
    };
    send().map_err(failed)
}

struct Setup<'a> {
    program: &'a Path,
    server: &'a Server,
    folder: &'a Path,
}

impl Setup<'_> {
    fn meetpoint(&self, args: &[&str]) -> Command {
        let mut command = Command::new(self.program);
        command.env("XDG_CONFIG_HOME", self.folder.join(args[0]));
        command.env("MEETPOINT_RENDEZVOUS", self.server.url());
        command.env("MEETPOINT_JOIN_TOKEN", self.server.join_token()).args(args);
        command
    }

    fn start(&self, args: &[&str], says: &'static str) -> Result<Process, BenchError> {
        let mut process = Process::spawn(args[0], &mut self.meetpoint(args)).map_err(broken)?;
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
        ssh::start(Command::new(ssh::PROGRAM), self.folder)
    }

    fn tunnels(&self, megabytes: usize) -> Result<[Cost; 2], BenchError> {
        let port = sink()?;
        let offer = format!("sink={port}");
        let ours = || {
            let up = self.start(&["up", "--name", "home", "--offer", &offer], "offers")?;
            Ok(vec![up, self.start(&["forward", "home:sink", "9021"], "leads to")?])
        };
        let theirs = || {
            let sshd = self.sshd();
            let mut tunnel = Command::new("ssh");
            let route = format!("{SSH_TUNNEL}:127.0.0.1:{port}");
            tunnel.args(self.ssh()).args(["-N", "-L", &route, "root@127.0.0.1"]);
            let tunnel = Process::spawn("ssh", &mut tunnel).map_err(broken)?;
            let begun = Instant::now();
            while TcpStream::connect(format!("127.0.0.1:{SSH_TUNNEL}")).is_err() {
                if begun.elapsed() > STEP_TIMEOUT {
                    return Err(BenchError::Unexpected("ssh does not listen".to_owned()));
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            Ok(vec![sshd, tunnel])
        };
        let ours = cost(ours, || transfer("9021", megabytes))?;
        Ok([ours, cost(theirs, || transfer(SSH_TUNNEL, megabytes))?])
    }

    /// Sends a file or folder by both programs.
    fn files(&self, what: &str) -> Result<[Cost; 2], BenchError> {
        let source = self.folder.join(what).display().to_string();
        let (inbox, copies) = (self.folder.join("inbox"), self.folder.join("copies"));
        std::fs::create_dir_all(&copies).map_err(BenchError::io("a folder"))?;
        let timed = |command: &mut Command| {
            let begun = Instant::now();
            let output = command.stdin(Stdio::null()).output().map_err(BenchError::io("a program"))?;
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            if output.status.success() { Ok(begun.elapsed()) } else { Err(BenchError::Unexpected(said)) }
        };
        let into = inbox.display().to_string();
        let up = ["up", "--name", "home", "--inbox", &into, "--accept-from", "laptop"];
        let ours = cost(
            || Ok(vec![self.start(&up, "offers")?]),
            || timed(&mut self.meetpoint(&["send", "--as", "laptop", &source, "home"])),
        )?;
        let shell = format!("ssh {}", self.ssh().join(" "));
        let target = format!("root@127.0.0.1:{}", copies.display());
        let theirs = cost(
            || Ok(vec![self.sshd()]),
            || timed(Command::new("rsync").args(["-a", "-e", &shell, &source, &target])),
        )?;
        Ok([ours, theirs])
    }
}

/// Prints the cost of both programs, as Markdown.
pub fn run(args: &ReachArgs) -> Result<(), BenchError> {
    let program = program(args.meetpoint.as_deref())?;
    let folder = tempfile::tempdir().map_err(BenchError::io("a directory"))?;
    let server = Server::on_loopback_by(&program, &folder.path().join("data"), &[]);
    let setup = Setup { program: &program, server: &server, folder: folder.path() };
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
    made().map_err(BenchError::io("the files"))?;
    println!("{}\n\n| | Meetpoint | ssh, rsync |\n|---|---|---|", machine());
    let large = format!("{} MB", args.megabytes);
    for (what, [ours, theirs]) in [
        (format!("{large} through a tunnel: `forward`, `ssh -L`"), setup.tunnels(args.megabytes)?),
        (format!("a file of {large}: `send`, `rsync`"), setup.files("large")?),
        (format!("{SMALL_FILES} files of {} KB", SMALL_LEN / 1_000), setup.files("small")?),
    ] {
        let shown =
            |cost: &Cost| format!("{:.2} s, {:.2} s CPU", cost.took.as_secs_f64(), cost.cpu.as_secs_f64());
        println!("| {what} | {} | {} |", shown(&ours), shown(&theirs));
    }
    trips::run(&program, Duration::from_millis(args.round_trip))
}

//! Two members with a slow route between them, and a third one that is near to both.
//!
//! The two are behind NATs and ask each other something all the time. When their member says that the third one carries what they send,
//! the requests are quicker. Then that one is killed.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Host, Lab, NatKind, Process};

use super::HarnessError;
use super::program::program;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::harness::delay::{SlowRoute, SlowSwitch};
use meetpoint_test_support::harness::meter::machine;

const PORT: &str = "4369";
/// The number of requests whose median is taken.
const REQUESTS: usize = 9;
/// Timeout for a detour to be chosen. It has to be quicker for a minute, and is probed every ten seconds.
const DETOUR_TIMEOUT: Duration = Duration::from_secs(100);
/// A request that takes longer is lost.
const LOST_AFTER: Duration = Duration::from_secs(10);

/// How slow the routes are.
#[derive(Debug, Args)]
pub struct DetoursArgs {
    /// Round trip between any two members, in milliseconds.
    #[arg(long, default_value_t = 20, value_name = "MS")]
    pub round_trip: u64,
    /// By how much the route between the two is slower.
    #[arg(long, default_value_t = 100, value_name = "MS")]
    pub slower_by: u64,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// A member, as an operator sees it.
struct Member<'a> {
    host: &'a Host,
    program: &'a Path,
    folder: &'a Path,
    name: &'static str,
}

impl Member<'_> {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = self.host.command(self.program);
        let socket = format!("meetpoint-{}.sock", self.name);
        command.current_dir(self.folder).env("MEETPOINT_SOCKET", socket).arg("cluster").args(args);
        command
    }

    fn start(&self, more: &[&str]) -> Result<Process, HarnessError> {
        let mut command =
            self.command(&["start", "--name", self.name, "--cluster-secret-file", "secret", "--json"]);
        let mut process = Process::spawn(self.name, command.args(more)).map_err(broken)?;
        process
            .expect_line("its members", STEP_TIMEOUT, |line| line.contains("members").then_some(()))
            .map_err(broken)?;
        Ok(process)
    }

    fn says(&self, args: &[&str]) -> Result<String, HarnessError> {
        let output = self.command(args).output().map_err(HarnessError::io("meetpoint cluster"))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        Err(HarnessError::Unexpected(String::from_utf8_lossy(&output.stderr).into_owned()))
    }

    /// The median of some requests, with the start of the program that asks.
    fn request(&self, peer: &str) -> Result<Duration, HarnessError> {
        let mut times = Vec::new();
        for _ in 0..REQUESTS {
            let begun = Instant::now();
            self.says(&["request", peer, "echo", "x"])?;
            times.push(begun.elapsed());
        }
        times.sort();
        Ok(times[REQUESTS / 2])
    }
}

fn broken(error: impl std::fmt::Display) -> HarnessError {
    HarnessError::Unexpected(error.to_string())
}

/// Prints how long requests take before and after, as Markdown.
pub fn run(args: &DetoursArgs) -> Result<(), HarnessError> {
    super::run::prepare()?;
    let program = program(args.meetpoint.as_deref())?;
    let mut lab = Lab::new()?;
    let [one, other] = [lab.node(NatKind::PortRestricted)?, lab.node(NatKind::PortRestricted)?];
    let slower = SlowRoute {
        between: [one.public_addr(), other.public_addr()],
        by: Duration::from_millis(args.slower_by) / 2,
    };
    let _slow = SlowSwitch::replace(&lab, Duration::from_millis(args.round_trip) / 2, Some(slower))?;
    let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let secret = "0123456789abcdef0123456789abcdef";
    std::fs::write(folder.path().join("secret"), secret).map_err(HarnessError::io("the secret"))?;
    let member = |host, name| Member { host, program: &program, folder: folder.path(), name };
    let (ada, bea, carol) = (member(&one, "ada"), member(&other, "bea"), member(lab.server(), "carol"));
    let seed = format!("carol@{}:{PORT}", lab.server().addr());
    let mut carrier = carol.start(&["--port", PORT, "--host", &lab.server().addr().to_string()])?;
    let _members = [ada.start(&["--seed", &seed])?, bea.start(&["--seed", &seed])?];
    let _echo =
        Process::spawn("echo", &mut bea.command(&["receive", "echo", "--", "cat"])).map_err(broken)?;

    // The service may not be there yet.
    let begun = Instant::now();
    while ada.says(&["request", "bea", "echo", "x"]).is_err() && begun.elapsed() < STEP_TIMEOUT {}
    let before = ada.request("bea")?;
    let begun = Instant::now();
    let explained = loop {
        let explained = ada.says(&["explain", "bea"])?;
        if explained.contains("carol") {
            break explained;
        }
        if begun.elapsed() > DETOUR_TIMEOUT {
            return Err(HarnessError::Unexpected(format!("no detour after {DETOUR_TIMEOUT:?}: {explained}")));
        }
        ada.request("bea")?;
    };
    let (taken_after, after) = (begun.elapsed(), ada.request("bea")?);
    carrier.kill().map_err(broken)?;
    let begun = Instant::now();
    while ada.says(&["request", "bea", "echo", "x"]).is_err() {
        if begun.elapsed() > LOST_AFTER {
            return Err(HarnessError::Unexpected("the two have not found back to each other".to_owned()));
        }
    }
    let resumed = begun.elapsed();

    println!("{}\n\n| | |\n|---|---|", machine());
    println!("| a request by the direct path | {} ms |", before.as_millis());
    println!("| the same through a third member | {} ms |", after.as_millis());
    println!("| it was taken after | {} s |", taken_after.as_secs());
    println!("| the first request after the third member was killed | {} ms |", resumed.as_millis());
    println!("\n{explained}");
    Ok(())
}

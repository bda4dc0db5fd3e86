//! Visitors reach a web server at home through a public server, using either
//! `meetpoint up --publish` or nginx as a plain reverse proxy.
//!
//! The visitors run on the public server's machine, so the round trip is that between server and home. CPU time is that of all processes
//! between the visitors and the web server, on both machines.

mod contestants;

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Lab, NatKind, Process, SERVER_ADDRS};

use super::program::program;
use super::{HarnessError, run_command};
use contestants::{Contestant, HOST, Machines};
use meetpoint_test_support::harness::delay::SlowSwitch;
use meetpoint_test_support::harness::meter::{Meter, machine};

/// The visitors that ask for small answers as fast as they can.
const BUSY_VISITORS: usize = 200;
/// The visitors of the crowd that ask twice a second, and those that download at 20 KB/s.
const CROWD_VISITORS: usize = 950;
const SLOW_VISITORS: usize = 50;
const FIRST_BYTE_SAMPLES: usize = 41;
/// Seconds before each measurement of many visitors, in which they connect.
const WARM_UP_S: u64 = 4;

/// The arguments of `meetpoint-bench ingress`.
#[derive(Debug, Args)]
pub struct IngressArgs {
    /// Megabytes of the download.
    #[arg(long, default_value_t = 1_000, value_name = "MB")]
    pub megabytes: u64,
    /// Seconds that each measurement of many visitors takes.
    #[arg(long, default_value_t = 5)]
    pub seconds: u64,
    /// Round trip between server and home, in milliseconds.
    #[arg(long, default_value_t = 20, value_name = "MS")]
    pub round_trip: u64,
    /// Only this contestant; may be repeated.
    #[arg(long, value_enum)]
    pub only: Vec<Contestant>,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// A contestant that runs.
struct Running<'a> {
    machines: &'a Machines,
    processes: Vec<Process>,
    seconds: u64,
}

impl Running<'_> {
    fn cpu(&self) -> Result<Duration, HarnessError> {
        self.processes.iter().map(|process| Meter::new(process.id())?.cpu()).sum()
    }

    fn curl(&self, args: &[&str], path: &str) -> Command {
        let mut curl = self.machines.server.command("curl");
        curl.args(["--silent", "--show-error", "--fail", "--insecure", "--http1.1", "--output", "/dev/null"]);
        curl.arg("--connect-to")
            .arg(format!("::{}:", SERVER_ADDRS[0]))
            .args(args)
            .arg(format!("https://{HOST}/{path}"));
        curl
    }

    /// The median time to the first byte on a new connection, its TLS handshake included.
    fn first_byte(&self) -> Result<String, HarnessError> {
        let sample = |_| {
            let text = run_command(&mut self.curl(&["--write-out", "%{time_starttransfer}"], "small"))?;
            text.parse::<f64>().map_err(|_| HarnessError::Unexpected(text))
        };
        let mut times = (0..FIRST_BYTE_SAMPLES).map(sample).collect::<Result<Vec<_>, _>>()?;
        times.sort_by(f64::total_cmp);
        Ok(format!("{:.1}", times[times.len() / 2] * 1e3))
    }

    /// Lets visitors ask for the small file. Returns the sorted times of their answers in microseconds, and the CPU time meanwhile.
    fn visit(&self, visitors: usize, more: &[&str]) -> Result<(Vec<u64>, Duration), HarnessError> {
        let log = self.machines.folder.path().join("answers");
        std::fs::write(&log, "").map_err(HarnessError::io("h2load's log"))?;
        let mut h2load = self.machines.server.command("h2load");
        h2load.args(["--h1", &format!("--clients={visitors}"), &format!("--duration={}", self.seconds)]);
        h2load
            .args([&format!("--warm-up-time={WARM_UP_S}"), &format!("--connect-to={}:443", SERVER_ADDRS[0])]);
        // Meetpoint would select P-384, with which h2load needs several seconds for its handshakes.
        h2load.arg("--groups=X25519");
        h2load.arg("--log-file").arg(&log).args(more).arg(format!("https://{HOST}/small"));
        let mut h2load = Process::spawn("h2load", &mut h2load)?;
        let timeout = Duration::from_secs(WARM_UP_S + self.seconds + 60);
        h2load.expect_line("its start", timeout, |line| {
            line.starts_with("Main benchmark duration is started").then_some(())
        })?;
        let before = self.cpu()?;
        h2load.expect_line("its end", timeout, |line| {
            line.starts_with("Main benchmark duration is over").then_some(())
        })?;
        let cpu = self.cpu()? - before;
        // With clients that are still connecting, h2load never ends by itself. It has written each answer already.
        h2load.kill()?;
        let log = std::fs::read_to_string(log).map_err(HarnessError::io("h2load's log"))?;
        let time = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
            [_, "200", micros, ..] => micros.parse().map_err(|_| HarnessError::Unexpected(line.to_owned())),
            _ => Err(HarnessError::Unexpected(format!("an answer is not 200: {line}"))),
        };
        let mut times = log.lines().map(time).collect::<Result<Vec<u64>, _>>()?;
        times.sort_unstable();
        if times.is_empty() {
            Err(HarnessError::Unexpected(h2load.output().to_string()))
        } else {
            Ok((times, cpu))
        }
    }

    fn small_answers(&self) -> Result<String, HarnessError> {
        let (times, cpu) = self.visit(BUSY_VISITORS, &[])?;
        Ok(format!(
            "{} | {:.0}",
            times.len() as u64 / self.seconds,
            cpu.as_secs_f64() * 1e6 / times.len() as f64
        ))
    }

    fn download(&self) -> Result<String, HarnessError> {
        let (before, begun) = (self.cpu()?, Instant::now());
        run_command(&mut self.curl(&[], "large"))?;
        Ok(format!("{:.1} | {:.2}", begun.elapsed().as_secs_f64(), (self.cpu()? - before).as_secs_f64()))
    }

    fn crowd(&self) -> Result<String, HarnessError> {
        let slow = |_| Process::spawn("a slow visitor", &mut self.curl(&["--limit-rate", "20k"], "large"));
        let _slow = (0..SLOW_VISITORS).map(slow).collect::<Result<Vec<_>, _>>()?;
        let (times, _) = self.visit(CROWD_VISITORS, &["--rps=2"])?;
        Ok(format!(
            "{} | {:.0}",
            times.len() as u64 / self.seconds,
            times[times.len() * 99 / 100] as f64 / 1e3
        ))
    }
}

/// Prints a row for each contestant, as Markdown.
pub fn run(args: &IngressArgs) -> Result<(), HarnessError> {
    let program = program(args.meetpoint.as_deref())?;
    crate::run::prepare()?;
    let mut lab = Lab::new()?;
    let home = lab.node(NatKind::Open)?;
    let _switch = SlowSwitch::replace(&lab, Duration::from_millis(args.round_trip) / 2, None)?;
    let machines = Machines::new(lab.server().clone(), home, program)?;
    let _site = machines.start_site(args.megabytes)?;
    println!("{}\n", machine());
    println!(
        "| | first byte, ms | requests/s | CPU each, us | {} MB, s | CPU, s | crowd: answers/s | p99, ms |",
        args.megabytes
    );
    println!("|---|---|---|---|---|---|---|---|");
    for contestant in
        Contestant::ALL.into_iter().filter(|one| args.only.is_empty() || args.only.contains(one))
    {
        let running =
            Running { machines: &machines, processes: machines.start(contestant)?, seconds: args.seconds };
        run_command(&mut running.curl(&["--retry", "10", "--retry-all-errors"], "small"))?;
        let cells = [running.first_byte()?, running.small_answers()?, running.download()?, running.crowd()?];
        println!("| {} | {} |", contestant.title(), cells.join(" | "));
    }
    Ok(())
}

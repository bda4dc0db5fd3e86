//! One stream on the lines that people have, beside TCP with CUBIC and iroh.
//!
//! Each contestant has a lab of its own with the same line and the same losses. A laptop behind a NAT downloads from a public machine, and has
//! bytes echoed over a second connection meanwhile.

mod contestant;

use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{io, thread};

use clap::{Args, ValueEnum};

use super::HarnessError;
use super::compare::Series;
use super::program::program;
use super::table::medians;
use super::workload::{Figure, figure};
use contestant::{Contestant, DOWNLOAD, ECHO, Pipe, Rig};
use meetpoint_test_support::harness::delay::Line;
use meetpoint_test_support::harness::meter::machine;

/// The pause between two echoes.
const ECHO_INTERVAL: Duration = Duration::from_millis(100);

/// The arguments of `meetpoint-bench lines`.
#[derive(Debug, Args)]
pub struct LinesArgs {
    /// Only these cases; all without it.
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    pub only: Vec<Case>,
    /// The duration of each download.
    #[arg(long, default_value_t = 20)]
    pub seconds: u64,
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// The program of `tools/bench/iroh`. Without it iroh is left out.
    #[arg(long, value_name = "PROGRAM")]
    pub iroh: Option<PathBuf>,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// A line, and what is measured on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// 20 Mbit/s, 40 ms, 1 % of packets 5 ms late.
    Reordering,
    /// 20 Mbit/s, 40 ms, 1 % loss.
    Loss,
    /// 100 Mbit/s, 200 ms, 0.1 % loss.
    LongFat,
    /// 10 Mbit/s, 40 ms, a buffer of one second.
    Bufferbloat,
    /// 100 Mbit/s, 40 ms, only through an HTTP proxy.
    Proxy,
    /// From the start of a process to its first answered byte, at 200 ms.
    Start,
    /// The same without UDP.
    StartRelayed,
}

impl Case {
    fn line(self) -> Line {
        let clean = |mbit_per_s: u32, round_trip_ms: u64| {
            let round_trip = Duration::from_millis(round_trip_ms);
            Line { mbit_per_s, round_trip, buffer: round_trip, lost_permille: 0, late_permille: 0 }
        };
        match self {
            Self::Reordering => Line { late_permille: 10, ..clean(20, 40) },
            Self::Loss => Line { lost_permille: 10, ..clean(20, 40) },
            Self::LongFat => Line { lost_permille: 1, ..clean(100, 200) },
            Self::Bufferbloat => Line { buffer: Duration::from_secs(1), ..clean(10, 40) },
            Self::Proxy => clean(100, 40),
            Self::Start | Self::StartRelayed => clean(100, 200),
        }
    }
}

/// Measures, and prints a table for each case.
pub fn run(args: &LinesArgs) -> Result<(), HarnessError> {
    let mut contestants = vec![Contestant::Tcp, Contestant::Meetpoint(program(args.meetpoint.as_deref())?)];
    contestants.extend(args.iroh.clone().map(Contestant::Iroh));
    println!("{}\n", machine());
    for &case in if args.only.is_empty() { Case::value_variants() } else { &args.only } {
        let series = |contestant: &Contestant| {
            let rounds = (0..args.rounds).map(|round| measure(contestant, case, round, args.seconds));
            Ok(Series {
                name: contestant.name().to_owned(),
                rounds: rounds.collect::<Result<_, HarnessError>>()?,
            })
        };
        // Only the fastest case would make the contestants compete for the processors.
        let all: Result<Vec<Series>, HarnessError> = match case {
            Case::Proxy => contestants.iter().map(series).collect(),
            _ => thread::scope(|scope| {
                let running: Vec<_> = contestants.iter().map(|one| scope.spawn(|| series(one))).collect();
                running.into_iter().map(|one| one.join().expect("no panic")).collect()
            }),
        };
        println!("{}", medians(&format!("{case:?}"), &all?));
    }
    Ok(())
}

fn measure(
    contestant: &Contestant,
    case: Case,
    round: usize,
    seconds: u64,
) -> Result<Vec<Figure>, HarnessError> {
    let rig = Rig::new(contestant, case, round)?;
    let started = Instant::now();
    let figures = rig.open(ECHO).and_then(|echo| match case {
        Case::Start | Case::StartRelayed => {
            Ok(vec![figure("round trips", started.elapsed().div_duration_f64(case.line().round_trip), 1)])
        }
        _ => download(rig.open(DOWNLOAD)?, echo, Duration::from_secs(seconds)),
    });
    figures.map_err(HarnessError::io(contestant.name()))
}

fn download(mut data: Pipe, mut echo: Pipe, duration: Duration) -> io::Result<Vec<Figure>> {
    let end = Instant::now() + duration;
    let mut trips = Vec::new();
    let bytes = thread::scope(|scope| {
        let reading = scope.spawn(|| data.read_until(end));
        while trips.is_empty() || Instant::now() < end {
            let sent = Instant::now();
            echo.exchange(ECHO)?;
            trips.push(sent.elapsed());
            thread::sleep(ECHO_INTERVAL);
        }
        reading.join().expect("no panic")
    })?;
    trips.sort();
    let rate = 8e-6 * bytes as f64 / duration.as_secs_f64();
    Ok(vec![
        figure("Mbit/s", rate, 1),
        figure("echo, median ms", 1e3 * trips[trips.len() / 2].as_secs_f64(), 0),
    ])
}

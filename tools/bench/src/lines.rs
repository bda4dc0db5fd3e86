//! One stream on the lines that people have, compared with TCP and iroh.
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
use meetpoint_test_support::harness::meter::machine;
use meetpoint_test_support::line::Line;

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
    /// Another build of Meetpoint to compare with.
    #[arg(long, value_name = "PROGRAM")]
    pub baseline: Option<PathBuf>,
}

/// A line, and what is measured on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// 20 Mbit/s, 40 ms, 1 % of packets 5 ms late.
    Reordering,
    /// 20 Mbit/s, 40 ms, 1 % loss.
    Loss,
    /// 20 Mbit/s, 40 ms, 3 % loss.
    HeavyLoss,
    /// The same as `loss`, with up to 10 ms of jitter.
    LossJitter,
    /// The same as `loss`, with 1 % of packets 5 ms late.
    LossReordering,
    /// The same as `loss`, with a token bucket instead of a queue.
    LossPolicer,
    /// 100 Mbit/s, 200 ms, 0.1 % loss.
    LongFat,
    /// 1 Gbit/s, 150 ms.
    Gigabit,
    /// No emulated link, so the CPU is the limit.
    Lan,
    /// The same without UDP, and without the relay's rate limits.
    LanRelayed,
    /// 20 Mbit/s, 40 ms, a buffer of 5 ms, shared with a download over TCP with CUBIC.
    SharedShort,
    /// The same with a buffer of 40 ms.
    Shared,
    /// The same with a buffer of one second.
    SharedLong,
    /// 10 Mbit/s, 40 ms, a buffer of one second.
    Bufferbloat,
    /// 100 Mbit/s, 40 ms, only through an HTTP proxy.
    Proxy,
    /// The same as `loss`, only through an HTTP proxy.
    ProxyLoss,
    /// From the start of a process to its first answered byte, at 200 ms.
    Start,
    /// The same without UDP.
    StartRelayed,
}

impl Case {
    fn line(self) -> Line {
        let dsl = Line::clean(20, 40);
        let lossy = Line { lost_permille: 10, ..dsl };

        match self {
            Self::Reordering => Line { late_permille: 10, ..dsl },
            Self::Loss | Self::ProxyLoss => lossy,
            Self::HeavyLoss => Line { lost_permille: 30, ..dsl },
            Self::LossJitter => Line { jitter: Duration::from_millis(10), ..lossy },
            Self::LossReordering => Line { late_permille: 10, ..lossy },
            Self::LossPolicer => Line { is_policed: true, ..lossy },
            Self::LongFat => Line { lost_permille: 1, ..Line::clean(100, 200) },
            Self::Gigabit => Line::clean(1_000, 150),
            Self::Lan | Self::LanRelayed => Line::clean(u32::MAX, 0),
            Self::SharedShort => Line { buffer: Duration::from_millis(5), ..dsl },
            Self::Shared => dsl,
            Self::SharedLong => Line { buffer: Duration::from_secs(1), ..dsl },
            Self::Bufferbloat => Line { buffer: Duration::from_secs(1), ..Line::clean(10, 40) },
            Self::Proxy => Line::clean(100, 40),
            Self::Start | Self::StartRelayed => Line::clean(100, 200),
        }
    }

    const fn uses_proxy(self) -> bool {
        matches!(self, Self::Proxy | Self::ProxyLoss)
    }

    const fn is_shared(self) -> bool {
        matches!(self, Self::SharedShort | Self::Shared | Self::SharedLong)
    }

    /// Returns whether the bandwidth-delay product is too large for TCP's default buffers.
    const fn is_long(self) -> bool {
        matches!(self, Self::LongFat | Self::Gigabit)
    }

    /// Returns whether contestants that ran concurrently would compete for the processors.
    const fn needs_whole_machine(self) -> bool {
        matches!(self, Self::Gigabit | Self::Lan | Self::LanRelayed | Self::Proxy)
    }
}

/// Measures, and prints a table for each case.
pub fn run(args: &LinesArgs) -> Result<(), HarnessError> {
    let meetpoint = Contestant::Meetpoint(program(args.meetpoint.as_deref())?);
    let mut contestants = vec![Contestant::Bbr, Contestant::Cubic, meetpoint];
    contestants.extend(args.baseline.clone().map(Contestant::Baseline));
    contestants.extend(args.iroh.clone().map(Contestant::Iroh));

    println!("{}\n", machine());
    for &case in if args.only.is_empty() { Case::value_variants() } else { &args.only } {
        // The algorithm is a property of the route, so BBR would also apply to the competing download.
        let contestants = &contestants[usize::from(case.is_shared())..];
        println!("{}", medians(&format!("{case:?}"), &measure_rounds(contestants, case, args)?));
    }
    Ok(())
}

/// Measures all contestants in each round, so that they see the same conditions on the machine.
fn measure_rounds(
    contestants: &[Contestant],
    case: Case,
    args: &LinesArgs,
) -> Result<Vec<Series>, HarnessError> {
    let mut all: Vec<Series> =
        contestants.iter().map(|one| Series { name: one.name().to_owned(), rounds: Vec::new() }).collect();

    for round in 0..args.rounds {
        let measure = |contestant| measure(contestant, case, round, args.seconds);
        let results: Vec<_> = if case.needs_whole_machine() {
            contestants.iter().map(measure).collect()
        } else {
            thread::scope(|scope| {
                let running: Vec<_> =
                    contestants.iter().map(|one| scope.spawn(move || measure(one))).collect();
                running.into_iter().map(|one| one.join().expect("no panic")).collect()
            })
        };

        for (series, figures) in all.iter_mut().zip(results) {
            series.rounds.push(figures?);
        }
    }
    Ok(all)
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
        _ => download(&rig, case, echo, Duration::from_secs(seconds)),
    });
    figures.map_err(HarnessError::io(contestant.name()))
}

fn download(rig: &Rig<'_>, case: Case, mut echo: Pipe, duration: Duration) -> io::Result<Vec<Figure>> {
    let mut downloads = vec![rig.open(DOWNLOAD)?];
    if case.is_shared() {
        downloads.push(rig.open_as(&Contestant::Cubic, DOWNLOAD)?);
    }

    let cpu_before = rig.cpu_time(&downloads[0])?;
    let end = Instant::now() + duration;
    let mut trips = Vec::new();
    let received: Vec<usize> = thread::scope(|scope| {
        let reading: Vec<_> = downloads.iter_mut().map(|data| scope.spawn(|| data.read_until(end))).collect();
        while trips.is_empty() || Instant::now() < end {
            let sent = Instant::now();
            echo.exchange(ECHO)?;
            trips.push(sent.elapsed());
            thread::sleep(ECHO_INTERVAL);
        }
        reading.into_iter().map(|one| one.join().expect("no panic")).collect::<io::Result<_>>()
    })?;

    let cpu_after = rig.cpu_time(&downloads[0])?;
    let megabits = 8e-6 * received[0] as f64;

    let rate = |(name, bytes)| figure(name, 8e-6 * bytes as f64 / duration.as_secs_f64(), 1);
    let mut figures: Vec<_> = ["Mbit/s", "competing Mbit/s"].into_iter().zip(received).map(rate).collect();
    trips.sort();
    figures.push(figure("echo, median ms", 1e3 * trips[trips.len() / 2].as_secs_f64(), 0));
    figures.push(figure("echo, longest ms", 1e3 * trips[trips.len() - 1].as_secs_f64(), 0));
    figures.push(figure("dropped at the bottleneck, %", rig.overflow_percent(), 1));
    if let Some((before, after)) = cpu_before.zip(cpu_after) {
        figures.push(figure("CPU ms/Mbit", 1e3 * after.saturating_sub(before).as_secs_f64() / megabits, 2));
    }
    Ok(figures)
}

//! A log on three servers, beside a stream of NATS JetStream with three replicas, on the same disk and over loopback.
//!
//! Each writer has its own connection and one open append. The writers are spread evenly over the three servers.
//!
//! * `ours`, `jetstream`: the servers and their clients. `contestant`: either of them.
//! * `load`: appends at full speed and at a fixed rate. `reading`: one reader from the start.

mod contestant;
mod jetstream;
mod load;
mod ours;
mod reading;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use self::contestant::Contestant;
use super::BenchError;
use super::compare::Series;
use super::meter::machine;
use super::table::{line, medians};
use super::workload::Figure;

const SERVERS: usize = 3;
/// Appends before the first round, so that connections are open and files exist.
const WARM_UP: Duration = Duration::from_secs(1);

/// `meetpoint-bench logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Only this contestant; may be repeated.
    #[arg(long, value_enum, value_name = "CONTESTANT")]
    only: Vec<Kind>,
    /// Seconds that are counted, for each figure of a round.
    #[arg(long, default_value = "3", value_parser = seconds)]
    seconds: Duration,
    /// How often the appends of all contestants are measured, in turn.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Writers, each with its own connection.
    #[arg(long, default_value_t = 100, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    writers: u32,
    /// Bytes of an entry.
    #[arg(long, default_value_t = 100, value_name = "BYTES")]
    size: usize,
    /// Entries that Meetpoint's reader reads; 0 for no reader.
    #[arg(long, default_value_t = 10_000_000, value_name = "COUNT")]
    entries: u64,
    /// Entries that the reader of NATS reads; 0 for no reader.
    #[arg(long, default_value_t = 200_000, value_name = "COUNT")]
    nats_entries: u64,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    meetpoint: Option<PathBuf>,
    /// The NATS server, 2.10 or newer.
    #[arg(long, default_value = "nats-server", value_name = "PROGRAM")]
    nats: PathBuf,
    /// Where all servers keep their data: a new directory here. Without it the system's place for temporary files.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

/// A contestant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    Meetpoint,
    /// NATS with `sync_interval: always`.
    Nats,
    /// NATS with its default, which acknowledges an entry up to two minutes before it is synced.
    NatsUnsynced,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Meetpoint => "Meetpoint",
            Self::Nats => "NATS, sync always",
            Self::NatsUnsynced => "NATS, not synced",
        }
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let span = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    span.filter(|span| !span.is_zero()).ok_or_else(|| "expected seconds, more than 0".to_owned())
}

/// Measures, and prints tables; tells on standard error how it goes.
///
/// # Errors
/// If a server does not start, if an append fails, or if a log has another length than was acknowledged.
pub fn run(args: &LogsArgs) -> Result<(), BenchError> {
    super::run::prepare()?;
    let is_wanted = |kind: &Kind| args.only.is_empty() || args.only.contains(kind);
    let kinds: Vec<Kind> = Kind::value_variants().iter().copied().filter(is_wanted).collect();
    let mut setup = machine();
    if kinds != [Kind::Meetpoint] {
        setup = format!("{setup}; NATS {}", jetstream::version(&args.nats)?);
    }
    let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
    let data = tempfile::tempdir_in(parent).map_err(BenchError::io("a directory for the servers"))?;
    let runtime = tokio::runtime::Runtime::new().map_err(BenchError::io("the runtime"))?;
    runtime.block_on(async {
        let mut contestants = Vec::new();
        for kind in kinds {
            contestants.push(Contestant::start(kind, args, &data.path().join(format!("{kind:?}"))).await?);
        }
        println!(
            "{setup}; {} writers, entries of {} bytes, medians of {} rounds\n",
            args.writers, args.size, args.rounds
        );
        compare_appends(args, &contestants).await?;
        compare_readers(args, &contestants).await
    })
}

async fn compare_appends(args: &LogsArgs, contestants: &[Contestant]) -> Result<(), BenchError> {
    let mut all = Vec::new();
    for contestant in contestants {
        let mut writers = load::Writers::connect(contestant, args.writers).await?;
        writers.at_full_speed(WARM_UP).await?;
        all.push(writers);
    }
    let mut tables =
        ["As fast as they are acknowledged", "At half of the slowest one's rate", "At half of its own rate"]
            .map(|title| Table::new(title, contestants));
    let [full, common, own] = &mut tables;
    for _ in 0..args.rounds {
        let mut rates = Vec::new();
        for (row, writers) in all.iter_mut().enumerate() {
            let appends = writers.at_full_speed(args.seconds).await?;
            rates.push(appends.per_s());
            full.add(row, appends.figures());
        }
        let slowest = rates.iter().copied().fold(f64::INFINITY, f64::min);
        for (row, (writers, rate)) in all.iter_mut().zip(rates).enumerate() {
            let figures = writers.at_rate(slowest / 2.0, args.seconds).await?.figures();
            common.add(row, figures.clone());
            own.add(
                row,
                if rate > slowest {
                    writers.at_rate(rate / 2.0, args.seconds).await?.figures()
                } else {
                    figures
                },
            );
        }
    }
    for writers in &all {
        writers.check_length().await?;
    }
    tables.iter().for_each(Table::print);
    Ok(())
}

async fn compare_readers(args: &LogsArgs, contestants: &[Contestant]) -> Result<(), BenchError> {
    let mut table = Table::new("One reader, from the start", contestants);
    for (row, contestant) in contestants.iter().enumerate() {
        let entries = if contestant.kind == Kind::Meetpoint { args.entries } else { args.nats_entries };
        if entries > 0 {
            table.add(row, reading::measure(contestant, entries).await?);
        }
    }
    table.print();
    Ok(())
}

/// One measurement of all contestants, round by round.
struct Table {
    title: &'static str,
    rows: Vec<Series>,
}

impl Table {
    fn new(title: &'static str, contestants: &[Contestant]) -> Self {
        let row =
            |contestant: &Contestant| Series { name: contestant.kind.name().to_owned(), rounds: Vec::new() };
        Self { title, rows: contestants.iter().map(row).collect() }
    }

    fn add(&mut self, row: usize, figures: Vec<Figure>) {
        eprintln!("{}: {}: {}", self.title, self.rows[row].name, line(&figures));
        self.rows[row].rounds.push(figures);
    }

    fn print(&self) {
        if self.rows.iter().any(|row| !row.rounds.is_empty()) {
            println!("{}", medians(self.title, &self.rows));
        }
    }
}

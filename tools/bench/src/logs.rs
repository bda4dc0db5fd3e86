//! Measures a log on three servers, which share one disk and communicate over loopback.
//!
//! Each writer has its own connection and one open append. The writers are spread evenly over the three servers.

mod load;
mod reading;
mod servers;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use self::servers::Servers;
use super::HarnessError;
use super::compare::Series;
use super::table::{line, list, medians};
use super::workload::Figure;
use meetpoint_test_support::harness::meter::machine;

const SERVERS: usize = 3;
/// Appends before the first round, so that connections are open and files exist.
const WARM_UP: Duration = Duration::from_secs(1);

/// `meetpoint-bench logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Seconds that are counted, for each figure of a round.
    #[arg(long, default_value = "3", value_parser = seconds)]
    seconds: Duration,
    /// How often the appends are measured.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Writers, each with its own connection.
    #[arg(long, default_value_t = 100, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    writers: u32,
    /// Bytes of an entry.
    #[arg(long, default_value_t = 100, value_name = "BYTES")]
    size: usize,
    /// Entries that the reader reads; 0 for no reader.
    #[arg(long, default_value_t = 10_000_000, value_name = "COUNT")]
    entries: u64,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    meetpoint: Option<PathBuf>,
    /// Where all servers keep their data: a new directory here. Without it the system's place for temporary files.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

fn seconds(text: &str) -> Result<Duration, String> {
    let span = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    span.filter(|span| !span.is_zero()).ok_or_else(|| "expected seconds, more than 0".to_owned())
}

/// Measures, and prints tables; tells on standard error how it goes.
///
/// # Errors
/// If a server does not start, if an append fails, or if a log has another length than was acknowledged.
pub fn run(args: &LogsArgs) -> Result<(), HarnessError> {
    super::run::prepare()?;
    let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
    let data = tempfile::tempdir_in(parent).map_err(HarnessError::io("a directory for the servers"))?;
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;

    let servers = Servers::start(args, &data.path().join("data"))?;
    println!(
        "{}; {} writers, entries of {} bytes, medians of {} rounds\n",
        machine(),
        args.writers,
        args.size,
        args.rounds
    );

    runtime.block_on(measure_appends(args, &servers))?;
    if args.entries > 0 {
        let figures = runtime.block_on(reading::measure(&servers, args.entries))?;
        println!("### One reader, from the start\n\n{}", list(&figures));
    }
    Ok(())
}

async fn measure_appends(args: &LogsArgs, servers: &Servers) -> Result<(), HarnessError> {
    let mut writers = load::Writers::connect(servers, args.writers).await?;
    writers.at_full_speed(WARM_UP).await?;

    let mut full = Series { name: "at full speed".to_owned(), rounds: Vec::new() };
    let mut half = Series { name: "at half of that rate".to_owned(), rounds: Vec::new() };
    for _ in 0..args.rounds {
        let appends = writers.at_full_speed(args.seconds).await?;
        record(&mut full, appends.figures());

        let appends = writers.at_rate(appends.per_s() / 2.0, args.seconds).await?;
        record(&mut half, appends.figures());
    }

    writers.check_length().await?;
    println!("{}", medians("Appends", &[full, half]));
    Ok(())
}

fn record(series: &mut Series, figures: Vec<Figure>) {
    eprintln!("{}: {}", series.name, line(&figures));
    series.rounds.push(figures);
}

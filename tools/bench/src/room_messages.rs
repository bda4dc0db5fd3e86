//! Reliable broadcasts in a room: loss, one-way latency and CPU time.

mod native;
mod pages;
mod rig;
mod tally;

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use meetpoint_test_support::harness::meter::machine;

use super::HarnessError;
use super::compare::Series;
use super::table::medians;
use native::Members;
use rig::Rig;
use tally::Tally;

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// After this long without a message, a member counts the remaining ones as lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The arguments of `meetpoint-bench room-messages`.
#[derive(Debug, Args)]
pub struct RoomMessagesArgs {
    /// The cases to measure. The default is all of them.
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    only: Vec<Case>,
    /// The number of members in the `native` case.
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u32).range(2..=64))]
    members: u32,
    /// The number of browsers in the `pages` case.
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u32).range(2..=64))]
    pages: u32,
    #[command(flatten)]
    load: Load,
    /// The round-trip time between any two members, in milliseconds.
    #[arg(long, default_value_t = 50)]
    round_trip_ms: u64,
    /// How often each case is measured.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// The server's binary. The default is the one next to this program.
    #[arg(long, value_name = "PROGRAM")]
    meetpoint: Option<PathBuf>,
}

/// Measures, and prints a table for each case. Fails if a message is lost, repeated or reordered.
pub fn run(args: &RoomMessagesArgs) -> Result<(), HarnessError> {
    let Load { rate, size, .. } = args.load;
    println!("{}\n", machine());
    println!("Each member sends {rate} messages of {size} bytes per second.");
    println!("A round trip takes {} ms.\n", args.round_trip_ms);

    let mut faults = 0;
    for &case in if args.only.is_empty() { Case::value_variants() } else { &args.only } {
        let mut series: Vec<Series> = Vec::new();
        for _ in 0..args.rounds {
            let rows = measure(args, case).map_err(|error| HarnessError::Unexpected(error.to_string()))?;
            for (name, tally) in rows {
                faults += tally.faults();
                match series.iter_mut().find(|row| row.name == name) {
                    Some(row) => row.rounds.push(tally.figures()),
                    None => series.push(Series { name, rounds: vec![tally.figures()] }),
                }
            }
        }
        println!("{}", medians(&format!("{case:?}"), &series));
    }

    if faults > 0 {
        return Err(HarnessError::Unexpected(format!("{faults} messages were lost, repeated or reordered")));
    }
    Ok(())
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Case {
    /// Two native members, using a raw stream and then a channel.
    Pair,
    /// A room of native members.
    Native,
    /// A room of pages, each in its own Chromium.
    Pages,
}

#[derive(Debug, Clone, Copy, Args)]
struct Load {
    /// The broadcasts of each member per second.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=10_000))]
    rate: u32,
    /// The size of a message, including its number and its timestamp.
    #[arg(long, default_value_t = 100, value_name = "BYTES", value_parser = value_parser!(u32).range(12..=1 << 20))]
    size: u32,
    /// The duration of each measurement.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=200))]
    seconds: u32,
}

impl Load {
    /// Returns the number of messages that each member sends.
    const fn count(self) -> u32 {
        self.rate * self.seconds
    }

    fn interval(self) -> Duration {
        Duration::from_secs(1) / self.rate
    }
}

/// Runs one round in a new lab, and returns the rows of the table.
fn measure(args: &RoomMessagesArgs, case: Case) -> Outcome<Vec<(String, Tally)>> {
    match case {
        Case::Pair => {
            let rig = Rig::new(args, 2)?;
            let members = Members::enter(&rig)?;
            Ok(vec![
                ("raw stream".to_owned(), members.use_streams(args.load)?),
                ("channel".to_owned(), members.use_channel(args.load)?),
            ])
        }
        Case::Native => {
            let rig = Rig::new(args, args.members)?;
            let tally = Members::enter(&rig)?.use_channel(args.load)?;
            Ok(vec![(format!("{} members", args.members), tally)])
        }
        Case::Pages => {
            let tally = pages::measure(&Rig::new(args, args.pages)?, args.load)?;
            Ok(vec![(format!("{} pages", args.pages), tally)])
        }
    }
}

//! The NAT matrix: real nodes behind real NATs of every kind, each kind with each, and the time until they meet.
//!
//! Each round of each deployment has its own lab. Pairs meet concurrently, each machine in one pair
//! at a time. Nodes are warm: they know their class and their NAT before one connects to the other.
//! The lab gets enough latency that each round trip shows in the times, and that latency is
//! measured first.

mod deployment;
mod kind;
mod machines;
mod meeting;
mod report;
mod round;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use meetpoint_test_support::harness::meter::machine;

use self::round::Round;
use super::HarnessError;
use super::program::program;

pub use self::deployment::Deployment;
pub use self::kind::{Kind, Prospect, prospect};
pub use self::meeting::Meeting;
pub use self::report::{comparison, report};

const HTTP_PORT: u16 = 8080;

/// The arguments of `meetpoint-bench matrix`.
#[derive(Debug, Args)]
pub struct MatrixArgs {
    /// Round trip between any two machines of the public network, in milliseconds. 0: as fast as the kernel is.
    #[arg(long, default_value_t = 50, value_name = "MS")]
    pub round_trip: u64,
    /// How often each pair meets.
    #[arg(long, default_value_t = 1)]
    pub rounds: u32,
    /// Only these kinds of access to the network; all without it.
    #[arg(long, value_delimiter = ',', value_name = "KIND")]
    pub only: Vec<Kind>,
    /// The deployments to measure. If there are several, they are also compared.
    #[arg(long, value_delimiter = ',', default_value = "public", value_name = "DEPLOYMENT")]
    pub deployments: Vec<Deployment>,
    /// How many labs run concurrently. Each lab runs one round of one deployment.
    #[arg(long, default_value = "1")]
    pub labs: NonZeroUsize,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// Connects every pair, and prints the results as Markdown.
pub fn run(args: &MatrixArgs) -> Result<(), HarnessError> {
    super::run::prepare()?;
    let program = program(args.meetpoint.as_deref())?;
    let results = measure(&program, args)?;

    println!("{}\n", machine());
    let mut broken = Vec::new();
    for (deployment, meetings) in &results {
        println!("{}\n", deployment.description());
        println!("{}", report(meetings, Duration::from_millis(args.round_trip)));

        let failed = meetings.iter().filter(|meeting| !meeting.is_as_promised(deployment.has_relay()));
        broken.extend(failed.map(|meeting| format!("{deployment}: {meeting}")));
    }
    if results.len() > 1 {
        println!("{}", comparison(&results));
    }

    if broken.is_empty() {
        return Ok(());
    }
    Err(HarnessError::Unexpected(format!(
        "{} meetings went otherwise than their NATs allow:\n{}",
        broken.len(),
        broken.join("\n")
    )))
}

/// Returns the meetings of all rounds, for each deployment.
pub fn measure(
    program: &Path,
    args: &MatrixArgs,
) -> Result<BTreeMap<Deployment, Vec<Meeting>>, HarnessError> {
    let kinds = if args.only.is_empty() { Kind::all() } else { args.only.clone() };
    let round_trip = Duration::from_millis(args.round_trip);
    // The deployments alternate, so that a change in the machine's load affects all of them.
    let schedule = args.deployments.repeat(args.rounds as usize);

    let mut results = BTreeMap::<_, Vec<_>>::new();
    for batch in schedule.chunks(args.labs.get()) {
        // All labs are built first, so that building one does not slow down any meeting.
        let rounds = batch.iter().map(|deployment| Round::new(program, *deployment, &kinds, round_trip));
        let mut rounds = rounds.collect::<Result<Vec<_>, _>>()?;

        std::thread::scope(|scope| {
            let threads: Vec<_> = rounds.iter_mut().map(|round| scope.spawn(move || round.run())).collect();
            for (deployment, thread) in batch.iter().zip(threads) {
                let meetings = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
                results.entry(*deployment).or_default().extend(meetings);
            }
        });
    }
    Ok(results)
}

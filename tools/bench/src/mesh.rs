//! Measures how many pairs get a direct path if twenty nodes all dial each other, and compares the
//! result with iroh.
//!
//! The contestants take turns, and each round has a new lab.

pub mod member;
mod rig;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_test_support::harness::meter::machine;

use super::HarnessError;
use super::compare::Series;
use super::matrix::Deployment;
use super::program::program;
use super::run::prepare;
use super::table::{line, medians};
use super::workload::{Figure, figure};
use rig::{Contestant, Rig};

/// The time after which the pairs are first counted.
const EARLY: Duration = Duration::from_secs(10);
/// How often the routers' flows are counted. Linux keeps a flow for at least 30 seconds.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The arguments of `meetpoint-bench mesh`.
#[derive(Debug, Args)]
pub struct MeshArgs {
    /// The round-trip time between any two public hosts.
    #[arg(long, default_value_t = 50, value_name = "MS")]
    pub round_trip: u64,
    /// The time after which the pairs are counted for the second time.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(10..))]
    pub seconds: u64,
    /// How often each contestant is measured.
    #[arg(long, default_value_t = 5)]
    pub rounds: usize,
    /// The deployments of Meetpoint to measure.
    #[arg(long, value_delimiter = ',', default_value = "public,readme", value_name = "DEPLOYMENT")]
    pub deployments: Vec<Deployment>,
    /// The server binary. Defaults to `meetpoint` in the directory of this binary.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// The binary of `tools/bench/iroh`. Without it, iroh is not measured.
    #[arg(long, value_name = "PROGRAM")]
    pub iroh: Option<PathBuf>,
}

/// Prints the results as a table. Each round's figures go to standard error.
pub fn run(args: &MeshArgs) -> Result<(), HarnessError> {
    prepare()?;
    let server = program(args.meetpoint.as_deref())?;

    let meetpoint = args.deployments.iter().map(|it| Contestant::Meetpoint(server.clone(), *it));
    let contestants: Vec<_> = meetpoint.chain(args.iroh.clone().map(Contestant::Iroh)).collect();
    let mut rows: Vec<_> =
        contestants.iter().map(|one| Series { name: one.to_string(), rounds: Vec::new() }).collect();

    for _ in 0..args.rounds {
        for (contestant, row) in contestants.iter().zip(&mut rows) {
            let figures = measure(contestant, args)?;
            eprintln!("{contestant}: {}", line(&figures));
            row.rounds.push(figures);
        }
    }

    println!("{}\n\n{}", machine(), medians("Mesh", &rows));
    Ok(())
}

fn measure(contestant: &Contestant, args: &MeshArgs) -> Result<Vec<Figure>, HarnessError> {
    let mut rig = Rig::new(contestant, Duration::from_millis(args.round_trip))?;
    let started = Instant::now();
    rig.dial()?;

    let early_flows = peak_flows_until(&rig, started + EARLY)?;
    let early = rig.pairs()?;
    let late_flows = peak_flows_until(&rig, started + Duration::from_secs(args.seconds))?;
    let late = rig.pairs()?;

    for (time, pairs) in [("after 10 s", &early), ("at the end", &late)] {
        if matches!(contestant, Contestant::Meetpoint(..)) && !pairs.missed.is_empty() {
            eprintln!("not direct {time}: {}", pairs.missed.join(", "));
        }
    }

    Ok(vec![
        figure("direct after 10 s", early.direct as f64, 0),
        figure("direct at the end", late.direct as f64, 0),
        figure("connected at the end", late.connected as f64, 0),
        figure("most flows in a home router", early_flows.max(late_flows) as f64, 0),
    ])
}

fn peak_flows_until(rig: &Rig, end: Instant) -> Result<usize, HarnessError> {
    let mut peak = 0;

    while let Some(remaining) = end.checked_duration_since(Instant::now()) {
        std::thread::sleep(remaining.min(SAMPLE_INTERVAL));
        peak = peak.max(rig.most_flows()?);
    }

    Ok(peak)
}

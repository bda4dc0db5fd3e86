//! Messages between two programs on one machine: members of a cluster beside plain QUIC streams.
//!
//! Both ends run in this process, so a message's cost is this process's and the server's.

mod contestant;
pub mod kills;
pub mod spread;

use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;

use super::HarnessError;
use super::histogram::Histogram;
use contestant::Contestant;
use meetpoint_test_support::harness::meter::{Meter, machine};

/// `meetpoint-bench messages`.
#[derive(Debug, Args)]
pub struct MessagesArgs {
    /// Seconds that are counted, for each figure.
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Messages that wait for their acknowledgement at the same time.
    #[arg(long, default_value_t = 2_000, value_name = "COUNT")]
    in_flight: usize,
    /// Bytes of a message.
    #[arg(long, default_value_t = 100, value_name = "BYTES")]
    size: usize,
    /// How often all are measured, in turn.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

/// One contestant's results in one round.
#[derive(Debug, Clone, Copy)]
struct Figures {
    per_s: f64,
    cpu_us: f64,
    median_us: f64,
}

/// Measures, and prints a table.
///
/// # Errors
/// If a server does not start, or a message is not acknowledged.
pub fn run(args: &MessagesArgs) -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    let mut figures: [Vec<Figures>; 2] = Default::default();
    for _ in 0..args.rounds {
        for (name, figures) in contestant::NAMES.iter().zip(&mut figures) {
            let contestant = runtime.block_on(Contestant::start(name, args))?;
            figures.push(runtime.block_on(measure(contestant, args))?);
        }
    }
    println!("{}\n", machine());
    println!("| | messages/s | CPU µs a message | request and answer, median µs |\n|---|---|---|---|");
    for (name, figures) in contestant::NAMES.iter().zip(&figures) {
        let median = |figure: fn(&Figures) -> f64| {
            let mut values: Vec<f64> = figures.iter().map(figure).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
        };
        let (per_s, cpu, latency) = (median(|f| f.per_s), median(|f| f.cpu_us), median(|f| f.median_us));
        println!("| {name} | {per_s:.0} | {cpu:.2} | {latency:.0} |");
    }
    Ok(())
}

async fn measure(contestant: Contestant, args: &MessagesArgs) -> Result<Figures, HarnessError> {
    let span = Duration::from_secs_f64(args.seconds);
    let contestant = Arc::new(contestant);
    let own = Meter::new(std::process::id())?;
    let server = Meter::new(contestant.server())?;
    let cpu = || Ok::<_, HarnessError>(own.cpu()? + server.cpu()?);

    let (start, before) = (Instant::now(), cpu()?);
    let mut senders = tokio::task::JoinSet::new();
    for _ in 0..args.in_flight {
        let contestant = contestant.clone();
        senders.spawn(async move {
            let mut count = 0u64;
            while start.elapsed() < span {
                contestant.send().await?;
                count += 1;
            }
            Ok::<_, HarnessError>(count)
        });
    }
    let mut count = 0;
    while let Some(sent) = senders.join_next().await {
        count += sent.map_err(|error| HarnessError::Unexpected(error.to_string()))??;
    }
    let (elapsed, spent) = (start.elapsed(), cpu()? - before);

    let (start, mut latencies) = (Instant::now(), Histogram::default());
    while start.elapsed() < span {
        let asked = Instant::now();
        contestant.ask().await?;
        latencies.record(asked.elapsed());
    }
    let median = latencies.quantile(0.5, 0).unwrap_or_default();
    Ok(Figures {
        per_s: count as f64 / elapsed.as_secs_f64(),
        cpu_us: spent.as_secs_f64() * 1e6 / count as f64,
        median_us: median.as_secs_f64() * 1e6,
    })
}

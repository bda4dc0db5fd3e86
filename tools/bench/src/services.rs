//! Services of a cluster with real processes: which member gets a call, and what callers notice when members die, come or restart.
//!
//! * `worker`: a member that works for others. `pool`: many of them.
//! * `load`: makes calls at a fixed rate, without waiting for earlier responses.
//! * `balance`, `failover`: the latency of calls. `sessions`, `transactions`: what must not be lost.

mod balance;
mod failover;
mod load;
mod pool;
mod sessions;
mod transactions;
mod worker;

use clap::{Args, ValueEnum};

use crate::HarnessError;
use meetpoint_test_support::harness::meter::machine;
pub use worker::{WorkerArgs, run as work};

/// `meetpoint-bench services`.
#[derive(Debug, Args)]
pub struct ServicesArgs {
    /// Only this; may be repeated.
    #[arg(long, value_enum, value_name = "WHAT")]
    only: Vec<Scenario>,
    /// Seconds of load for each figure.
    #[arg(long, default_value_t = 15.0)]
    seconds: f64,
    /// Calls a second while a member is killed, joins or restarts.
    #[arg(long, default_value_t = 10_000.0, value_name = "CALLS")]
    rate: f64,
}

/// A scenario to measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// 20 members, one of them ten times slower, at 70 % of what they can do.
    Balance,
    /// A member is killed, another one joins, and all are restarted in turn.
    Failover,
    /// 10,000 sessions whose owner is killed, or stopped for a while.
    Sessions,
    /// 10,000 transactions while members are killed and stopped.
    Transactions,
}

/// Measures, and prints tables.
///
/// # Errors
/// If a program does not start, or something is lost that must not be.
pub fn run(args: &ServicesArgs) -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    println!("{}", machine());
    runtime.block_on(async {
        for what in Scenario::value_variants() {
            if !args.only.is_empty() && !args.only.contains(what) {
                continue;
            }
            match what {
                Scenario::Balance => balance::run(args).await?,
                Scenario::Failover => failover::run(args).await?,
                Scenario::Sessions => sessions::run().await?,
                Scenario::Transactions => transactions::run().await?,
            }
        }
        Ok(())
    })
}

fn failed(error: impl std::fmt::Display) -> HarnessError {
    HarnessError::Unexpected(error.to_string())
}

//! Prints a hash of each of several hundred simulated runs.
//!
//! Run `cargo run -p meetpoint-sim --example traces` before and after a refactoring. The output is
//! identical if every message still has the same content and is sent at the same time.

use std::io::{self, Write as _};

use meetpoint_sim::case::Case;
use meetpoint_sim::history::{Flaw, History};

const SEEDS: u64 = 200;

fn main() -> io::Result<()> {
    let mut out = io::stdout().lock();
    for seed in 0..SEEDS {
        let pair = Case::from_seed(seed).run().trace;
        let history = History::new(seed, Flaw::None).run().trace;
        writeln!(out, "{seed} {pair:016x} {history:016x}")?;
    }
    Ok(())
}

//! Benchmark of the routing strategies: the latency of calls, in virtual time.
//!
//! `cargo bench -p meetpoint-cluster-machine --bench routing` runs each schedule of the simulator with five seeds, and prints the averages.
//! The environment's `SEED` is the first of them.

#![allow(clippy::disallowed_methods, reason = "the time of a choice is real")]

#[path = "../../tests/it/calls.rs"]
mod calls;

use std::hint::black_box;
use std::time::{Duration, Instant};

use calls::{Figures, SCHEDULES, Schedule};
use meetpoint_cluster_machine::{Outcome, Strategy, Weights};

const RUN_DURATION: Duration = Duration::from_secs(125);
const SEEDS: u64 = 5;

fn main() {
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let strategies = [
        ("adaptive", Strategy::Adaptive),
        ("fixed weights", Strategy::Weighing(Weights::default())),
        ("fewest calls", Strategy::LeastConnections),
        ("better of two", Strategy::TwoChoices),
        ("round robin", Strategy::RoundRobin),
    ];
    let row = |first: &str, cells: [String; 5]| {
        println!("{first:64}{}", cells.map(|cell| format!("{cell:>22}")).concat());
    };
    row(
        "mean and p99 in ms (errors for each 100 calls)",
        strategies.each_ref().map(|(name, _)| (*name).to_owned()),
    );
    for (schedule, what) in SCHEDULES {
        row(what, strategies.each_ref().map(|(_, strategy)| averages(schedule, strategy, seed)));
    }
    for (name, strategy) in &strategies[..2] {
        println!("{name}: {:.0} ns to choose among 1,000 members and record the answer", choice_ns(strategy));
    }
}

fn averages(schedule: Schedule, strategy: &Strategy, first_seed: u64) -> String {
    let seeds = first_seed..first_seed + SEEDS;
    let runs: Vec<Figures> = seeds.map(|seed| calls::run(schedule, strategy, seed, RUN_DURATION)).collect();
    let average = |figure: fn(&Figures) -> f64| runs.iter().map(figure).sum::<f64>() / runs.len() as f64;
    let (times, errors) =
        (format!("{:.1}, {:.0}", average(|it| it.mean_ms), average(|it| it.p99_ms)), average(|it| it.errors));
    if errors > 0.0 { format!("{times} ({errors:.1})") } else { times }
}

fn choice_ns(strategy: &Strategy) -> f64 {
    const CHOICES: u32 = 2_000_000;
    let begun = Instant::now();
    let router = calls::router(begun, 1_000, 1);
    for choice in 0..CHOICES {
        let now = begun + Duration::from_micros(choice.into());
        let target = black_box(router.choose(now, strategy, None, &[])).expect("a member");
        target.begin();
        target.end(now, now + Duration::from_millis(1), Outcome::Answered { load: 0 });
    }
    begun.elapsed().as_nanos() as f64 / f64::from(CHOICES)
}

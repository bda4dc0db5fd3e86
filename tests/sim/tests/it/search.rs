//! A random search for faults in whole nodes, with the real QUIC implementation, in virtual time.
//!
//! A seed [generates](generate) a [plan]: the network, the [programs] and the [faults]. The [stage]
//! plays it, heals everything, and checks these properties:
//!
//! 1. Every call finishes, or fails for a reason that the world explains.
//! 2. Data arrives intact, once and in order, or its loss is reported.
//! 3. The guarantees G2 to G4 hold, with their time bounds.
//! 4. A node only ends if it fails its first check, and an error is only permanent if it lasts.
//! 5. Every pair that the oracle can connect is connected, and no upgrade disconnects a pair.
//! 6. Folded events, getters and the world agree, and no error blames a healthy component.
//! 7. Memory stays within its budget, and traffic returns to the idle rate.
//!
//! All [expectations] follow from the plan, never from what a node believes. CONTRIBUTING.md
//! describes how to run and extend the search.
#![allow(clippy::unwrap_used, reason = "tests")]

mod expectations;
mod faults;
mod final_checks;
mod generate;
mod logs;
mod nodes;
mod plan;
mod programs;
mod shrink;
mod stage;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use parking_lot::Mutex;

use plan::Plan;
use stage::Outcome;

/// The number of cases that an ordinary test run plays.
const SAMPLE: u64 = 12;
/// Cases that take longer are listed, because they limit how many a search can play.
const SLOW_CASE: Duration = Duration::from_secs(5);
const COMMAND: &str = "cargo test --profile sim -p meetpoint-sim --test it";

fn setting(name: &str) -> Option<u64> {
    let value = env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} is {value:?}, but must be a number")))
}

#[test]
fn random_cases_keep_the_properties() {
    let first = setting("MEETPOINT_SEARCH_FROM").unwrap_or(0);
    let cases = setting("MEETPOINT_SEARCH_CASES").unwrap_or(SAMPLE);
    let threads = setting("MEETPOINT_SEARCH_THREADS").unwrap_or(1);
    let max_failures = setting("MEETPOINT_SEARCH_FAILURES").unwrap_or(1) as usize;

    let started = Instant::now();
    let played = AtomicU64::new(0);
    let failures = Mutex::new(Vec::new());
    let search = || {
        while failures.lock().len() < max_failures
            && let Ok(number) =
                played.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| (n < cases).then_some(n + 1))
        {
            let plan = generate::plan(first + number);
            let case_started = Instant::now();
            let outcome = stage::play(&plan);
            if case_started.elapsed() > SLOW_CASE {
                println!(
                    "slow case {}: {} nodes, {:.1?}",
                    plan.seed,
                    plan.node_count(),
                    case_started.elapsed()
                );
            }
            if let Some(violation) = outcome.violations.first() {
                println!("seed {}: {violation}", plan.seed);
                failures.lock().push((plan, outcome));
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(search);
        }
    });

    let mut failures = failures.into_inner();
    println!("{} of {played:?} cases failed, in {:.0?}", failures.len(), started.elapsed());
    if let Some((plan, outcome)) = failures.pop() {
        // Shrinking replays the case many times, so a survey of several failures skips it.
        let (plan, outcome) = if max_failures == 1 { shrink::shrink(plan, outcome) } else { (plan, outcome) };
        panic!("{}", report(&plan, &outcome));
    }
}

/// Plays the plan in the file `MEETPOINT_SEARCH_PLAN`, or else the cases that have failed before.
/// Those with hubs are expensive, so they only run with `MEETPOINT_SIM_CASES=all`.
#[test]
fn saved_cases_keep_the_properties() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases");
    let files = match env::var_os("MEETPOINT_SEARCH_PLAN") {
        Some(file) => vec![file.into()],
        None if env::var("MEETPOINT_SIM_CASES").is_ok_and(|cases| cases == "all") => {
            [plans_in(&cases), plans_in(&cases.join("hubs"))].concat()
        }
        None => plans_in(&cases),
    };
    assert!(!files.is_empty());

    for file in files {
        let plan: Plan = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        for _ in 0..setting("MEETPOINT_SEARCH_RUNS").unwrap_or(1) {
            let outcome = stage::play(&plan);
            assert!(outcome.violations.is_empty(), "{}\n{}", file.display(), report(&plan, &outcome));
        }
    }
}

fn plans_in(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_file()).collect()
}

/// Saves a failing plan, and describes it together with the command that repeats it.
fn report(plan: &Plan, outcome: &Outcome) -> String {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("search-{}.json", plan.seed));
    fs::write(&file, plan.to_json()).unwrap();

    format!(
        "\n{plan}\n{outcome}\nRuns differ in their details, so this command tries the case several times:\n\
         MEETPOINT_SEARCH_PLAN={} MEETPOINT_SEARCH_RUNS=20 {COMMAND} saved_cases\n",
        file.display()
    )
}

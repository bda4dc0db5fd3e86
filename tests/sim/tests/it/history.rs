//! Random histories of a cluster, in which server and nodes must agree with the tables of the rules.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use meetpoint_sim::history::{Flaw, History, HistoryReport};
use parking_lot::Mutex;

/// Names the one history that `replay` runs.
const SEED_VARIABLE: &str = "MEETPOINT_SIM_SEED";
const ALL_HISTORIES: u64 = 1_000;
/// The number of histories within which each of the model's mistakes must be detected.
const FLAWED_HISTORIES: u64 = 150;

/// Each of these outcomes must occur in some history, or the histories cover too little.
const OUTCOMES: [&str; 16] = [
    "retrying",
    "returned",
    "Loopback observed",
    "Private observed",
    "PublicUndefined observed",
    "PublicReachable declared",
    "PublicReachable proven",
    "Unreachable relayed",
    "unreachable",
    "bad_token",
    "node_addr_mismatch",
    "public_node_in_private_cluster",
    "declared_public_but_private",
    "private_node_in_public_cluster",
    "declared_private_in_public_cluster",
    "loopback_in_public_cluster",
];

fn complain(seed: u64, report: &HistoryReport) -> String {
    let HistoryReport { story, divergences, .. } = report;
    format!(
        "{}\n{divergences:#?}\nreplay: {SEED_VARIABLE}={seed} cargo test -p meetpoint-sim history::replay -- --nocapture",
        story.join("\n"),
    )
}

/// Runs the seeds from 0 on two threads. Returns the histories that diverged from the model, and all outcomes of nodes.
fn run_histories(histories: u64, flaw: Flaw, enough: usize) -> (Vec<(u64, String)>, BTreeSet<String>) {
    let (next, found) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let outcomes = Mutex::new(BTreeSet::new());
    let play = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= histories || found.lock().len() >= enough {
                return;
            }
            let mut report = History::new(seed, flaw).run();
            outcomes.lock().append(&mut report.outcomes);
            if !report.divergences.is_empty() {
                found.lock().push((seed, complain(seed, &report)));
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(play);
        scope.spawn(play);
    });
    let mut found = found.into_inner();
    found.sort();
    (found, outcomes.into_inner())
}

#[test]
fn random_histories_match_the_model() {
    let histories = crate::seed_count(ALL_HISTORIES);
    let start = Instant::now();
    let (found, outcomes) = run_histories(histories, Flaw::None, usize::MAX);
    println!("{histories} histories in {:.2?}", start.elapsed());
    let seeds: Vec<u64> = found.iter().map(|(seed, _)| *seed).collect();
    assert!(found.is_empty(), "{} histories diverge: {seeds:?}; the first:\n{}", found.len(), found[0].1);
    let missing: Vec<&str> =
        OUTCOMES.iter().copied().filter(|outcome| !outcomes.contains(*outcome)).collect();
    assert!(missing.is_empty() || histories < ALL_HISTORIES, "{missing:?} never happened");
}

/// The comparison works: each deliberate mistake in the model makes some history diverge.
#[test]
fn each_mistake_is_noticed() {
    for flaw in Flaw::ALL {
        assert!(!run_histories(FLAWED_HISTORIES, flaw, 1).0.is_empty(), "{flaw:?} went unnoticed");
    }
}

/// Runs the one history that `MEETPOINT_SIM_SEED` names.
#[test]
fn replay() {
    let Ok(seed) = std::env::var(SEED_VARIABLE) else { return };
    let seed = seed.parse().expect("a number");
    let report = History::new(seed, Flaw::None).run();
    println!("{}", report.story.join("\n"));
    assert!(report.divergences.is_empty(), "{}", complain(seed, &report));
}

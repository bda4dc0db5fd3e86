//! Random histories of the README's server, with containers and overlapping outages.

use std::collections::BTreeSet;

use meetpoint_sim::upgrades::UpgradeHistory;

/// Names the only history to run.
const SEED_VARIABLE: &str = "MEETPOINT_SIM_SEED";
const ALL_HISTORIES: u64 = 600;

/// Each of these must occur in some history, or the histories cover too little.
const SITUATIONS: [&str; 9] = [
    "a container on the server connects",
    "a first check fails",
    "a member has no UDP",
    "a member is outside a private cluster",
    "a node is admitted",
    "a node is offline",
    "a pair connects on a LAN",
    "a pair connects over the internet",
    "two containers connect",
];

#[test]
fn nodes_survive_connect_and_report_the_truth() {
    let replayed = std::env::var(SEED_VARIABLE).ok().map(|seed| seed.parse::<u64>().unwrap());
    let seeds = replayed.map_or(0..crate::seed_count(ALL_HISTORIES), |seed| seed..seed + 1);

    let mut coverage = BTreeSet::new();
    let mut failed = Vec::new();
    for seed in seeds {
        let mut report = UpgradeHistory::new(seed).run();
        coverage.append(&mut report.coverage);
        if !report.faults.is_empty() {
            failed.push((seed, report));
        }
    }

    if let Some((seed, report)) = failed.first() {
        let summary: Vec<_> =
            failed.iter().map(|(seed, report)| format!("{seed}: {}", report.faults[0])).collect();
        panic!(
            "{}\n{:#?}\nreplay: {SEED_VARIABLE}={seed} cargo test-core upgrades::\nall failed histories:\n{}",
            report.story.join("\n"),
            report.faults,
            summary.join("\n")
        );
    }
    assert!(replayed.is_some() || coverage == BTreeSet::from(SITUATIONS), "{coverage:?}");
}

//! Checks the guarantees G1 to G6 in combinations of a deployment, a node network and events.
//!
//! Each case builds a NAT lab with real processes ([`world`]). It keeps an idle node, an idle
//! connection and a busy connection in the node network, and plays its events one after the other
//! ([`play`]). The factors are the tables in [`deployments`], [`networks`] and [`events`], and the
//! checks are in [`guarantees`].
//!
//! | variable | meaning |
//! |---|---|
//! | `MEETPOINT_CASE` | [`pairwise`] runs only these comma-separated cases: full names, or parts of names |
//! | `MEETPOINT_FIRST_SEED` | the seed of the first sequence of [`random`] |
//! | `MEETPOINT_SEQUENCES` | the number of random sequences |
//! | `MEETPOINT_CONCURRENCY` | a fixed number of concurrent cases, instead of as many as the CPU allows |
//! | `MEETPOINT_LOG` | the log level of all processes |

mod case;
mod connection;
mod deployments;
mod events;
mod guarantees;
mod networks;
mod pace;
mod play;
mod program;
mod record;
mod runner;
mod world;

use std::time::Duration;

use case::Case;
use pace::Pace;
use runner::{Runner, variable};

/// The cases of the default run. They include each deployment and each node network.
const SUBSET: [&str; 6] = [
    "public/nat/block-udp-node-20s",
    "own-address/no-udp/kill-server-20s",
    "one-seed/symmetric/power-off-seed-45s",
    "two-seeds/port-443/kill-seed-20s",
    "replicated/nat64/reload-follower+drain-follower-5s",
    "nginx/proxy/stop-nginx-2s",
];

/// Added to each time bound in the default run, which must also pass on slow and shared machines.
/// The other modes get no allowance.
const SUBSET_ALLOWANCE: Duration = Duration::from_secs(20);

const DEFAULT_SEQUENCES: u64 = 200;

fn pace() -> Pace {
    variable("MEETPOINT_CONCURRENCY").map_or(Pace::Adaptive, Pace::Fixed)
}

#[test]
#[ignore = "would starve the other tests, so tests/run starts it after them"]
fn subset() {
    let cases = SUBSET.map(|name| Case::parse(name).expect("a valid case"));
    Runner::new("combinations::subset", SUBSET_ALLOWANCE, Pace::Fixed(SUBSET.len())).run(cases.into());
}

#[test]
#[ignore = "needs an idle machine: tests/run --only combinations"]
fn pairwise() {
    let cases = match variable::<String>("MEETPOINT_CASE") {
        Some(patterns) => patterns.split(',').flat_map(case::select).collect(),
        None => case::covering_array(),
    };
    Runner::new("combinations::pairwise", Duration::ZERO, pace()).run(cases);
}

#[test]
#[ignore = "needs an idle machine: tests/run --only sequences"]
fn random() {
    let first = variable("MEETPOINT_FIRST_SEED").unwrap_or(0);
    let count = variable("MEETPOINT_SEQUENCES").unwrap_or(DEFAULT_SEQUENCES);
    let cases = (first..first + count).map(Case::random).collect();
    Runner::new("combinations::random", Duration::ZERO, pace()).run(cases);
}

#[test]
fn the_subset_includes_each_deployment_and_each_network() {
    let cases = SUBSET.map(|name| Case::parse(name).expect(name));

    for deployment in &deployments::DEPLOYMENTS {
        assert!(cases.iter().any(|case| case.deployment.name == deployment.name), "{}", deployment.name);
    }
    for network in &networks::NETWORKS {
        assert!(cases.iter().any(|case| case.network.name == network.name), "{}", network.name);
    }
}

//! Checks the guarantees G1 to G6 in combinations of a node kind, a deployment, a network and
//! events.
//!
//! Each case builds a NAT lab with real processes ([`world`]). It keeps an idle node, an idle
//! connection and a busy connection in the node network, and plays its events one after the other
//! ([`play`]). The factors are the tables in [`deployments`], [`networks`] and [`events`], and the
//! checks are in [`guarantees`]. The nodes are native processes, or run in a browser ([`pages`]).
//! In addition, [`hub`] connects 200 peers to one node in each deployment, and [`messages`] checks
//! the delivery of messages in a room.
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
pub(crate) mod deployments;
mod events;
mod guarantees;
mod hub;
mod messages;
mod networks;
mod pace;
mod pages;
mod play;
pub(crate) mod program;
pub(crate) mod record;
mod runner;
mod world;

use std::time::Duration;

use case::Case;
use pace::Pace;
use runner::{Runner, variable};

/// The cases of `tests/run --all`. They include each deployment and each node network.
const SUBSET: [&str; 9] = [
    "readme/nat/block-udp-and-restart-server-20s",
    // A stall would last about as long as the pause, which must therefore exceed the allowance.
    "readme/container/freeze-node-35s",
    "public/nat/block-udp-node-20s",
    "own-address/no-udp/kill-server-20s",
    "one-seed/symmetric/power-off-seed-45s",
    "two-seeds/port-443/kill-seed-20s",
    "replicated/nat64/reload-follower+drain-follower-5s",
    "shared-ports/symmetric/kill-follower-5s",
    "nginx/proxy/stop-nginx-2s",
];

/// The same for pages, which need a deployment with a relay.
const PAGE_SUBSET: [&str; 7] = [
    "firefox:public/nat/block-udp-node-20s",
    "chromium:own-address/no-udp/kill-server-5s",
    "chromium:one-seed/container/kill-seed-5s",
    "chromium:two-seeds/port-443/kill-seed-20s",
    "chromium:replicated/nat64/kill-leader-5s",
    "chromium:shared-ports/symmetric/kill-follower-5s",
    "firefox:nginx/proxy/stop-nginx-2s",
];

/// Cases that have found a bug. [`pairwise`] plays them too.
const REGRESSIONS: [&str; 12] = [
    // An allocation that was abandoned during the outage blocked the node's socket at the relay.
    "public/symmetric/cut-server-37s",
    // The path stayed on its standby relay, and the control connection resumed in only one direction.
    "own-address/nat/readdress-node+cut-server-11s+cut-node-30s",
    // The ticket went to a control connection that the peer was about to replace.
    "public/proxy/drain-server-14s+readdress-peer",
    // The peer only received data, so it was slow to notice its new address.
    "nginx/nat/readdress-peer+readdress-peer",
    // A single message on an idle connection did not speed up the search for another relay.
    "two-seeds/port-443/stop-seed-5s+power-off-seed-20s",
    "replicated/proxy/cut-follower-11s+remove-follower-4s+cut-leader-20s",
    // The caller gave up on an idle node that was slow to respond, or was still at the former leader.
    "replicated/port-443/kill-follower-5s+cut-follower-13s",
    "replicated/symmetric/kill-follower-5s+power-off-leader-13s",
    // After the outage, the relay was reached via the server, and so depended on it.
    "two-seeds/port-443/cut-node-4s+reload-server+drain-server-4s",
    // The backoff from the first outage delayed the recovery from the second.
    "two-seeds/nat/drain-server-59s+cut-seed-16s",
    // The browser delayed new WebSockets, because many had failed during the outage.
    "firefox:nginx/no-udp/kill-server-70s",
    // The handshakes of abandoned WebSockets used up the browser's connections to the server.
    "firefox:own-address/symmetric/cut-node-70s",
];

/// Added to each time bound in the subsets, which must also pass on slow and shared machines.
/// The other modes get no allowance.
const SUBSET_ALLOWANCE: Duration = Duration::from_secs(20);

const DEFAULT_SEQUENCES: u64 = 200;

fn parse(name: &str) -> Case {
    Case::parse(name).unwrap_or_else(|| panic!("{name} is not a valid case"))
}

fn pace() -> Pace {
    variable("MEETPOINT_CONCURRENCY").map_or(Pace::Adaptive, Pace::Fixed)
}

#[test]
#[ignore = "would starve the other tests: tests/run --only subset"]
fn subset() {
    let cases = SUBSET.map(parse);
    Runner::new("combinations::subset", SUBSET_ALLOWANCE, Pace::Fixed(SUBSET.len())).run(cases.into());
}

#[test]
#[ignore = "tests/run --only browsers"]
fn page_subset() {
    Runner::new("combinations::page_subset", SUBSET_ALLOWANCE, pace()).run(PAGE_SUBSET.map(parse).into());
}

#[test]
#[ignore = "needs an idle machine: tests/run --only combinations"]
fn pairwise() {
    let cases = match variable::<String>("MEETPOINT_CASE") {
        Some(patterns) => patterns.split(',').flat_map(case::select).collect(),
        None => case::covering_array().into_iter().chain(REGRESSIONS.map(parse)).collect(),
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
fn the_subsets_include_each_deployment_and_each_network() {
    for (names, needs_relay) in [(SUBSET.as_slice(), false), (PAGE_SUBSET.as_slice(), true)] {
        let cases: Vec<Case> = names.iter().copied().map(parse).collect();

        for deployment in deployments::DEPLOYMENTS.iter().filter(|it| it.has_relay || !needs_relay) {
            assert!(cases.iter().any(|case| case.deployment.name == deployment.name), "{}", deployment.name);
        }
        for network in &networks::NETWORKS {
            assert!(cases.iter().any(|case| case.network.name == network.name), "{}", network.name);
        }
    }
}

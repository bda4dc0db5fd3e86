//! Measures one node that serves thousands of peers, and compares it with iroh.
//!
//! The contestants run one after the other. Each gets a new lab for each scenario.

mod outage;
mod rig;
mod scenarios;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use meetpoint_lab::NatKind;
use meetpoint_test_support::harness::meter::machine;

use super::HarnessError;
use super::compare::Series;
use super::program::program;
use super::run::prepare;
use super::table::medians;
use outage::Outage;
use rig::{Contestant, Rig};

/// The arguments of `meetpoint-bench hub`.
#[derive(Debug, Args)]
pub struct HubArgs {
    /// The scenarios to run. Defaults to all of them.
    #[arg(long, value_delimiter = ',', value_name = "SCENARIO")]
    pub only: Vec<Scenario>,
    /// The numbers of peers at which `idle` measures the hub, in ascending order.
    #[arg(long, value_delimiter = ',', value_name = "COUNT", default_value = "500,5000,10000")]
    pub idle_peers: Vec<usize>,
    /// The numbers of peers at which `relayed` measures the hub, in ascending order.
    #[arg(long, value_delimiter = ',', value_name = "COUNT", default_value = "1000,5000")]
    pub relayed_peers: Vec<usize>,
    /// The number of peers that are connected when the server stops responding in `stall`.
    #[arg(long, value_name = "COUNT", default_value_t = 2_500)]
    pub stall_peers: usize,
    /// The number of peers in `frozen-server`, `frozen-hub` and `broken-link`.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000)]
    pub outage_peers: usize,
    /// How long the outage lasts in those scenarios.
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub outage: u64,
    /// The number of clients that upload 2 MB and go idle in `upload`.
    #[arg(long, value_name = "COUNT", default_value_t = 400)]
    pub upload_peers: usize,
    /// The number of peers that reconnect in `restart`.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000)]
    pub restart_peers: usize,
    /// The number of nodes that join and leave in `churn`.
    #[arg(long, value_name = "COUNT", default_value_t = 50_000)]
    pub churn_peers: usize,
    /// How long peers are idle before `idle`, `relayed` and `stall` start measuring.
    ///
    /// The default is longer than the minute for which a new path keeps its relay on standby.
    #[arg(long, value_name = "SECONDS", default_value_t = 65)]
    pub settle: u64,
    /// How long `idle` and `relayed` measure the CPU time.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub hold: u64,
    /// The number of peer processes, each of which has its own NAT and public address.
    #[arg(long, value_name = "COUNT", default_value_t = 40, value_parser = clap::value_parser!(u8).range(1..=200))]
    pub sites: u8,
    /// The server binary. Defaults to `meetpoint` in the directory of this binary.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// An additional argument for `meetpoint serve`. Can be repeated.
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    pub server_arg: Vec<String>,
    /// The SDK's `hub_load` example. Defaults to `meetpoint-bench-hub` next to the server binary.
    #[arg(long, value_name = "PROGRAM")]
    pub nodes: Option<PathBuf>,
    /// The binary of `tools/bench/iroh`. Without it, iroh is not measured.
    #[arg(long, value_name = "PROGRAM")]
    pub iroh: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// The hub's memory and CPU time per idle peer.
    Idle,
    /// The same for a hub whose network blocks UDP.
    Relayed,
    /// How many connections of such a hub survive if the server freezes while more peers join.
    Stall,
    /// How many connections of such a hub survive a long freeze of the server.
    FrozenServer,
    /// The same for a freeze of the hub.
    FrozenHub,
    /// The same for an outage of the hub's link.
    BrokenLink,
    /// The upload speed before and after many clients have uploaded data and gone idle.
    Upload,
    /// The time until all peers have reconnected after the hub was killed and restarted.
    Restart,
    /// The memory of the server and the hub while short-lived nodes join and leave.
    Churn,
}

/// Prints a table for each scenario. Progress and the peers' errors go to standard error.
pub fn run(args: &HubArgs) -> Result<(), HarnessError> {
    let contestants = contestants(args)?;
    prepare()?;
    println!("{}\n", machine());

    let mut outcome = Ok(());
    for &scenario in if args.only.is_empty() { Scenario::value_variants() } else { &args.only } {
        let mut rows = Vec::new();
        for contestant in &contestants {
            // If a hub or a server crashes, the other measurements are still useful.
            if let Err(error) = measure(scenario, contestant, args, &mut rows) {
                eprintln!("{} did not complete {scenario:?}: {error}", contestant.name());
                outcome = Err(error);
            }
        }
        println!("{}", medians(&format!("{scenario:?}"), &rows));
    }
    outcome
}

fn contestants(args: &HubArgs) -> Result<Vec<Contestant>, HarnessError> {
    let server = program(args.meetpoint.as_deref())?;
    let nodes = args.nodes.clone().unwrap_or_else(|| server.with_file_name("meetpoint-bench-hub"));

    if let Some(missing) = [&server, &nodes].into_iter().chain(&args.iroh).find(|path| !path.exists()) {
        let message = format!("{} does not exist; see tools/bench/README.md to build it", missing.display());
        return Err(HarnessError::Unexpected(message));
    }

    let mut contestants = vec![Contestant::Meetpoint { server, server_args: args.server_arg.clone(), nodes }];
    contestants.extend(args.iroh.clone().map(Contestant::Iroh));
    Ok(contestants)
}

fn measure(
    scenario: Scenario,
    contestant: &Contestant,
    args: &HubArgs,
    rows: &mut Vec<Series>,
) -> Result<(), HarnessError> {
    eprintln!("{scenario:?} with {}", contestant.name());
    let has_udp = matches!(scenario, Scenario::Idle | Scenario::Upload | Scenario::Restart | Scenario::Churn);
    let hub_nat = if has_udp { NatKind::PortRestricted } else { NatKind::UdpBlocked };
    let mut rig = if scenario == Scenario::Upload {
        Rig::new(contestant, hub_nat, scenarios::UPLOAD_SITES, Some(scenarios::UPLOAD_ROUND_TRIP))?
    } else {
        Rig::new(contestant, hub_nat, args.sites, None)?
    };

    let outcome = match scenario {
        Scenario::Idle => scenarios::idle(&mut rig, &args.idle_peers, args),
        Scenario::Relayed => scenarios::idle(&mut rig, &args.relayed_peers, args),
        Scenario::Stall => scenarios::stall(&mut rig, args),
        Scenario::FrozenServer => outage::measure(&mut rig, Outage::FrozenServer, args),
        Scenario::FrozenHub => outage::measure(&mut rig, Outage::FrozenHub, args),
        Scenario::BrokenLink => outage::measure(&mut rig, Outage::BrokenLink, args),
        Scenario::Upload => scenarios::upload(&mut rig, args.upload_peers),
        Scenario::Restart => scenarios::restart(&mut rig, args.restart_peers),
        Scenario::Churn => scenarios::churn(&mut rig, args.churn_peers),
    };
    rows.extend(rig.finish());
    outcome
}

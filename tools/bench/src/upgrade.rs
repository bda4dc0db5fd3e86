//! The time from the request that registers a public seed until all nodes of a private cluster are upgraded.
//!
//! Each node is a process on a host of its own, behind a port-restricted NAT. It counts as upgraded when it prints the reachability
//! `hole_punching`, which must come with its NAT's address. Each round has a new server with default flags, and new nodes.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS, SERVER_PRIVATE_ADDR};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server};
use serde_json::{Value, json};

use super::HarnessError;
use super::program::program;
use meetpoint_test_support::harness::meter::machine;

/// The size of the cluster.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Number of nodes.
    #[arg(long, default_value = "100")]
    pub nodes: NonZeroUsize,
    /// Number of NATs, over which the nodes are spread evenly.
    #[arg(long, default_value = "20")]
    pub nats: NonZeroUsize,
    /// Number of measurements.
    #[arg(long, default_value = "5")]
    pub rounds: NonZeroUsize,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// Times since the request was sent.
struct Round {
    answered: Duration,
    all_upgraded: Duration,
}

/// Measures, and prints a row for each round.
pub fn run(args: &UpgradeArgs) -> Result<(), HarnessError> {
    let program = program(args.meetpoint.as_deref())?;
    let mut lab = Lab::new()?;
    let mut hosts = Vec::new();
    let nats = args.nats.min(args.nodes).get();
    for site in 0..nats {
        let mut gateway = lab.gateway(NatKind::PortRestricted)?;
        lab.link_privately(&gateway)?;
        for _ in (site..args.nodes.get()).step_by(nats) {
            hosts.push(lab.host_behind(&mut gateway)?);
        }
    }
    println!("{} nodes behind {nats} NATs. {}\n", hosts.len(), machine());
    println!("| round | request answered, ms | all upgraded, ms |\n|---|---|---|");
    for number in 1..=args.rounds.get() {
        let Round { answered, all_upgraded } = round(&lab, &hosts, &program)?;
        println!("| {number} | {} | {} |", answered.as_millis(), all_upgraded.as_millis());
    }
    Ok(())
}

fn round(lab: &Lab, hosts: &[Host], program: &Path) -> Result<Round, HarnessError> {
    let folder = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let server = Server::start(lab.server().command(program), &folder.path().join("data"), &[]);
    let url = format!("https://{SERVER_PRIVATE_ADDR}:{}", server.http.port());
    let token = server.join_token();
    let mut nodes = Vec::new();
    for (number, host) in hosts.iter().enumerate() {
        let mut node = Node::start(host.command(program), &url, &format!("node{number}"), Some(&token), &[]);
        await_reachability(&mut node, "private_only")?;
        nodes.push(node);
    }

    let seed = json!({ "host": SERVER_ADDRS[0], "port": server.http.port() }).to_string();
    let started = Instant::now();
    let (_, answer) = server.operate(lab.server(), "PUT", "/v1/clusters/default/seeds/main", &seed);
    let answered = started.elapsed();
    if answer["effect"]["upgraded"] != hosts.len() {
        return Err(HarnessError::Unexpected(format!("the seed does not upgrade all nodes: {answer}")));
    }
    for (node, host) in nodes.iter_mut().zip(hosts) {
        let event = await_reachability(node, "hole_punching")?;
        let nat = host.public_addr();
        if !event["public_address"].as_str().is_some_and(|addr| addr.starts_with(&format!("{nat}:"))) {
            return Err(HarnessError::Unexpected(format!("a node behind {nat} reports {event}")));
        }
    }
    Ok(Round { answered, all_upgraded: started.elapsed() })
}

fn await_reachability(node: &mut Node, reachability: &str) -> Result<Value, HarnessError> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let event = node.next_event("classified", deadline.saturating_duration_since(Instant::now()))?;
        if event["reachability"] == reachability {
            return Ok(event);
        }
    }
}

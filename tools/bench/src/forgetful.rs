//! Idle connections behind NATs that forget and rebind: their traffic, and whether they survive.
//!
//! Two nodes are connected and say nothing, each behind a router of its own. The routers forget a mapping after some
//! seconds of silence; now and then one of them forgets all that it knows of UDP, and gives other ports than before. In
//! half of the rows it forgets TCP too, the connections to the server among it, though a NAT keeps those for hours (RFC
//! 5382, REQ-5) unless it is restarted. After the whole time an echo over the connection of the beginning shows that it
//! lives.
//!
//! The figures count all traffic of the node's only device without Ethernet headers: IP packets of UDP and TCP, the address
//! resolution of its own link among them.

mod router;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_lab::{Host, Lab, NatKind};

pub use self::router::Forgotten;
use self::router::{Count, Router};
use super::HarnessError;
use super::program::program;
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server};
use meetpoint_test_support::harness::meter::machine;

/// How long nodes have to find out about their NATs, meet, and fall silent, before anything is counted.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// The size of the first echo over a connection. All others are smaller, so a second one of this size means a second connection.
const FIRST_ECHO_BYTES: u64 = 64 * 1024;

/// The measurement's settings.
#[derive(Debug, Clone, Args)]
pub struct ForgetfulArgs {
    /// Seconds that are measured.
    #[arg(long, default_value_t = 600)]
    pub seconds: u32,
    /// Seconds of silence after which a router forgets a mapping.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    pub memory: u32,
    /// Each router gives other ports so often.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    pub rebind: u32,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
}

/// The result of one pair.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The kind of path at the start, and at the end.
    pub paths: [String; 2],
    /// IP bytes a second that each node sent, and that it was sent.
    pub rates: [[f64; 2]; 2],
    /// How often a router forgot.
    pub rebinds: u32,
    pub lost: u32,
}

/// Measures a pair that speaks directly and one that is relayed, and prints the table.
pub fn run(args: &ForgetfulArgs) -> Result<(), HarnessError> {
    super::run::prepare()?;
    let program = program(args.meetpoint.as_deref())?;
    println!("{}\n", machine());
    println!(
        "{} s idle; mappings are forgotten after {} s, and are others every {} s.\n",
        args.seconds, args.memory, args.rebind
    );
    println!(
        "| NATs | forget | path | alice sends B/s | alice is sent | bob sends | bob is sent | rebinds | lost |"
    );
    println!("|---|---|---|---:|---:|---:|---:|---:|---:|");
    let mut lost = 0;
    for (nat, forgotten, outcome) in measure_all(&program, args) {
        let Outcome { paths: [first, last], rates: [[a, b], [c, d]], rebinds, lost: gone } = outcome?;
        println!(
            "| {nat} | {forgotten} | {first}, {last} | {a:.1} | {b:.1} | {c:.1} | {d:.1} | {rebinds} | {gone} |"
        );
        lost += gone;
    }
    if lost == 0 { Ok(()) } else { Err(HarnessError::Unexpected(format!("{lost} connections were lost"))) }
}

/// All rows at once, each in a lab of its own: those that say nothing do not disturb each other.
fn measure_all(
    program: &Path,
    args: &ForgetfulArgs,
) -> Vec<(NatKind, Forgotten, Result<Outcome, HarnessError>)> {
    let natures = [NatKind::Remap, NatKind::SymmetricRandom];
    let rows = [Forgotten::Udp, Forgotten::All].into_iter().flat_map(|what| natures.map(|nat| (nat, what)));
    std::thread::scope(|scope| {
        let start = |(nat, what)| (nat, what, scope.spawn(move || measure(program, args, nat, what)));
        let running: Vec<_> = rows.map(start).collect();
        let died = || Err(HarnessError::Unexpected("a row did not come to its end".to_owned()));
        running
            .into_iter()
            .map(|(nat, what, row)| (nat, what, row.join().unwrap_or_else(|_| died())))
            .collect()
    })
}

/// Measures one pair, each node behind a router of this kind that forgets the given mappings.
pub fn measure(
    program: &Path,
    args: &ForgetfulArgs,
    nat: NatKind,
    forgotten: Forgotten,
) -> Result<Outcome, HarnessError> {
    let mut lab = Lab::new()?;
    let data = tempfile::tempdir().map_err(HarnessError::io("a directory for the server"))?;
    let server = Server::public_by(program, &lab, &data.path().join("data"), &[]);
    let mut sites = Vec::new();
    for _ in 0..2 {
        let mut gateway = lab.gateway(nat)?;
        let host = lab.host_behind(&mut gateway)?;
        let router = Router::new(lab.router(&gateway), host.public_addr(), nat, forgotten);
        router.remember_for(args.memory)?;
        sites.push((host, router));
    }
    let whole = Duration::from_secs(args.seconds.into());
    let idle = format!("{}ms", (SETTLE_TIME + whole).as_millis());
    let (url, token) = (server.url(), server.join_token());
    let start = |host: &Host, name: &str, more: &[&str]| {
        Node::start(host.command(program), &url, name, Some(&token), more)
    };
    let mut bob = start(&sites[1].0, "bob", &["--echo"]);
    bob.event("classified");
    let mut alice = start(&sites[0].0, "alice", &["--connect", "bob", "--ping-interval", &idle]);
    alice.event("echo");
    let connected = Instant::now();
    let first = newest_path(&mut alice);
    std::thread::sleep(SETTLE_TIME.saturating_sub(connected.elapsed()));
    let before = counts(&sites)?;
    let began = Instant::now();
    let rebinds = rebind_in_turns(&mut sites, args, began)?;
    let after = counts(&sites)?;
    let seconds = began.elapsed().as_secs_f64();
    let mut lost = 0;
    while alice.event_within("echo", STEP_TIMEOUT * 2)["bytes"].as_u64() == Some(FIRST_ECHO_BYTES) {
        lost += 1;
    }
    let rates = [0, 1].map(|node: usize| {
        let (Count { sent, received }, then) = (after[node], before[node]);
        [sent - then.sent, received - then.received].map(|bytes| bytes as f64 / seconds)
    });
    let last = newest_path(&mut alice).or(first.clone());
    let paths = [first, last].map(|path| path.unwrap_or_else(|| "none".to_owned()));
    Ok(Outcome { paths, rates, rebinds, lost })
}

/// The kind of the last path that the node has reported.
fn newest_path(node: &mut Node) -> Option<String> {
    let mut newest = None;
    while let Some(path) = node.take_passed("path") {
        newest = path["kind"].as_str().map(str::to_owned);
    }
    newest
}

fn counts(sites: &[(Host, Router)]) -> Result<Vec<Count>, HarnessError> {
    sites.iter().map(|(host, _)| Count::of(host)).collect()
}

/// Rebinds the routers in turn until the time is over, and returns the number of rebindings.
fn rebind_in_turns(
    sites: &mut [(Host, Router)],
    args: &ForgetfulArgs,
    began: Instant,
) -> Result<u32, HarnessError> {
    let step = Duration::from_secs(args.rebind.into()) / 2;
    let whole = Duration::from_secs(args.seconds.into());
    let mut rebinds = 0;
    loop {
        let next = step * (rebinds + 1);
        if next >= whole {
            std::thread::sleep(whole.saturating_sub(began.elapsed()));
            return Ok(rebinds);
        }
        std::thread::sleep(next.saturating_sub(began.elapsed()));
        sites[rebinds as usize % 2].1.rebind()?;
        rebinds += 1;
    }
}

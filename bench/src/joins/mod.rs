//! Thousands of nodes that join one server, stay, and come back after it was restarted. Of several servers the leading one is killed.
//!
//! The SDK's own agent drives each node: its hello and proofs, its checks of the welcome, its delays after a lost connection.
//! Only the sockets are this module's, so that ten thousand nodes fit in one process. Each has an address of its own out of
//! 127/8, and a key of its own; a join is one that the server has stored durably before it answered. UDP has no part in it: the
//! cluster is effectively PRIVATE.

mod disk;
mod import;
mod node;
mod stats;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_proto::Code;
use meetpoint_tests::binary;
use tempfile::TempDir;
use tokio::task::JoinSet;

use self::disk::Disk;
use self::import::Import;
use self::node::{Node, Server};
use self::stats::JoinStats;
use super::histogram::Histogram;
use super::meter::{Meter, machine};
use super::program::program;
use super::table::list;
use super::workload::{Figure, figure};
use super::{BenchError, followers};

/// Timeout for servers to start or stop, and for all nodes to be there. With a registry of this size that takes less than a tenth of it.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The address of the first node; the others follow. A server limits the unauthenticated connections from one address.
const FIRST_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);
/// Time between two looks whether all are there.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How to measure joins.
#[derive(Debug, Args)]
pub struct JoinsArgs {
    /// Nodes.
    #[arg(long, default_value_t = 10_000)]
    pub nodes: u32,
    /// First joins a second.
    #[arg(long, default_value_t = 1000.0, value_name = "JOINS")]
    pub rate: f64,
    /// By TLS, as nodes do that join from another machine.
    #[arg(long)]
    pub tls: bool,
    /// By passes that are signed beforehand, instead of a join token.
    #[arg(long)]
    pub passes: bool,
    /// Seconds that the connections are held, while the server's processor time is read.
    #[arg(long, default_value_t = 10.0, value_name = "SECONDS")]
    pub hold: f64,
    /// Other servers that have the same registry.
    #[arg(long, default_value_t = 0, value_name = "SERVERS")]
    pub followers: usize,
    /// Import into a log at full rate during the first joins.
    #[arg(long)]
    pub import: bool,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// One more argument for `meetpoint serve`.
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    pub meetpoint_arg: Vec<String>,
    /// Where the server keeps its data: a new directory here, on a disk that counts. Without it the system's place for
    /// temporary files.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

/// Measures joins and prints what was found.
pub fn run(args: &JoinsArgs) -> Result<(), BenchError> {
    if !(args.rate.is_finite() && args.rate > 0.0 && args.nodes > 0) {
        return Err(BenchError::Unexpected("--rate and --nodes are more than 0".to_owned()));
    }
    super::run::prepare()?;
    println!("{}", machine());
    let runtime = tokio::runtime::Runtime::new().map_err(BenchError::io("the runtime"))?;
    runtime.block_on(measure(args))
}

async fn measure(args: &JoinsArgs) -> Result<(), BenchError> {
    let hold = Duration::try_from_secs_f64(args.hold)
        .map_err(|error| BenchError::Unexpected(format!("--hold {}: {error}", args.hold)))?;
    let mut host = Host::start(args)?;
    let all = std::iter::once(&host.server).chain(&host.followers).map(|server| server.http).collect();
    if args.passes {
        host.server.add_issuer();
    }
    let token = (!args.passes).then(|| host.server.join_token());
    let server = Arc::new(Server::new(all, token.as_deref(), args.tls)?);
    let stats = Arc::new(JoinStats::default());
    // The nodes end when the set is dropped.
    let mut nodes = JoinSet::new();

    let before = host.meter.resident_bytes()?;
    let (cpu, cpu_of_all) = (host.meter.cpu()?, host.cpu_of_all()?);
    // Ten thousand keys take a good part of a second: they are made before the first node is due.
    let starting: Vec<Node> = (0..args.nodes)
        .map(|number| {
            let source = Ipv4Addr::from_bits(FIRST_SOURCE.to_bits() + number);
            Node::new(number, args.nodes, source, Arc::clone(&server))
        })
        .collect();
    let calls = starting.iter().filter(|node| node.is_caller()).count();
    let import = if args.import { Some(Import::start(&host.server).await) } else { None };
    let disk = Disk::watch(host.data.path());
    let begun = Instant::now();
    for (number, node) in (0..).zip(starting) {
        let due = begun + Duration::from_secs_f64(f64::from(number) / args.rate);
        nodes.spawn(node.run(due, Arc::clone(&stats)));
    }
    all_present(&stats, args.nodes, begun + START_TIMEOUT).await?;
    let elapsed = begun.elapsed();
    let (joined, syncs) = (stats.take(), disk.seen()?);
    let cost = host.meter.cpu()? - cpu;
    let mut figures = joins(&joined, &syncs, elapsed, cost, args);
    if args.followers > 0 {
        let cost = (host.cpu_of_all()? - cpu_of_all).as_secs_f64() * 1e6;
        figures.push(figure("CPU us each, all servers", cost / f64::from(args.nodes), 0));
    }
    if let Some(import) = import {
        figures.push(figure("imported MB/s", import.finish().await? / 1e6, 1));
    }
    print_figures("first joins", &figures);

    let cpu = host.meter.cpu()?;
    tokio::time::sleep(hold).await;
    let idle = (host.meter.cpu()? - cpu).as_secs_f64() / hold.as_secs_f64();
    print_figures("held", &held(before, host.meter.resident_bytes()?, idle, args));

    if args.followers > 0 {
        return killed(host, &server, &stats, args.nodes, calls).await;
    }
    let told = Instant::now();
    host.restart(args)?;
    let up = Instant::now();
    all_present(&stats, args.nodes, up + START_TIMEOUT).await?;
    let back = Instant::now();
    let cost = host.meter.cpu()?;
    print_figures("restart", &restarted(told, up, back, cost, args));
    Ok(())
}

/// The leading server is killed, and the nodes come back to the others. Each is away until the next leader has taken it, also if its
/// connection stays open. `calls` of the nodes connect to a peer at that moment.
async fn killed(
    mut host: Host,
    server: &Server,
    stats: &JoinStats,
    nodes: u32,
    calls: usize,
) -> Result<(), BenchError> {
    stats.take();
    let begun = Instant::now();
    host.server.process.kill()?;
    server.killed.cancel();
    while !stats.has(nodes as usize, calls) && begun.elapsed() < START_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    all_present(stats, nodes, begun + START_TIMEOUT).await?;
    let (all_back, seen) = (begun.elapsed(), stats.take());
    let seconds = |times: &[Instant], share| {
        let mut after = Histogram::default();
        times.iter().for_each(|time| after.record(*time - begun));
        after.quantile(share, 0).unwrap_or(START_TIMEOUT).as_secs_f64()
    };
    let figures = [
        figure("callers served, p50 s", seconds(&seen.callers_served, 0.5), 2),
        figure("callers served, p99 s", seconds(&seen.callers_served, 0.99), 2),
        figure("callers introduced, p50 s", seconds(&seen.introductions, 0.5), 2),
        figure("callers introduced, p99 s", seconds(&seen.introductions, 0.99), 2),
        figure("callers not introduced", (calls - seen.introductions.len()) as f64, 0),
        figure("away p50 s", seconds(&seen.returns, 0.5), 2),
        figure("away p99 s", seconds(&seen.returns, 0.99), 2),
        figure("all back after s", all_back.as_secs_f64(), 2),
        figure("connections kept", seen.resumed as f64, 0),
        figure(
            "refused as too many",
            seen.refused.get(Code::ServerFull.as_str()).copied().unwrap_or(0) as f64,
            0,
        ),
    ];
    print_figures("leading server killed", &figures);
    Ok(())
}

fn print_figures(what: &str, figures: &[Figure]) {
    println!("\n{what}\n{}", list(figures));
}

fn joins(
    stats: &stats::Samples,
    syncs: &Histogram,
    elapsed: Duration,
    cost: Duration,
    args: &JoinsArgs,
) -> Vec<Figure> {
    let nodes = f64::from(args.nodes);
    let of = |seen: &Histogram, share| seen.quantile(share, 0).unwrap_or(START_TIMEOUT).as_secs_f64() * 1e3;
    let millis = |share: f64| of(&stats.joins, share);
    vec![
        figure("joins", nodes, 0),
        figure("joins/s asked for", args.rate, 0),
        figure("joins/s", nodes / elapsed.as_secs_f64(), 0),
        figure("p50 ms", millis(0.5), 1),
        figure("p99 ms", millis(0.99), 1),
        figure("p99.9 ms", millis(0.999), 1),
        figure("server CPU us each", cost.as_secs_f64() * 1e6 / nodes, 0),
        figure("connections lost meanwhile", stats.lost as f64, 0),
        figure("the disk's own sync, p50 ms", of(syncs, 0.5), 1),
        figure("the disk's slowest sync ms", of(syncs, 1.0), 1),
    ]
}

fn held(before: u64, now: u64, idle: f64, args: &JoinsArgs) -> Vec<Figure> {
    vec![
        figure("connections", f64::from(args.nodes), 0),
        figure("server resident MB", now as f64 / 1e6, 1),
        figure("growth each, bytes", now.saturating_sub(before) as f64 / f64::from(args.nodes), 0),
        figure("server CPU %", 100.0 * idle, 1),
    ]
}

fn restarted(told: Instant, up: Instant, back: Instant, cost: Duration, args: &JoinsArgs) -> Vec<Figure> {
    vec![
        figure("stop and start s", (up - told).as_secs_f64(), 2),
        figure("all back after the start s", (back - up).as_secs_f64(), 2),
        figure("server CPU us each", cost.as_secs_f64() * 1e6 / f64::from(args.nodes), 0),
    ]
}

/// Waits until `nodes` nodes are members.
async fn all_present(stats: &JoinStats, nodes: u32, until: Instant) -> Result<(), BenchError> {
    while stats.present() < nodes as usize {
        if Instant::now() > until {
            let (present, refused) = (stats.present(), stats.take().refused);
            let detail = format!("{present} of {nodes} nodes are there; refused: {refused:?}");
            return Err(BenchError::Unexpected(detail));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The server and its data.
struct Host {
    server: binary::Server,
    /// Other servers that have the same registry.
    followers: Vec<binary::Server>,
    meter: Meter,
    data: TempDir,
}

impl Host {
    fn start(args: &JoinsArgs) -> Result<Self, BenchError> {
        let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
        let data = tempfile::tempdir_in(parent).map_err(BenchError::io("a directory for the server"))?;
        let mut server = serve(args, &data, "127.0.0.1:0")?;
        let followers = followers::start(&mut server, args.followers, |data, more| {
            start(args, data, "127.0.0.1:0", more)
        })?;
        Ok(Self { meter: Meter::new(server.process.id())?, server, followers, data })
    }

    /// The CPU time that this server and the others have used.
    fn cpu_of_all(&self) -> Result<Duration, BenchError> {
        let others = self.followers.iter().map(|server| Meter::new(server.process.id())?.cpu());
        Ok(self.meter.cpu()? + others.sum::<Result<Duration, _>>()?)
    }

    /// Restarts the server at the same address, with the same data.
    fn restart(&mut self, args: &JoinsArgs) -> Result<(), BenchError> {
        self.server.process.terminate()?;
        self.server = serve(args, &self.data, &self.server.http.to_string())?;
        self.meter = Meter::new(self.server.process.id())?;
        Ok(())
    }
}

fn serve(args: &JoinsArgs, data: &TempDir, http: &str) -> Result<binary::Server, BenchError> {
    let secret = followers::secret(data.path())?;
    let more: &[&str] = if args.followers > 0 { &followers::flags(&secret) } else { &[] };
    start(args, data.path(), http, more)
}

fn start(args: &JoinsArgs, data: &Path, http: &str, more: &[&str]) -> Result<binary::Server, BenchError> {
    let mut flags = vec!["--http", http, "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];
    flags.extend(args.meetpoint_arg.iter().map(String::as_str).chain(more.iter().copied()));
    Ok(binary::Server::start(Command::new(program(args.meetpoint.as_deref())?), data, &flags))
}

//! Thousands of nodes that join one server, stay, and come back after it was restarted. Of several servers the leading one is killed.
//!
//! The SDK's own agent drives each node: its hello and proofs, its checks of the welcome, its delays after a lost connection.
//! Only the sockets are this module's, so that ten thousand nodes fit in one process. Each has an address of its own out of
//! 127/8, and a key of its own; a join is one that the server has stored durably before it answered. UDP has no part in it: the
//! cluster is effectively PRIVATE.

mod crowd;
mod dial;
mod disk;
mod import;
mod node;
mod stats;
mod storm;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_proto::Code;
use meetpoint_test_support::binary;
use tempfile::TempDir;
use tokio::task::JoinSet;

use self::crowd::{Crowd, Phase, Plan};
use self::disk::Disk;
use self::import::Import;
use self::node::{CALLER, PROBE_INTERVAL, PROBER, count_at};
use self::stats::JoinStats;
pub use self::storm::StormArgs;
use super::histogram::Histogram;
use super::program::program;
use super::table::list;
use super::workload::{Figure, figure};
use super::{HarnessError, followers};
use meetpoint_test_support::harness::meter::{Meter, machine};

/// Timeout for each phase, beyond the time of its schedule. A quantile that was not reached is shown as this time.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Time between two looks whether all are there.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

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
    /// Connect nodes to the followers alone, so that the leader's figures are those for nodes at other servers.
    #[arg(long, requires = "followers")]
    pub spare_leader: bool,
    /// Load processes. There are more if the limit of open files requires it.
    #[arg(long, default_value_t = 1)]
    pub processes: u32,
    /// Run as one of the further load processes.
    #[arg(long, hide = true)]
    pub load_process: bool,
    /// Seconds between the last join and --hold, in which the allocator returns the memory of the joins.
    #[arg(long, default_value_t = 0, value_name = "SECONDS")]
    pub settle: u64,
    /// Import into a log at full rate during the first joins.
    #[arg(long)]
    pub import: bool,
    /// Print the numbers of connected, lost and rejected nodes every five seconds.
    #[arg(long)]
    pub progress: bool,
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
    /// Pin all servers to these CPUs, given as a list for `taskset`.
    #[arg(long, value_name = "LIST")]
    pub server_cpus: Option<String>,
    /// The options for a join storm.
    #[command(flatten)]
    pub storm: StormArgs,
}

/// Measures joins and prints what was found.
pub fn run(args: &JoinsArgs) -> Result<(), HarnessError> {
    if !(args.rate.is_finite() && args.rate > 0.0 && args.nodes > 0) {
        return Err(HarnessError::Unexpected("--rate and --nodes are more than 0".to_owned()));
    }
    super::run::prepare()?;
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;
    if args.load_process {
        let _context = runtime.enter();
        return crowd::run_share();
    }
    println!("{}", machine());
    match args.storm.storm {
        Some(seconds) => runtime.block_on(storm::run(args, Duration::from_secs(seconds.into()))),
        None => runtime.block_on(measure(args)),
    }
}

async fn measure(args: &JoinsArgs) -> Result<(), HarnessError> {
    let hold = Duration::try_from_secs_f64(args.hold)
        .map_err(|error| HarnessError::Unexpected(format!("--hold {}: {error}", args.hold)))?;
    let mut host = Host::start(args)?;
    let stats = Arc::new(JoinStats::default());
    let mut crowd = gather(&host, args, args.rate, None, &stats).await?;

    let before = host.usage()?;
    let import = if args.import { Some(Import::start(&host.server).await) } else { None };
    let disk = Disk::watch(host.data.path());
    let begun = Instant::now();
    crowd.begin(Phase::Joins)?;
    let mut progress = JoinSet::new();
    if args.progress {
        progress.spawn(print_progress(Arc::clone(&stats)));
    }
    let schedule = Duration::from_secs_f64(f64::from(args.nodes) / args.rate);
    all_present(&stats, args.nodes, begun + schedule + START_TIMEOUT).await?;
    let elapsed = begun.elapsed();
    drop(progress);
    let (joined, syncs) = (stats.take(), disk.seen()?);
    let after = host.usage()?;
    let cost = after.cpu - before.cpu;
    let mut figures = joins(&joined, &syncs, elapsed, cost, args);
    if args.followers > 0 {
        let cost = (after.cpu_of_all - before.cpu_of_all).as_secs_f64() * 1e6;
        figures.push(figure("CPU us each, all servers", cost / f64::from(args.nodes), 0));
    }
    if let Some(import) = import {
        figures.push(figure("imported MB/s", import.finish().await? / 1e6, 1));
    }
    print_figures("first joins", &figures);

    tokio::time::sleep(Duration::from_secs(args.settle)).await;
    let settled = host.usage()?;
    tokio::time::sleep(hold).await;
    let mut figures = held(&before, &settled, &host.usage()?, args);
    figures.push(figure("connections lost meanwhile", stats.take().lost as f64, 0));
    print_figures("held", &figures);
    print_figures("introductions", &introductions(&mut crowd, &stats, args.nodes).await?);

    if args.followers > 0 {
        return killed(host, &mut crowd, &stats, args.nodes).await;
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

/// Prints the state of the first joins, until it is dropped.
async fn print_progress(stats: Arc<JoinStats>) {
    let begun = Instant::now();
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let (lost, refused) = stats.with(|seen| (seen.lost, seen.refused.clone()));
        let seconds = begun.elapsed().as_secs();
        println!("{seconds:>4} s: {} connected, {lost} lost, failed attempts: {refused:?}", stats.present());
    }
}

/// Starts the load processes, and waits until all have made their nodes.
async fn gather(
    host: &Host,
    args: &JoinsArgs,
    rate: f64,
    max_waiting: Option<u32>,
    stats: &Arc<JoinStats>,
) -> Result<Crowd, HarnessError> {
    let all = std::iter::once(&host.server).chain(&host.followers);
    let servers: Vec<_> = all.skip(usize::from(args.spare_leader)).map(|server| server.http).collect();
    let needed = crowd::processes_for(args.nodes)?;
    if servers.len() < needed as usize {
        let detail = format!(
            "the limit of open files requires {needed} servers that hold nodes; raise it, or --followers"
        );
        return Err(HarnessError::Unexpected(detail));
    }
    if args.passes {
        host.server.add_issuer();
    }
    let token = (!args.passes).then(|| host.server.join_token());
    let plan = Plan { servers, token, tls: args.tls, nodes: args.nodes, rate, max_waiting };
    let processes = needed.max(args.processes);
    let crowd = Crowd::start(&plan, processes, stats)?;
    let is_ready = || stats.with(|seen| seen.ready_processes == processes);
    if !wait_for(is_ready, Instant::now() + START_TIMEOUT).await {
        return Err(HarnessError::Unexpected("a load process did not start".to_owned()));
    }
    Ok(crowd)
}

/// Some nodes ask for an introduction, one after the other, while all are connected.
async fn introductions(
    crowd: &mut Crowd,
    stats: &JoinStats,
    nodes: u32,
) -> Result<Vec<Figure>, HarnessError> {
    let requests = count_at(PROBER, nodes);
    crowd.begin(Phase::Introductions)?;
    let is_done = || stats.with(|seen| seen.probes.total() >= u64::from(requests));
    wait_for(is_done, Instant::now() + PROBE_INTERVAL * requests + START_TIMEOUT).await;
    let answered = stats.take().probes;
    let missing = u64::from(requests).saturating_sub(answered.total());
    let millis = |share| answered.quantile(share, missing).unwrap_or(START_TIMEOUT).as_secs_f64() * 1e3;
    Ok(vec![
        figure("requests/s", 1.0 / PROBE_INTERVAL.as_secs_f64(), 0),
        figure("requests answered", answered.total() as f64, 0),
        figure("requests failed", missing as f64, 0),
        figure("p50 ms", millis(0.5), 1),
        figure("p99 ms", millis(0.99), 1),
    ])
}

/// The leading server is killed, and the nodes come back to the others. Each is away until the next leader has taken it, also if its
/// connection stays open. Some of the nodes connect to a peer at that moment.
async fn killed(
    mut host: Host,
    crowd: &mut Crowd,
    stats: &JoinStats,
    nodes: u32,
) -> Result<(), HarnessError> {
    let calls = count_at(CALLER, nodes) as usize;
    stats.take();
    let begun = Instant::now();
    host.server.process.kill()?;
    crowd.begin(Phase::LeaderKilled)?;
    wait_for(|| stats.has(nodes as usize, calls), begun + START_TIMEOUT).await;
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
        figure("not back", (nodes as usize).saturating_sub(seen.returns.len()) as f64, 0),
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

/// The figures of idle nodes, from the usage before the joins, and at the start and the end of `--hold`.
fn held(empty: &Usage, start: &Usage, end: &Usage, args: &JoinsArgs) -> Vec<Figure> {
    let growth = |from: u64, to: u64| to.saturating_sub(from) as f64 / f64::from(args.nodes);
    let percent = |cpu: Duration| 100.0 * cpu.as_secs_f64() / args.hold;
    let mut figures = vec![
        figure("connections", f64::from(args.nodes), 0),
        figure("server resident MB", end.resident as f64 / 1e6, 1),
        figure("growth each, bytes", growth(empty.resident, end.resident), 0),
        figure("server CPU %", percent(end.cpu - start.cpu), 1),
    ];
    if args.followers > 0 {
        figures.extend([
            figure("growth each, all servers", growth(empty.resident_of_all, end.resident_of_all), 0),
            figure("CPU %, all servers", percent(end.cpu_of_all - start.cpu_of_all), 1),
        ]);
    }
    figures
}

fn restarted(told: Instant, up: Instant, back: Instant, cost: Duration, args: &JoinsArgs) -> Vec<Figure> {
    vec![
        figure("stop and start s", (up - told).as_secs_f64(), 2),
        figure("all back after the start s", (back - up).as_secs_f64(), 2),
        figure("server CPU us each", cost.as_secs_f64() * 1e6 / f64::from(args.nodes), 0),
    ]
}

/// Waits until `nodes` nodes are members.
async fn all_present(stats: &JoinStats, nodes: u32, until: Instant) -> Result<(), HarnessError> {
    if wait_for(|| stats.present() >= nodes as usize, until).await {
        return Ok(());
    }
    let refused = stats.take().refused;
    Err(HarnessError::Unexpected(format!(
        "{} of {nodes} nodes are there; refused: {refused:?}",
        stats.present()
    )))
}

/// Waits for a condition. False if it does not hold in time.
async fn wait_for(holds: impl Fn() -> bool, until: Instant) -> bool {
    while !holds() {
        if Instant::now() > until {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

/// CPU time and resident bytes, of the first server and of all together.
struct Usage {
    cpu: Duration,
    resident: u64,
    cpu_of_all: Duration,
    resident_of_all: u64,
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
    fn start(args: &JoinsArgs) -> Result<Self, HarnessError> {
        let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
        let data = tempfile::tempdir_in(parent).map_err(HarnessError::io("a directory for the server"))?;
        let mut server = serve(args, &data, "127.0.0.1:0")?;
        let followers = followers::start(&mut server, args.followers, |data, more| {
            start(args, data, "127.0.0.1:0", more)
        })?;
        Ok(Self { meter: Meter::new(server.process.id())?, server, followers, data })
    }

    fn usage(&self) -> Result<Usage, HarnessError> {
        let cpu = self.meter.cpu()?;
        let resident = self.meter.resident_bytes()?;
        let mut usage = Usage { cpu, resident, cpu_of_all: cpu, resident_of_all: resident };
        for follower in &self.followers {
            let meter = Meter::new(follower.process.id())?;
            usage.cpu_of_all += meter.cpu()?;
            usage.resident_of_all += meter.resident_bytes()?;
        }
        Ok(usage)
    }

    /// Restarts the server at the same address, with the same data.
    fn restart(&mut self, args: &JoinsArgs) -> Result<(), HarnessError> {
        self.server.process.terminate()?;
        self.server = serve(args, &self.data, &self.server.http.to_string())?;
        self.meter = Meter::new(self.server.process.id())?;
        Ok(())
    }
}

fn serve(args: &JoinsArgs, data: &TempDir, http: &str) -> Result<binary::Server, HarnessError> {
    let secret = followers::secret(data.path())?;
    let more: &[&str] = if args.followers > 0 { &followers::flags(&secret) } else { &[] };
    start(args, data.path(), http, more)
}

fn start(args: &JoinsArgs, data: &Path, http: &str, more: &[&str]) -> Result<binary::Server, HarnessError> {
    // The servers share this machine, so they cannot use the default ports.
    let mut flags = vec!["--http", http, "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];
    flags.extend(args.meetpoint_arg.iter().map(String::as_str).chain(more.iter().copied()));

    let program = program(args.meetpoint.as_deref())?;
    let command = match &args.server_cpus {
        Some(cpus) => {
            let mut taskset = Command::new("taskset");
            taskset.arg("--cpu-list").arg(cpus).arg(program);
            taskset
        }
        None => Command::new(program),
    };
    Ok(binary::Server::start(command, data, &flags))
}

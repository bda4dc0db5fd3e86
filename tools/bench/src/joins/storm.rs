//! Measures the capacity of the service, offers a multiple of it, and judges the result.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use meetpoint_test_support::binary;
use meetpoint_test_support::harness::meter::Meter;
use serde_json::Value;

use super::crowd::{Crowd, Phase};
use super::stats::JoinStats;
use super::{Host, JoinsArgs, figure, gather, print_figures, wait_for};
use crate::HarnessError;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const CAPACITY_TIME: Duration = Duration::from_secs(20);
/// The concurrent joins that measure capacity. They fill the commits without overloading a server.
const CAPACITY_JOINS: u32 = 192;
/// A rate at which the next node is always due.
const UNLIMITED_RATE: f64 = 1e9;
const REST_TIMEOUT: Duration = Duration::from_secs(5);

/// The options for a join storm.
#[derive(Debug, Args)]
pub struct StormArgs {
    /// Run a join storm for this long instead of the usual phases. With 0, only measure capacity.
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["rate", "import"])]
    pub storm: Option<u32>,
    /// The multiple of the capacity to offer.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub overload: u32,
    /// The capacity in joins per second. By default, it is measured first, on separate servers.
    #[arg(long, value_name = "JOINS", value_parser = clap::value_parser!(u32).range(1..))]
    pub capacity: Option<u32>,
    /// The most nodes that are trying to join during a storm. Further nodes start late.
    #[arg(long, default_value_t = 4000, value_name = "NODES")]
    pub max_waiting: u32,
}

pub(super) async fn run(args: &JoinsArgs, duration: Duration) -> Result<(), HarnessError> {
    let capacity = match args.storm.capacity {
        Some(capacity) => f64::from(capacity),
        None => {
            let end = offer(args, UNLIMITED_RATE, CAPACITY_JOINS, CAPACITY_TIME).await?;
            if end.admitted == 0 {
                return Err(HarnessError::Unexpected("no node was admitted".to_owned()));
            }
            end.admitted as f64 / end.elapsed.as_secs_f64()
        }
    };
    print_figures("capacity", &[figure("joins/s", capacity, 0)]);
    if duration.is_zero() {
        return Ok(());
    }

    let rate = capacity * f64::from(args.storm.overload);
    let end = offer(args, rate, args.storm.max_waiting, duration).await?;
    let of_capacity = |count: u64| count as f64 / end.elapsed.as_secs_f64() / capacity;
    let figures = [
        figure("attempts / capacity", of_capacity(end.attempts), 2),
        figure("admitted / capacity", of_capacity(end.admitted), 2),
        figure("connected nodes lost", end.lost as f64, 0),
    ];
    print_figures("storm", &figures);

    let failure = if end.lost > 0 {
        "the service lost connected nodes"
    } else if of_capacity(end.admitted) < 0.5 {
        "the service admitted less than half of its capacity"
    } else if end.elapsed < duration {
        "all nodes joined before the time was up; raise --nodes"
    } else if of_capacity(end.attempts) < f64::from(args.storm.overload) {
        "the generator offered too little load; raise --max-waiting"
    } else {
        println!("passed");
        return Ok(());
    };
    Err(HarnessError::Unexpected(failure.to_owned()))
}

/// Starts new servers and offers joins to them, until the time is up or all nodes have joined.
async fn offer(
    args: &JoinsArgs,
    rate: f64,
    max_waiting: u32,
    duration: Duration,
) -> Result<Totals, HarnessError> {
    let host = Host::start(args)?;
    let stats = Arc::new(JoinStats::default());
    let mut crowd = gather(&host, args, rate, Some(max_waiting), &stats).await?;
    let mut leader = query_leader(&host.server).await;
    let mut leader_changes = 0;

    let begun = Instant::now();
    let mut last = Totals::read(begun, &host, &crowd, &stats)?;
    crowd.begin(Phase::Joins)?;

    let all_joined = || stats.present() >= args.nodes as usize;
    while last.elapsed < duration && last.admitted < u64::from(args.nodes) {
        wait_for(all_joined, begun + duration.min(last.elapsed + PROGRESS_INTERVAL)).await;
        let totals = Totals::read(begun, &host, &crowd, &stats)?;

        let queried = Instant::now();
        let current = query_leader(&host.server).await;
        let rest = if current.is_some() { format!("{:.0?}", queried.elapsed()) } else { "failed".to_owned() };
        if current.is_some() && current != leader {
            leader_changes += 1;
            leader = current;
        }

        println!("{}, {leader_changes} leader changes, REST {rest}", totals.describe_since(&last));
        last = totals;
    }

    println!("failed attempts: {:?}", stats.take().refused);
    Ok(last)
}

/// Returns the leader's name, which is `null` for a standalone server, or `None` on failure.
async fn query_leader(server: &binary::Server) -> Option<Value> {
    let http = server.http;
    let token = server.admin_token();
    let query = move || {
        let stream = TcpStream::connect_timeout(&http, REST_TIMEOUT).ok()?;
        let (_, body) = binary::request(stream, &token, "GET", "/v1/servers", "").ok()?;

        let list: Value = serde_json::from_str(&body).ok()?;
        let leader = list["items"].as_array()?.iter().find(|server| server["role"] == "leader");
        Some(leader.map_or(Value::Null, |leader| leader["name"].clone()))
    };

    tokio::time::timeout(REST_TIMEOUT, tokio::task::spawn_blocking(query)).await.ok()?.ok()?
}

/// The counters of a run at one moment.
struct Totals {
    elapsed: Duration,
    attempts: u64,
    probes: u64,
    admitted: u64,
    connected: usize,
    lost: u64,
    resumed: u64,
    /// The CPU time of the initial leader, the other servers and the load processes.
    cpu: [Duration; 3],
}

impl Totals {
    fn read(begun: Instant, host: &Host, crowd: &Crowd, stats: &JoinStats) -> Result<Self, HarnessError> {
        let usage = host.usage()?;
        let mut generator = Duration::ZERO;
        for pid in crowd.process_ids() {
            generator += Meter::new(pid)?.cpu()?;
        }

        Ok(stats.with(|seen| Self {
            elapsed: begun.elapsed(),
            attempts: seen.attempts,
            probes: seen.trials,
            admitted: seen.joins.total(),
            connected: stats.present(),
            lost: seen.lost,
            resumed: seen.resumed,
            cpu: [usage.cpu, usage.cpu_of_all - usage.cpu, generator],
        }))
    }

    fn describe_since(&self, last: &Self) -> String {
        let Self { elapsed, connected, lost, resumed, .. } = *self;
        let seconds = (elapsed - last.elapsed).as_secs_f64();
        let admitted = (self.admitted - last.admitted) as f64 / seconds;
        let attempts = (self.attempts - last.attempts) as f64 / seconds;
        let probes = (self.probes - last.probes) as f64 / seconds;
        let percent = |index: usize| 100.0 * (self.cpu[index] - last.cpu[index]).as_secs_f64() / seconds;
        let [leader, followers, generator] = [0, 1, 2].map(percent);

        format!(
            "{:>4} s: {admitted:.0} admitted/s, {attempts:.0} attempts/s, {probes:.0} probes/s, \
             {connected} connected, {lost} lost, {resumed} resumed, \
             CPU leader {leader:.0}% followers {followers:.0}% generator {generator:.0}%",
            elapsed.as_secs()
        )
    }
}

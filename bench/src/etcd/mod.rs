//! Measures three members of etcd under writes like those of joins: at the same rate, of the same size, each from a client with
//! its own connection. Then the leader is killed repeatedly.
//!
//! `meetpoint-bench joins --followers 2` and `meetpoint-bench faults --only kill` print the same figures of Meetpoint.

mod client;
mod members;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use self::client::Client;
use self::members::Members;
use super::BenchError;
use super::histogram::Histogram;
use super::meter::machine;
use super::table::list;
use super::workload::{Figure, figure};

/// The bytes that a join adds to an entry of the servers' log.
const VALUE_BYTES: usize = 250;
/// Timeout for all writes together after the last was due, and for a first one after a kill.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two attempts to write after a kill.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// `meetpoint-bench etcd`.
#[derive(Debug, Args)]
pub struct EtcdArgs {
    /// Clients. Each stores one value.
    #[arg(long, default_value_t = 10_000)]
    pub nodes: u32,
    /// Writes a second.
    #[arg(long, default_value_t = 1000.0, value_name = "WRITES")]
    pub rate: f64,
    /// How often the leading member is killed.
    #[arg(long, default_value_t = 10, value_name = "COUNT")]
    pub kills: usize,
    /// etcd's program.
    #[arg(long, default_value = "etcd", value_name = "PROGRAM")]
    pub etcd: PathBuf,
    /// Where the members keep their data: a new directory here. Without it the system's place for temporary files.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

/// Runs the benchmark and prints the results.
pub fn run(args: &EtcdArgs) -> Result<(), BenchError> {
    if !(args.rate.is_finite() && args.rate > 0.0 && args.nodes > 0) {
        return Err(BenchError::Unexpected("--rate and --nodes are more than 0".to_owned()));
    }
    super::run::prepare()?;
    let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
    let data = tempfile::tempdir_in(parent).map_err(BenchError::io("a directory for etcd"))?;
    let mut members = Members::start(&args.etcd, data.path())?;
    println!("{}", machine());
    let runtime = tokio::runtime::Runtime::new().map_err(BenchError::io("the runtime"))?;
    println!("\nwrites\n{}", list(&runtime.block_on(writes(args, &members))?));
    println!("\nleading member killed\n{}", list(&runtime.block_on(kills(args, &mut members))?));
    Ok(())
}

/// All clients ask the leading member, as nodes do that join.
async fn writes(args: &EtcdArgs, members: &Members) -> Result<Vec<Figure>, BenchError> {
    let leader = members.addrs()[members.leader()?];
    let (cpu, begun) = (members.cpu()?, Instant::now());
    let mut clients = JoinSet::new();
    for number in 0..args.nodes {
        let due = begun + Duration::from_secs_f64(f64::from(number) / args.rate);
        clients.spawn(async move {
            sleep_until(due.into()).await;
            let mut client = Client::connect(leader).await?;
            client.put(&number.to_be_bytes(), &[7; VALUE_BYTES]).await?;
            // The connection is held, as a node's is.
            Ok::<_, std::io::Error>((due.elapsed(), client))
        });
    }
    let all = timeout(
        Duration::from_secs_f64(f64::from(args.nodes) / args.rate) + WRITE_TIMEOUT,
        clients.join_all(),
    );
    let all = all
        .await
        .map_err(|_| BenchError::Unexpected(format!("not all writes ended after {WRITE_TIMEOUT:?}")))?;
    let (elapsed, cost) = (begun.elapsed(), members.cpu()? - cpu);
    let mut seen = Histogram::default();
    for client in all {
        seen.record(client.map_err(BenchError::io("a write"))?.0);
    }
    let count = f64::from(args.nodes);
    let millis = |share| seen.quantile(share, 0).unwrap_or(WRITE_TIMEOUT).as_secs_f64() * 1e3;
    Ok(vec![
        figure("writes", count, 0),
        figure("writes/s asked for", args.rate, 0),
        figure("writes/s", count / elapsed.as_secs_f64(), 0),
        figure("p50 ms", millis(0.5), 1),
        figure("p99 ms", millis(0.99), 1),
        figure("p99.9 ms", millis(0.999), 1),
        figure("CPU us each, all members", cost.as_secs_f64() * 1e6 / count, 0),
    ])
}

/// Kills the leading member, and lets it come back before the next time.
async fn kills(args: &EtcdArgs, members: &mut Members) -> Result<Vec<Figure>, BenchError> {
    let mut gaps = Vec::new();
    for _ in 0..args.kills {
        let leader = members.leader()?;
        let (mut others, killed) = (members.addrs(), Instant::now());
        let back = others.remove(leader);
        members.kill(leader)?;
        first_write(&others).await?;
        gaps.push(killed.elapsed());
        members.run(leader)?;
        first_write(&[back]).await?;
    }
    gaps.sort_unstable();
    let millis = |gap: Option<&Duration>| gap.map_or(0.0, |gap| gap.as_secs_f64() * 1e3);
    Ok(vec![
        figure("times", gaps.len() as f64, 0),
        figure("no accepted write, median ms", millis(gaps.get(gaps.len() / 2)), 0),
        figure("longest ms", millis(gaps.last()), 0),
    ])
}

/// Asks these members in turn until one has stored a value. Nobody waits for an answer before the next attempt, since what a
/// member passes on to one that has just died is lost.
async fn first_write(members: &[SocketAddr]) -> Result<(), BenchError> {
    let write = async |member| Client::connect(member).await?.put(b"first", &[7; VALUE_BYTES]).await;
    let mut attempts = JoinSet::new();
    let attempt = async {
        for member in members.iter().copied().cycle() {
            attempts.spawn(write(member));
            sleep(RETRY_INTERVAL).await;
            while let Some(attempt) = attempts.try_join_next() {
                if matches!(attempt, Ok(Ok(()))) {
                    return;
                }
            }
        }
    };
    timeout(WRITE_TIMEOUT, attempt)
        .await
        .map_err(|_| BenchError::Unexpected("no member accepts a write".to_owned()))
}

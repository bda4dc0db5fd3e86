//! Measures the block directory: batches of durable location reports, then lookups at a steady
//! rate. The clients use loopback and share the processors with the servers.

mod directory;

use std::io::{self, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;

use self::directory::Directory;
use super::HarnessError;
use super::histogram::Histogram;
use super::table::list;
use super::workload::{Figure, figure};
use meetpoint_test_support::harness::meter::{Meter, machine};

/// Nodes that have each block.
const HOLDERS: usize = 3;
/// Locations of a batch.
const BATCH: usize = 500;
/// Reporting connections, each with one batch in flight.
const REPORTERS: usize = 32;
/// Connections for look-ups. Far more than are under way at a time, unless the server is overloaded.
const READERS: usize = 64;
/// The period over which a server's CPU time is sampled to see whether it is still busy, and the timeout for it to become idle.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(1);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);

/// `meetpoint-bench blocks`.
#[derive(Debug, Args)]
pub struct BlocksArgs {
    /// Blocks. Three nodes have each of them.
    #[arg(long, default_value_t = 1_000_000)]
    pub blocks: usize,
    /// Look-ups a second.
    #[arg(long, default_value_t = 5_000.0, value_name = "LOOKUPS")]
    pub rate: f64,
    /// Seconds of look-ups.
    #[arg(long, default_value_t = 10.0, value_name = "SECONDS")]
    pub seconds: f64,
    /// Other servers that have the same directory.
    #[arg(long, default_value_t = 0, value_name = "SERVERS")]
    pub followers: usize,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// Where the servers keep their data: a new directory here. Without it the system's place for temporary files.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

type Stream = BufReader<TcpStream>;

/// Runs the benchmark and prints the results.
pub fn run(args: &BlocksArgs) -> Result<(), HarnessError> {
    if !(args.rate.is_finite() && args.rate > 0.0 && args.blocks > 0) {
        return Err(HarnessError::Unexpected("--rate and --blocks are more than 0".to_owned()));
    }
    super::run::prepare()?;
    println!("{}", machine());
    let parent = args.data.clone().unwrap_or_else(std::env::temp_dir);
    let data = tempfile::tempdir_in(parent).map_err(HarnessError::io("a directory for the data"))?;
    let runtime = tokio::runtime::Runtime::new().map_err(HarnessError::io("the runtime"))?;

    let (servers, directory) = runtime.block_on(Directory::start(args, data.path()))?;
    println!("\n{}", measure(servers[0].process.id(), &directory, data.path(), args)?);
    Ok(())
}

fn measure(
    process: u32,
    directory: &Directory,
    data: &Path,
    args: &BlocksArgs,
) -> Result<String, HarnessError> {
    let meter = Meter::new(process)?;
    let (cpu, begun) = (meter.cpu()?, Instant::now());
    for holder in 0..HOLDERS {
        report(directory, holder, args.blocks).map_err(HarnessError::io("a batch"))?;
    }
    let locations = (args.blocks * HOLDERS) as f64;
    let mut figures = vec![
        figure("locations/s", locations / begun.elapsed().as_secs_f64(), 0),
        figure("server CPU us each", (meter.cpu()? - cpu).as_secs_f64() * 1e6 / locations, 2),
    ];
    let settled = settle(&meter)?;
    let disk = disk_bytes(data)?;
    let cpu = meter.cpu()?;
    let seen = look_up(directory, args).map_err(HarnessError::io("a look-up"))?;
    let cost = meter.cpu()? - cpu;
    figures.push(figure("then busy for, s", settled.as_secs_f64(), 0));
    figures.extend(lookups(&seen, cost, args));
    figures.push(figure("bytes on disk a location", disk / locations, 0));
    figures.push(figure("server resident MB", meter.resident_bytes()? as f64 / 1e6, 0));
    Ok(list(&figures))
}

fn disk_bytes(folder: &Path) -> Result<f64, HarnessError> {
    let counted = Command::new("du").args(["--summarize", "--block-size=1"]).arg(folder).output();
    let counted = String::from_utf8(counted.map_err(HarnessError::io("du"))?.stdout).unwrap_or_default();
    let bytes = counted.split_whitespace().next().and_then(|bytes| bytes.parse().ok());
    bytes.ok_or_else(|| HarnessError::Unexpected(format!("du tells {counted:?}")))
}

/// Waits until the server has nothing to do: files are merged for a while after the last write.
fn settle(meter: &Meter) -> Result<Duration, HarnessError> {
    let begun = Instant::now();
    let mut cpu = meter.cpu()?;
    loop {
        sleep(OBSERVATION_PERIOD);
        let now = meter.cpu()?;
        if now - cpu < OBSERVATION_PERIOD / 20 || begun.elapsed() > SETTLE_TIMEOUT {
            return Ok(begun.elapsed());
        }
        cpu = now;
    }
}

fn lookups(seen: &Histogram, cost: Duration, args: &BlocksArgs) -> [Figure; 4] {
    let millis = |share| seen.quantile(share, 0).unwrap_or_default().as_secs_f64() * 1e3;
    [
        figure("look-ups/s", seen.total() as f64 / args.seconds, 0),
        figure("p50 ms", millis(0.5), 2),
        figure("p99 ms", millis(0.99), 2),
        figure("server CPU us a look-up", cost.as_secs_f64() * 1e6 / seen.total() as f64, 1),
    ]
}

fn unix_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_millis() as u64
}

fn connect(addr: SocketAddr) -> io::Result<Stream> {
    let stream = TcpStream::connect(addr)?;
    stream.set_nodelay(true)?;
    Ok(BufReader::new(stream))
}

/// Each client has a thread, whose sleep is more exact than a runtime's.
fn clients<T: Send>(count: usize, client: impl Fn(usize) -> io::Result<T> + Sync) -> io::Result<Vec<T>> {
    thread::scope(|scope| {
        let clients: Vec<_> = (0..count)
            .map(|number| {
                scope.spawn({
                    let client = &client;
                    move || client(number)
                })
            })
            .collect();
        clients.into_iter().map(|client| client.join().expect("a client does not panic")).collect()
    })
}

/// Reports that a holder has all blocks.
fn report(directory: &Directory, holder: usize, blocks: usize) -> io::Result<()> {
    clients(REPORTERS, |reporter| {
        let mut stream = connect(directory.addr)?;
        for first in (reporter * BATCH..blocks).step_by(REPORTERS * BATCH) {
            let some = first..blocks.min(first + BATCH);
            stream.get_mut().write_all(&directory.report(holder, some.clone()))?;
            directory::expect_accepted(&mut stream, some.len())?;
        }
        Ok(())
    })?;
    Ok(())
}

/// Asks for blocks from everywhere. A look-up that is late because the one before took long counts from the moment it was due.
fn look_up(directory: &Directory, args: &BlocksArgs) -> io::Result<Histogram> {
    let (begun, count) = (Instant::now(), (args.seconds * args.rate) as usize);
    let times = clients(READERS, |reader| {
        let (mut stream, mut times) = (connect(directory.addr)?, Vec::new());
        for number in (reader..count).step_by(READERS) {
            let mut due = begun + Duration::from_secs_f64(number as f64 / args.rate);
            let early = due.saturating_duration_since(Instant::now());
            if !early.is_zero() {
                sleep(early);
                due = Instant::now();
            }
            // A prime, so that look-ups are spread over all blocks.
            stream.get_mut().write_all(&directory.lookup(number * 7_919_993 % args.blocks))?;
            directory::expect_holders(&mut stream)?;
            times.push(due.elapsed());
        }
        Ok(times)
    })?;
    let mut seen = Histogram::default();
    times.into_iter().flatten().for_each(|time| seen.record(time));
    Ok(seen)
}

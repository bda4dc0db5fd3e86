//! Benchmark of the directory: durable updates, reads during them, disk and memory use.
//!
//! `cargo bench -p meetpoint-directory -- BLOCKS` (default 100,000). Each block gets three holders, which report one after the
//! other, so the store has to read the block again each time.

use std::fmt::Write;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_directory::{Directory, RawBatch, Settings};
use meetpoint_proto::{ClusterName, NodeId};
use tokio::task::JoinSet;

const HOLDERS: u8 = 3;
const UPDATES: usize = 500;
/// Batches in flight at a time.
const SENDERS: usize = 32;
const NOW_MS: u64 = 1_800_000_000_000;
const READS_PER_SECOND: u32 = 5_000;
const READING: Duration = Duration::from_secs(5);

fn main() {
    let blocks = std::env::args().filter_map(|argument| argument.parse().ok()).next().unwrap_or(100_000);
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let directory = Directory::open(folder.path(), Settings::default()).expect("a directory");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        for holder in 0..HOLDERS {
            let label = format!("locations, holder {} of {HOLDERS}", holder + 1);
            send(&directory, &label, holder, blocks, |block| {
                format!(r#"{{"type":"LOCATION","blockId":"films/{block:016}","data":{{"held":true}}}}"#)
            })
            .await;
        }
        send(&directory, "temperatures of a thousand blocks", HOLDERS, blocks, |block| {
            let block = block % 1_000;
            format!(r#"{{"type":"TEMPERATURE","blockId":"films/{block:016}","data":{{"amount":1}}}}"#)
        })
        .await;
        read(&directory, blocks).await;
    });
    drop(directory);
    let (files, journals) = disk_bytes(folder.path());
    let each = files as f64 / (blocks * usize::from(HOLDERS)) as f64;
    println!("disk: {each:.0} bytes a location, and {} MiB of journals, 256 at most", journals >> 20);
    if let Ok(status) = fs::read_to_string("/proc/self/status") {
        status.lines().filter(|line| line.starts_with("VmHWM")).for_each(|line| println!("{line}"));
    }
}

/// Sends an update of each block, and prints how many were durable a second.
async fn send(directory: &Directory, label: &str, from: u8, blocks: usize, update: fn(usize) -> String) {
    let (cluster, node) = (plant(), NodeId::from_bytes([from; 32]));
    let (began, worked) = (Instant::now(), processor_time());
    let mut senders = JoinSet::new();
    for sender in 0..SENDERS {
        let (directory, cluster) = (directory.clone(), cluster.clone());
        senders.spawn(async move {
            for first in (sender * UPDATES..blocks).step_by(SENDERS * UPDATES) {
                let mut batch = format!(r#"{{"batchId":"{from}-{first}","timestamp":{NOW_MS},"updates":["#);
                let last = blocks.min(first + UPDATES);
                for block in first..last {
                    let comma = if block + 1 == last { "" } else { "," };
                    write!(batch, "{}{comma}", update(block)).expect("memory");
                }
                batch.push_str("]}");
                let batch: RawBatch = serde_json::from_str(&batch).expect("a batch");
                let accepted = directory.apply(&cluster, node, NOW_MS, batch).await.expect("accepted");
                assert_eq!(accepted.accepted, last - first);
            }
        });
    }
    senders.join_all().await;
    let rate = blocks as f64 / began.elapsed().as_secs_f64();
    let each = (processor_time() - worked) / u32::try_from(blocks).expect("a number of blocks");
    println!("{label}: {rate:.0} a second, {each:?} of processor time each");
}

/// Reads blocks from the whole key range at a steady rate.
async fn read(directory: &Directory, blocks: usize) {
    let (began, worked) = (Instant::now(), processor_time());
    let mut reads = JoinSet::new();
    let mut ticks = tokio::time::interval(Duration::from_millis(1));
    let mut sent = 0;
    while began.elapsed() < READING {
        ticks.tick().await;
        while f64::from(sent) < began.elapsed().as_secs_f64() * f64::from(READS_PER_SECOND) {
            sent += 1;
            // A prime, so that reads are spread over all blocks.
            let id = format!("films/{:016}", sent as usize * 7_919_993 % blocks).parse().expect("an id");
            let (directory, cluster) = (directory.clone(), plant());
            reads.spawn(async move {
                let began = Instant::now();
                let block = directory.block(&cluster, &id, NOW_MS).await.expect("readable").expect("a block");
                assert_eq!(block.holders.len(), usize::from(HOLDERS));
                began.elapsed()
            });
        }
    }
    let mut times = reads.join_all().await;
    let each = (processor_time() - worked) / sent;
    times.sort();
    let at = |part: f64| times[((times.len() - 1) as f64 * part) as usize];
    let rate = times.len() as f64 / began.elapsed().as_secs_f64();
    println!("blocks read: {rate:.0} a second, {each:?} of processor time each");
    println!("blocks read: median {:?}, p99 {:?}, longest {:?}", at(0.5), at(0.99), at(1.0));
}

/// CPU time of all threads of this process: the figure that a busy machine affects least.
fn processor_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(time).expect("it began at 0")
}

fn plant() -> ClusterName {
    "plant".parse().expect("a name")
}

/// Size of the files outside the journals, and of the journals. The end of the newest journal is empty.
fn disk_bytes(folder: &Path) -> (u64, u64) {
    let (mut files, mut journals) = (0, 0);
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            let (more_files, more_journals) = disk_bytes(&path);
            (files, journals) = (files + more_files, journals + more_journals);
            continue;
        }
        let bytes = entry.metadata().map_or(0, |metadata| metadata.blocks() * 512);
        let sum = if path.extension().is_some_and(|end| end == "jnl") { &mut journals } else { &mut files };
        *sum += bytes;
    }
    (files, journals)
}

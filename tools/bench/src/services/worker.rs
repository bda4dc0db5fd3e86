//! A member that works for others: a service, sessions, and a part in transactions.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use meetpoint::Node;
use meetpoint_cluster::{Cluster, Participant, TransactionId};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::failed;
use crate::HarnessError;

/// `meetpoint-bench worker`: one worker process of `services`.
#[derive(Debug, Args)]
pub struct WorkerArgs {
    pub(super) name: String,
    pub(super) server: String,
    pub(super) token: String,
    /// Calls that it works on at the same time; the others wait.
    pub(super) slots: usize,
    /// Microseconds for a call, on average.
    pub(super) work_us: u64,
    /// The file in which the worker logs transactions.
    pub(super) notes: PathBuf,
}

/// The simulated work of a call. It sleeps instead of computing, so that many members fit on a machine.
struct Work {
    slots: Semaphore,
    mean: Duration,
    chance: AtomicU64,
}

impl Work {
    async fn take(&self) {
        let _slot = self.slots.acquire().await;
        // As calls really are: many short ones, and some long (an exponential distribution).
        let chance = self.chance.fetch_add(0x9E37_79B9_7F4A_7C15, Relaxed);
        let unit = ((chance ^ (chance >> 31)).wrapping_mul(0x94D0_49BB_1331_11EB) >> 11) as f64
            / (1_u64 << 53) as f64;
        sleep(self.mean.mul_f64(-(1.0 - unit).ln())).await;
    }
}

/// Works until it is killed or asked to restart.
///
/// # Errors
/// If it can't join.
pub fn run(args: &WorkerArgs) -> Result<(), HarnessError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    runtime.map_err(HarnessError::io("the runtime"))?.block_on(async {
        let member = join(args).await?;
        let work = Arc::new(Work {
            slots: Semaphore::new(args.slots),
            mean: Duration::from_micros(args.work_us),
            chance: AtomicU64::new(std::process::id().into()),
        });
        member.participant("notes", OutcomeLog::open(&args.notes)?).await.map_err(failed)?;
        member.sessions().get("any").await.map_err(failed)?;
        let here = member.clone();
        let look = move |_| {
            let counters = here.sessions().counters();
            async move { format!("{} {}", counters.owned, counters.copies) }
        };
        member.service(&format!("sessions of {}", args.name)).serve(look).await.map_err(failed)?;
        let limit = args.slots * 20;
        let serve = move |_| {
            let work = work.clone();
            async move {
                work.take().await;
                Bytes::new()
            }
        };
        member.service("work").limit(limit).serve(serve).await.map_err(failed)?;
        member.ending_requested().await.map_err(failed)?;
        member.stop().await;
        Ok(())
    })
}

async fn join(args: &WorkerArgs) -> Result<Cluster, HarnessError> {
    loop {
        // The server may not have noticed yet that the killed process of this name is gone.
        let builder = Node::builder(&args.server).name(&args.name).join_token(&args.token);
        match builder.start().await {
            Ok(node) => return Cluster::start(node).map_err(failed),
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    }
}

/// The log of each transaction's outcome, one line each. It outlives the process.
struct OutcomeLog {
    file: Mutex<File>,
    unfinished: Vec<TransactionId>,
}

impl OutcomeLog {
    fn open(path: &PathBuf) -> Result<Self, HarnessError> {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let mut unfinished = BTreeSet::new();
        for (what, id) in text.lines().filter_map(|line| line.split_once(' ')) {
            let id: TransactionId = id.parse().map_err(failed)?;
            let _ = if what == "prepared" { unfinished.insert(id) } else { unfinished.remove(&id) };
        }
        let file =
            OpenOptions::new().append(true).create(true).open(path).map_err(HarnessError::io("the notes"))?;
        Ok(Self { file: Mutex::new(file), unfinished: unfinished.into_iter().collect() })
    }

    /// Writes with one call, so that a killed process leaves only whole lines.
    fn write(&self, what: &str, id: TransactionId) {
        let mut file = self.file.lock();
        file.write_all(format!("{what} {id}\n").as_bytes()).expect("the notes can be written");
    }
}

impl Participant for OutcomeLog {
    async fn prepare(&self, id: TransactionId, _: Bytes) -> Result<(), String> {
        self.write("prepared", id);
        Ok(())
    }

    async fn commit(&self, id: TransactionId) {
        self.write("committed", id);
    }

    async fn abort(&self, id: TransactionId) {
        self.write("aborted", id);
    }

    async fn unfinished(&self) -> Vec<TransactionId> {
        self.unfinished.clone()
    }
}

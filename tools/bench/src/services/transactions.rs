//! Ten thousand transactions over three members each, while members are killed and stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use meetpoint_cluster::{TransactionError, TransactionId};
use nix::sys::signal::Signal;
use tokio::time::sleep;

use super::failed;
use super::pool::{WorkerPool, WorkerProfile};
use crate::HarnessError;

const WORKERS: usize = 10;
const TRANSACTIONS: usize = 10_000;
const CONCURRENCY: usize = 100;
const PROFILE: WorkerProfile = WorkerProfile { slots: 100, work: Duration::from_millis(1) };
/// Time between two faults.
const FAULT_INTERVAL: Duration = Duration::from_millis(300);
/// How long a member is paused.
const PAUSE_DURATION: Duration = Duration::from_secs(2);
/// How long a transaction may be in doubt at most.
const IN_DOUBT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run() -> Result<(), HarnessError> {
    let pool = WorkerPool::launch(&[PROFILE; WORKERS]).await?;
    let begun = Instant::now();
    let transactions =
        iter(0..TRANSACTIONS).map(|number| transfer(&pool, number)).buffer_unordered(CONCURRENCY);
    let mut faults = 0;
    let outcomes: Vec<_> = tokio::select! {
        outcomes = transactions.collect::<Vec<_>>() => outcomes,
        failed = inject_faults(&pool, &mut faults) => return failed,
        failed = pool.supervise() => return failed,
    };
    let took = begun.elapsed();
    let committed: BTreeSet<String> = outcomes
        .into_iter()
        .collect::<Result<Vec<_>, _>>()?
        .into_iter()
        .flatten()
        .map(|id| id.to_string())
        .collect();
    // Resume any member that is still paused.
    for name in pool.names() {
        let _ = pool.signal(&name, Signal::SIGCONT);
    }
    let ended = Instant::now();
    let (mut doubtful, mut mixed) = (usize::MAX, 0);
    while doubtful > 0 && ended.elapsed() < IN_DOUBT_TIMEOUT {
        let _ = tokio::time::timeout(Duration::from_millis(200), pool.supervise()).await;
        (doubtful, mixed) = compare(&pool, &committed)?;
    }
    println!(
        "\n{TRANSACTIONS} transactions over three members each in {took:.1?}, {} of them committed, with {faults} members killed or stopped: \
         {mixed} ended differently at their members, {doubtful} are in doubt {:.1?} after the last one",
        committed.len(),
        ended.elapsed()
    );
    if doubtful + mixed > 0 { Err(failed("transactions did not end as they should")) } else { Ok(()) }
}

async fn transfer(pool: &Arc<WorkerPool>, number: usize) -> Result<Option<TransactionId>, HarnessError> {
    let mut transaction = pool.caller.transaction().within(Duration::from_secs(2));
    for part in 0..3 {
        transaction = transaction.add(&format!("worker{}", (number + part * 3) % WORKERS), "notes", "");
    }
    match transaction.commit().await {
        Ok(id) => Ok(Some(id)),
        Err(TransactionError::Unknown(error)) => Err(failed(error)),
        Err(_) => Ok(None),
    }
}

/// Kills members, and stops others for a while.
async fn inject_faults(pool: &WorkerPool, faults: &mut usize) -> Result<(), HarnessError> {
    loop {
        sleep(FAULT_INTERVAL).await;
        let victim = format!("worker{}", *faults * 7 % WORKERS);
        let fault = if faults.is_multiple_of(2) { Signal::SIGKILL } else { Signal::SIGSTOP };
        pool.signal(&victim, fault)?;
        *faults += 1;
        if fault == Signal::SIGSTOP {
            sleep(PAUSE_DURATION).await;
            pool.signal(&victim, Signal::SIGCONT)?;
        }
    }
}

/// Reads what the members have noted: how many transactions are in doubt somewhere, and how many have ended in two ways, or in another one
/// than the coordinator was told.
fn compare(pool: &WorkerPool, committed: &BTreeSet<String>) -> Result<(usize, usize), HarnessError> {
    let mut ends: BTreeMap<String, BTreeSet<bool>> = BTreeMap::new();
    let mut doubtful = BTreeSet::new();
    for name in pool.names() {
        let text = std::fs::read_to_string(pool.notes(&name)).map_err(HarnessError::io("the notes"))?;
        let mut prepared = BTreeSet::new();
        for (what, id) in text.lines().filter_map(|line| line.split_once(' ')) {
            if what == "prepared" {
                prepared.insert(id.to_owned());
            } else {
                prepared.remove(id);
                ends.entry(id.to_owned()).or_default().insert(what == "committed");
            }
        }
        doubtful.extend(prepared);
    }
    let is_wrong = |(id, ends): &(&String, &BTreeSet<bool>)| {
        ends.len() > 1 || ends.contains(&true) != committed.contains(*id)
    };
    Ok((doubtful.len(), ends.iter().filter(is_wrong).count()))
}

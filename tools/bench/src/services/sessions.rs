//! Ten thousand sessions while their owners are killed or stopped.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use meetpoint_cluster::Cluster;
use nix::sys::signal::Signal;
use tokio::time::{sleep, timeout};

use super::failed;
use super::pool::{WorkerPool, WorkerProfile};
use crate::HarnessError;

const WORKERS: usize = 10;
const SESSIONS: usize = 10_000;
/// Sessions that are written or read at the same time.
const CONCURRENCY: usize = 200;
const PROFILE: WorkerProfile = WorkerProfile { slots: 100, work: Duration::from_millis(1) };
/// Timeout for each member to say what it has.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a member is paused. The others have declared it dead by then.
const PAUSE_DURATION: Duration = Duration::from_secs(10);

pub(super) async fn run() -> Result<(), HarnessError> {
    let pool = WorkerPool::launch(&[PROFILE; WORKERS]).await?;
    println!("\n{SESSIONS} sessions at {WORKERS} members and the caller\n");
    println!("| | states lost | all were served again after |\n|---|---|---|");
    let unsafe_ = write(&pool.caller, "1").await?;
    if unsafe_ > 0 {
        return Err(failed(format!("{unsafe_} sessions have no backup")));
    }
    pool.signal("worker1", Signal::SIGKILL)?;
    let (lost, took) = read(&pool.caller, "1").await?;
    println!("| a member is killed | {lost} | {:.2} s |", took.as_secs_f64());

    pool.signal("worker2", Signal::SIGSTOP)?;
    let begun = Instant::now();
    let without = write(&pool.caller, "2").await?;
    let took = begun.elapsed();
    sleep(PAUSE_DURATION.saturating_sub(took)).await;
    pool.signal("worker2", Signal::SIGCONT)?;
    pool.await_workers(WORKERS - 1).await?;
    let (stale, _) = read(&pool.caller, "2").await?;
    println!(
        "| a member is stopped for {PAUSE_DURATION:?}, while all are written ({without} without a backup) | {stale} | {:.2} s |",
        took.as_secs_f64()
    );
    let begun = Instant::now();
    let mut counts = owners(&pool).await?;
    while counts != (SESSIONS, SESSIONS) && begun.elapsed() < REPORT_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        counts = owners(&pool).await?;
    }
    println!(
        "\n{} sessions have an owner and {} a copy, {:.1} s later",
        counts.0,
        counts.1,
        begun.elapsed().as_secs_f64()
    );
    if lost + stale > 0 { Err(failed("sessions were lost")) } else { Ok(()) }
}

fn key(session: usize) -> String {
    format!("user {session}")
}

/// Writes all sessions, and returns the number that have no backup.
async fn write(caller: &Cluster, state: &'static str) -> Result<usize, HarnessError> {
    let writes = iter(0..SESSIONS).map(|session| async move {
        let stored = caller.sessions().put(&key(session), state).await.map_err(failed)?;
        Ok::<_, HarnessError>(usize::from(!stored.has_backup))
    });
    let written: Vec<_> = writes.buffer_unordered(CONCURRENCY).collect().await;
    written.into_iter().sum()
}

/// Reads all sessions, and returns the number with a wrong state, and how long it took.
async fn read(caller: &Cluster, state: &'static str) -> Result<(usize, Duration), HarnessError> {
    let begun = Instant::now();
    let reads = iter(0..SESSIONS).map(|session| async move {
        let found = caller.sessions().get(&key(session)).await.map_err(failed)?;
        Ok::<_, HarnessError>(usize::from(found.as_deref() != Some(state.as_bytes())))
    });
    let read: Vec<_> = reads.buffer_unordered(CONCURRENCY).collect().await;
    Ok((read.into_iter().sum::<Result<usize, _>>()?, begun.elapsed()))
}

/// How many sessions have an owner, and how many a copy, as the members say.
async fn owners(pool: &Arc<WorkerPool>) -> Result<(usize, usize), HarnessError> {
    let own = pool.caller.sessions().counters();
    let (mut owned, mut copies) = (own.owned, own.copies);
    for name in pool.names().into_iter().filter(|name| name != "worker1") {
        let asked = async {
            loop {
                // One that was stopped is not reached at once.
                if let Ok(answer) = pool.caller.call(&format!("sessions of {name}"), "").await {
                    return answer;
                }
            }
        };
        let answer = timeout(REPORT_TIMEOUT, asked).await.map_err(failed)?;
        let answer = String::from_utf8_lossy(&answer).into_owned();
        let mut numbers = answer.split(' ').filter_map(|number| number.parse::<usize>().ok());
        owned += numbers.next().unwrap_or(0);
        copies += numbers.next().unwrap_or(0);
    }
    Ok((owned, copies))
}

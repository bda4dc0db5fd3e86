//! The effect on callers when a member is killed, when another one joins, and when all are restarted in turn.

use std::time::Duration;

use meetpoint_cluster::RestartStep;
use nix::sys::signal::Signal;
use tokio::time::sleep;

use super::load::{self, Caller, Sample, disturbed_for, quantile, unanswered};
use super::pool::{WorkerPool, WorkerProfile};
use super::{ServicesArgs, failed};
use crate::HarnessError;
use meetpoint_test_support::harness::meter::Meter;

const WORKERS: usize = 10;
const PROFILE: WorkerProfile = WorkerProfile { slots: 100, work: Duration::from_millis(2) };
/// The time of the kill, join or restart, after the load has begun.
const EVENT_TIME: Duration = Duration::from_secs(5);

pub(super) async fn run(args: &ServicesArgs) -> Result<(), HarnessError> {
    let pool = WorkerPool::launch(&[PROFILE; WORKERS]).await?;
    let member = |is_repeatable| Caller { member: pool.caller.clone(), is_repeatable };
    let after = Duration::from_secs_f64(args.seconds);
    println!("\n{WORKERS} members, {:.0} calls/s of {:?} each\n", args.rate, PROFILE.work);
    println!(
        "| | without an answer | p99 before | longest after | back to normal after |\n|---|---|---|---|---|"
    );

    for (number, (name, caller)) in [
        ("a member is killed, calls may be repeated", member(true)),
        ("a member is killed, calls may not be repeated", member(false)),
    ]
    .into_iter()
    .enumerate()
    {
        let victim = format!("worker{number}");
        let kill = async {
            sleep(EVENT_TIME).await;
            let killed = pool.signal(&victim, Signal::SIGKILL);
            sleep(after).await;
            killed
        };
        let (samples, killed) = load::run(&caller, args.rate, kill).await;
        killed?;
        print(name, &samples);
        // The next scenario begins with all workers.
        let supervised = tokio::time::timeout(Duration::from_secs(3), pool.supervise()).await;
        supervised.unwrap_or(Ok(()))?;
        pool.await_workers(WORKERS).await?;
    }

    let caller = member(false);
    let join = async {
        sleep(EVENT_TIME).await;
        let joined = pool.start("newcomer".to_owned(), PROFILE);
        sleep(after).await;
        joined
    };
    let (samples, joined) = load::run(&caller, args.rate, join).await;
    joined?;
    print("a member joins", &samples);

    let mut back = 0;
    let restart = async {
        sleep(EVENT_TIME).await;
        let step = |step| back += usize::from(matches!(step, RestartStep::Back { .. }));
        let restarted = pool.caller.rolling_restart().only("services").run(step).await;
        sleep(Duration::from_secs(2)).await;
        restarted.map_err(failed)
    };
    let supervised = async {
        tokio::select! {
            restarted = restart => restarted,
            supervised = pool.supervise() => supervised,
        }
    };
    let (samples, restarted) = load::run(&caller, args.rate, supervised).await;
    restarted?;
    print(&format!("{back} members are restarted in turn"), &samples);
    let own = Meter::new(std::process::id())?.cpu()?;
    println!("\nCPU time of the calling program: {own:.1?}");
    Ok(())
}

fn print(name: &str, samples: &[Sample]) {
    let (before, after): (Vec<Sample>, Vec<Sample>) =
        samples.iter().partition(|sample| sample.at < EVENT_TIME);
    println!(
        "| {name} | {} of {} | {:.1} ms | {:.0} ms | {:.1} s |",
        unanswered(samples),
        samples.len(),
        quantile(&before, 0.99).as_secs_f64() * 1e3,
        quantile(&after, 1.0).as_secs_f64() * 1e3,
        disturbed_for(samples, EVENT_TIME).as_secs_f64(),
    );
}

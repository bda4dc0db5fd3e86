//! Twenty members, one of which is ten times slower: how long callers wait, by how members are picked.

use std::time::Duration;

use meetpoint_cluster::{Strategy, Weights};
use tokio::time::sleep;

use super::ServicesArgs;
use super::load::{self, Caller, quantile, unanswered};
use super::pool::{WorkerPool, WorkerProfile};
use crate::HarnessError;

const WORKERS: usize = 20;
const WORK_PER_CALL: Duration = Duration::from_millis(10);
const SLOWDOWN_FACTOR: u32 = 10;
/// The offered load, as a share of all workers' capacity.
const UTILIZATION: f64 = 0.7;
/// The first calls teach the callers, and are not counted.
const WARM_UP: Duration = Duration::from_secs(3);

pub(super) async fn run(args: &ServicesArgs) -> Result<(), HarnessError> {
    let mut profiles = vec![WorkerProfile { slots: 1, work: WORK_PER_CALL }; WORKERS];
    profiles[0].work *= SLOWDOWN_FACTOR;
    let all: f64 = profiles.iter().map(|profile| 1.0 / profile.work.as_secs_f64()).sum();
    let (rate, length) = (all * UTILIZATION, WARM_UP + Duration::from_secs_f64(args.seconds));
    let pool = WorkerPool::launch(&profiles).await?;
    println!(
        "\n{WORKERS} members, one {SLOWDOWN_FACTOR} times slower, {rate:.0} calls/s of {WORK_PER_CALL:?} each\n"
    );
    println!("| members are picked by | median | p99 | without an answer |\n|---|---|---|---|");

    let caller = Caller { member: pool.caller.clone(), is_repeatable: true };
    for (name, strategy) in [
        ("adaptive", Strategy::Adaptive),
        ("fixed weights", Strategy::Weighing(Weights::default())),
        ("fewest calls", Strategy::LeastConnections),
        ("better of two", Strategy::TwoChoices),
        ("round robin", Strategy::RoundRobin),
    ] {
        pool.caller.set_routing_strategy(strategy);
        let (mut samples, ()) = load::run(&caller, rate, sleep(length)).await;
        samples.retain(|sample| sample.at > WARM_UP);
        let [median, p99] = [0.5, 0.99].map(|share| quantile(&samples, share).as_secs_f64() * 1e3);
        println!("| {name} | {median:.1} ms | {p99:.0} ms | {} |", unanswered(&samples));
    }
    Ok(())
}

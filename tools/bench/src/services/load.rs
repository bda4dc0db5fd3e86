//! Calls that come at a steady rate, whether the earlier ones are answered or not, as those of many independent users do.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_cluster::{Call, Cluster};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep_until;

/// The most calls that wait for an answer. Beyond this the balancer has collapsed, and further calls count as unanswered.
const MAX_WAITING: usize = 5_000;

/// The member that makes the calls.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) member: Cluster,
    pub(super) is_repeatable: bool,
}

impl Caller {
    async fn call(&self) -> bool {
        let call = Call::new("work", "");
        let call = if self.is_repeatable { call.repeatable() } else { call };
        self.member.call_with(call).await.is_ok()
    }
}

/// A call: when it came, how long its answer took, and whether there was one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) at: Duration,
    pub(super) took: Duration,
    pub(super) is_answered: bool,
}

/// Calls so often a second while something else goes on.
pub(super) async fn run<T>(
    caller: &Caller,
    rate: f64,
    meanwhile: impl Future<Output = T>,
) -> (Vec<Sample>, T) {
    let (begun, samples) = (Instant::now(), Arc::new(Mutex::new(Vec::new())));
    let (mut calls, mut number) = (JoinSet::new(), 0_u64);
    tokio::pin!(meanwhile);
    let outcome = loop {
        let due = begun + Duration::from_secs_f64(number as f64 / rate);
        // The timer has a resolution of a millisecond. Calls that became due meanwhile are sent at once, and count from their due time.
        tokio::select! {
            biased;
            outcome = &mut meanwhile => break outcome,
            () = sleep_until(due.into()) => {}
        }
        number += 1;
        if calls.len() >= MAX_WAITING {
            let sample = Sample { at: due - begun, took: Duration::ZERO, is_answered: false };
            samples.lock().push(sample);
            continue;
        }
        let (caller, samples) = (caller.clone(), samples.clone());
        calls.spawn(async move {
            let is_answered = caller.call().await;
            let sample = Sample { at: due - begun, took: due.elapsed(), is_answered };
            samples.lock().push(sample);
        });
        while calls.try_join_next().is_some() {}
    };
    while calls.join_next().await.is_some() {}
    let samples = samples.lock();
    (samples.clone(), outcome)
}

/// The latency that this share of the calls does not exceed.
pub(super) fn quantile(samples: &[Sample], share: f64) -> Duration {
    let mut took: Vec<Duration> = samples.iter().map(|sample| sample.took).collect();
    took.sort_unstable();
    let rank = ((took.len() as f64 * share).ceil() as usize).max(1);
    took.get(rank - 1).copied().unwrap_or_default()
}

pub(super) fn unanswered(samples: &[Sample]) -> usize {
    samples.iter().filter(|sample| !sample.is_answered).count()
}

/// How long after `event` the last tenth of a second was whose 99th percentile is above twice the usual one.
pub(super) fn disturbed_for(samples: &[Sample], event: Duration) -> Duration {
    const WINDOW: Duration = Duration::from_millis(100);
    let calm: Vec<Sample> = samples.iter().copied().filter(|sample| sample.at < event).collect();
    let usual = quantile(&calm, 0.99);
    let last = samples.iter().map(|sample| sample.at).max().unwrap_or_default();
    let mut disturbed = Duration::ZERO;
    let mut at = event;
    while at < last {
        let within: Vec<Sample> =
            samples.iter().copied().filter(|sample| (at..at + WINDOW).contains(&sample.at)).collect();
        if quantile(&within, 0.99) > usual * 2 {
            disturbed = at + WINDOW - event;
        }
        at += WINDOW;
    }
    disturbed
}

//! Implements `meetpoint seeds drain` and `meetpoint seeds undrain`.

use std::time::{Duration, Instant};

use meetpoint_io::http::Method;
use serde_json::Value;
use tokio::time::sleep;

use super::super::answer::parse;
use super::super::client::{Access, Client};
use super::super::show_answer;
use super::{Seed, path};
use crate::args::ClusterArgs;
use crate::exit::Failure;
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a seed has to stay empty. Its last report may be from before the drain.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// How long a seed's load may be unknown, as it is after a change of the leader.
const MAX_UNKNOWN_TIME: Duration = Duration::from_secs(30);

pub(super) async fn begin(
    ClusterArgs { server, cluster }: &ClusterArgs,
    name: &str,
    wait: bool,
    timeout: Option<Duration>,
) -> Result<(), Failure> {
    let client = Client::new(server, Access::Change)?;
    let path = path(cluster, name);
    let answer = client.call(Method::PUT, &format!("{path}/drain"), None).await?;
    if !wait {
        return show_answer(server, &answer, |seed: Seed| format!("seed {} is draining", seed.name));
    }
    if let Some(count @ 1..) = parse::<Seed>(&answer)?.allocations {
        output::warn(format_args!("waiting for seed {name} to drain (active allocations: {count})"));
    }
    let answer = wait_until_empty(&client, &path, name, timeout).await?;
    show_answer(server, &answer, |seed: Seed| format!("seed {} is drained", seed.name))
}

pub(super) async fn end(ClusterArgs { server, cluster }: &ClusterArgs, name: &str) -> Result<(), Failure> {
    let path = path(cluster, name) + "/drain";
    let answer = Client::new(server, Access::Change)?.call(Method::DELETE, &path, None).await?;
    show_answer(server, &answer, |seed: Seed| format!("seed {} is no longer draining", seed.name))
}

async fn wait_until_empty(
    client: &Client,
    path: &str,
    name: &str,
    timeout: Option<Duration>,
) -> Result<Value, Failure> {
    let begun = Instant::now();
    let mut last_known = begun;
    let mut last_busy = begun;
    loop {
        sleep(POLL_INTERVAL).await;
        let answer = match client.get(path).await {
            Err(error) if error.is_temporary() && last_known.elapsed() < MAX_UNKNOWN_TIME => Value::Null,
            answer => answer?,
        };
        let seed: Option<Seed> = parse(&answer)?;
        if seed.as_ref().is_some_and(|seed| !seed.draining) {
            return Err(Failure::failed(format!(
                "the drain was canceled before seed {name} finished draining; see the audit log \
                 for details"
            )));
        }
        let allocations = seed.and_then(|seed| seed.allocations);
        match allocations {
            Some(0) if last_busy.elapsed() >= SETTLE_TIME => return Ok(answer),
            Some(_) => last_known = Instant::now(),
            None if last_known.elapsed() >= MAX_UNKNOWN_TIME => {
                return Err(Failure::failed(format!(
                    "seed {name} is draining but is not reporting its load; it may be down or \
                     running an older Meetpoint version (check `meetpoint seeds list`)"
                )));
            }
            None => {}
        }
        if allocations != Some(0) {
            last_busy = Instant::now();
            if timeout.is_some_and(|timeout| begun.elapsed() > timeout) {
                return Err(Failure::failed(format!(
                    "timed out waiting for seed {name}, which is still draining; run `meetpoint relay \
                     sessions` to list its remaining clients"
                )));
            }
        }
    }
}

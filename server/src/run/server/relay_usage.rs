//! Collects relay traffic counters from all servers and stores them in the registry.
//!
//! Relays report each byte only once, so traffic is never double-counted. The trade-off is that a
//! report is lost if the leader fails before committing it.

use std::time::Duration;

use futures_util::future::join_all;
use meetpoint_turn::Usage;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::http::App;
use crate::http::state::raft_group::{QUERY_TIMEOUT, RELAY_USAGE_PATH, Servers};
use crate::util::clock::UnixMs;

/// How often the relays are asked. A user can exceed a quota for so long.
const COLLECT_INTERVAL: Duration = Duration::from_secs(5);
/// How often old days are dropped.
const PRUNE_INTERVAL: Duration = Duration::from_secs(600);
/// How long a shutdown waits for the last bytes to be stored.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// Collects usage and enforces quotas. While no server leads, the relays keep their sums.
pub(super) async fn run(app: &App) {
    if app.raft_group.leaderless_since.is_some() {
        return;
    }

    tokio::join!(collect_and_prune(app), app.service.enforce_node_quotas());
}

async fn collect_and_prune(app: &App) {
    let mut pruned = Instant::now();
    loop {
        sleep(COLLECT_INTERVAL).await;
        collect_own(app).await;
        if let Some(servers) = &app.raft_group.servers {
            join_all(servers.others().into_iter().map(|server| collect_other(app, &**servers, server))).await;
        }
        if pruned.elapsed() >= PRUNE_INTERVAL {
            pruned = Instant::now();
            if let Err(error) = app.service.prune_relay_usage(UnixMs::now()).await {
                warn!(%error, "failed to prune old relay usage records");
            }
        }
    }
}

/// Stores the last bytes of a single server that shuts down. One of several leads no longer by then.
pub(super) async fn finish(app: &App) {
    if app.raft_group.servers.is_none() && timeout(LAST_TIMEOUT, collect_own(app)).await.is_err() {
        warn!("timed out saving relay usage at shutdown; recent traffic may not be counted");
    }
}

async fn collect_own(app: &App) {
    for relay in app.local_relays() {
        store(app, relay.take_usage().await).await;
    }
}

/// A server that can't be reached keeps its sums. One of an earlier release has none.
async fn collect_other(app: &App, servers: &dyn Servers, server: u64) {
    if let Ok(answer) = servers.ask_process(server, &format!("{RELAY_USAGE_PATH}?nodes"), QUERY_TIMEOUT).await
    {
        store(app, serde_json::from_slice(&answer.body).unwrap_or_default()).await;
    }
}

async fn store(app: &App, usage: Usage) {
    let usage = app.service.node_accounts().charge_owners(usage, None);
    if let Err(error) = app.service.add_relay_usage(UnixMs::now(), usage).await {
        warn!(%error, "failed to save relay usage; this traffic will not count toward quotas");
    }
}

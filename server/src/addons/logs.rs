//! Logs and kept messages. `meetpoint-logs` has their rules, and stores them in a database beside the registry.
//!
//! # An append
//!
//! 1. `log.append` adds a request (`sdk/src/addons/logs/requests.rs`), which stays until it is answered, and is repeated in each new session with
//!    the same id.
//! 2. `http/session.rs` passes it to `meetpoint-logs`, which queues it. The leader (`leader.rs` of that crate) makes one batch of all
//!    waiting requests, and proposes it to the logs' Raft group (`addons/raft/src/group`).
//! 3. Once a majority has it, each server applies the batch (`store/apply.rs`), which gives the entry its number and wakes the log's
//!    readers. The leader answers.

pub(crate) mod http;
pub(crate) mod metrics;
mod service;

use std::io;
use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt as _;
use meetpoint_io::tasks::Tasks;
use meetpoint_logs::{ChangeError, Logs, Replica};
use prometheus_client::registry::Registry;
use tokio::time::sleep;
use tracing::warn;

use super::Context;
use crate::config::data_dir::files::LOGS_FOLDER;
use crate::http::App;
use crate::store::StoreError;
pub(super) use http::routes;

/// How often to look for logs whose cluster is gone.
const ORPHAN_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The add-on's state in a running server.
pub(super) struct Addon {
    logs: Logs,
    node_sessions: http::NodeSessions,
}

impl App {
    fn logs(&self) -> &Logs {
        &self.addons.logs.logs
    }
}

pub(super) fn open(context: &Context<'_>) -> Addon {
    let (replica, replication) = context.raft_group.addons.logs.clone().unzip();
    let replica = replica.unwrap_or_else(|| Replica::new(&context.config.data.join(LOGS_FOLDER)));
    Addon {
        logs: Logs::new(replica, replication, context.config.logs_quota),
        node_sessions: http::NodeSessions::default(),
    }
}

/// Starts the leader of the logs. They are read-only while no server leads.
pub(super) fn spawn(app: &App, supervisor: &Tasks) {
    if app.raft_group.leaderless_since.is_some() {
        app.logs().only_read(&StoreError::NoLeader.to_string());
        return;
    }
    let logs = app.logs().clone();
    let lead = async move { logs.lead().await };
    let halt = app.lifecycle.halt.clone();
    supervisor.spawn_essential("log leader", halt.run_until_cancelled_owned(lead).map(drop));
}

/// Closes the database, unless this is one of several servers and goes on as a follower.
pub(super) async fn close(app: &App) {
    if app.raft_group.addons.logs.is_none() {
        app.logs().replica().close().await;
    }
}

/// Registers the metrics, unless the logs can't be read.
pub(super) async fn register_metrics(app: &App, registry: &mut Registry) {
    if let Ok(values) = app.logs().metrics().await {
        metrics::register(registry, &values);
    }
}

/// Deletes the logs that the removal of their cluster has left behind. The first day's delay protects the logs of a server that was started
/// without its registry by mistake.
pub(super) async fn upkeep(app: &App) {
    loop {
        sleep(ORPHAN_INTERVAL).await;
        if let Err(error) = delete_orphans(app).await {
            warn!(%error, "failed to delete logs for removed clusters");
        }
    }
}

pub(super) async fn cluster_removed(app: &App) {
    if let Err(error) = delete_orphans(app).await {
        warn!(%error, "failed to delete logs for removed cluster; will retry within a day");
    }
}

async fn delete_orphans(app: &App) -> Result<(), ChangeError> {
    app.logs().retain_clusters(|key| app.service.has_logs_of(key)).await
}

pub(super) fn add_to_backup(data: &Path, backup: &Path) -> io::Result<()> {
    meetpoint_logs::add_to_backup(&data.join(LOGS_FOLDER), backup)
}

pub(super) fn move_from_backup(copy: &Path, data: &Path) -> io::Result<()> {
    meetpoint_logs::move_from_backup(copy, &data.join(LOGS_FOLDER))
}

//! Reports to the server where this node is, and what it has done for the directory so far.
//!
//! The node sends a report once a minute, from the first use of the directory on.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use meetpoint_proto::directory::{Announcement, NodeMetrics};
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};
use web_time::{Duration, Instant};

use super::client::Client;
use crate::api::shared::Shared;
use crate::clock::{self, millis};

/// How often the node tells the server of its work. The server forgets a report after 90 seconds.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Counts of the node's work for the directory since its start.
#[derive(Debug)]
pub(super) struct Work {
    started: Instant,
    used: Notify,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    done: AtomicU64,
    failed: AtomicU64,
}

impl Work {
    pub(super) fn since(started: Instant) -> Self {
        let [bytes_in, bytes_out, done, failed] = [const { AtomicU64::new(0) }; 4];
        Self { started, used: Notify::new(), bytes_in, bytes_out, done, failed }
    }

    /// The application uses the directory.
    pub(super) fn used(&self) {
        self.used.notify_one();
    }

    /// Bytes of a block have come.
    pub(super) fn received(&self, bytes: usize) {
        self.bytes_in.fetch_add(bytes as u64, Relaxed);
    }

    /// Bytes of a block are sent.
    pub(super) fn sent(&self, bytes: usize) {
        self.bytes_out.fetch_add(bytes as u64, Relaxed);
    }

    /// So many operations have ended.
    pub(super) fn count(&self, done: u64, failed: u64) {
        self.done.fetch_add(done, Relaxed);
        self.failed.fetch_add(failed, Relaxed);
    }

    fn metrics(&self, peers: usize) -> NodeMetrics {
        NodeMetrics {
            uptime_ms: millis(clock::since(self.started)),
            peers: peers as u64,
            bytes_in: self.bytes_in.load(Relaxed),
            bytes_out: self.bytes_out.load(Relaxed),
            operations_done: self.done.load(Relaxed),
            operations_failed: self.failed.load(Relaxed),
        }
    }
}

/// Sends periodic reports to the server until the node ends. `about` has their constant fields.
pub(super) async fn report(
    work: Arc<Work>,
    client: Arc<Client>,
    shared: Arc<Shared>,
    mut about: Announcement,
) {
    work.used.notified().await;
    let mut minutes = interval(REPORT_INTERVAL);
    minutes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        minutes.tick().await;
        about.metrics = Some(work.metrics(shared.path_count()));
        // An earlier release of the server does not know this.
        if let Err(error) = client.announce(&about).await {
            tracing::debug!(%error, "failed to report node metrics");
        }
    }
}

//! Times and counts failovers, and emits an event when a lost member's sessions have moved.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use meetpoint::NodeId;
use meetpoint_cluster_machine::Reason;
use tokio::sync::broadcast;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::core::Core;
use crate::event::Event;
use crate::sessions::Keeper;

/// Interval between two checks whether all sessions have moved, and the timeout for that.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Counters of recoveries and related events, for metrics.
#[derive(Debug, Default)]
pub(crate) struct Recoveries {
    pub(crate) failovers: AtomicU64,
    pub(crate) elections: AtomicU64,
    pub(crate) rolling_restarts: AtomicU64,
}

/// For each suspected member: when the suspicion began, and the count of session migrations at that time.
type Suspicions = HashMap<NodeId, (Instant, u64)>;

/// Reports how this member has taken over the work of lost members.
pub(crate) async fn follow(
    core: Weak<Core>,
    mut events: broadcast::Receiver<Event>,
    keeper: Arc<Keeper>,
    recoveries: Arc<Recoveries>,
) {
    let mut silent = Suspicions::new();
    loop {
        let event = match events.recv().await {
            Ok(event) => event,
            Err(broadcast::error::RecvError::Lagged(_)) => continue,
            Err(broadcast::error::RecvError::Closed) => return,
        };
        match event {
            Event::Suspected(suspect) => {
                silent.insert(suspect.id, (Instant::now(), keeper.counters().migrations));
            }
            Event::Trusted(member) => drop(silent.remove(&member.id)),
            Event::Down { member: lost, reason } => {
                let known = silent.remove(&lost.id).filter(|_| reason == Reason::HeartbeatTimeout);
                let Some((since, moved)) = known else { continue };
                let dead_after = since.elapsed();
                let Some(running) = core.upgrade() else { return };
                recoveries.failovers.fetch_add(1, Relaxed);
                let (core, keeper) = (core.clone(), keeper.clone());
                running.messenger.tasks().spawn_isolated("recovery report", async move {
                    // Sessions that have not moved by the timeout are presumed stuck.
                    let _ = timeout(RECOVERY_TIMEOUT, settled(&core, &keeper)).await;
                    let Some(core) = core.upgrade() else { return };
                    let sessions = keeper.counters().migrations - moved;
                    let recovered_after = since.elapsed();
                    info!(member = lost.name, ?dead_after, ?recovered_after, sessions, "failover completed");
                    core.emit(Event::Recovered { member: lost, dead_after, recovered_after, sessions });
                });
            }
            _ => {}
        }
    }
}

/// Waits until all sessions are where they belong, or the member has ended.
async fn settled(core: &Weak<Core>, keeper: &Keeper) {
    while core.strong_count() > 0 && !keeper.is_settled() {
        sleep(POLL_INTERVAL).await;
    }
}

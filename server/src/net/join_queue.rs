//! Holds joining nodes before their TLS handshake while the service is overloaded.
//!
//! The leader's join limiter can only reject a node after a server has paid for its handshake. In a
//! join storm, those handshakes would take the CPU from Raft, from connected nodes and from the
//! joins that were accepted. Each process therefore bounds its own joins in progress ([`window`]).
//! Further nodes wait here, and are shed if they wait for too long.

mod window;

use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::rate::TokenBucket;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};
use tracing::warn;

use self::window::Window;

/// The longest wait at a standalone server. Nodes abandon an attempt after 10 seconds.
const STANDALONE_WAIT: Duration = Duration::from_secs(7);
/// The longest wait at a replicated server, until it starts shedding.
const REPLICATED_WAIT: Duration = Duration::from_secs(3);
/// The longest wait at a replicated server that is shedding. After one second, a node probes all
/// other servers, and each probe costs a handshake that admits nobody. Without any wait, nodes
/// would cycle through the servers too quickly.
const SHEDDING_WAIT: Duration = Duration::from_millis(700);
/// How long [`SHEDDING_WAIT`] applies after a node was shed.
const SHEDDING_TIME: Duration = Duration::from_secs(5);
/// How often the first node in the queue checks whether slots have expired or the limit has grown.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The joins in progress in this process, and the nodes that are waiting to start one.
pub(crate) struct JoinQueue {
    /// Held by the first node in the queue. The mutex is fair.
    head: tokio::sync::Mutex<()>,
    released: Notify,
    state: Mutex<State>,
}

struct State {
    window: Window,
    shed: u64,
    last_shed: Option<Instant>,
    warnings: TokenBucket,
}

/// Counts as a join in progress until it is dropped or expires.
pub(crate) struct JoinSlot {
    queue: Arc<JoinQueue>,
    id: u64,
}

impl JoinQueue {
    pub(crate) fn new() -> Arc<Self> {
        let state = State {
            window: Window::new(Instant::now()),
            shed: 0,
            last_shed: None,
            warnings: TokenBucket::new(1, WARNING_INTERVAL),
        };
        Arc::new(Self {
            head: tokio::sync::Mutex::new(()),
            released: Notify::new(),
            state: Mutex::new(state),
        })
    }

    /// Waits until there is room for another join. Returns `None` if the node is shed.
    pub(crate) async fn wait(self: &Arc<Self>, is_replicated: bool) -> Option<JoinSlot> {
        let arrived = Instant::now();
        let turn = async {
            let _head = self.head.lock().await;
            // Tasks that are ready, such as those of Raft and of connected nodes, run first.
            yield_now().await;

            // Shedding may have started during the wait, which shortens it.
            while arrived.elapsed() < self.max_wait(is_replicated) {
                let has_room = self.state.lock().window.has_room(Instant::now());
                if has_room {
                    return Some(self.occupy());
                }
                let _ = timeout(RECHECK_INTERVAL, self.released.notified()).await;
            }
            None
        };

        let slot = timeout(self.max_wait(is_replicated), turn).await.ok().flatten();
        if slot.is_none() {
            self.record_shed();
        }
        slot
    }

    /// Counts a join regardless of the limit, because its handshake has already been paid for.
    pub(crate) fn occupy(self: &Arc<Self>) -> JoinSlot {
        let id = self.state.lock().window.occupy(Instant::now());
        JoinSlot { queue: Arc::clone(self), id }
    }

    /// Returns the number of connections that were shed.
    pub(crate) fn shed(&self) -> u64 {
        self.state.lock().shed
    }

    /// Admits no joins while the server is shedding and `is_recovering` returns `true`, because
    /// they would take the CPU from an election and from connected nodes. Never returns.
    #[cfg(any(test, feature = "replication"))]
    pub(crate) async fn pause_during(&self, is_recovering: impl Fn() -> bool) {
        loop {
            if self.is_shedding() && is_recovering() {
                self.state.lock().window.pause(Instant::now() + 10 * RECHECK_INTERVAL);
            }
            tokio::time::sleep(RECHECK_INTERVAL).await;
        }
    }

    fn is_shedding(&self) -> bool {
        self.state.lock().last_shed.is_some_and(|at| at.elapsed() < SHEDDING_TIME)
    }

    fn max_wait(&self, is_replicated: bool) -> Duration {
        if !is_replicated {
            return STANDALONE_WAIT;
        }

        if self.is_shedding() { SHEDDING_WAIT } else { REPLICATED_WAIT }
    }

    fn record_shed(&self) {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.shed += 1;
        state.last_shed = Some(now);

        let Some(suppressed) = state.warnings.pass(now.into_std()) else { return };
        drop(state);
        warn!(suppressed, "nodes are joining faster than they can be admitted; shedding new connections");
    }
}

impl JoinSlot {
    /// Records that the node has joined. `service_time` excludes any wait for the node.
    pub(crate) fn complete(self, service_time: Duration) {
        self.queue.state.lock().window.record(Instant::now(), service_time);
    }

    /// Replaces the slot with one that is only freed by expiry. Rejections are fast, so freeing it
    /// would speed up the handshakes just when the leader is discarding them.
    pub(crate) fn reject(&self) {
        let mut state = self.queue.state.lock();
        state.window.release(self.id);
        state.window.occupy(Instant::now());
    }
}

impl Drop for JoinSlot {
    fn drop(&mut self) {
        self.queue.state.lock().window.release(self.id);
        self.queue.released.notify_one();
    }
}

#[cfg(test)]
mod tests;

//! Gracefully shuts down any nodes that are still running when the process exits.
//!
//! With TCP, the kernel keeps sending buffered data after the process has exited. QUIC runs in user
//! space, so any data that a node has not sent by then would be lost.

use std::sync::{Arc, Condvar, LazyLock, Mutex, PoisonError};

use meetpoint::Node;
use tokio_util::sync::CancellationToken;

use crate::backlog::Backlog;
use crate::runtime::runtime;

static EXITING: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);
/// The number of nodes that have not ended. These are the standard library's types, because they need no thread-local storage, which is
/// gone when exit handlers run.
static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

/// Who started a node, and therefore decides how long it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The node shuts down when its last endpoint is dropped.
    Endpoint,
    /// The node may outlive its endpoints, as the node of a cluster member does.
    Other,
}

/// Lets a node leave in [`leave_all`], without keeping it alive.
pub(crate) fn register(node: &Arc<Node>, backlog: Backlog, owner: Owner) {
    *RUNNING.lock().unwrap_or_else(PoisonError::into_inner) += 1;
    let mut events = node.events();
    let ended = node.ended();
    let node = Arc::downgrade(node);
    tokio::spawn(async move {
        if EXITING.run_until_cancelled(ended).await.is_none()
            && let Some(node) = node.upgrade()
        {
            backlog.flush().await;
            node.leave().await;
        }
        // The events of a dropped node end after it has lingered.
        while owner == Owner::Endpoint && events.next().await.is_some() {}
        *RUNNING.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        ENDED.notify_all();
    });
}

/// Lets all nodes of this process leave, and blocks until they have.
///
/// This must not be called in WebAssembly, which cannot block.
pub fn leave_all() {
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    // A forked process has none of the nodes' threads.
    if *running > 0 && runtime().is_ok() {
        EXITING.cancel();
        drop(ENDED.wait_while(running, |running| *running > 0));
    }
}

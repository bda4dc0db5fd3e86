//! Gracefully shuts down any nodes that are still running when the process exits.
//!
//! With TCP, the kernel keeps sending buffered data after the process has exited. QUIC runs in user
//! space, so any data that a node has not sent by then would be lost.

use std::pin::pin;
use std::sync::{Arc, Condvar, LazyLock, Mutex, PoisonError};

use meetpoint::{Connection, LINGER_EXPIRED, Node};
use tokio_util::sync::CancellationToken;

use crate::backlog::Backlog;
use crate::endpoint::Endpoint;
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
    let exiting = LazyLock::force(&EXITING);
    let mut events = node.events();
    let ended = node.ended();
    let node = Arc::downgrade(node);
    tokio::spawn(async move {
        if exiting.run_until_cancelled(ended).await.is_none()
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
    let Some(exiting) = LazyLock::get(&EXITING) else { return };
    // A forked child has none of the nodes' threads, one of which may have been holding the lock.
    if runtime().is_err() {
        return;
    }

    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    if *running > 0 {
        exiting.cancel();
        drop(ENDED.wait_while(running, |running| *running > 0));
    }
}

impl Endpoint {
    /// Keeps the node from shutting down until a queued `write` on `connection` has completed or
    /// stalled. Use this for data that the application already regards as written.
    pub fn complete_before_leaving<W: Future>(
        &self,
        connection: Connection,
        write: W,
    ) -> impl Future<Output = W::Output> + use<W> {
        let endpoint = self.without_protocol();
        let tracked = self.backlog.track();

        async move {
            let _held = (&endpoint, tracked);
            let mut write = pin!(write);

            tokio::select! {
                written = &mut write => return written,
                () = endpoint.backlog.stalled(&connection) => connection.close(0, LINGER_EXPIRED),
            }
            write.await
        }
    }
}

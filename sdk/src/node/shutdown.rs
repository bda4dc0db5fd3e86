//! The end of a node, by [`Node::leave`] or by the drop of its last clone.

use std::sync::{Once, mpsc};
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Node;
use crate::api::command::Command;
use crate::api::lifetime::{NODE_DROPPED, NODE_LEAVES};
use crate::api::protocol::Dialer;
use crate::api::undelivered::Undelivered;
use crate::driver::Stage;

/// The limit on each step of leaving, apart from lingering.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// Shared by the clones of a node, which ends when this is dropped.
#[derive(Debug)]
pub(super) struct Shutdown {
    dialer: Dialer,
    /// Ends the driver.
    cancel: CancellationToken,
    leaving: Once,
    left: CancellationToken,
}

impl Shutdown {
    pub(super) fn new(dialer: Dialer, cancel: CancellationToken) -> Self {
        Self { dialer, cancel, leaving: Once::new(), left: CancellationToken::new() }
    }
}

impl Drop for Shutdown {
    fn drop(&mut self) {
        let Dialer { connections, quic, tasks, .. } = &self.dialer;
        let stop_driver = self.cancel.clone().drop_guard();
        end_connections(&self.dialer, NODE_DROPPED);
        if self.cancel.is_cancelled() || !quic.has_connections() {
            return;
        }
        let (running, ended) = mpsc::channel::<()>();
        let dialer = self.dialer.clone();
        tasks.spawn("linger", async move {
            dialer.connections.closed().await;
            drop(stop_driver);
            dialer.quic.close(NODE_DROPPED).await;
            drop(running);
        });
        // At the end of `main` the runtime is dropped next, and would take the unsent data with it.
        if tasks.run_while_this_thread_blocks() {
            let _ = ended.recv_timeout(connections.settings.linger + STEP_TIMEOUT);
        }
    }
}

fn end_connections(dialer: &Dialer, reason: &str) {
    dialer.tasks.begin_shutdown();
    dialer.quic.stop_accepting();
    dialer.connections.end(reason);
}

impl Node {
    /// Leaves the cluster: [lingers](crate::Builder::linger) until the peers have acknowledged all that was written, closes the connections,
    /// says goodbye to the server and frees the node's ports. Events and [`Node::accept`] come to their end. [`Node::undelivered`] then tells
    /// what may not have arrived.
    ///
    /// If this is cancelled, the node goes on leaving in the background. Any number of calls wait for the same end.
    pub async fn leave(&self) {
        self.begin_leaving();
        self.shutdown.left.cancelled().await;
    }

    fn begin_leaving(&self) {
        self.shutdown.leaving.call_once(|| {
            end_connections(self.dialer(), NODE_LEAVES);
            let left = self.shutdown.left.clone().drop_guard();
            let leaving = self.clone().finish_leaving();
            self.tasks().spawn("leave", async move {
                leaving.await;
                drop(left);
            });
        });
    }

    /// Waits until the node takes no more connections, for whatever reason. The future does not keep the node alive. Cancelling has no effect.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        self.dialer().connections.ending.clone().cancelled_owned()
    }

    /// The connections that have ended before the peer acknowledged all of their streams, the oldest first. The last 1,024 are kept. For a
    /// single stream, `SendStream::stopped` tells the same.
    #[must_use]
    pub fn undelivered(&self) -> Vec<Undelivered> {
        self.dialer().connections.undelivered()
    }

    async fn finish_leaving(mut self) {
        if let Some(logs) = self.addons.logs.get()
            && timeout(STEP_TIMEOUT, logs.flush()).await.is_err()
        {
            tracing::warn!(
                "server did not confirm the last log changes; some entries or messages may be redelivered"
            );
        }
        self.dialer().connections.closed().await;
        self.dialer().quic.close(NODE_LEAVES).await;
        let goodbye = async {
            if self.commands().send(Command::Leave).await.is_ok() {
                // An error means that the driver is gone, which is what this waits for.
                let _ =
                    self.stage.wait_for(|stage| matches!(stage, Stage::Ended(_) | Stage::GivenUp(_))).await;
            }
        };
        if timeout(STEP_TIMEOUT, goodbye).await.is_err() {
            tracing::debug!("timed out waiting for the server to acknowledge shutdown");
        }
        self.shutdown.cancel.cancel();
        // The driver is gone when it has taken back what the router has mapped; if that fails it ends with its lease.
        let _ = timeout(STEP_TIMEOUT, self.commands().closed()).await;
        // The directory's updates are in its file by then, if there is one.
        if let Some(directory) = self.addons.directory.get() {
            let _ = timeout(STEP_TIMEOUT, directory.ended()).await;
        }
    }
}

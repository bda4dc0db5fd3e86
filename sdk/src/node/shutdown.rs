//! Node shutdown, triggered by [`Node::leave`] or by dropping the last clone.

use std::sync::{Once, mpsc};
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Node;
use crate::api::command::Command;
use crate::api::dialer::Dialer;
use crate::api::lifetime::{NODE_DROPPED, NODE_LEAVES};
use crate::api::undelivered::Undelivered;
use crate::driver::Stage;

/// Timeout for each shutdown step other than lingering.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// A guard that all clones of a node share. Dropping it shuts the node down.
#[derive(Debug)]
pub(super) struct Shutdown {
    dialer: Dialer,
    /// Stops the driver.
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
        // At the end of `main`, the runtime is about to be dropped, which would discard unsent
        // data.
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
    /// Leaves the cluster and shuts the node down gracefully.
    ///
    /// The node stops accepting connections, [waits](crate::Builder::linger) for its peers to
    /// acknowledge the data that has been written, and closes its connections. It then notifies the
    /// server and releases its ports. Event streams end, and [`Node::accept`] returns `None`.
    /// Afterward, you can call [`Node::undelivered`] to check whether any data may have been lost.
    ///
    /// This method affects all clones of the node. You can call it more than once, and every call
    /// waits for the same shutdown to finish.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Once it has been polled, the shutdown continues in the
    /// background even if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// tokio::signal::ctrl_c().await?;
    /// node.leave().await;
    /// # Ok(())
    /// # }
    /// ```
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

    /// Returns a future that completes when the node begins to shut down, for any reason.
    ///
    /// At that point, the node no longer accepts connections, but existing ones may still be
    /// delivering data. The future does not borrow the node or keep it alive.
    ///
    /// # Cancel safety
    ///
    /// The returned future is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let ended = node.ended();
    /// tokio::spawn(async move {
    ///     ended.await;
    ///     println!("the node is shutting down");
    /// });
    /// # Ok(())
    /// # }
    /// ```
    pub fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        self.dialer().connections.ending.clone().cancelled_owned()
    }

    /// Returns the connections that closed before the peer had acknowledged all stream data.
    ///
    /// The node keeps the last 1,024 reports and returns them oldest first. To check a single
    /// stream instead, use [`SendStream::stopped`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// node.leave().await;
    /// for report in node.undelivered() {
    ///     eprintln!("{} may have missed data: {}", report.peer_name, report.reason);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`SendStream::stopped`]: crate::SendStream::stopped
    #[must_use]
    pub fn undelivered(&self) -> Vec<Undelivered> {
        self.dialer().connections.undelivered()
    }

    async fn finish_leaving(mut self) {
        if let Some(logs) = self.addons.logs.get()
            && timeout(STEP_TIMEOUT, logs.flush()).await.is_err()
        {
            tracing::warn!(
                "server did not confirm the final log operations; some entries or messages may be redelivered"
            );
        }
        self.dialer().connections.closed().await;
        self.dialer().quic.close(NODE_LEAVES).await;
        let goodbye = async {
            if self.commands().send(Command::Leave).await.is_ok() {
                // An error means that the driver has already exited, which is also fine.
                let _ =
                    self.stage.wait_for(|stage| matches!(stage, Stage::Ended(_) | Stage::GivenUp(_))).await;
            }
        };
        if timeout(STEP_TIMEOUT, goodbye).await.is_err() {
            tracing::debug!("timed out waiting for the server to acknowledge shutdown");
        }
        self.shutdown.cancel.cancel();
        // The driver exits after removing the port mapping. If the removal fails, the mapping
        // expires on its own.
        let _ = timeout(STEP_TIMEOUT, self.commands().closed()).await;
        // Wait for the directory client to save pending updates to its file, if it has one.
        if let Some(directory) = self.addons.directory.get() {
            let _ = timeout(STEP_TIMEOUT, directory.ended()).await;
        }
    }
}

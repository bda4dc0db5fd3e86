//! Node shutdown, triggered by [`Node::leave`], by dropping the last clone, or by the shutdown of
//! the application's runtime.

use std::sync::{Once, mpsc};
use std::time::Duration;

use meetpoint_io::time::timeout;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::Node;
use crate::api::command::Command;
use crate::api::dialer::Dialer;
use crate::api::undelivered::Undelivered;
use crate::driver::Stage;
use crate::quic::phrases::{NODE_DROPPED, NODE_LEAVES};

/// Timeout for each shutdown step other than lingering.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// A guard that all clones of a node share. Dropping it shuts the node down.
#[derive(Debug)]
pub(super) struct Shutdown {
    dialer: Dialer,
    /// Stops the driver.
    cancel: CancellationToken,
    dropped: CancellationToken,
    /// Disconnects when the connections have closed.
    closed: Mutex<mpsc::Receiver<()>>,
    leaving: Once,
    left: CancellationToken,
}

impl Shutdown {
    pub(super) fn new(dialer: Dialer, cancel: CancellationToken) -> Self {
        let dropped = CancellationToken::new();
        let (running, closed) = mpsc::channel();
        let delay = dialer.quic.runtimes.delay_shutdown();

        let closing = close_when_abandoned(dialer.clone(), dropped.clone(), cancel.clone());
        dialer.background.spawn("linger", async move {
            closing.await;
            drop((running, delay));
        });

        let closed = Mutex::new(closed);
        Self { dialer, cancel, dropped, closed, leaving: Once::new(), left: CancellationToken::new() }
    }
}

impl Drop for Shutdown {
    fn drop(&mut self) {
        end_connections(&self.dialer, NODE_DROPPED);
        self.dropped.cancel();

        // The process may exit next, without shutting down the runtime.
        let is_lingering = !self.cancel.is_cancelled() && self.dialer.quic.has_connections();
        if is_lingering && self.dialer.tasks.run_while_this_thread_blocks() {
            let _ = self.closed.get_mut().recv();
        }
    }
}

/// Lets the connections linger and then stops the driver, once the application has dropped the node
/// or its runtime. Returns early if the driver stops for another reason.
async fn close_when_abandoned(dialer: Dialer, dropped: CancellationToken, stop_driver: CancellationToken) {
    tokio::select! {
        biased;
        () = stop_driver.cancelled() => return,
        () = dropped.cancelled() => {}
        () = dialer.quic.runtimes.shutdown_started() => end_connections(&dialer, NODE_DROPPED),
    }

    dialer.connections.closed().await;
    stop_driver.cancel();
    dialer.quic.close(NODE_DROPPED).await;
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
    /// Streams no longer accept writes by then. To stop a server gracefully, finish its requests
    /// first, and call [`Node::leave`] afterward.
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
    /// The end of a stream counts as data, but a dialed stream that was open and idle is not
    /// reported. If a dialed stream is interrupted, the node also logs a warning with the
    /// approximate number of lost bytes. For a `Connection`, it logs the number of incomplete
    /// streams if you had already dropped the connection or its node.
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
        if timeout(STEP_TIMEOUT, self.addons.flush()).await.is_err() {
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
        let _ = timeout(STEP_TIMEOUT, self.addons.ended()).await;
    }
}

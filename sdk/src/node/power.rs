//! Support for devices that go to sleep and move between networks.

use meetpoint_agent::Power;
use tokio::sync::oneshot;

use super::Node;
use crate::api::command::Command;

impl Node {
    /// Notifies the node that the device's network has changed.
    ///
    /// The node immediately rechecks its addresses, its connection to the server and its paths. It
    /// also detects network changes on its own, but recovers sooner if you call this method when
    /// the operating system reports one.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the node is not notified.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node, mut changes: tokio::sync::mpsc::Receiver<()>)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// // Forward the operating system's notifications to the node.
    /// while changes.recv().await.is_some() {
    ///     node.network_changed().await;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn network_changed(&self) {
        let _ = self.commands().send(Command::Power(Power::NetworkChanged)).await;
    }

    /// Takes the node offline until you call [`Node::resume`].
    ///
    /// The node disconnects from the server and emits [`Event::Disconnected`]. While it is
    /// suspended, leases are not renewed, and any call that needs the server waits until the node
    /// resumes. Connections stay open until the [path loss
    /// timeout](crate::Builder::path_loss_timeout) expires. The call has no effect if the node is
    /// already suspended.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the node is not suspended.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn wait_for_foreground() {}
    /// // The app is moving to the background.
    /// node.suspend().await;
    ///
    /// wait_for_foreground().await;
    /// node.resume().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Event::Disconnected`]: crate::Event::Disconnected
    pub async fn suspend(&self) {
        let _ = self.commands().send(Command::Power(Power::Suspend)).await;
    }

    /// Brings the node back online after [`Node::suspend`].
    ///
    /// This method returns without waiting for the node to reconnect. The node rejoins the cluster
    /// and reestablishes paths to its peers in the background. The call has no effect if the node
    /// is not suspended.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the node stays suspended.
    pub async fn resume(&self) {
        let _ = self.commands().send(Command::Power(Power::Resume)).await;
    }

    /// Returns `true` if the node is currently [dormant](crate::Builder::dormant).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn is_dormant(&self) -> bool {
        let (reply, answer) = oneshot::channel();
        // If the node has shut down, the reply sender is dropped and the default is returned.
        let _ = self.commands().send(Command::IsDormant(reply)).await;
        answer.await.unwrap_or_default()
    }
}

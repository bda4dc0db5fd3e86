//! A node on a device that sleeps and changes networks.

use meetpoint_agent::Power;
use tokio::sync::oneshot;

use super::Node;
use crate::api::command::Command;

impl Node {
    /// Tells the node that the system has reported another network. It checks its addresses, its server and its paths at once, instead of
    /// noticing the change later. A cancelled call changes nothing.
    pub async fn network_changed(&self) {
        let _ = self.commands().send(Command::Power(Power::NetworkChanged)).await;
    }

    /// Takes the node offline until [`Node::resume`], with an [`Event::Disconnected`](crate::Event::Disconnected). Calls that need the
    /// server wait, leases run out, and connections last for the [`path_loss_timeout`](crate::Builder::path_loss_timeout). A repeated or
    /// cancelled call changes nothing.
    pub async fn suspend(&self) {
        let _ = self.commands().send(Command::Power(Power::Suspend)).await;
    }

    /// Lets a suspended node join again and restore the paths of its connections, in the background. A repeated or cancelled call changes
    /// nothing.
    pub async fn resume(&self) {
        let _ = self.commands().send(Command::Power(Power::Resume)).await;
    }

    /// Whether the node is [dormant](crate::Builder::dormant) now. Cancelling has no effect.
    pub async fn is_dormant(&self) -> bool {
        let (reply, answer) = oneshot::channel();
        // If the node has ended, the reply is dropped.
        let _ = self.commands().send(Command::IsDormant(reply)).await;
        answer.await.unwrap_or_default()
    }
}

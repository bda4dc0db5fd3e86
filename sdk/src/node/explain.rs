//! The methods of [`Node`] that explain its connectivity.

use super::Node;
use crate::api::explain::explain;
use crate::api::peer_ref::PeerRef;
use crate::clock;

impl Node {
    /// Returns a human-readable explanation of this node's connectivity to a peer.
    ///
    /// Use this to find out why a connection is relayed or has failed. The message describes the
    /// networks of both nodes, the outcome of recent connection attempts, and the current path.
    /// Details of the peer's NAT are available only after an attempt to connect the two nodes.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// if let Err(error) = node.connect("bob").await {
    ///     eprintln!("failed to connect: {error}");
    ///     eprintln!("{}", node.explain("bob"));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn explain(&self, peer: impl Into<PeerRef>) -> String {
        let PeerRef(word) = peer.into();
        explain(&self.current_name(), self.shared(), &word, clock::now())
    }

    /// Returns `true` if the server has advertised a relay that this node can use.
    #[doc(hidden)]
    #[must_use]
    pub fn has_relay(&self) -> bool {
        self.shared().has_relay()
    }
}

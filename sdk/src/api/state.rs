//! The watchable summary of a node's state.

use meetpoint_proto::{EffectiveNetwork, NatBehavior, Reachability};

/// A snapshot of how a node is connected, returned by [`Node::state`].
///
/// While the node is disconnected from the server, the other fields keep their last known values.
///
/// [`Node::state`]: crate::Node::state
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeState {
    /// The node's connection to the server.
    pub server: ServerState,
    /// Whether the cluster is currently operating as private or public.
    pub network: EffectiveNetwork,
    /// How peers outside the node's private network can reach it, or `None` until the server has
    /// classified the node for the first time.
    pub reachability: Option<Reachability>,
    /// The behavior of the node's NAT, or `None` if it has not been measured on the current
    /// network. Nodes only measure it while the cluster is public.
    pub nat: Option<NatBehavior>,
}

impl NodeState {
    /// Returns `true` if peers on the internet can connect to the node.
    ///
    /// This is the case if the node is connected to the server, the cluster is public, and the node
    /// has a public address or a relay.
    #[must_use]
    pub fn is_upgraded(&self) -> bool {
        self.server == ServerState::Connected
            && self.network == EffectiveNetwork::Public
            && self.reachability.is_some_and(|reachability| reachability != Reachability::PrivateOnly)
    }
}

/// The state of a node's connection to the server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServerState {
    /// The node is connected.
    ///
    /// If the network fails without closing the connection, the node only notices once a keepalive
    /// has timed out, which can take about a minute.
    Connected,
    /// The node is disconnected. It keeps trying to reconnect, unless it is
    /// [suspended](crate::Node::suspend).
    Disconnected {
        /// The latest failure, as returned by [`Node::server_error`](crate::Node::server_error).
        error: String,
    },
    /// The node has shut down, and its state will not change again.
    Ended {
        /// Why the node has shut down.
        reason: String,
    },
}

impl ServerState {
    /// Returns a stable name for the state: `connected`, `disconnected` or `ended`.
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Connected => "connected",
            Self::Disconnected { .. } => "disconnected",
            Self::Ended { .. } => "ended",
        }
    }
}

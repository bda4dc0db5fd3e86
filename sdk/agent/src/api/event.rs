//! The events that the agent reports to the application.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::wire::{PeerInfo, Refusal};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, Evidence, NatBehavior, NetworkClass, NodeId};

/// An event for the application.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The node has joined and is online. Separate events follow for everything that has changed
    /// since its last session.
    Joined {
        /// The cluster's effective network.
        effective: EffectiveNetwork,
        /// The cluster's type.
        kind: ClusterNetwork,
        /// Whether this process has joined before.
        again: bool,
    },
    /// The server has classified the node.
    Classified {
        /// The node's class.
        class: NetworkClass,
        /// The evidence for the class.
        evidence: Evidence,
        /// The mapping that the server observed.
        observed: Option<SocketAddr>,
        /// Whether the node can be reached only through a relay.
        relayed: bool,
    },
    /// The cluster's effective network type has changed. The server checks the node again; a node
    /// that breaks the rules has one minute to meet them.
    ClusterChanged {
        /// The new effective network.
        effective: EffectiveNetwork,
    },
    /// The node has determined the behavior of its NAT.
    Behavior(NatBehavior),
    /// A peer has come online or changed.
    Peer(PeerInfo),
    /// A peer has gone offline.
    PeerLeft {
        /// The peer.
        id: NodeId,
        /// Whether the peer has only stopped responding. It may be asleep, or have no network.
        silent: bool,
    },
    /// An operator has removed a peer from the cluster.
    PeerRemoved(NodeId),
    /// A peer to which there may be a path was introduced again, under another name.
    PeerRenamed(NodeId),
    /// An introduced peer or a member of a room could not be verified.
    PeerRejected {
        /// The peer.
        id: NodeId,
        /// Why it is not trusted.
        reason: String,
    },
    /// The pass of a verified peer has expired. Its path is closed next.
    PeerExpired(NodeId),
    /// The permit for a peer is about to deny everything, because a pass has expired or the peer
    /// has been offline for too long.
    AccessLapsed(NodeId),
    /// The control connection has closed or failed to open. The agent retries automatically,
    /// possibly with another server.
    Disconnected {
        /// The server's refusal, if it sent one.
        refusal: Option<Refusal>,
        /// When the next attempt starts.
        retry_in: Duration,
    },
}

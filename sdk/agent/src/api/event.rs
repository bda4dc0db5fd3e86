//! The events that the agent reports to the application.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::wire::{PeerInfo, Refusal};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, Evidence, NatBehavior, NetworkClass, NodeId};

/// An event for the application.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The node is a member and present. Its view of the peers starts anew: the present peers follow as [`Event::Peer`].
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
    /// The cluster's effective network type has changed. The server checks the node again; a node that breaks the rules has one
    /// minute to meet them.
    ClusterChanged {
        /// The new effective network.
        effective: EffectiveNetwork,
    },
    /// The node found out what NAT it sits behind.
    Behavior(NatBehavior),
    /// A peer came or changed.
    Peer(PeerInfo),
    /// A peer went away.
    PeerLeft {
        /// The peer.
        id: NodeId,
        /// The peer has only fallen silent: it may be asleep, or without a network.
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
    /// The control connection is lost, or there was none; the agent tries again by itself, maybe elsewhere.
    Disconnected {
        /// The server's refusal, if it sent one.
        refusal: Option<Refusal>,
        /// When the next attempt starts.
        retry_in: Duration,
    },
}

//! The channels and messages that connect the STUN and TURN server to the broker.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_proto::id::DialBackNonce;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// The capacity of each channel to and from the broker: about a second's worth on a busy server. Further observations and requests are
/// dropped, and the nodes repeat them.
pub const STUN_QUEUE: usize = 4096;

/// An event about a node that the STUN server reports to the broker.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum StunObservation {
    /// An authenticated Binding of the node came from this source.
    Observed {
        /// The node's presence.
        presence: PresenceId,
        /// The source address of the request.
        source: SocketAddr,
    },
    /// The node was granted an allocation with these addresses. The response to it is on its way.
    Allocated {
        /// The node's presence.
        presence: PresenceId,
        /// The relayed addresses, at most one of each family.
        relayed: Vec<SocketAddr>,
    },
    /// A Binding request of the node came from this source, which may be spoofed. This must only be
    /// given to the local broker, because older servers close a link on an unknown variant.
    Claimed {
        /// The node's presence.
        presence: PresenceId,
        /// The source address of the request.
        source: SocketAddr,
    },
}

/// A command or notice from the broker to the STUN and TURN server. Their order matters: after a presence has ended, no introduction of it
/// may follow.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum StunRequest {
    /// Send a nonce to a node, from an address and port that never sent anything to it.
    DialBack {
        /// The id of the server that has to send it, if there are several; `None`: this server.
        server: Option<u64>,
        /// The node's observed mapping.
        to: SocketAddr,
        /// The payload of the probe.
        nonce: DialBackNonce,
    },
    /// Two nodes may exchange packets through their relayed addresses. Goes to every shard.
    Introduced {
        /// The presence of the node that asked.
        a: PresenceId,
        /// The presence of the node that was asked for.
        b: PresenceId,
        /// How long the permission lasts at most.
        lifetime: Duration,
    },
    /// A node's presence has ended, and with it all its introductions. Goes to every shard.
    Ended {
        /// The presence that has ended.
        presence: PresenceId,
    },
}

impl StunRequest {
    /// The notice that the node of a presence was removed from its cluster, to be sent before [`Self::Ended`].
    ///
    /// The notice has the form of an introduction of the node to itself. Servers and seeds of earlier releases ignore that, whereas an
    /// unknown variant would break their link.
    #[must_use]
    pub const fn removed(presence: PresenceId) -> Self {
        Self::Introduced { a: presence, b: presence, lifetime: Duration::ZERO }
    }

    /// The notice that two different nodes may no longer exchange packets. The kernel follows at its next allowance.
    ///
    /// An introduction replaces the last one, so servers and seeds of earlier releases obey this too.
    #[must_use]
    pub const fn unpaired([a, b]: [PresenceId; 2]) -> Self {
        Self::Introduced { a, b, lifetime: Duration::ZERO }
    }
}

/// The broker's ends of the channels to and from the STUN server.
pub struct StunChannels {
    /// From the STUN server to the broker.
    pub observations: mpsc::Receiver<StunObservation>,
    /// From the broker to the STUN server.
    pub requests: mpsc::Sender<StunRequest>,
}

//! What the STUN and TURN server and the broker's task tell each other.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_proto::id::DialBackNonce;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// How many observations and requests may wait between it and the broker: about a second's worth on a busy server. Beyond that
/// they are dropped, and the nodes repeat them.
pub const STUN_QUEUE: usize = 4096;

/// What the STUN server has observed of a node.
#[derive(Debug, Serialize, Deserialize)]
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
}

/// What the STUN and TURN server is asked to do or has to know. In its order: a pair whose presence has
/// ended must not be heard of again.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum StunRequest {
    /// Send this nonce there, from an address and port that never sent to it.
    DialBack {
        /// The one of several servers that is to do it; `None`: this one.
        server: Option<u64>,
        /// An observed mapping.
        to: SocketAddr,
        /// What to send.
        nonce: DialBackNonce,
    },
    /// Two nodes may meet at their relayed addresses. For every shard.
    Introduced {
        /// The presence of the node that asked.
        a: PresenceId,
        /// That of the node that was asked for.
        b: PresenceId,
        /// For so long at most.
        lifetime: Duration,
    },
    /// A node's presence is over, and so is whatever it was introduced to. For every shard.
    Ended {
        /// The presence.
        presence: PresenceId,
    },
}

/// The ends of the channels to the STUN server.
pub struct StunChannels {
    /// From the STUN server to the broker.
    pub observations: mpsc::Receiver<StunObservation>,
    /// From the broker to the STUN server.
    pub requests: mpsc::Sender<StunRequest>,
}

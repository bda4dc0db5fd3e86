//! The report of data that may not have reached a peer.

use meetpoint_proto::NodeId;
use quinn::StreamId;
use thiserror::Error;

/// A connection that has ended before the peer acknowledged all of its streams, from [`Node::undelivered`](crate::Node::undelivered).
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{peer_name} may not have received all data sent on protocol {protocol}: {reason}")]
#[non_exhaustive]
pub struct Undelivered {
    /// The peer's key.
    pub peer: NodeId,
    /// The peer's name.
    pub peer_name: String,
    /// The connection's protocol.
    pub protocol: String,
    /// The streams whose end the peer has not acknowledged, by `SendStream::id`. Empty if any stream may be affected.
    pub streams: Vec<StreamId>,
    /// Why the connection has ended.
    pub reason: String,
}

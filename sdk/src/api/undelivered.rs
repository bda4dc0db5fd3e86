//! Reports of data that may not have reached a peer.

use meetpoint_proto::NodeId;
use quinn::StreamId;
use thiserror::Error;

/// A report about a connection that closed before the peer had acknowledged all stream data.
///
/// Returned by [`Node::undelivered`].
///
/// [`Node::undelivered`]: crate::Node::undelivered
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{peer_name} may not have received all of the data sent over protocol {protocol}{}: {reason}", self.amount())]
#[non_exhaustive]
pub struct Undelivered {
    /// The ID of the peer.
    pub peer: NodeId,
    /// The name of the peer.
    pub peer_name: String,
    /// The name of the protocol that the connection used.
    pub protocol: String,
    /// The IDs of the streams that were not fully acknowledged, as returned by [`SendStream::id`].
    /// If this list is empty, any stream may be affected.
    ///
    /// [`SendStream::id`]: crate::SendStream::id
    pub streams: Vec<StreamId>,
    /// The approximate number of bytes that were not acknowledged. This is only known for a
    /// [`Stream`](crate::Stream).
    pub bytes: Option<u64>,
    /// The reason the connection closed.
    pub reason: String,
}

impl Undelivered {
    fn amount(&self) -> String {
        match (self.bytes, self.streams.len()) {
            (Some(0), _) | (None, 0) => String::new(),
            (Some(bytes), _) => format!(" (about {bytes} bytes are unacknowledged)"),
            (None, 1) => " (1 stream is incomplete)".to_owned(),
            (None, streams) => format!(" ({streams} streams are incomplete)"),
        }
    }
}

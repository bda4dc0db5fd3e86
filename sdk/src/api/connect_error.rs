//! Errors that occur while connecting to a peer.

#[cfg(doc)]
use meetpoint_proto::Code;
use meetpoint_proto::wire::Refusal;
use thiserror::Error;

use crate::quic::ConnectError as QuicError;

/// An error that occurred while connecting to a peer.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The connection request was rejected, or no path to the peer was found.
    ///
    /// Check the `code` field of the [`Refusal`] for the cause. Common values are
    /// [`Code::PeerOffline`], [`Code::NoPath`] and [`Code::AccessDenied`].
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// A path to the peer was found, but the QUIC handshake failed.
    #[error(transparent)]
    Handshake(#[from] QuicError),
    /// This node has shut down, for example because it left the cluster, was rejected by the
    /// server, or had an [internal failure](crate::Node::task_failure).
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

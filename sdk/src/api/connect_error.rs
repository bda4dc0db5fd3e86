//! Errors that occur while connecting to a peer.

use std::fmt;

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
    /// [`Node::dial`](crate::Node::dial) did not find a path to the peer within 30 seconds.
    ///
    /// A dial that is queued behind many others gets more time while that queue advances.
    #[error("timed out while waiting for {0}")]
    TimedOut(WaitingFor),
}

impl ConnectError {
    /// Returns `true` if connecting again may succeed without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.code.is_transient(),
            Self::Handshake(error) => error.is_transient(),
            Self::NodeEnded => false,
            Self::TimedOut(_) => true,
        }
    }
}

/// The step at which a connection attempt is waiting.
///
/// Returned by [`Node::waiting_for`](crate::Node::waiting_for). Its text completes the sentence
/// "timed out while waiting for".
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitingFor {
    /// This node is [suspended](crate::Node::suspend).
    Resume,
    /// This node is disconnected from the server.
    Server {
        /// The reason the node has not reconnected yet.
        error: String,
    },
    /// The server does not list the peer as online.
    Peer,
    /// The server has not received this node's UDP packets, and there is no relay.
    Udp,
    /// The peer has not responded on a direct path, and there is no relay.
    DirectPath,
    /// The peer has responded neither directly nor through the relay.
    Path,
    /// There is a path, but the QUIC handshake has not completed.
    Handshake,
    /// There is no direct path yet, and this node's owner has exhausted the daily relay quota.
    RelayQuota,
}

impl fmt::Display for WaitingFor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Resume => "this node to resume; it is suspended, so call `resume` first",
            Self::Server { error } => {
                return write!(f, "a reconnect, because this node is disconnected from its server: {error}");
            }
            Self::Peer => "the peer, which is not in the server's list of online nodes",
            Self::Udp => {
                "a path, because UDP packets from this node are not reaching the server, and no relay is \
                 available; allow UDP traffic to the server's STUN port, or add a relay"
            }
            Self::DirectPath => {
                "the peer, which has not responded on a direct path yet, and no relay is available"
            }
            Self::Path => {
                "the peer, which is listed as online but has not responded yet; finding a path can take \
                 up to 10 s, and a node can take up to 30 s to reconnect after its seed or server fails"
            }
            Self::RelayQuota => "a direct path, because this user's daily relay quota is used up",
            Self::Handshake => "the peer to complete the handshake",
        })
    }
}

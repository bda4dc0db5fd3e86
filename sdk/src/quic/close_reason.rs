//! The reasons for which connections close, and how they are recovered from errors.

use std::error::Error;
use std::{io, iter};

use meetpoint_proto::Code;
use quinn::{ConnectionError, TransportErrorCode};

use super::error::is_refusal;
use super::phrases::{
    BUSY, DENIED, LAPSED, LINGER_EXPIRED, NO_SERVER, NODE_DROPPED, NODE_FAILED, NODE_LEAVES, NOT_ACCEPTED,
    NOT_PERMITTED, OVER_BUDGET, PASS_EXPIRED, PATH_LOST, PEER_LEFT, PEER_REMOVED, PEER_RESTARTED, REJECTED,
    STALLED, UNHEARD,
};

/// The reason a connection or a [`Stream`] closed.
///
/// Use [`CloseReason::of`] to get the reason from the error of a read or write. It is also
/// available from [`Stream::close_reason`] and [`Connection::reason`].
///
/// If the peer closed the connection, the reason is the peer's own statement. Do not base security
/// decisions on it.
///
/// # Examples
///
/// ```no_run
/// # async fn example(mut stream: meetpoint::Stream) {
/// use meetpoint::CloseReason;
/// use tokio::io::AsyncReadExt;
///
/// if let Err(error) = stream.read_u8().await {
///     match CloseReason::of(&error) {
///         Some(CloseReason::AccessRevoked) => println!("access was revoked"),
///         Some(reason) if reason.is_transient() => println!("{reason}; reconnecting"),
///         _ => println!("failed to read: {error}"),
///     }
/// }
/// # }
/// ```
///
/// [`Connection::reason`]: crate::Connection::reason
/// [`Stream`]: crate::Stream
/// [`Stream::close_reason`]: crate::Stream::close_reason
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CloseReason {
    /// This application closed the connection.
    #[error("this application closed the connection")]
    Closed,
    /// This node left the cluster, was dropped, or shut down after a failure.
    #[error("this node has shut down")]
    NodeEnded,
    /// The server removed this node from the cluster, or rejected it for another reason.
    #[error("the server removed this node from the cluster")]
    Removed,
    /// The peer's application closed or dropped the connection.
    #[error("the peer closed the connection{}", details(*code, message))]
    ClosedByPeer {
        /// The code that the peer passed to [`Connection::close`](crate::Connection::close), or 0.
        code: u64,
        /// The reason that the peer passed to that method, or an empty string.
        message: String,
    },
    /// The peer's node shut down, or its process exited.
    #[error("the peer has left")]
    PeerLeft,
    /// A new process has taken the peer's place.
    #[error("the peer restarted")]
    PeerRestarted,
    /// The server removed the peer from the cluster, or rejected it for another reason.
    #[error("the peer was removed from the cluster")]
    PeerRemoved,
    /// The peer's accept queue or receive budget was full.
    #[error("the peer is too busy to accept another connection (limit `accept_queue` or `receive_budget`)")]
    PeerBusy,
    /// The peer's application does not accept this kind of connection.
    #[error("the peer's application did not accept the connection; if it uses `listen`, call `dial`")]
    NotAccepted,
    /// There was no path to the peer for the [path loss
    /// timeout](crate::Builder::path_loss_timeout).
    #[error("all paths to the peer were lost")]
    PathLost,
    /// One side stopped responding, or [lingering](crate::Builder::linger) timed out.
    #[error("the connection timed out")]
    TimedOut,
    /// The peer has no record of the connection, usually because it gave up during an outage.
    #[error("the peer no longer recognizes this connection")]
    Reset,
    /// The access rules or a pass (JWT) do not allow the connection, or no longer allow it.
    #[error("the server no longer permits this connection")]
    AccessRevoked,
    /// One side violated the QUIC protocol.
    #[error("the connection failed with a QUIC protocol error")]
    ProtocolViolation,
    /// Unread data used up one side's [receive budget](crate::Builder::receive_budget), and the
    /// connection could not continue.
    #[error("{OVER_BUDGET}; to serve peers in turn, do not accept their streams in advance")]
    OverBudget,
    /// This node [verifies its peers](crate::Builder::trust_issuer), and the peer's pass (JWT) has
    /// expired.
    #[error("{PASS_EXPIRED}")]
    PeerPassExpired,
    /// The pass (JWT) of either node has expired, or a node that is subject to access rules has
    /// been disconnected from the server for too long. Access resumes when that node rejoins.
    #[error("{LAPSED}")]
    AccessExpired,
}

impl CloseReason {
    /// Returns the reason if `error` or one of its sources was caused by a closed connection.
    ///
    /// This works with the errors of all streams and connections, including errors that another
    /// library has wrapped.
    ///
    /// The errors of `SendStream`, `RecvStream` and `send_datagram` are quinn's. Their own text is
    /// just "connection lost", so print this reason or the whole error chain.
    ///
    /// [`ConnectionError::LocallyClosed`] yields [`CloseReason::Closed`]. The streams of a
    /// `Connection` also return that error after your own call to
    /// [`Node::leave`](crate::Node::leave).
    #[must_use]
    pub fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        causes(error).find_map(|cause| {
            let described = cause.downcast_ref::<StreamClosed>().map(|closed| &closed.reason);
            let reason = described.or(cause.downcast_ref()).cloned();
            reason.or_else(|| cause.downcast_ref().map(Self::from_error))
        })
    }

    /// Returns `true` if the connection was interrupted, so that connecting again may succeed.
    ///
    /// Returns `false` if an application or the operator closed it deliberately, or if this node
    /// has shut down.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::PeerLeft
                | Self::PeerRestarted
                | Self::PeerBusy
                | Self::PathLost
                | Self::TimedOut
                | Self::Reset
                | Self::OverBudget
                | Self::PeerPassExpired
                | Self::AccessExpired
        )
    }

    /// Returns a stable name for the reason, such as `path_lost`.
    #[must_use]
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::NodeEnded => "node_ended",
            Self::Removed => "removed",
            Self::ClosedByPeer { .. } => "closed_by_peer",
            Self::PeerLeft => "peer_left",
            Self::PeerRestarted => "peer_restarted",
            Self::PeerRemoved => "peer_removed",
            Self::PeerBusy => "peer_busy",
            Self::NotAccepted => "not_accepted",
            Self::PathLost => "path_lost",
            Self::TimedOut => "timed_out",
            Self::Reset => "reset",
            Self::AccessRevoked => "access_revoked",
            Self::ProtocolViolation => "protocol_violation",
            Self::OverBudget => "over_budget",
            Self::PeerPassExpired => "peer_pass_expired",
            Self::AccessExpired => "access_expired",
        }
    }

    pub(crate) fn from_error(error: &ConnectionError) -> Self {
        match error {
            ConnectionError::ApplicationClosed(close) => {
                let message = String::from_utf8_lossy(&close.reason).into_owned();
                let known = Self::from_peer_phrase(&message);
                known.unwrap_or(Self::ClosedByPeer { code: close.error_code.into_inner(), message })
            }
            ConnectionError::TransportError(error) => {
                Self::from_own_phrase(&error.reason).unwrap_or(Self::ProtocolViolation)
            }
            ConnectionError::LocallyClosed => Self::Closed,
            ConnectionError::TimedOut => Self::TimedOut,
            // The peer gave up waiting for the last packet of the handshake.
            ConnectionError::ConnectionClosed(close)
                if close.error_code == TransportErrorCode::APPLICATION_ERROR =>
            {
                Self::TimedOut
            }
            // This responds to a close that was lost.
            ConnectionError::ConnectionClosed(close) if close.error_code == TransportErrorCode::NO_ERROR => {
                Self::Reset
            }
            error if *error == ConnectionError::Reset || is_refusal(error) => Self::Reset,
            _ => Self::ProtocolViolation,
        }
    }

    /// Interprets a phrase with which this node closed a connection.
    pub(crate) fn from_own_phrase(phrase: &str) -> Option<Self> {
        Some(match phrase {
            NODE_LEAVES | NODE_DROPPED | NODE_FAILED | NO_SERVER => Self::NodeEnded,
            DENIED => Self::AccessRevoked,
            LAPSED => Self::AccessExpired,
            PATH_LOST => Self::PathLost,
            PEER_LEFT => Self::PeerLeft,
            PEER_RESTARTED => Self::PeerRestarted,
            PEER_REMOVED => Self::PeerRemoved,
            PASS_EXPIRED => Self::PeerPassExpired,
            UNHEARD => Self::Reset,
            OVER_BUDGET => Self::OverBudget,
            STALLED | LINGER_EXPIRED => Self::TimedOut,
            _ if phrase.starts_with(REJECTED) => Self::Removed,
            _ => return None,
        })
    }

    /// Interprets a phrase from the peer, in which "the peer" refers to this node.
    fn from_peer_phrase(phrase: &str) -> Option<Self> {
        let (replaced, _remedy) = Code::Replaced.reason_and_remedy();

        Some(match phrase {
            NODE_LEAVES | NODE_DROPPED | NODE_FAILED | NO_SERVER => Self::PeerLeft,
            BUSY => Self::PeerBusy,
            OVER_BUDGET => Self::OverBudget,
            NOT_ACCEPTED => Self::NotAccepted,
            DENIED | NOT_PERMITTED => Self::AccessRevoked,
            LAPSED | PASS_EXPIRED => Self::AccessExpired,
            PATH_LOST | PEER_LEFT => Self::PathLost,
            PEER_REMOVED | PEER_RESTARTED => Self::Removed,
            UNHEARD | STALLED | LINGER_EXPIRED => Self::TimedOut,
            _ if phrase.strip_prefix(REJECTED) == Some(replaced) => Self::PeerRestarted,
            _ if phrase.starts_with(REJECTED) => Self::PeerRemoved,

            // Nodes of data format 20 use these phrases.
            "the node has failed" | "the node has given up reaching a server" => Self::PeerLeft,
            "no path is left" => Self::PathLost,
            _ if phrase.starts_with("the last data was not acknowledged") => Self::TimedOut,
            _ if phrase.starts_with("the node had to leave its cluster") => Self::PeerRemoved,
            _ => return None,
        })
    }
}

/// The payload of an I/O error from a closed `Stream`. Its text can be more specific than the
/// reason.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct StreamClosed {
    pub(crate) reason: CloseReason,
    pub(crate) text: String,
}

/// Iterates over an error and its sources, including the payloads of I/O errors.
pub(crate) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        // `io::Error::source` skips the payload.
        Some(error) => Some(error.get_ref()?),
        None => error.source(),
    })
}

/// Returns `true` if this node closed or aborted the connection.
pub(crate) fn is_local(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::TransportError(error) => CloseReason::from_own_phrase(&error.reason).is_some(),
        error => *error == ConnectionError::LocallyClosed,
    }
}

/// Returns the transport error code for an abort. quinn prints its description before the phrase.
pub(super) fn transport_code(phrase: &str) -> TransportErrorCode {
    match phrase {
        PATH_LOST | STALLED => TransportErrorCode::NO_VIABLE_PATH,
        _ => TransportErrorCode::NO_ERROR,
    }
}

fn details(code: u64, message: &str) -> String {
    match (code, message) {
        (0, "") => String::new(),
        (_, "") => format!(" with code {code}"),
        _ => format!(" with code {code}: {message:?}"),
    }
}

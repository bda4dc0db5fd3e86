//! The error type for QUIC handshakes with peers, and the codes used to close connections.

use quinn::{ConnectionError, TransportErrorCode, VarInt};
use thiserror::Error;

use super::phrases::{BUSY, NOT_ACCEPTED, NOT_PERMITTED};

/// Close code: this node leaves.
pub(crate) const CLOSE_DONE: VarInt = VarInt::from_u32(0);

/// Close code: the key is admitted, but the path belongs to another peer.
pub(super) const CLOSE_WRONG_PATH: VarInt = VarInt::from_u32(1);

/// Close code: too many connections wait to be accepted.
pub(crate) const CLOSE_BUSY: VarInt = VarInt::from_u32(2);

/// Close code: no path or no permit is left. The peer gets it only if there is a path at this moment.
pub(crate) const CLOSE_LOST: VarInt = VarInt::from_u32(3);

/// Close code: the protocol was dropped while the connection was made.
pub(crate) const CLOSE_NOT_ACCEPTED: VarInt = VarInt::from_u32(4);

/// Whether the peer closed a connection before its application got it. The peer's QUIC may have acknowledged data all the same.
pub(crate) fn is_turned_away(error: &ConnectionError) -> bool {
    let ConnectionError::ApplicationClosed(close) = error else { return false };
    [BUSY, NOT_ACCEPTED, NOT_PERMITTED].iter().any(|phrase| close.reason == *phrase)
}

/// An error that occurred during the QUIC handshake with a peer.
///
/// A failed handshake leaves no connection open.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// There is no path to the peer, because it has not responded to any connectivity check.
    #[error("no path to the peer is available yet; try connecting again")]
    NoPath,
    /// The node at the peer's address presented a different key than expected.
    #[error("the node at the peer's address presented the wrong key")]
    WrongKey,
    /// The peer does not support the requested protocol, or is not currently accepting it.
    #[error(
        "the peer does not accept this protocol or service; check the name, and note that `dial` needs \
         a peer that calls `listen`, while `connect` needs one that calls `accept`"
    )]
    ProtocolNotAccepted,
    /// The peer rejected the connection, because it is shutting down or has no current introduction
    /// to this node.
    ///
    /// Connecting again requests a new introduction.
    #[error(
        "the peer is shutting down, or was not expecting a connection from this node; try connecting again"
    )]
    Refused,
    /// A path to the peer exists, but the handshake did not complete in time.
    #[error("the handshake with the peer timed out; the peer or its link may be overloaded")]
    TimedOut,
    /// The local node is shutting down.
    #[error("this node is shutting down")]
    Closing,
    /// The connection was lost for another reason, which the inner error describes.
    #[error("connection lost: {0}")]
    Lost(ConnectionError),
    /// The node's receive budget has no room for another connection to this peer.
    ///
    /// See [`Builder::receive_budget`](crate::Builder::receive_budget).
    #[error(
        "the receive budget has no room for another connection; drop unused connections, or raise \
         `receive_budget` and `receive_budget_per_peer`"
    )]
    OverBudget,
    /// One of the two nodes requires the post-quantum key exchange, and the other does not offer it.
    ///
    /// See [`Builder::post_quantum`](crate::Builder::post_quantum).
    #[error(
        "one of the two nodes requires the post-quantum key exchange, and the other does not offer it; \
         upgrade that node, or check the `post_quantum` setting of both"
    )]
    KeyExchange,
}

impl ConnectError {
    /// Returns `true` if connecting again may succeed without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        !matches!(self, Self::ProtocolNotAccepted | Self::Closing | Self::KeyExchange)
    }
}

impl From<ConnectionError> for ConnectError {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::TimedOut => Self::TimedOut,
            ConnectionError::LocallyClosed => Self::Closing,
            ConnectionError::TransportError(error) if error.code == access_denied() => Self::WrongKey,
            ConnectionError::ConnectionClosed(close) if close.error_code == no_application_protocol() => {
                Self::ProtocolNotAccepted
            }
            ConnectionError::ConnectionClosed(close) if close.error_code == handshake_failure() => {
                Self::KeyExchange
            }
            ConnectionError::ApplicationClosed(close) if close.error_code == CLOSE_NOT_ACCEPTED => {
                Self::ProtocolNotAccepted
            }
            error if is_refusal(&error) => Self::Refused,
            error => Self::Lost(error),
        }
    }
}

/// True if the peer ended a connection because it does not admit this node's key.
///
/// In TLS 1.3 the connecting side is done before the accepting side has seen its key, so a
/// refusal may come after `connect` succeeded, as the end of the connection.
pub(crate) fn is_refusal(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::ConnectionClosed(close) => {
            close.error_code == access_denied() || close.error_code == TransportErrorCode::CONNECTION_REFUSED
        }
        ConnectionError::ApplicationClosed(close) => close.error_code == CLOSE_WRONG_PATH,
        _ => false,
    }
}

/// The error of a handshake in which one side does not accept the other's key: the TLS alert `access_denied` (RFC 8446, section 6.2) as a
/// QUIC error (RFC 9001, section 4.8).
fn access_denied() -> TransportErrorCode {
    TransportErrorCode::crypto(rustls::AlertDescription::AccessDenied.into())
}

/// The error of a handshake whose accepting side does not know the protocol (RFC 7301, section 3.2).
fn no_application_protocol() -> TransportErrorCode {
    TransportErrorCode::crypto(rustls::AlertDescription::NoApplicationProtocol.into())
}

/// The error of a handshake without common parameters. Between nodes, only the groups can differ.
fn handshake_failure() -> TransportErrorCode {
    TransportErrorCode::crypto(rustls::AlertDescription::HandshakeFailure.into())
}

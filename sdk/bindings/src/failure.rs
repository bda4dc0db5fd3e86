//! A single error type that covers all SDK errors.
//!
//! Other languages cannot match on Rust enums, so they use the error's `Kind` to distinguish
//! between failures.

use std::any::Any;
use std::error::Error;
use std::fmt::Display;
use std::io;

use meetpoint::messages::{MessageError, MissedReason};
use meetpoint::{
    CloseReason, Code, ConnectError, ConnectionError, HandshakeError, ProtocolError, Refusal, RoomError,
    StartError,
};
use quinn::{ClosedStream, ReadError, SendDatagramError, StoppedError, WriteError};

/// The category of an error, by which a program decides what to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// An argument is wrong. The same call fails again.
    Argument,
    /// The node could not start with these settings on this machine.
    Start,
    /// No server let the node join in time, or no pass came. Try again later.
    NoServer,
    /// The cluster does not take this node.
    Rejected,
    /// The server could not introduce the two nodes, no path was found, or a room was refused.
    Refused,
    /// There is a path, but the handshake failed.
    Handshake,
    /// The peer does not accept this protocol.
    ProtocolNotAccepted,
    /// This node has left, or was rejected. Start a new one.
    NodeEnded,
    /// The connection has ended. Connect again.
    Connection,
    /// The stream has ended irregularly: one side gave it up, or it was used after its end.
    Stream,
    /// A bug in this library.
    Internal,
    /// The caller's timeout has expired.
    Timeout,
}

/// An error of the SDK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The error's category.
    pub kind: Kind,
    /// The stable code of the server or the peer, if it gave one, as in `peer_offline`.
    pub code: Option<Code>,
    /// The server's details, such as a moderator's reason for a removal from a room.
    pub detail: Option<Box<str>>,
    /// The SDK's message, which says what is wrong and what to do.
    pub text: String,
    /// Why the connection closed, if that caused the error.
    pub close_reason: Option<CloseReason>,
    /// Whether trying again later, on a new connection if necessary, may succeed.
    pub is_transient: bool,
    /// Whether the node has shut down although the program did not request it. A serving loop must
    /// report such an error instead of stopping quietly.
    pub is_unexpected: bool,
    /// The equivalent socket error, for errors of `dial`, `listen` and their streams.
    pub io_kind: Option<io::ErrorKind>,
}

impl Failure {
    /// An error without a code.
    pub fn new(kind: Kind, text: impl Display) -> Self {
        Self {
            kind,
            code: None,
            detail: None,
            text: text.to_string(),
            close_reason: None,
            is_transient: kind == Kind::Timeout,
            is_unexpected: false,
            io_kind: None,
        }
    }

    /// The error for a shutdown that the program did not request. `refusal` is the server's reason,
    /// if it has rejected the node.
    pub fn unexpected_end(text: impl Display, refusal: Option<&Refusal>) -> Self {
        Self {
            code: refusal.map(|refusal| refusal.code),
            detail: refusal.and_then(|refusal| refusal.detail.as_deref()).map(Box::from),
            close_reason: Some(if refusal.is_some() { CloseReason::Removed } else { CloseReason::NodeEnded }),
            is_unexpected: true,
            ..Self::new(Kind::NodeEnded, text)
        }
    }

    /// The error for a caught panic.
    #[must_use]
    pub fn panicked(panic: &(dyn Any + Send)) -> Self {
        let text = meetpoint::tasks::panic_message(panic);
        Self::new(Kind::Internal, format_args!("internal error in the Meetpoint library: {text}"))
    }

    /// Converts the error of an operation on `connection`, which knows best why it has closed.
    pub fn on(error: impl Into<Self>, connection: &meetpoint::Connection) -> Self {
        let mut failure = error.into();
        // The errors of byte streams are already complete.
        if failure.kind != Kind::Connection || failure.io_kind.is_some() {
            return failure;
        }
        let Some(reason) = connection.reason() else { return failure };

        let detail = match (connection.local_close_reason(), &reason) {
            (Some(local), _) => local.to_owned(),
            (None, CloseReason::ClosedByPeer { message, .. }) => message.clone(),
            (None, reason) => reason.to_string(),
        };
        if !matches!(
            reason,
            CloseReason::Closed | CloseReason::ClosedByPeer { .. } | CloseReason::ProtocolViolation
        ) {
            // quinn's text would only add the wording of the wire protocol.
            failure.text = format!("connection lost: {detail}");
        } else if !failure.text.contains(&detail) {
            failure.text = format!("{}: {detail}", failure.text);
        }

        Self { is_transient: reason.is_transient(), close_reason: Some(reason), ..failure }
    }

    /// Converts an error of `dial`, `listen` or `accept`.
    pub(crate) fn of_service(error: io::Error) -> Self {
        let io_kind = Some(error.kind());
        let failure = match error.downcast::<ConnectError>() {
            Ok(error) => error.into(),
            Err(error) if error.kind() == io::ErrorKind::NotConnected => {
                Self::classified(Kind::NodeEnded, &error)
            }
            Err(error) => Self::new(Kind::Argument, error),
        };
        Self { io_kind, ..failure }
    }

    /// Converts an error from reading or writing a byte stream.
    pub(crate) fn of_stream(error: &io::Error) -> Self {
        let kind = if CloseReason::of(error).is_some() { Kind::Connection } else { Kind::Stream };
        Self { io_kind: Some(error.kind()), ..Self::classified(kind, error) }
    }

    fn classified(kind: Kind, error: &(dyn Error + 'static)) -> Self {
        Self {
            close_reason: CloseReason::of(error),
            is_transient: meetpoint::is_transient(error),
            ..Self::new(kind, error)
        }
    }

    fn refused(kind: Kind, refusal: &Refusal, error: &(dyn Error + 'static)) -> Self {
        let detail = refusal.detail.as_deref().map(Box::from);
        Self { code: Some(refusal.code), detail, ..Self::classified(kind, error) }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        let kind = match &error {
            StartError::Rejected(refusal) => return Self::refused(Kind::Rejected, refusal, &error),
            StartError::NoServer { .. } | StartError::NoPass { .. } => Kind::NoServer,
            _ => Kind::Start,
        };
        Self::classified(kind, &error)
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let kind = match &error {
            ConnectError::Refused(refusal) => return Self::refused(Kind::Refused, refusal, &error),
            ConnectError::Handshake(HandshakeError::ProtocolNotAccepted) => Kind::ProtocolNotAccepted,
            ConnectError::Handshake(_) => Kind::Handshake,
            ConnectError::TimedOut(_) => Kind::Timeout,
            _ => Kind::NodeEnded,
        };
        Self::classified(kind, &error)
    }
}

impl From<RoomError> for Failure {
    fn from(error: RoomError) -> Self {
        match &error {
            RoomError::Refused(refusal) => Self::refused(Kind::Refused, refusal, &error),
            RoomError::NodeEnded => Self::new(Kind::NodeEnded, error),
            _ => Self::new(Kind::Argument, error),
        }
    }
}

impl From<MessageError> for Failure {
    fn from(error: MessageError) -> Self {
        let (kind, code) = match &error {
            MessageError::Removed(refusal) => return Self::refused(Kind::Refused, refusal, &error),
            MessageError::Left => (Kind::NodeEnded, None),
            MessageError::NotMember(_) => (Kind::Refused, Some(Code::PeerOffline)),
            MessageError::TooManyMembers(_) => (Kind::Refused, Some(Code::RoomFull)),
            MessageError::Undeliverable(missed) => match missed.reason {
                MissedReason::Unsupported => (Kind::ProtocolNotAccepted, None),
                MissedReason::SenderLeft => (Kind::NodeEnded, None),
                MissedReason::AccessDenied => (Kind::Refused, Some(Code::AccessDenied)),
                MissedReason::QueueFull => (Kind::Refused, Some(Code::TooSlow)),
                _ => (Kind::Refused, Some(Code::PeerOffline)),
            },
            _ => (Kind::Argument, None),
        };
        Self { code, ..Self::classified(kind, &error) }
    }
}

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        Self::classified(Kind::Connection, &error)
    }
}

impl From<ProtocolError> for Failure {
    fn from(error: ProtocolError) -> Self {
        Self::new(Kind::Argument, error)
    }
}

impl From<ClosedStream> for Failure {
    fn from(error: ClosedStream) -> Self {
        Self::new(Kind::Stream, error)
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::ConnectionLost(error) => error.into(),
            error => Self::new(Kind::Stream, error),
        }
    }
}

impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::ConnectionLost(error) => error.into(),
            error => Self::new(Kind::Stream, error),
        }
    }
}

impl From<StoppedError> for Failure {
    fn from(error: StoppedError) -> Self {
        match error {
            StoppedError::ConnectionLost(error) => error.into(),
            error => Self::new(Kind::Stream, error),
        }
    }
}

impl From<SendDatagramError> for Failure {
    fn from(error: SendDatagramError) -> Self {
        match error {
            SendDatagramError::ConnectionLost(error) => error.into(),
            SendDatagramError::TooLarge => Self::new(
                Kind::Argument,
                "datagram too large; split it at the connection's maximum datagram size, or use a stream",
            ),
            error => Self::new(Kind::Argument, error),
        }
    }
}

//! A single error type that covers all SDK errors.
//!
//! Other languages cannot match on Rust enums, so they use the error's `Kind` to distinguish
//! between failures.

use std::any::Any;
use std::fmt::Display;

use meetpoint::{
    Code, ConnectError, ConnectionError, HandshakeError, ProtocolError, Refusal, RoomError, StartError,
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
    /// The SDK's message, which says what is wrong and what to do.
    pub text: String,
}

impl Failure {
    /// An error without a code.
    pub fn new(kind: Kind, text: impl Display) -> Self {
        Self { kind, code: None, text: text.to_string() }
    }

    /// The error for a caught panic.
    #[must_use]
    pub fn panicked(panic: &(dyn Any + Send)) -> Self {
        let text = meetpoint::tasks::panic_message(panic);
        Self::new(Kind::Internal, format_args!("internal error in the Meetpoint library: {text}"))
    }

    /// Adds the reason for which this side has closed the connection, if that is the error.
    pub(crate) fn on(mut self, connection: &meetpoint::Connection) -> Self {
        let reason = connection.local_close_reason().filter(|reason| !reason.is_empty());
        if let (Kind::Connection, Some(reason)) = (self.kind, reason) {
            self.text = format!("{}: {reason}", self.text);
        }
        self
    }

    fn refused(kind: Kind, refusal: &Refusal, text: impl Display) -> Self {
        Self { code: Some(refusal.code), ..Self::new(kind, text) }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        let kind = match &error {
            StartError::Rejected(refusal) => return Self::refused(Kind::Rejected, refusal, &error),
            StartError::NoServer { .. } | StartError::NoPass { .. } => Kind::NoServer,
            _ => Kind::Start,
        };
        Self::new(kind, error)
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let kind = match &error {
            ConnectError::Refused(refusal) => return Self::refused(Kind::Refused, refusal, &error),
            ConnectError::Handshake(HandshakeError::ProtocolNotAccepted) => Kind::ProtocolNotAccepted,
            ConnectError::Handshake(_) => Kind::Handshake,
            _ => Kind::NodeEnded,
        };
        Self::new(kind, error)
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

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        Self::new(Kind::Connection, error)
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
            error => Self::new(Kind::Argument, error),
        }
    }
}

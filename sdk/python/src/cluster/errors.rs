//! The exceptions that stand for errors of the cluster layer.

use meetpoint::Code;
use meetpoint::logs::{LogError, Refusal};
use meetpoint_bindings::Failure;
use meetpoint_cluster::{
    CallError, MetadataError, NameInUse, NotSent, OfferError, ParseQuorumError, ParseTransactionError,
    ParticipantError, QuorumError, RequestError, RestartError, SendError, SessionError, StartError,
    TransactionError, WriteError,
};

use crate::futures::Exception;

impl From<StartError> for Exception {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Node(error) => Failure::from(error).into(),
            StartError::NameTaken(_) => Self { code: Some(Code::NameTaken), ..Self::new("Rejected", error) },
            error => Self::new("StartError", error),
        }
    }
}

impl From<NotSent> for Exception {
    fn from(error: NotSent) -> Self {
        match error {
            // Sent again it would fail again.
            NotSent::Name | NotSent::TooLong { .. } => Self::new("ArgumentError", error),
            NotSent::NotKept(LogError::Refused(Refusal::Invalid(_) | Refusal::TooLong { .. })) => {
                Self::new("ArgumentError", error)
            }
            _ => Self::new("NotSent", error),
        }
    }
}

impl From<SendError> for Exception {
    fn from(error: SendError) -> Self {
        match error {
            SendError::NotSent(error) => error.into(),
            SendError::Refused(_) => Self::new("MessageRefused", error),
            _ => Self::new("SendError", error),
        }
    }
}

impl From<RequestError> for Exception {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Send(error) => error.into(),
            RequestError::Late(_) => Self::new("Late", error),
            RequestError::Failed(_) => Self::new("Failed", error),
            _ => Self::new("RequestError", error),
        }
    }
}

impl From<CallError> for Exception {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Request(error) => error.into(),
            _ => Self::new("CallError", error),
        }
    }
}

impl From<TransactionError> for Exception {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Twice { .. } => Self::new("ArgumentError", error),
            TransactionError::Unknown(_) => Self::new("OutcomeUnknown", error),
            _ => Self::new("TransactionError", error),
        }
    }
}

impl From<SessionError> for Exception {
    fn from(error: SessionError) -> Self {
        match error {
            SessionError::Key | SessionError::TooLong(_) => Self::new("ArgumentError", error),
            _ => Self::new("SessionError", error),
        }
    }
}

impl From<QuorumError> for Exception {
    fn from(error: QuorumError) -> Self {
        Self::new("QuorumError", error)
    }
}

impl From<RestartError> for Exception {
    fn from(error: RestartError) -> Self {
        Self::new("RestartError", error)
    }
}

/// Errors of these types are all mistakes of the program: the same call fails again.
macro_rules! mistakes {
    ($($error:ty),*) => {
        $(impl From<$error> for Exception {
            fn from(error: $error) -> Self {
                Self::new("ArgumentError", error)
            }
        })*
    };
}

mistakes!(
    MetadataError,
    NameInUse,
    OfferError,
    ParseQuorumError,
    ParseTransactionError,
    ParticipantError,
    WriteError
);

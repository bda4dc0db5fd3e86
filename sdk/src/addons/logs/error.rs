//! The errors of logs.

use meetpoint_proto::logs::Refusal;
use thiserror::Error;

/// Why a call on a log has failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LogError {
    /// The server has refused. Nothing was changed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// No server took the request within 30 seconds, for this reason. Nothing was changed.
    #[error("no server is available to handle the request: {0}")]
    Unavailable(String),
    /// The change was sent, and no answer came within 30 seconds. It may have been made: repeat it with the same [id](super::NewEntry::id).
    #[error("the change may or may not have been applied: {0}")]
    Unknown(String),
    /// The server is of a release without logs. Nothing was changed.
    #[error("the server does not support logs or stored messages; upgrade the server")]
    Unsupported,
    /// Retention has removed entries before this reader got to them. It goes on with the next entry that is left.
    #[error("entries {first} to {last} were removed before they could be read")]
    Missed {
        /// The first missing number.
        first: u64,
        /// The last missing number.
        last: u64,
    },
    /// The node has ended. A change that was on its way may have been made.
    #[error("this node has shut down")]
    NodeEnded,
}

impl LogError {
    /// Returns `true` if the same call may succeed later without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Unknown(_) | Self::Refused(Refusal::Unavailable(_)))
    }
}

/// The error for an answer that does not fit its request.
pub(super) fn unexpected() -> LogError {
    LogError::Unknown("unexpected response from the server".to_owned())
}

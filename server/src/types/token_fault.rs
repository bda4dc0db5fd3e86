//! Reasons for rejecting a join token.

use meetpoint_proto::id::TokenId;
use thiserror::Error;

/// The reason why a join token is refused. The last three are revealed only to a node that has proven to hold the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum TokenFault {
    #[error("is missing")]
    Missing,
    #[error("is not recognized by this server")]
    Unknown(TokenId),
    #[error("does not match the signature")]
    WrongSignature,
    #[error("was revoked")]
    Revoked,
    #[error("has expired")]
    Expired,
    #[error("has no uses left")]
    UsedUp,
}

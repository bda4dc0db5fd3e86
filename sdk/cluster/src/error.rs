//! Why a member does not start.

use meetpoint::ProtocolError;
use meetpoint_proto::secret::ParseSecretError;
use meetpoint_proto::seed::ParseSeedError;
use thiserror::Error;

use crate::services::OfferError;

/// Why a member does not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The node is a member already.
    #[error(transparent)]
    Protocol(#[from] ProtocolError),
    /// The system gave no random number.
    #[error("failed to generate random bytes: {0}")]
    Random(String),
    /// A seed is not in the right form.
    #[error(
        "invalid seed {given:?}: {source}. The format is name@host:port, for example seed1@192.168.1.10:4369"
    )]
    Seed {
        /// The text that was given.
        given: String,
        /// The parse error.
        r#source: ParseSeedError,
    },
    /// The host is no address of an interface.
    #[error(
        "invalid host {0:?}: expected the IP address of a local network interface, for example 192.168.1.10"
    )]
    Host(String),
    /// A secret is damaged.
    #[error("invalid cluster secret: {0}")]
    Secret(ParseSecretError),
    /// A secret is empty.
    #[error("the cluster secret is empty")]
    EmptySecret,
    /// More secrets than a member may have.
    #[error("too many cluster secrets: expected at most 2 (the new and old secrets during a rotation)")]
    TooManySecrets,
    /// A file has a secret with a line break in it, which would count as several.
    #[error(
        "the cluster secret file has {lines} lines and appears to contain a line-wrapped secret. \
         Remove the line breaks, for example with `tr -d '\\n'`, or generate a secret with \
         `meetpoint secrets create`. The file should contain one secret on a single line, or two \
         secrets on separate lines during a rotation"
    )]
    BrokenSecret {
        /// Lines that are not empty.
        lines: usize,
    },
    /// A secret in a file can be guessed at once.
    #[error(
        "the cluster secret is too short (only {chars} characters); generate one with `meetpoint \
         secrets create` or `openssl rand -hex 32`"
    )]
    ShortSecret {
        /// The secret's length in characters.
        chars: usize,
    },
    /// An environment variable can't be used.
    #[error("{name}: {reason}")]
    Variable {
        /// The variable.
        name: &'static str,
        /// The reason why its value can't be used.
        reason: String,
    },
    /// This member names itself as the first seed, and this program can't be one.
    #[error(
        "this member is listed as the first seed but was built without seed support; list another \
         seed first (as name@host:port) or enable the `seed` feature of meetpoint-cluster"
    )]
    NoSeed,
    /// A handler of the builder can't be registered.
    #[error(transparent)]
    Handler(#[from] OfferError),
    /// The server of a seed does not start.
    #[error("seed server error: {0}")]
    Server(String),
    /// A living member has this name. Says its address, and when it joined.
    #[error("the member name is already in use: {0}")]
    NameTaken(String),
    /// The node can't join.
    #[error(transparent)]
    Node(#[from] meetpoint::StartError),
}

impl From<ParseSecretError> for StartError {
    fn from(error: ParseSecretError) -> Self {
        Self::Secret(error)
    }
}

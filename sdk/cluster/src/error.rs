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
    #[error("the system gave no random number: {0}")]
    Random(String),
    /// A seed is not in the right form.
    #[error("seed {given}: {source}. A seed is name@host:port, for example seed1@192.168.1.10:4369")]
    Seed {
        /// The text that was given.
        given: String,
        /// The parse error.
        r#source: ParseSeedError,
    },
    /// The host is no address of an interface.
    #[error("host {0}: give the IP address of one of this machine's interfaces, for example 192.168.1.10")]
    Host(String),
    /// A secret is damaged.
    #[error("cluster secret: {0}")]
    Secret(ParseSecretError),
    /// A secret is empty.
    #[error("the cluster secret is empty")]
    EmptySecret,
    /// More secrets than a member may have.
    #[error("cluster secrets: at most 2, the newer one and the one that it replaces")]
    TooManySecrets,
    /// A file has a secret with a line break in it, which would count as several.
    #[error(
        "the file with the cluster secret has {lines} lines, and the secret seems to have line breaks. Remove them, as with `tr -d '\\n'`, or make a secret by `meetpoint secrets create`. Only while one secret replaces another there are two, one a line"
    )]
    BrokenSecret {
        /// Lines that are not empty.
        lines: usize,
    },
    /// A secret in a file can be guessed at once.
    #[error(
        "the cluster secret has only {chars} characters: make one by `meetpoint secrets create`, or `openssl rand -hex 32`"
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
        "this member is the first seed, but this program can't found a cluster: name another seed first, as name@host:port, or build it with the feature \
         `seed` of meetpoint-cluster"
    )]
    NoSeed,
    /// A handler of the builder can't be registered.
    #[error(transparent)]
    Handler(#[from] OfferError),
    /// The server of a seed does not start.
    #[error("the seed's server: {0}")]
    Server(String),
    /// A living member has this name. Says its address, and when it joined.
    #[error("the name is taken: {0}")]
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

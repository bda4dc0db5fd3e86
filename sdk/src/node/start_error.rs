//! Why a node did not start.

use std::sync::Arc;

use meetpoint_proto::certificate::ParseMembershipCertificateError;
use meetpoint_proto::name::NameError;
use meetpoint_proto::secret::ParseSecretError;
use meetpoint_proto::text::trim;
use meetpoint_proto::token::ParseTokenError;
use meetpoint_proto::wire::{MAX_SECRETS, ProfileError, Refusal};
use meetpoint_proto::{ClusterSecret, Code};
use thiserror::Error;

use crate::key::KeyError;
use crate::server::stream::OpenError;
use crate::sources::ServerError;

/// Why a node did not start. Nothing is left behind.
///
/// The error's text names the cause, which therefore is no [`source`](std::error::Error::source): programs that print all sources would
/// print it twice.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The text of [`Builder::proxy`](crate::Builder::proxy) is no proxy's URL.
    #[error("{}", meetpoint_io::proxy::InvalidProxy)]
    Proxy,
    /// A server's address is invalid, or there is none.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The node's name is invalid.
    #[error("invalid node name: {0}")]
    Name(NameError),
    /// The cluster's name is invalid.
    #[error("invalid cluster name: {0}")]
    Cluster(NameError),
    /// The join token is invalid.
    #[error("invalid join token: {0}")]
    Token(ParseTokenError),
    /// A cluster secret is invalid.
    #[error("invalid cluster secret: {0}")]
    Secret(ParseSecretError),
    /// There are more cluster secrets than a node may hold.
    #[error("too many cluster secrets (limit {MAX_SECRETS})")]
    TooManySecrets,
    /// The membership is invalid.
    #[error("invalid membership: {0}")]
    Membership(ParseMembershipCertificateError),
    /// The node's profile exceeds its limits.
    #[error(transparent)]
    Profile(#[from] ProfileError),
    /// The key can't be loaded or created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The join token would travel unencrypted.
    #[error("{0}")]
    PlainHttp(Arc<OpenError>),
    /// The node insists on a PRIVATE cluster, and the server is not in the private network. Nothing was sent.
    #[error("{0}")]
    Sealed(Arc<OpenError>),
    /// The cluster does not take this node.
    #[error("rejected: {}: {}{}", .0.code, .0.hint, pass_fault(.0))]
    Rejected(Refusal),
    /// No server let the node join in time.
    #[error("failed to join the cluster: {last}")]
    NoServer {
        /// The newest failure of each server.
        last: String,
    },
    /// The function of [`Builder::pass`](crate::Builder::pass) gave no pass in time.
    #[error("failed to fetch a pass (JWT) from the application's backend: {last}")]
    NoPass {
        /// Its newest failure.
        last: String,
    },
    /// The system refused a socket, or a secure random number.
    #[error("{0}")]
    Io(String),
}

impl From<ParseTokenError> for StartError {
    fn from(error: ParseTokenError) -> Self {
        Self::Token(error)
    }
}

impl From<ParseSecretError> for StartError {
    fn from(error: ParseSecretError) -> Self {
        Self::Secret(error)
    }
}

impl From<ParseMembershipCertificateError> for StartError {
    fn from(error: ParseMembershipCertificateError) -> Self {
        Self::Membership(error)
    }
}

/// What is wrong with a pass: the hint alone can't name the claim.
fn pass_fault(refusal: &Refusal) -> String {
    let detail = refusal.detail.as_ref().filter(|_| refusal.code == Code::BadPass);
    detail.map(|detail| format!(" ({detail})")).unwrap_or_default()
}

/// Reads cluster secrets, the newest first.
pub(crate) fn parse_secrets(texts: &[String]) -> Result<Vec<ClusterSecret>, StartError> {
    if texts.len() > MAX_SECRETS {
        return Err(StartError::TooManySecrets);
    }
    Ok(texts.iter().map(|text| trim(text).parse()).collect::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use std::error::Error;
    use std::io;

    use super::*;

    /// As programs print errors that use `anyhow` or the like.
    #[test]
    fn each_cause_is_printed_once() {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let url = "gopher://x".parse::<crate::ServerUrl>().unwrap_err();
        let errors: [StartError; 6] = [
            StartError::Name("a b".parse::<meetpoint_proto::NodeName>().unwrap_err()),
            "x".parse::<meetpoint_proto::JoinToken>().unwrap_err().into(),
            "x".parse::<ClusterSecret>().unwrap_err().into(),
            ServerError::Url { given: "gopher://x".to_owned(), source: url }.into(),
            KeyError::Io { action: "read", path: "key".into(), source: refused() }.into(),
            StartError::Sealed(Arc::new(OpenError::Resolve { host: "a".to_owned(), source: refused() })),
        ];
        for error in errors {
            let causes: Vec<String> = std::iter::successors(error.source(), |cause| (**cause).source())
                .map(ToString::to_string)
                .collect();
            let text = error.to_string();
            assert!(causes.iter().all(|cause| !text.contains(cause)), "{text}: {causes:?}");
        }
    }
}

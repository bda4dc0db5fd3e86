//! Errors that occur while starting a node.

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

/// Ends the text of [`StartError::NoServer`] if no server could be authenticated. Programs match on
/// all fields of that variant, so it cannot have another one.
pub(super) const PERMANENT: &str = " (retrying will not help)";

/// An error returned by [`Builder::start`] or [`Node::set_cluster_secrets`].
///
/// The error message includes the underlying cause. [`source`](std::error::Error::source) does not
/// return that cause, so it appears only once when you print the error chain.
///
/// [`Builder::start`]: crate::Builder::start
/// [`Node::set_cluster_secrets`]: crate::Node::set_cluster_secrets
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The URL passed to [`Builder::proxy`] is invalid.
    ///
    /// [`Builder::proxy`]: crate::Builder::proxy
    #[error("{}", meetpoint_io::proxy::InvalidProxy)]
    Proxy,
    /// A bundle passed to [`Builder::root_certificates`] contains no valid certificate.
    ///
    /// [`Builder::root_certificates`]: crate::Builder::root_certificates
    #[error(
        "the root certificates contain no valid certificate; supply the contents of a PEM file \
         (\"-----BEGIN CERTIFICATE-----...\"), not its path"
    )]
    RootCertificates,
    /// A [trusted issuer](crate::Builder::trust_issuer) or a [pinned
    /// peer](crate::Builder::trust_peer) is invalid.
    #[error("invalid {0}")]
    Trust(String),
    /// A server address is invalid, or too many servers or sources are configured.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The node name is missing or invalid.
    #[error("invalid node name: {0}; set `name` to the name by which peers find this node")]
    Name(NameError),
    /// The cluster name is invalid.
    #[error("invalid cluster name: {0}")]
    Cluster(NameError),
    /// The join token is malformed.
    #[error("invalid join token: {0}")]
    Token(ParseTokenError),
    /// A cluster secret is malformed.
    #[error("invalid cluster secret: {0}")]
    Secret(ParseSecretError),
    /// More than eight cluster secrets were provided.
    #[error("too many cluster secrets (limit {MAX_SECRETS})")]
    TooManySecrets,
    /// The value passed to [`Builder::membership`] is malformed.
    ///
    /// [`Builder::membership`]: crate::Builder::membership
    #[error("failed to parse the saved membership certificate: {0}")]
    Membership(ParseMembershipCertificateError),
    /// The node's capabilities, datacenter, rack or metadata are invalid or exceed their limits.
    #[error(transparent)]
    Profile(#[from] ProfileError),
    /// A name passed to [`Builder::listen`](crate::Builder::listen) or
    /// [`Builder::protocol`](crate::Builder::protocol) is invalid, or there are too many of them.
    #[error("failed to register {name:?}: {reason}")]
    Register {
        /// The name of the service or protocol.
        name: String,
        /// A description of the problem.
        reason: String,
    },
    /// The node's key could not be loaded or created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The configuration would require unencrypted HTTP to a remote server, which is not allowed.
    /// See [`Builder::insecure_http`].
    ///
    /// [`Builder::insecure_http`]: crate::Builder::insecure_http
    #[error("{0}")]
    PlainHttp(Arc<OpenError>),
    /// The node [requires](crate::Builder::expect_network) a private cluster, but the server is
    /// outside the private network. Nothing was sent to the server.
    #[error("{0}")]
    Sealed(Arc<OpenError>),
    /// The server rejected the node. The [`Refusal`] contains the reason and a suggested fix.
    #[error("rejected: {}: {}{}", .0.code, .0.hint, pass_fault(.0))]
    Rejected(Refusal),
    /// No server admitted the node before the timeout, or none could be authenticated.
    #[error("failed to join the cluster: {last}")]
    NoServer {
        /// A description of the latest failure for each server.
        last: String,
    },
    /// The callback passed to [`Builder::pass`] did not return a pass before the timeout.
    ///
    /// [`Builder::pass`]: crate::Builder::pass
    #[error("failed to fetch a pass (JWT) from the application's backend: {last}")]
    NoPass {
        /// The latest error from the callback.
        last: String,
    },
    /// A local operation failed, such as binding a socket, generating random numbers or starting
    /// the directory client. Also returned if a background task failed or the node has shut down.
    #[error("{0}")]
    Io(String),
    /// A setting is not available in WebAssembly.
    #[error("a page (WebAssembly) cannot use {setting}; {hint}")]
    Unsupported {
        /// A description of the setting.
        setting: &'static str,
        /// What to do instead.
        hint: &'static str,
    },
}

impl StartError {
    /// Returns `true` if the same call may succeed later without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Rejected(refusal) => refusal.code.is_transient(),
            Self::NoServer { last } => !last.ends_with(PERMANENT),
            Self::NoPass { .. } => true,
            _ => false,
        }
    }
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

/// Formats the details of a rejected pass, because the generic hint does not say which JWT claim is
/// at fault.
fn pass_fault(refusal: &Refusal) -> String {
    let detail = refusal.detail.as_ref().filter(|_| refusal.code == Code::BadPass);
    detail.map(|detail| format!(" ({detail})")).unwrap_or_default()
}

/// Parses a list of cluster secrets, ordered from newest to oldest.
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

    /// Crates such as `anyhow` print the whole error chain, which must not repeat a cause.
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

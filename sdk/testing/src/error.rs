//! The errors of the test server.

use std::fmt::Display;
use std::io;

/// An error returned by a [`TestServer`](crate::TestServer).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The server could not start, for example because a flag is invalid.
    #[error("failed to start the test server: {0}")]
    Start(String),
    /// No loopback port could be opened for a node.
    #[error("failed to open a port for a test node: {0}; check the limit on open files")]
    Bind(io::Error),
    /// The test server has not provided a node, builder or URL for this name.
    #[error("unknown test node {0:?}; use the name that you passed to the test server")]
    UnknownNode(String),
}

impl Error {
    pub(crate) fn start(cause: impl Display) -> Self {
        Self::Start(cause.to_string())
    }
}

//! The error type for misconfigured servers or discovery sources.

use meetpoint_proto::seed::ParseSeedError;
use meetpoint_proto::shown::without_passwords;
use thiserror::Error;

use super::MAX_SOURCES;
use crate::server::url::{MAX_SERVERS, UrlError};

/// An error in the servers or discovery sources that a node was configured with.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    /// No server was configured.
    ///
    /// This error is no longer returned. A node without a configured server now tries the server on
    /// the local machine.
    #[error("no server configured; specify a URL or a seed (NAME@HOST:PORT)")]
    None,
    /// More than 32 servers were configured.
    #[error("too many servers (limit {MAX_SERVERS})")]
    TooMany,
    /// More than 32 discovery sources were configured.
    #[error("too many seed sources (limit {MAX_SOURCES})")]
    TooManySources,
    /// A server URL is invalid.
    #[error("invalid server URL {}: {source}", without_passwords(given))]
    Url {
        /// The string that could not be parsed.
        given: String,
        /// The reason why the URL is invalid.
        r#source: UrlError,
    },
    /// A seed address is not of the form `NAME@HOST:PORT`.
    #[error("invalid seed {}: {source}", without_passwords(given))]
    Seed {
        /// The string that could not be parsed.
        given: String,
        /// The reason why the address is invalid.
        r#source: ParseSeedError,
    },
    /// The domain for SRV discovery is not a valid DNS name.
    #[error("invalid seed domain {given}: not a DNS name")]
    Domain {
        /// The string that could not be parsed.
        given: String,
    },
}

//! Why a node knows no server.

use meetpoint_proto::seed::ParseSeedError;
use meetpoint_proto::shown::without_passwords;
use thiserror::Error;

use super::MAX_SOURCES;
use crate::server::url::{MAX_SERVERS, UrlError};

/// Why a node knows no server.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServerError {
    /// No server was given. Only earlier releases return this; a node now tries the server on its own machine.
    #[error("no server configured; specify a URL or a seed (NAME@HOST:PORT)")]
    None,
    /// More servers were given than a node can know.
    #[error("too many servers (limit {MAX_SERVERS})")]
    TooMany,
    /// More sources than a node can have.
    #[error("too many seed sources (limit {MAX_SOURCES})")]
    TooManySources,
    /// Not a URL.
    #[error("invalid server URL {}: {source}", without_passwords(given))]
    Url {
        /// The text that was given.
        given: String,
        /// The parse error.
        r#source: UrlError,
    },
    /// Not a seed.
    #[error("invalid seed {}: {source}", without_passwords(given))]
    Seed {
        /// The text that was given.
        given: String,
        /// The part that is missing or wrong.
        r#source: ParseSeedError,
    },
    /// Not a domain.
    #[error("invalid seed domain {given}: not a DNS name")]
    Domain {
        /// The text that was given.
        given: String,
    },
}

//! Errors of the directory.

use std::io;
use std::path::PathBuf;

use meetpoint_proto::directory::sync::Endless;
use meetpoint_proto::directory::{AnnouncementError, BlockIdError, BlockTimeError, MAX_FIELDS_LEN};
use thiserror::Error;

use super::queue::{Loss, MAX_BATCH_LEN, MAX_HEAT};
use crate::network::http::HttpError;
use crate::quic::ProtocolError;
use crate::server::stream::OpenError;

/// Why an update or a query of the directory failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DirectoryError {
    /// Not the id of a block.
    #[error(transparent)]
    Id(#[from] BlockIdError),
    /// The region is too long, or has control characters.
    #[error(transparent)]
    Region(#[from] AnnouncementError),
    /// The metadata is too long.
    #[error(
        "block metadata is too large (limit {MAX_BATCH_LEN} bytes in total and {MAX_FIELDS_LEN} bytes for \
         custom fields)"
    )]
    Metadata,
    /// The block has expired already, or its times are not in milliseconds.
    #[error(transparent)]
    Time(#[from] BlockTimeError),
    /// Not a number of uses.
    #[error("invalid usage amount {0}: must be greater than 0 and at most {MAX_HEAT}")]
    Amount(f64),
    /// The server did not take some of the updates since the last flush. They are not sent again.
    #[error("the directory rejected {updates} of the updates; first error: {reason}")]
    Lost {
        /// The number of lost updates.
        updates: usize,
        /// The reason why the first of them was lost.
        reason: String,
    },
    /// The node is not connected to a server.
    #[error("this node is not connected to a server; try again after it has joined (Event::Joined)")]
    NoServer,
    /// There is no second connection to the server.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The server's answer did not arrive.
    #[error("directory request failed: {0}")]
    Http(HttpError),
    /// The server answers by an error.
    #[error("{code}: {detail} ({hint})")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The stable code, as on the server's page of problems.
        code: String,
        /// The server's description of this case.
        detail: String,
        /// The server's advice.
        hint: String,
    },
    /// The server's answers do not tell what differs.
    #[error(transparent)]
    Sync(#[from] Endless),
    /// A file can't be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        r#source: io::Error,
    },
    /// The node runs too many protocols to serve blocks too.
    #[error("failed to start serving blocks: {0}")]
    Serve(ProtocolError),
    /// This node has left, or was rejected.
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

impl From<HttpError> for DirectoryError {
    fn from(error: HttpError) -> Self {
        Self::Http(error)
    }
}

impl From<ProtocolError> for DirectoryError {
    fn from(error: ProtocolError) -> Self {
        Self::Serve(error)
    }
}

impl DirectoryError {
    /// Returns `true` if the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused { status, .. } => is_transient(*status),
            Self::NoServer | Self::Open(_) | Self::Http(_) => true,
            _ => false,
        }
    }
}

/// Whether a status is transient: the server is overloaded, starting, out of space, or unreachable for its proxy.
pub(super) fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 429 | 502..=504 | 507)
}

impl From<Loss> for DirectoryError {
    fn from(Loss { updates, reason }: Loss) -> Self {
        Self::Lost { updates, reason }
    }
}

/// Why a block was not fetched. There is no file then.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// The directory does not answer.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// No other node that is present has it.
    #[error("no other online node has the block")]
    NoHolder,
    /// The block can't be checked, because its checksum has another form.
    #[error(
        "unsupported checksum {0:?} in the directory: expected \"sha256:\" followed by 64 hexadecimal digits"
    )]
    Checksum(String),
    /// None of its holders has sent it.
    #[error("every node that has the block failed to serve it: {}", .0.join("; "))]
    Failed(
        /// Each holder's name and what went wrong there.
        Vec<String>,
    ),
    /// The file can't be written, or is there already.
    #[error("{}: {source}", path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        r#source: io::Error,
    },
}

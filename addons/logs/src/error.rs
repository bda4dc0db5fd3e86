//! Why a server can't store or lead.

use std::io;

use meetpoint_raft_types::MoveAside;
use rusqlite::ErrorCode;
use thiserror::Error;

use crate::batch::DecodeError;

/// A failure of the store or of replication. A write that fails changes nothing.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error("log database error: {0}")]
    Sqlite(rusqlite::Error),
    #[error(
        "the log database is corrupt ({}). Stop this server, {}. A replicated server will then \
         fetch the logs from the other servers. On a standalone server, restore from a backup",
        .0,
        MoveAside("`entries` in the data directory")
    )]
    Damaged(rusqlite::Error),
    #[error("failed to access the log storage directory: {0}")]
    Folder(io::Error),
    #[error("the logs are corrupt or were written by a newer Meetpoint version")]
    Format,
    #[error("the disk is nearly full")]
    NoRoom,
    /// A failure of the Raft group.
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Damaged(error),
            _ => Self::Sqlite(error),
        }
    }
}

impl From<DecodeError> for Error {
    fn from(_: DecodeError) -> Self {
        Self::Format
    }
}

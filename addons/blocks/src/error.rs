//! The errors of the directory. Their messages say what to do.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, io};

use meetpoint_proto::directory::MAX_UPDATES;
use meetpoint_proto::directory::copy::{HashPrefix, MAX_RANGES};
use meetpoint_raft_types::MoveAside;
use thiserror::Error;

/// Why an operation of the directory failed. A failed batch can be sent again.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum DirectoryError {
    /// The batch is invalid; its sender has to correct it.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The question is invalid; its sender has to correct it.
    #[error(transparent)]
    Question(#[from] QuestionError),
    /// Another program has opened the folder.
    #[error(
        "the block directory at {folder} is in use by another process; stop the other server, or \
         use a different data directory for this one"
    )]
    InUse {
        /// The folder of the directory.
        folder: PathBuf,
    },
    /// The disk is nearly full. Writing stops, and resumes automatically when there is space again.
    #[error(
        "low disk space for {folder}: {free_mib} MiB free, but the block directory needs at least \
         {needed_mib} MiB to accept updates"
    )]
    Full {
        /// The folder of the directory.
        folder: PathBuf,
        /// The free space.
        free_mib: u64,
        /// The free space that writing requires.
        needed_mib: u64,
    },
    /// A write to the disk failed. The store accepts no more writes until it is opened again.
    #[error(
        "failed to write to the block directory, so all further updates will be rejected; check \
         the disk, then restart the server"
    )]
    Broken,
    /// The files can't be read or written.
    #[error("block directory I/O error: {0}")]
    Io(Arc<io::Error>),
    /// The files are corrupt.
    #[error(
        "the block directory's files are corrupt ({}). {}", .0, Rebuild
    )]
    Store(Arc<fjall::Error>),
    /// A stored value has a format that this version can't read.
    #[error(
        "the block directory contains an invalid record ({}). {}", .0, Rebuild
    )]
    Unreadable(&'static str),
    /// The writer thread could not start, or has ended.
    #[error("the block directory has stopped; restart the server")]
    Stopped,
    /// The servers can't agree at the moment. A write may still take effect.
    #[error("the block directory is unavailable ({0}); try again later")]
    Unavailable(String),
    /// An export or import has ended early.
    #[error("the block directory transfer was interrupted; check the connection between the servers")]
    Interrupted,
    /// A command or an exported part has an unknown format.
    #[error("failed to decode block directory data from another server ({0}); upgrade this server")]
    Format(String),
}

/// The advice for a directory whose files are unusable.
struct Rebuild;

impl fmt::Display for Rebuild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Stop this server, {}. Backups do not include the block directory, so if no other server \
             has a copy, the nodes must report their blocks again",
            MoveAside("`blocks` in the data directory")
        )
    }
}

impl From<postcard::DeserializerError<postcard::UnexpectedEnd, !>> for DirectoryError {
    fn from(error: postcard::DeserializerError<postcard::UnexpectedEnd, !>) -> Self {
        Self::Format(error.to_string())
    }
}

impl From<postcard::SerializerError<!, !>> for DirectoryError {
    fn from(error: postcard::SerializerError<!, !>) -> Self {
        Self::Format(error.to_string())
    }
}

impl From<io::Error> for DirectoryError {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

impl From<DirectoryError> for io::Error {
    fn from(error: DirectoryError) -> Self {
        let kind = match &error {
            DirectoryError::Full { .. } => io::ErrorKind::StorageFull,
            DirectoryError::Io(cause) => cause.kind(),
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

impl From<fjall::Error> for DirectoryError {
    fn from(error: fjall::Error) -> Self {
        match error {
            fjall::Error::Poisoned => Self::Broken,
            fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
                Self::Io(Arc::new(error))
            }
            error => Self::Store(Arc::new(error)),
        }
    }
}

/// Why a question about changes is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum QuestionError {
    /// More than [`MAX_RANGES`].
    #[error("too many ranges in the query: {0} (limit {MAX_RANGES}); split it into several queries")]
    Ranges(usize),
    /// A range is within another one.
    #[error("range \"{1}\" is contained in range \"{0}\"; ranges must not overlap")]
    Overlap(HashPrefix, HashPrefix),
}

/// Why a batch as a whole is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The id is empty, too long, or has characters that are not allowed.
    #[error("invalid batch ID: must be 1 to 64 visible ASCII characters")]
    Id,
    /// The batch was made for another cluster.
    #[error("the batch belongs to a different cluster; send it to that cluster instead")]
    Cluster,
    /// More than [`MAX_UPDATES`].
    #[error("too many updates in the batch: {0} (limit {MAX_UPDATES}); split it into several batches")]
    Updates(usize),
    /// The batch's timestamp is in the future.
    #[error(
        "the batch timestamp is {ahead_s} seconds in the future; check the node's clock and make \
         sure the timestamp is in milliseconds since the Unix epoch"
    )]
    Early {
        /// Seconds by which the timestamp is ahead.
        ahead_s: u64,
    },
    /// The batch is too old to tell whether it is a duplicate.
    #[error(
        "the batch is too old: its timestamp is {age_s} seconds in the past (limit 1 day); send a \
         new batch with the node's current state, timestamped in milliseconds since the Unix epoch"
    )]
    Late {
        /// The age of the batch in seconds.
        age_s: u64,
    },
}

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
        "the directory in {folder} is in use: stop the other server, or give this one a data directory of its own"
    )]
    InUse {
        /// The folder of the directory.
        folder: PathBuf,
    },
    /// The disk is nearly full. Writing stops, and resumes automatically when there is space again.
    #[error(
        "the disk with {folder} has only {free_mib} MiB left: the directory takes no updates below {needed_mib} MiB"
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
        "the directory could not be written, and takes no updates until the server is restarted: see that the disk is well first"
    )]
    Broken,
    /// The files can't be read or written.
    #[error("the files of the directory can't be read or written: {0}")]
    Io(Arc<io::Error>),
    /// The files are corrupt.
    #[error(
        "the files of the directory are damaged ({}). {}", .0, Rebuild
    )]
    Store(Arc<fjall::Error>),
    /// A stored value has a format that this version can't read.
    #[error(
        "the store of the directory has a {} that can't be read. {}", .0, Rebuild
    )]
    Unreadable(&'static str),
    /// The writer thread could not start, or has ended.
    #[error("the directory has stopped: restart the server")]
    Stopped,
    /// The servers can't agree at the moment. A write may still take effect.
    #[error("the directory is unavailable ({0}): try again")]
    Unavailable(String),
    /// An export or import has ended early.
    #[error("the transfer of the directory was interrupted: check the connection between the servers")]
    Interrupted,
    /// A command or an exported part has an unknown format.
    #[error("another server's data for the directory can't be read ({0}): update this server")]
    Format(String),
}

/// The advice for a directory whose files are unusable.
struct Rebuild;

impl fmt::Display for Rebuild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Stop this server, {}. Backups do not include it, so without another server the nodes must report again",
            MoveAside("`blocks` in the data directory")
        )
    }
}

impl From<postcard::Error> for DirectoryError {
    fn from(error: postcard::Error) -> Self {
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
    #[error("a question has at most {MAX_RANGES} ranges, this one has {0}: ask several")]
    Ranges(usize),
    /// A range is within another one.
    #[error("the range \"{1}\" is within the range \"{0}\": ask for each block once")]
    Overlap(HashPrefix, HashPrefix),
}

/// Why a batch as a whole is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The id is empty, too long, or has characters that are not allowed.
    #[error("the id of a batch has 1 to 64 visible ASCII characters")]
    Id,
    /// The batch was made for another cluster.
    #[error("the batch was made for another cluster: send it there")]
    Cluster,
    /// More than [`MAX_UPDATES`].
    #[error("a batch has at most {MAX_UPDATES} updates, this one has {0}: send several")]
    Updates(usize),
    /// The batch's timestamp is in the future.
    #[error(
        "the batch was made {ahead_s} seconds from now: its timestamp is in milliseconds since 1970, by a clock that is set right"
    )]
    Early {
        /// Seconds by which the timestamp is ahead.
        ahead_s: u64,
    },
    /// The batch is too old to tell whether it is a duplicate.
    #[error(
        "the batch was made {age_s} seconds ago, and counts for a day: report what the node has now, with a timestamp in milliseconds since 1970"
    )]
    Late {
        /// The age of the batch in seconds.
        age_s: u64,
    },
}

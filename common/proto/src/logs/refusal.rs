//! Why a request about logs or kept messages was refused.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::MAX_PAYLOAD_LEN;

/// Why the server has refused a request. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// A name, a length or a setting is out of range.
    #[error("{0}")]
    Invalid(String),
    /// The payload is too long.
    #[error(
        "the payload has {len} bytes, and {MAX_PAYLOAD_LEN} is the limit: store large data elsewhere, and its address here"
    )]
    TooLong {
        /// The payload's length in bytes.
        len: u64,
    },
    /// There is no log of this name.
    #[error("there is no log {0}")]
    NoLog(String),
    /// The log has no group of this name.
    #[error("the log has no group {0}")]
    NoGroup(String),
    /// The log was deleted and created again since the reader began, or a restoration or a recovery has replaced its history.
    #[error(
        "the log was deleted and created again, or its history was replaced by a restore or a recovery: read it from its start"
    )]
    Replaced,
    /// The number lies beyond the log's end.
    #[error("the log's next number is only {next}: was it deleted, or restored from a backup?")]
    BeyondEnd {
        /// The number that the next entry gets.
        next: u64,
    },
    /// The entry would not have got the expected number.
    #[error(
        "the log's next number is {next}, not the expected one: read what others have appended, and try again"
    )]
    Conflict {
        /// The number that the next entry gets.
        next: u64,
    },
    /// A limit is reached.
    #[error(transparent)]
    Full(Limit),
    /// The entry is not among the group's dead letters.
    #[error("entry {0} is not a dead letter of the group")]
    NotAside(u64),
    /// The logs can only be read for now, for this reason.
    #[error("the logs can't be changed now: {0}")]
    Unavailable(String),
    /// The server can't read its disk.
    #[error("the server can't read its logs: {0}")]
    Unreadable(String),
}

/// A limit that is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limit {
    /// The log's own maximum size, in bytes.
    #[error(
        "the entry does not fit into the log's {0} bytes: raise its maximum size, or run `meetpoint backup` and then remove entries"
    )]
    Log(u64),
    /// The size of the messages of one name for one member, in bytes.
    #[error(
        "{0} bytes of messages of this name wait for the member: it has to take some, or they have to expire"
    )]
    Mailbox(u64),
    /// The size of all messages for one member, in bytes.
    #[error("{0} bytes of messages wait for the member: it has to take some, or they have to expire")]
    Member(u64),
    /// The number of different names of the messages for one member.
    #[error("messages of {0} different names are kept for the member: use fewer names")]
    Names(u64),
    /// The size of all logs and kept messages of the cluster, in bytes.
    #[error(
        "the cluster's logs and kept messages have reached {0} bytes: raise the server's --logs-quota, or run `meetpoint backup` and then set a retention or delete logs"
    )]
    Cluster(u64),
    /// The number of logs and mailboxes of the cluster.
    #[error("the cluster has {0} logs and mailboxes: run `meetpoint backup`, then delete some")]
    Logs(u64),
    /// The number of groups of the log.
    #[error("the log has {0} groups: delete some")]
    Groups(u64),
    /// The number of readers of one node.
    #[error("this node has {0} readers: drop some")]
    Readers(u64),
    /// The space on the server's disk.
    #[error(
        "the server's disk is nearly full: free space there, or copy the logs that you need elsewhere and then delete them"
    )]
    Disk,
}

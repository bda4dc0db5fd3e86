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
        "payload is too large: {len} bytes (limit {MAX_PAYLOAD_LEN}); store large data elsewhere and send a \
         reference to it"
    )]
    TooLong {
        /// The payload's length in bytes.
        len: u64,
    },
    /// There is no log of this name.
    #[error("log {0} does not exist")]
    NoLog(String),
    /// The log has no group of this name.
    #[error("group {0} does not exist in this log")]
    NoGroup(String),
    /// The log was deleted and created again since the reader began, or a restoration or a recovery has replaced its history.
    #[error(
        "the log was recreated, or its history was replaced by a restore or recovery; read it again from the \
         beginning"
    )]
    Replaced,
    /// The number lies beyond the log's end.
    #[error(
        "the position is past the end of the log (the next entry number is {next}); the log may have been \
         deleted or restored from a backup"
    )]
    BeyondEnd {
        /// The number that the next entry gets.
        next: u64,
    },
    /// The entry would not have got the expected number.
    #[error(
        "append conflict: the next entry number is {next}, not the expected one; read the new entries and \
         try again"
    )]
    Conflict {
        /// The number that the next entry gets.
        next: u64,
    },
    /// A limit is reached.
    #[error(transparent)]
    Full(Limit),
    /// The entry is not among the group's dead letters.
    #[error("entry {0} is not a dead letter in this group")]
    NotAside(u64),
    /// The logs can only be read for now, for this reason.
    #[error("logs are temporarily read-only: {0}")]
    Unavailable(String),
    /// The server can't read its disk.
    #[error("the server failed to read its logs: {0}")]
    Unreadable(String),
}

/// A limit that is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limit {
    /// The log's own maximum size, in bytes.
    #[error(
        "the entry would exceed the log's size limit of {0} bytes; raise the limit, or run `meetpoint \
         backup` and then remove entries"
    )]
    Log(u64),
    /// The size of the messages of one name for one member, in bytes.
    #[error(
        "the member's mailbox for this message name is full (limit {0} bytes); wait for messages to be \
         received or to expire"
    )]
    Mailbox(u64),
    /// The size of all messages for one member, in bytes.
    #[error(
        "the member's mailboxes are full (limit {0} bytes in total); wait for messages to be received or to \
         expire"
    )]
    Member(u64),
    /// The number of different names of the messages for one member.
    #[error("too many distinct message names are stored for the member (limit {0}); use fewer names")]
    Names(u64),
    /// The size of all logs and kept messages of the cluster, in bytes.
    #[error(
        "the cluster's logs and stored messages have reached the quota of {0} bytes; raise --logs-quota on \
         the server, or run `meetpoint backup` and then set a retention limit or delete logs"
    )]
    Cluster(u64),
    /// The number of logs and mailboxes of the cluster.
    #[error(
        "the cluster has too many logs and mailboxes (limit {0}); run `meetpoint backup`, then delete some"
    )]
    Logs(u64),
    /// The number of groups of the log.
    #[error("the log has too many groups (limit {0}); delete unused groups")]
    Groups(u64),
    /// The number of readers of one node.
    #[error("this node has too many open readers (limit {0}); drop unused readers")]
    Readers(u64),
    /// The space on the server's disk.
    #[error(
        "the server's disk is nearly full; free up space, or copy the logs that you need elsewhere and then \
         delete them"
    )]
    Disk,
}

//! The errors that the server returns for requests on logs and stored messages.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::MAX_PAYLOAD_LEN;

/// An error returned when the server rejects a request on a log or a mailbox.
///
/// A rejected request has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// A name, length or setting is invalid. The string describes the problem.
    #[error("{0}")]
    Invalid(String),
    /// The payload exceeds [`MAX_PAYLOAD_LEN`].
    #[error(
        "payload is too large: {len} bytes (limit {MAX_PAYLOAD_LEN}); store large data elsewhere and send a \
         reference to it"
    )]
    TooLong {
        /// The length of the payload, in bytes.
        len: u64,
    },
    /// No log with the given name exists.
    #[error("log {0} does not exist")]
    NoLog(String),
    /// The log has no group with the given name.
    #[error("group {0} does not exist in this log")]
    NoGroup(String),
    /// The log was replaced after the reader started.
    ///
    /// Either the log was deleted and recreated, or a restore or recovery replaced its history.
    /// Read it again from the beginning.
    #[error(
        "the log was recreated, or its history was replaced during a restore or recovery; read the log \
         again from the beginning"
    )]
    Replaced,
    /// The requested entry number is past the end of the log.
    #[error(
        "the position is past the end of the log (the next entry number is {next}); the log may have been \
         deleted or restored from a backup"
    )]
    BeyondEnd {
        /// The number that will be assigned to the next entry.
        next: u64,
    },
    /// A conditional append failed, because the entry would not have received the expected number.
    #[error(
        "append conflict: the next entry number is {next}, which does not match the expected number; read \
         the new entries and try again"
    )]
    Conflict {
        /// The number that will be assigned to the next entry.
        next: u64,
    },
    /// The request would exceed the given limit.
    #[error(transparent)]
    Full(Limit),
    /// The entry with the given number is not a dead letter in this group.
    #[error("entry {0} is not a dead letter in this group")]
    NotAside(u64),
    /// The logs are temporarily read-only. The string contains the reason.
    #[error("logs are temporarily read-only: {0}")]
    Unavailable(String),
    /// The server failed to read the logs from disk. The string contains the reason.
    #[error("the server failed to read its logs: {0}")]
    Unreadable(String),
}

/// The limit that caused a request to fail with [`Refusal::Full`].
///
/// Each variant except [`Disk`](Self::Disk) contains the value of the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limit {
    /// The maximum size of the log, in bytes.
    #[error(
        "the entry would exceed the log's size limit of {0} bytes; raise the limit, or run `meetpoint \
         backup` and then remove entries"
    )]
    Log(u64),
    /// The maximum size of a mailbox, in bytes. A mailbox holds the kept messages for one member
    /// and one message name.
    #[error(
        "the member's mailbox for this message name is full (limit {0} bytes); wait until some messages \
         are delivered or expire"
    )]
    Mailbox(u64),
    /// The maximum total size of the kept messages for one member, in bytes.
    #[error(
        "the member's mailboxes are full (limit {0} bytes in total); wait until some messages are \
         delivered or expire"
    )]
    Member(u64),
    /// The maximum number of distinct message names that can be stored for one member.
    #[error("the member has too many mailboxes (limit {0}, one per message name); use fewer message names")]
    Names(u64),
    /// The maximum total size of all logs and kept messages in the cluster, in bytes.
    #[error(
        "the cluster's logs and stored messages have reached the quota of {0} bytes; raise --logs-quota on \
         the server, or run `meetpoint backup` and then set a retention limit or delete logs"
    )]
    Cluster(u64),
    /// The maximum number of logs and mailboxes in the cluster.
    #[error(
        "the cluster has too many logs and mailboxes (limit {0}); run `meetpoint backup`, then delete some"
    )]
    Logs(u64),
    /// The maximum number of groups per log.
    #[error("the log has too many groups (limit {0}); delete unused groups")]
    Groups(u64),
    /// The maximum number of open readers per node.
    #[error("this node has too many open readers (limit {0}); drop unused readers")]
    Readers(u64),
    /// The server's disk is nearly full.
    #[error("the server's disk is nearly full; free up space, or back up some logs and then delete them")]
    Disk,
}

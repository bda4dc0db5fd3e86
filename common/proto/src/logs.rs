//! The protocol that nodes use to access logs and stored messages on their server.
//!
//! A *log* is a numbered sequence of entries that the servers store on disk. A *mailbox* is a log
//! of stored messages, and there is one for each combination of recipient and message name. A node
//! accesses both through a single *session*, a WebSocket connection to [`session_path`] (see
//! [`frames`] for the framing).
//!
//! These types are sent in postcard format, and [`Change`] is also stored in that format. To
//! preserve compatibility, never change existing fields and only add new variants at the end of an
//! enum.

mod change;
pub mod frames;
mod refusal;

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use change::{Append, Change, GroupSettings, Keep, Outcome, Settings, Start, check_name};
pub use refusal::{Limit, Refusal};

/// The maximum payload size of a log entry or a kept message, in bytes (1 MiB).
pub const MAX_PAYLOAD_LEN: usize = 1 << 20;
/// The longest key, id, name of a message, and reason of a failure, in bytes.
pub const MAX_TEXT_LEN: usize = 255;
/// The longest description of the sender that is kept with a message, in bytes.
pub const MAX_DETAILS_LEN: usize = 1_024;
/// The highest number of an entry.
pub const MAX_NUMBER: u64 = (1 << 40) - 1;
/// The bytes that each entry counts towards limits besides its payload and its key.
pub const ENTRY_OVERHEAD: u64 = 32;
/// The most entries of a page, and the most numbers in one request.
pub const MAX_PAGE_ENTRIES: usize = 8_192;
/// The most changes of one session that await their answers. The server remembers as many outcomes for each writer.
pub const MAX_OPEN_CHANGES: usize = 1_024;
/// The most requests of one session that wait for entries, and the most groups that it reads in.
pub const MAX_READERS: usize = 2_048;
/// How long the server remembers a writer's outcomes. A writer must not repeat a change later.
pub const WRITER_LIFETIME: Duration = Duration::from_secs(60 * 60);
/// The silence after which a session's groups give its entries to other readers.
pub const READER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The interval of a session's pings while it reads in a group or awaits an answer.
pub const PING_INTERVAL: Duration = Duration::from_millis(300);
/// The interval of pings at other times. A server closes an HTTP connection that is idle for 15 s.
pub const IDLE_PING_INTERVAL: Duration = Duration::from_secs(12);
/// The name of the messages by which the server tells a member of its [`Expired`] messages.
pub const EXPIRED_NAME: &str = "meetpoint.expired";

/// The URL path of a cluster's sessions.
#[must_use]
pub fn session_path(cluster: &str) -> String {
    format!("/v1/clusters/{cluster}/log-session")
}

/// A request of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Grows with each request of a writer, also across its sessions. A request that is repeated keeps its id.
    pub id: u64,
    /// The content.
    pub ask: Operation,
}

/// The former name of [`Operation`].
#[deprecated = "renamed to `Operation`"]
pub type Ask = Operation;

/// The content of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Names the writer by a random number that it keeps for all its sessions. Has no answer.
    Hello {
        /// The number.
        writer: u64,
    },
    /// Makes a change once, however often the request is repeated. Answered by [`Reply::Changed`].
    Change {
        /// The change.
        change: Change,
        /// The writer will repeat no request with a lower id.
        oldest_open: u64,
    },
    /// Answered by [`Reply::Log`].
    Describe {
        /// The log's name.
        log: String,
    },
    /// Answered by [`Reply::Logs`].
    List {
        /// The last name of the page before.
        after: Option<String>,
    },
    /// Answered by [`Reply::Page`].
    Read(Read),
    /// Lists a group's dead letters. Answered by [`Reply::Aside`].
    Aside {
        /// The log's name.
        log: String,
        /// The group's name.
        group: String,
        /// The last number of the page before.
        after: u64,
    },
    /// Adds a reader to a group, which is created if it is new. The request's id names the reader. Answered by [`Reply::Done`].
    Join {
        /// The log's name.
        log: String,
        /// The group's name.
        group: String,
        /// The settings that the group gets. `None`: the group has to exist, and keeps its own.
        settings: Option<GroupSettings>,
        /// The entries that this reader got in an earlier session, and has not settled.
        holding: Vec<u64>,
    },
    /// Waits for entries that no other reader of the group has. Answered by [`Reply::Jobs`].
    Take {
        /// The id of the reader's [`Operation::Join`].
        reader: u64,
        /// The most entries.
        max: u32,
    },
    /// Ends a reader's work on an entry. Answered by [`Reply::Done`] once that is stored.
    Settle {
        /// The id of the reader's [`Operation::Join`].
        reader: u64,
        /// The entry's number.
        number: u64,
        /// The result of the work.
        verdict: Verdict,
    },
    /// Ends a request that waits, or a reader, whose entries go to others. Has no answer.
    Cancel {
        /// The id of the request.
        id: u64,
    },
}

/// What a request reads.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Source {
    /// A log, by its name.
    Log(String),
    /// The messages of this name that are kept for the asking node.
    Mailbox(String),
}

/// A request for consecutive entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The log or the mailbox.
    pub source: Source,
    /// [`Page::created_ms`] of the page before, by which the server notices that the log was replaced. A mailbox is then read from its start.
    pub created_ms: Option<u64>,
    /// The lowest number.
    pub from: u64,
    /// The most entries.
    pub max: u32,
    /// Whether to wait until there is an entry.
    pub waits: bool,
}

/// The result of a reader's work on an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The group has finished with the entry.
    Done,
    /// The work has failed for this reason.
    Failed(String),
    /// The entry is to be given out again after so many milliseconds. No failure is counted.
    Later(u64),
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The request's id.
    pub id: u64,
    /// The content. After [`Refusal::Unavailable`] the server ends the session as soon as the request could succeed.
    pub result: Result<Reply, Refusal>,
}

/// The content of a successful answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The request succeeded, and has no result.
    Done,
    /// A majority of the servers has the change on disk.
    Changed(Outcome),
    /// The state of a log.
    Log(Box<LogInfo>),
    /// Some logs, by name. Empty after the last one.
    Logs(Vec<LogInfo>),
    /// Consecutive entries.
    Page(Page),
    /// At least one entry for a reader of a group.
    Jobs(Vec<Job>),
    /// Some of a group's dead letters, by number. Empty after the last one.
    Aside(Vec<DeadLetter>),
}

/// An entry of a log, or a kept message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's place in its log, from 1.
    pub number: u64,
    /// When it was appended, in milliseconds since 1970 by the server's clock.
    pub at_ms: u64,
    /// The key that it was appended with.
    pub key: Option<String>,
    /// The content.
    pub payload: Bytes,
    /// Only kept messages have one.
    pub envelope: Option<Box<Envelope>>,
}

/// The sender and the lifetime of a kept message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The sender's key, which the server has verified.
    pub from: [u8; 32],
    /// The sender's registered name.
    pub from_name: String,
    /// The sender's own description of itself.
    pub details: Bytes,
    /// When the message expires, in milliseconds since 1970 by the server's clock.
    pub until_ms: u64,
}

/// Consecutive entries of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// When the log was created. It tells the log from an earlier one of its name.
    pub created_ms: u64,
    /// The entries, by number.
    pub entries: Vec<Entry>,
    /// The number from which to go on reading.
    pub next: u64,
    /// A missing entry with a lower number was removed by retention. Others were replaced by a newer entry of their key.
    pub missed_below: u64,
    /// As [`LogInfo::age_ms`].
    pub age_ms: Option<u64>,
}

/// An entry for a reader of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The entry.
    pub entry: Entry,
    /// How often the group has failed on it.
    pub failures: u32,
}

/// A deprecated alias for [`DeadLetter`].
#[deprecated = "renamed to `DeadLetter`"]
pub type Aside = DeadLetter;

/// A log entry that a group has set aside because processing it failed too many times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// The number of the entry in the log.
    pub number: u64,
    /// The number of times that the group failed to process the entry.
    pub failures: u32,
    /// The reason that was given for the most recent failure.
    pub reason: String,
}

/// A snapshot of the state of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogInfo {
    /// The name of the log, as it was spelled when the log was created.
    pub name: String,
    /// The time at which the log was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The settings of the log, such as its retention limits.
    pub settings: Settings,
    /// The number of the oldest entry that is still in the log, or `None` if the log is empty.
    pub first: Option<u64>,
    /// The highest entry number assigned so far, or 0 if nothing has been appended yet.
    pub last: u64,
    /// The number of entries currently in the log.
    pub entries: u64,
    /// The total size of the entries, in bytes, including [`ENTRY_OVERHEAD`] for each entry.
    pub bytes: u64,
    /// The groups that read the log, sorted by name.
    pub groups: Vec<GroupInfo>,
    /// Indicates whether this snapshot may be stale.
    ///
    /// This is `None` if a majority of the servers confirmed the state. Otherwise, it is the time
    /// since the responding server last received an update, in milliseconds.
    pub age_ms: Option<u64>,
}

/// A snapshot of the state of a group of readers that share the entries of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// The name of the group, as it was spelled when the group was created.
    pub name: String,
    /// The settings of the group, such as its retry policy.
    pub settings: GroupSettings,
    /// The number of entries that the group has yet to complete, excluding dead letters.
    pub behind: u64,
    /// The number of [dead letters](DeadLetter) in the group.
    pub aside: u64,
    /// The number of entries that were removed by the log's retention limits before the group
    /// completed them.
    pub missed: u64,
    /// The number of connected readers.
    pub readers: u32,
    /// The number of entries that readers are currently processing.
    pub held: u32,
    /// The longest time that any of those entries has been in progress, in milliseconds.
    pub held_longest_ms: u64,
}

/// The payload of a message named [`EXPIRED_NAME`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expired {
    /// The member for which the messages were kept.
    pub member: String,
    /// The messages' name.
    pub name: String,
    /// How many of them have expired.
    pub count: u64,
}

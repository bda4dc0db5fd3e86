//! Write operations on logs and mailboxes, and their validation.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    ENTRY_OVERHEAD, MAX_DETAILS_LEN, MAX_NUMBER, MAX_PAGE_ENTRIES, MAX_PAYLOAD_LEN, MAX_TEXT_LEN, Refusal,
};

/// A day in milliseconds.
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// The longest duration: a century. Any time plus this fits into SQLite's integers.
const MAX_DURATION_MS: u64 = 36_525 * DAY_MS;
/// The largest size of a log: the highest number that is exact in every reader of JSON.
const MAX_LOG_BYTES: u64 = (1 << 53) - 1;

/// The settings of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Older entries are removed.
    pub max_age_ms: Option<u64>,
    /// Beyond this size the oldest entries are removed, or appends refused.
    pub max_bytes: Option<u64>,
    /// At `max_bytes` appends are refused, and nothing is removed.
    pub refuses_when_full: bool,
    /// An entry with a key replaces the earlier one of that key.
    pub is_compacted: bool,
    /// An entry is removed when all groups have finished with it. Without groups all entries stay.
    pub is_kept_until_read: bool,
    /// How long the id of an entry is remembered.
    pub id_window_ms: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_age_ms: None,
            max_bytes: None,
            refuses_when_full: false,
            is_compacted: false,
            is_kept_until_read: false,
            id_window_ms: DAY_MS,
        }
    }
}

impl Settings {
    fn check(&self) -> Result<(), Refusal> {
        self.max_age_ms.map_or(Ok(()), |age_ms| check_duration("maximum age", age_ms))?;
        if self.max_bytes.is_some_and(|bytes| !(ENTRY_OVERHEAD..=MAX_LOG_BYTES).contains(&bytes)) {
            return Err(invalid(format!(
                "invalid maximum size: must be between {ENTRY_OVERHEAD} and {MAX_LOG_BYTES} bytes"
            )));
        }
        check_duration("ID deduplication window", self.id_window_ms)
    }
}

/// The position in a log at which a new group starts reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// Start at the oldest entry that is still in the log. This is the default.
    #[default]
    First,
    /// Skip the existing entries, and start at the next entry that is appended.
    New,
    /// Start at the entry with the given number.
    At(u64),
}

/// The settings of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSettings {
    /// Where the group begins.
    pub start: Start,
    /// After so many failures an entry becomes a dead letter.
    pub max_failures: u32,
    /// The delay after an entry's first failure. It doubles with each further one.
    pub retry_delay_ms: u64,
    /// An entry that a reader holds for longer has failed.
    pub timeout_ms: Option<u64>,
}

impl Default for GroupSettings {
    fn default() -> Self {
        Self { start: Start::First, max_failures: 5, retry_delay_ms: 1_000, timeout_ms: None }
    }
}

impl GroupSettings {
    /// # Errors
    /// [`Refusal::Invalid`] names the setting that is out of range.
    pub fn check(&self) -> Result<(), Refusal> {
        if self.max_failures == 0 {
            return Err(invalid("the maximum number of failures must be at least 1"));
        }
        check_duration("retry delay", self.retry_delay_ms.max(1))?;
        self.timeout_ms.map_or(Ok(()), |timeout_ms| check_duration("job timeout", timeout_ms))
    }
}

/// A new entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The content.
    pub payload: Bytes,
    /// What the entry is about. A compacted log keeps only the newest entry of each key.
    pub key: Option<String>,
    /// The deduplication id: only the first append with this id is stored.
    pub id: Option<String>,
    /// The append is refused unless the entry gets this number.
    pub expected: Option<u64>,
}

/// A message that is to be kept for a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// The member's name.
    pub member: String,
    /// The message's name.
    pub name: String,
    /// The content.
    pub payload: Bytes,
    /// The deduplication id: only the first message with this member, name and id is stored.
    pub id: Option<String>,
    /// How long the message is kept.
    pub keep_ms: u64,
    /// The sender's description of itself, for the receiver's access rules.
    pub details: Bytes,
}

/// A change of a log or a mailbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "`log` and `group` are names, and the variants describe the other fields")]
pub enum Change {
    /// Creates a log unless it exists.
    Create { log: String, settings: Settings },
    /// Creates a log, or replaces its settings.
    Configure { log: String, settings: Settings },
    /// Deletes a log with its entries and groups.
    Delete { log: String },
    /// Appends an entry.
    Append { log: String, entry: Append },
    /// Removes the entries with a number below `before`.
    Trim { log: String, before: u64 },
    /// Deletes a group.
    DeleteGroup { log: String, group: String },
    /// Gives a dead letter to the group again. Without a number, all of them.
    Retry { log: String, group: String, number: Option<u64> },
    /// Counts a dead letter as done. Without a number, all of them.
    Dismiss { log: String, group: String, number: Option<u64> },
    /// Keeps a message.
    Keep(Keep),
    /// Removes messages of this name from the asking node's mailbox, which was created at `created_ms`.
    Taken { name: String, created_ms: u64, numbers: Vec<u64> },
    /// Deletes all messages that are kept for a member. Only an operator may do that.
    DeleteMailboxes { member: String },
}

impl Change {
    /// Checks names, lengths and numbers. A change that passes can be applied whatever the state is.
    ///
    /// # Errors
    /// [`Refusal::Invalid`] and [`Refusal::TooLong`] name the fault.
    pub fn check(&self) -> Result<(), Refusal> {
        match self {
            Self::Create { log, settings } | Self::Configure { log, settings } => {
                check_name("log", log).and_then(|()| settings.check())
            }
            Self::Delete { log } | Self::Trim { log, .. } => check_name("log", log),
            Self::Append { log, entry } => {
                check_name("log", log)?;
                check_text("key", entry.key.as_deref())?;
                check_text("ID", entry.id.as_deref())?;
                check_payload(&entry.payload)
            }
            Self::DeleteGroup { log, group } => check_name("log", log).and(check_name("group", group)),
            Self::Retry { log, group, number } | Self::Dismiss { log, group, number } => {
                check_name("log", log).and(check_name("group", group)).and(check_numbers(number.as_slice()))
            }
            Self::Keep(keep) => keep.check(),
            Self::Taken { name, numbers, .. } => {
                check_text("message name", Some(name)).and(check_numbers(numbers))
            }
            Self::DeleteMailboxes { member } => check_name("member", member),
        }
    }

    /// The length of the payload that the change stores. `None` if it stores none.
    #[must_use]
    pub fn payload_len(&self) -> Option<usize> {
        match self {
            Self::Append { entry, .. } => Some(entry.payload.len()),
            Self::Keep(keep) => Some(keep.payload.len()),
            _ => None,
        }
    }
}

impl Keep {
    fn check(&self) -> Result<(), Refusal> {
        check_name("member", &self.member)?;
        check_text("message name", Some(&self.name))?;
        check_text("ID", self.id.as_deref())?;
        check_duration("message retention time", self.keep_ms)?;
        if self.name == super::EXPIRED_NAME {
            return Err(invalid("this message name is reserved for the server"));
        }
        if self.details.len() > MAX_DETAILS_LEN {
            return Err(invalid(format!("sender details are too large (limit {MAX_DETAILS_LEN} bytes)")));
        }
        check_payload(&self.payload)
    }
}

/// The result of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The change is made.
    Done,
    /// The entry or the message is stored.
    Appended {
        /// Its number.
        number: u64,
        /// An earlier append with the same id has stored it.
        is_repeat: bool,
    },
}

/// Checks the name of a log, a group or a member. `of` is that word.
///
/// # Errors
/// [`Refusal::Invalid`] with the rule that the name breaks.
pub fn check_name(of: &str, name: &str) -> Result<(), Refusal> {
    crate::name::check(name).map_err(|error| invalid(format!("invalid {of} name: {error}")))
}

fn check_text(what: &str, text: Option<&str>) -> Result<(), Refusal> {
    match text.map(str::len) {
        None | Some(1..=MAX_TEXT_LEN) => Ok(()),
        Some(len) => {
            Err(invalid(format!("invalid {what}: must be 1 to {MAX_TEXT_LEN} bytes long, got {len}")))
        }
    }
}

fn check_payload(payload: &Bytes) -> Result<(), Refusal> {
    if payload.len() > MAX_PAYLOAD_LEN { Err(Refusal::TooLong { len: payload.len() as u64 }) } else { Ok(()) }
}

fn check_duration(what: &str, ms: u64) -> Result<(), Refusal> {
    if (1..=MAX_DURATION_MS).contains(&ms) {
        Ok(())
    } else {
        Err(invalid(format!("invalid {what}: must be between 1 ms and 100 years, got {ms} ms")))
    }
}

fn check_numbers(numbers: &[u64]) -> Result<(), Refusal> {
    if numbers.len() > MAX_PAGE_ENTRIES || numbers.iter().any(|number| *number > MAX_NUMBER) {
        return Err(invalid(format!(
            "invalid entry numbers: expected at most {MAX_PAGE_ENTRIES} numbers, each no greater than \
             {MAX_NUMBER}"
        )));
    }
    Ok(())
}

fn invalid(reason: impl Into<String>) -> Refusal {
    Refusal::Invalid(reason.into())
}

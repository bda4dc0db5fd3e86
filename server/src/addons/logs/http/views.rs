//! The JSON of logs, groups and entries.

use data_encoding::BASE64;
use meetpoint_proto::logs::{Append, Entry, GroupInfo, LogInfo, Outcome, Settings};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::middleware::extract::whole;
use crate::http::middleware::problem::{Problem, ProblemCode};

/// The settings of a log. By default it keeps all entries.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LogSettings {
    /// Older entries are removed, also if a group has not finished with them.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 3155760000000_u64)]
    max_age_ms: Option<u64>,
    /// Beyond this size the oldest entries are removed. Each entry counts its payload, its key and 32 bytes.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 32, maximum = 9007199254740991_u64)]
    max_bytes: Option<u64>,
    /// At `max_bytes` appends are refused, and nothing is removed for them.
    #[serde(default)]
    refuse_when_full: bool,
    /// Only the newest entry of each key is kept.
    #[serde(default)]
    compacted: bool,
    /// An entry is removed when all groups have finished with it. Without groups all entries stay.
    #[serde(default)]
    until_read: bool,
    /// How long the id of an entry is remembered. Default: a day.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 3155760000000_u64)]
    id_window_ms: Option<u64>,
}

impl From<LogSettings> for Settings {
    fn from(view: LogSettings) -> Self {
        Self {
            max_age_ms: view.max_age_ms,
            max_bytes: view.max_bytes,
            refuses_when_full: view.refuse_when_full,
            is_compacted: view.compacted,
            is_kept_until_read: view.until_read,
            id_window_ms: view.id_window_ms.unwrap_or(Self::default().id_window_ms),
        }
    }
}

impl From<Settings> for LogSettings {
    fn from(settings: Settings) -> Self {
        Self {
            max_age_ms: settings.max_age_ms,
            max_bytes: settings.max_bytes,
            refuse_when_full: settings.refuses_when_full,
            compacted: settings.is_compacted,
            until_read: settings.is_kept_until_read,
            id_window_ms: Some(settings.id_window_ms),
        }
    }
}

/// A log: entries that all readers get in the same order.
#[derive(Serialize, ToSchema)]
pub(super) struct LogView {
    /// The log's name.
    name: String,
    /// When the log was created, in milliseconds since 1970.
    created_unix_ms: u64,
    settings: LogSettings,
    /// The lowest number that the log still has. `null` if it is empty.
    first: Option<u64>,
    /// The highest number that was given; 0 before the first entry.
    last: u64,
    /// The entries that the log still has.
    entries: u64,
    /// Their size, as it counts towards limits.
    bytes: u64,
    /// The groups, by name.
    groups: Vec<GroupView>,
    /// `null` if a majority of the servers has confirmed this state. Otherwise the time for which this server has heard of no change.
    age_ms: Option<u64>,
}

impl From<LogInfo> for LogView {
    fn from(
        LogInfo { name, created_ms, settings, first, last, entries, bytes, groups, age_ms }: LogInfo,
    ) -> Self {
        let (settings, groups) = (settings.into(), groups.into_iter().map(GroupView::from).collect());
        Self { name, created_unix_ms: created_ms, settings, first, last, entries, bytes, groups, age_ms }
    }
}

/// A group of readers, of which one gets each entry.
#[derive(Serialize, ToSchema)]
pub(super) struct GroupView {
    /// The group's name.
    name: String,
    /// The entries that are neither done nor dead letters.
    behind: u64,
    /// The dead letters: entries on which the group has failed too often.
    aside: u64,
    /// The entries that retention has removed before the group had finished with them.
    missed: u64,
    /// The connected readers.
    readers: u32,
    /// The entries that readers are working on.
    held: u32,
    /// For how long the oldest of those has been held.
    held_longest_ms: u64,
    /// After so many failures an entry becomes a dead letter.
    max_failures: u32,
    /// The delay after an entry's first failure. It doubles with each further one.
    retry_delay_ms: u64,
    /// An entry that a reader holds for longer has failed. `null`: no limit.
    timeout_ms: Option<u64>,
}

impl From<GroupInfo> for GroupView {
    fn from(
        GroupInfo { name, settings, behind, aside, missed, readers, held, held_longest_ms }: GroupInfo,
    ) -> Self {
        let (max_failures, retry_delay_ms, timeout_ms) =
            (settings.max_failures, settings.retry_delay_ms, settings.timeout_ms);
        Self {
            name,
            behind,
            aside,
            missed,
            readers,
            held,
            held_longest_ms,
            max_failures,
            retry_delay_ms,
            timeout_ms,
        }
    }
}

/// A page of logs.
#[derive(Serialize, ToSchema)]
pub(super) struct LogPage {
    /// Ordered by name.
    pub(super) items: Vec<LogView>,
    /// Give it as `after` for the next page. `null` on the last one.
    pub(super) next: Option<String>,
}

/// An entry to append. Its payload of up to 1 MiB is either `text` or `base64`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewEntry {
    /// The payload, as UTF-8.
    text: Option<String>,
    /// The payload, as base64 with padding (RFC 4648, section 4).
    base64: Option<String>,
    /// What the entry is about, in up to 255 bytes. In a compacted log it replaces the earlier entry of this key.
    #[schema(min_length = 1, max_length = 255)]
    key: Option<String>,
    /// Up to 255 bytes. A further append with this id stores nothing, and gets the first one's number.
    #[schema(min_length = 1, max_length = 255)]
    id: Option<String>,
    /// The append is refused unless the entry gets this number.
    #[serde(default, deserialize_with = "whole")]
    #[schema(maximum = 9007199254740991_u64)]
    expected: Option<u64>,
}

impl TryFrom<NewEntry> for Append {
    type Error = Problem;

    fn try_from(NewEntry { text, base64, key, id, expected }: NewEntry) -> Result<Self, Problem> {
        let invalid = |detail: String| Problem::new(ProblemCode::Invalid, detail);
        let payload = match (text, base64) {
            (Some(text), None) => text.into_bytes(),
            (None, Some(base64)) => {
                BASE64.decode(base64.as_bytes()).map_err(|error| invalid(format!("base64: {error}")))?
            }
            _ => return Err(invalid("an entry has either `text` or `base64`".to_owned())),
        };
        Ok(Self { payload: payload.into(), key, id, expected })
    }
}

/// An entry that a majority of the servers has on disk.
#[derive(Serialize, ToSchema)]
pub(super) struct AppendedView {
    /// The entry's number.
    number: u64,
    /// An earlier append with the same id has stored the entry.
    repeated: bool,
}

impl TryFrom<Outcome> for AppendedView {
    type Error = Problem;

    fn try_from(outcome: Outcome) -> Result<Self, Problem> {
        match outcome {
            Outcome::Appended { number, is_repeat } => Ok(Self { number, repeated: is_repeat }),
            Outcome::Done => Err(Problem::new(ProblemCode::Internal, "the append has no number")),
        }
    }
}

/// An entry of a log. It has `text` if its payload is UTF-8, and `base64` otherwise.
#[derive(Serialize, ToSchema)]
pub(super) struct EntryView {
    /// The entry's place in its log, from 1.
    number: u64,
    /// When it was appended, in milliseconds since 1970.
    at_unix_ms: u64,
    /// The key that it was appended with.
    key: Option<String>,
    /// The payload, as UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The payload, as base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

impl From<Entry> for EntryView {
    fn from(Entry { number, at_ms, key, payload, .. }: Entry) -> Self {
        let text = str::from_utf8(&payload).ok().map(str::to_owned);
        let base64 = text.is_none().then(|| BASE64.encode(&payload));
        Self { number, at_unix_ms: at_ms, key, text, base64 }
    }
}

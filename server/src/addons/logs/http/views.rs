//! The JSON of logs, groups and entries.

use data_encoding::BASE64;
use meetpoint_proto::logs::{Append, Entry, GroupInfo, LogInfo, Outcome, Settings};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::middleware::extract::whole;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;

/// The settings of a log. By default, a log retains all entries.
#[derive(Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LogSettings {
    /// The maximum age of an entry in milliseconds. Older entries are removed, even if a consumer
    /// group has not processed them yet.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 3155760000000_u64)]
    max_age_ms: Option<u64>,
    /// The maximum size of the log in bytes. When it is exceeded, the oldest entries are removed.
    /// The size of an entry is the length of its payload and key, plus 32 bytes.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 32, maximum = 9007199254740991_u64)]
    max_bytes: Option<u64>,
    /// Whether to reject appends when the log reaches `max_bytes`, instead of removing the oldest
    /// entries.
    #[serde(default)]
    refuse_when_full: bool,
    /// Whether to keep only the newest entry for each key.
    #[serde(default)]
    compacted: bool,
    /// Whether to remove an entry once all consumer groups have processed it. This has no effect if
    /// the log has no groups.
    #[serde(default)]
    until_read: bool,
    /// How long entry IDs are remembered for deduplication, in milliseconds. Defaults to one day.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 3155760000000_u64)]
    id_window_ms: Option<u64>,
}

impl LogSettings {
    /// Returns the settings of a PUT request. The response of GET contains them in `settings`.
    pub(super) fn of(
        Replacement { body, mut read_only, .. }: Replacement<Self, LogView>,
    ) -> Result<Self, Problem> {
        let invalid = |detail: String| Problem::new(ProblemCode::Invalid, detail);
        match read_only.remove("settings") {
            None => Ok(body),
            Some(_) if body != Self::default() => {
                Err(invalid("settings: put all settings inside this field, or omit it".to_owned()))
            }
            Some(nested) => {
                serde_json::from_value(nested).map_err(|error| invalid(format!("settings: {error}")))
            }
        }
    }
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

/// A log: a sequence of entries that all readers receive in the same order.
#[derive(Serialize, ToSchema)]
pub(super) struct LogView {
    /// The log name.
    name: String,
    /// When the log was created, in milliseconds since the Unix epoch.
    created_unix_ms: u64,
    settings: LogSettings,
    /// The number of the oldest retained entry, or `null` if the log is empty.
    first: Option<u64>,
    /// The most recently assigned entry number, or 0 if nothing has been appended yet.
    last: u64,
    /// The number of entries currently in the log.
    entries: u64,
    /// The total size of the entries in bytes, as counted against storage limits.
    bytes: u64,
    /// The consumer groups, sorted by name.
    groups: Vec<GroupView>,
    /// How stale this information may be: the number of milliseconds since this server last
    /// received a change. It is `null` if a majority of the servers confirmed that the information
    /// is up to date.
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

/// A consumer group. Each entry is delivered to only one of the readers in the group.
#[derive(Serialize, ToSchema)]
pub(super) struct GroupView {
    /// The group name.
    name: String,
    /// The group's lag: the number of entries that it has not processed yet, excluding dead
    /// letters.
    behind: u64,
    /// The number of dead letters, which are entries that the group failed to process too many
    /// times.
    aside: u64,
    /// The number of entries that were removed by retention before the group processed them.
    missed: u64,
    /// The number of connected readers.
    readers: u32,
    /// The number of entries that readers are currently processing.
    held: u32,
    /// The longest time that any of the entries currently being processed has been held by a
    /// reader, in milliseconds.
    held_longest_ms: u64,
    /// The number of failed attempts after which an entry becomes a dead letter.
    max_failures: u32,
    /// The delay before the first retry of a failed entry, in milliseconds. The delay doubles after
    /// each further failure.
    retry_delay_ms: u64,
    /// How long a reader may hold an entry before the attempt counts as failed, in milliseconds. It
    /// is `null` if there is no limit.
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
    /// The logs, sorted by name.
    pub(super) items: Vec<LogView>,
    /// The cursor to use as `after` to fetch the next page, or `null` on the last page.
    pub(super) next: Option<String>,
}

/// An entry to append. Provide the payload in either `text` or `base64`. The maximum payload size
/// is 1 MiB.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewEntry {
    /// The payload as UTF-8 text.
    text: Option<String>,
    /// The payload, encoded as padded base64 (RFC 4648, section 4).
    base64: Option<String>,
    /// An optional key of up to 255 bytes. In a compacted log, the entry replaces any earlier entry
    /// with the same key.
    #[schema(min_length = 1, max_length = 255)]
    key: Option<String>,
    /// An optional idempotency key of up to 255 bytes. Appending again with the same ID stores
    /// nothing and returns the number of the original entry.
    #[schema(min_length = 1, max_length = 255)]
    id: Option<String>,
    /// The entry number that you expect to be assigned. If the entry would get a different number,
    /// the append is rejected.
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
            _ => return Err(invalid("exactly one of `text` and `base64` must be set".to_owned())),
        };
        Ok(Self { payload: payload.into(), key, id, expected })
    }
}

/// Confirms that a majority of the servers have written an entry to disk.
#[derive(Serialize, ToSchema)]
pub(super) struct AppendedView {
    /// The number assigned to the entry.
    number: u64,
    /// Whether the entry was already stored by an earlier append with the same ID.
    repeated: bool,
}

impl TryFrom<Outcome> for AppendedView {
    type Error = Problem;

    fn try_from(outcome: Outcome) -> Result<Self, Problem> {
        match outcome {
            Outcome::Appended { number, is_repeat } => Ok(Self { number, repeated: is_repeat }),
            Outcome::Done => {
                Err(Problem::new(ProblemCode::Internal, "the append did not return an entry number"))
            }
        }
    }
}

/// A log entry. The payload is returned in `text` if it is valid UTF-8, and in `base64` otherwise.
#[derive(Serialize, ToSchema)]
pub(super) struct EntryView {
    /// The position of the entry in the log, starting at 1.
    number: u64,
    /// When the entry was appended, in milliseconds since the Unix epoch.
    at_unix_ms: u64,
    /// The key of the entry, if it has one.
    key: Option<String>,
    /// The payload as UTF-8 text.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The payload, encoded as base64.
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

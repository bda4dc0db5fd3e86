//! The settings of logs and groups, and the options of an entry.

use std::time::Duration;

use bytes::Bytes;
use meetpoint_proto::logs::{self as wire, Append, Start};

/// The settings of a log. By default it keeps all entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Settings(pub(super) wire::Settings);

impl Settings {
    /// Removes entries of this age, also if a group has not finished with them.
    pub fn max_age(mut self, age: Duration) -> Self {
        self.0.max_age_ms = Some(millis(age));
        self
    }

    /// Removes the oldest entries beyond this size, also if a group has not finished with them. Each entry counts its payload, its key and 32
    /// bytes.
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.0.max_bytes = Some(bytes);
        self
    }

    /// Refuses appends at [`max_bytes`](Self::max_bytes), and removes nothing for them.
    pub fn refuse_when_full(mut self) -> Self {
        self.0.refuses_when_full = true;
        self
    }

    /// Keeps only the newest entry of each [key](NewEntry::key).
    pub fn compacted(mut self) -> Self {
        self.0.is_compacted = true;
        self
    }

    /// Removes an entry when all groups have finished with it. While there is no group, all entries stay.
    pub fn until_read(mut self) -> Self {
        self.0.is_kept_until_read = true;
        self
    }

    /// How long the [id](NewEntry::id) of an entry is remembered: a day if not set.
    pub fn id_window(mut self, window: Duration) -> Self {
        self.0.id_window_ms = millis(window);
        self
    }
}

/// The settings of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct GroupSettings(pub(super) wire::GroupSettings);

impl GroupSettings {
    /// Where a new group begins: with the oldest entry if not set.
    pub fn start(mut self, start: Start) -> Self {
        self.0.start = start;
        self
    }

    /// After how many failures an entry becomes a dead letter: 5 if not set.
    pub fn max_failures(mut self, failures: u32) -> Self {
        self.0.max_failures = failures;
        self
    }

    /// The delay after an entry's first failure: 1 s if not set. It doubles with each further one, up to ten minutes.
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.0.retry_delay_ms = millis(delay);
        self
    }

    /// A job that is not settled in this time has failed. If not set, a reader keeps its jobs for as long as it lives.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout_ms = Some(millis(timeout));
        self
    }
}

/// An entry to append. Bytes and texts convert to one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct NewEntry(pub(super) Append);

impl NewEntry {
    /// An entry with a payload of up to 1 MiB.
    pub fn new(payload: impl Into<Bytes>) -> Self {
        Self(Append { payload: payload.into(), ..Append::default() })
    }

    /// What the entry is about, in up to 255 bytes. In a [compacted](Settings::compacted) log it replaces the earlier entry of this key.
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.0.key = Some(key.into());
        self
    }

    /// An id of up to 255 bytes. A further append with it, by any node, stores nothing and gets the first one's number.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.0.id = Some(id.into());
        self
    }

    /// The append is refused with [`Refusal::Conflict`](super::Refusal::Conflict) unless the entry gets this number.
    pub fn expect(mut self, number: u64) -> Self {
        self.0.expected = Some(number);
        self
    }
}

impl<P: Into<Bytes>> From<P> for NewEntry {
    fn from(payload: P) -> Self {
        Self::new(payload)
    }
}

/// A duration in milliseconds, rounded up.
pub(super) fn millis(duration: Duration) -> u64 {
    duration.as_micros().div_ceil(1_000).try_into().unwrap_or(u64::MAX)
}

//! The server's answers about logs, groups and mailboxes.

use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Deserialize)]
pub(super) struct Log {
    pub(super) name: String,
    pub(super) created_unix_ms: i64,
    pub(super) settings: Settings,
    pub(super) first: Option<u64>,
    pub(super) last: u64,
    pub(super) entries: u64,
    pub(super) bytes: u64,
    pub(super) groups: Vec<Group>,
    /// The age of this state, if no majority of the servers has confirmed it.
    pub(super) age_ms: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    pub(super) max_age_ms: Option<u64>,
    pub(super) max_bytes: Option<u64>,
    pub(super) refuse_when_full: bool,
    pub(super) compacted: bool,
    pub(super) until_read: bool,
    pub(super) id_window_ms: Option<u64>,
}

/// A log's settings as JSON, so that a change keeps those that this release does not know.
#[derive(Default, Deserialize)]
pub(super) struct RawSettings {
    pub(super) settings: Map<String, Value>,
}

#[derive(Deserialize)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) behind: u64,
    pub(super) readers: u32,
    pub(super) held: u32,
    pub(super) held_longest_ms: i64,
    #[serde(rename = "aside")]
    pub(super) dead_letters: u64,
    pub(super) missed: u64,
}

#[derive(Deserialize)]
pub(super) struct DeadLetter {
    pub(super) number: u64,
    pub(super) failures: u32,
    pub(super) reason: String,
}

#[derive(Deserialize)]
pub(super) struct Mailbox {
    pub(super) member: String,
    pub(super) name: String,
    pub(super) messages: u64,
    pub(super) bytes: u64,
    pub(super) expired: u64,
    pub(super) oldest_unix_ms: Option<i64>,
}

#[derive(Deserialize)]
pub(super) struct Appended {
    pub(super) number: u64,
    pub(super) repeated: bool,
}

#[derive(Deserialize)]
pub(super) struct EntryPage {
    /// The entries stay JSON, because `--json` prints them whole.
    pub(super) items: Vec<Value>,
    pub(super) missed_below: u64,
}

/// An entry, with its payload as either `text` or `base64`.
#[derive(Deserialize)]
pub(super) struct Entry<'a> {
    pub(super) number: u64,
    pub(super) text: Option<&'a str>,
    pub(super) base64: Option<&'a str>,
}

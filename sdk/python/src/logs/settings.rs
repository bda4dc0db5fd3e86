//! Converts the settings for logs and consumer groups from Python to Rust, and log state from Rust
//! to Python.
//!
//! Durations are expressed in seconds.

use meetpoint::logs::{self, GroupInfo, LogInfo, Start};
use pyo3::prelude::*;
use serde_json::{Value, json};

use crate::futures::Exception;
use crate::node::exact_duration;

/// The attributes of `meetpoint.logs.Settings`.
#[derive(FromPyObject)]
pub(crate) struct Settings {
    max_age: Option<f64>,
    max_bytes: Option<u64>,
    refuse_when_full: bool,
    compacted: bool,
    until_read: bool,
    id_window: f64,
}

impl TryFrom<Settings> for logs::Settings {
    type Error = Exception;

    fn try_from(given: Settings) -> Result<Self, Exception> {
        let mut settings = Self::default().id_window(exact_duration(given.id_window)?);
        if let Some(age) = given.max_age {
            settings = settings.max_age(exact_duration(age)?);
        }
        if let Some(bytes) = given.max_bytes {
            settings = settings.max_bytes(bytes);
        }
        if given.refuse_when_full {
            settings = settings.refuse_when_full();
        }
        if given.compacted {
            settings = settings.compacted();
        }
        Ok(if given.until_read { settings.until_read() } else { settings })
    }
}

/// The attributes of `meetpoint.logs.GroupSettings`.
#[derive(FromPyObject)]
pub(super) struct GroupSettings {
    start: Option<u64>,
    max_failures: u32,
    retry_delay: f64,
    timeout: Option<f64>,
}

impl TryFrom<GroupSettings> for logs::GroupSettings {
    type Error = Exception;

    fn try_from(
        GroupSettings { start, max_failures, retry_delay, timeout }: GroupSettings,
    ) -> Result<Self, Exception> {
        let start = match start {
            Some(0) => Start::First,
            Some(number) => Start::At(number),
            None => Start::New,
        };
        let settings =
            Self::default().start(start).max_failures(max_failures).retry_delay(exact_duration(retry_delay)?);
        Ok(match timeout {
            Some(timeout) => settings.timeout(exact_duration(timeout)?),
            None => settings,
        })
    }
}

/// A list of logs, as JSON.
pub(crate) fn infos(logs: &[LogInfo]) -> String {
    logs.iter().map(info).collect::<Value>().to_string()
}

pub(super) fn info(log: &LogInfo) -> Value {
    let settings = &log.settings;
    json!({
        "name": log.name, "created": seconds(log.created_ms), "first": log.first, "last": log.last, "entries": log.entries,
        "bytes": log.bytes, "age": log.age_ms.map(seconds), "groups": log.groups.iter().map(group).collect::<Value>(),
        "settings": {
            "max_age": settings.max_age_ms.map(seconds), "max_bytes": settings.max_bytes,
            "refuse_when_full": settings.refuses_when_full, "compacted": settings.is_compacted,
            "until_read": settings.is_kept_until_read, "id_window": seconds(settings.id_window_ms),
        },
    })
}

fn group(group: &GroupInfo) -> Value {
    json!({
        "name": group.name, "behind": group.behind, "aside": group.aside, "missed": group.missed, "readers": group.readers,
        "held": group.held, "held_longest": seconds(group.held_longest_ms),
    })
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1e3
}

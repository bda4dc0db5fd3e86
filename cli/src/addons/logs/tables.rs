//! Logs, groups and mailboxes as text for people.

use super::answers::{DeadLetter, Group, Log, Mailbox, Settings};
use crate::commands::operator::{or_dash, size};
use crate::output::table::Table;
use meetpoint_io::date;

pub(super) fn logs(logs: Vec<Log>) -> String {
    let mut table = Table::new(&["NAME", "ENTRIES", "LAST", "SIZE", "GROUPS", "BEHIND", "DEAD LETTERS"]);
    for log in logs {
        table.row([
            log.name,
            log.entries.to_string(),
            log.last.to_string(),
            size(log.bytes),
            log.groups.len().to_string(),
            or_dash(log.groups.iter().map(|group| group.behind).max()),
            or_dash(log.groups.iter().map(|group| group.dead_letters).reduce(u64::saturating_add)),
        ]);
    }
    table.to_string()
}

/// The details of one log, and below them its groups.
pub(super) fn log(log: Log) -> String {
    let numbers = match log.first {
        Some(first) => format!("numbers {first} to {}", log.last),
        None => format!("next number is {}", log.last + 1),
    };
    let lines = [
        ("name", log.name),
        ("created", date::utc(log.created_unix_ms)),
        ("entries", format!("{} ({numbers})", log.entries)),
        ("size", size(log.bytes)),
        ("retention", retention(&log.settings)),
        (
            "id window",
            format!(
                "{} (appends with the same ID are deduplicated)",
                log.settings.id_window_ms.and_then(span).unwrap_or_default()
            ),
        ),
    ];
    let details = lines.map(|(what, value)| format!("{what:<10} {value}")).join("\n");
    if log.groups.is_empty() { details } else { format!("{details}\n\n{}", groups(log.groups)) }
}

fn groups(groups: Vec<Group>) -> String {
    let mut table =
        Table::new(&["GROUP", "BEHIND", "READERS", "HELD", "DEAD LETTERS", "MISSED", "LONGEST HELD"]);
    for group in groups {
        table.row([
            group.name,
            group.behind.to_string(),
            group.readers.to_string(),
            group.held.to_string(),
            group.dead_letters.to_string(),
            group.missed.to_string(),
            or_dash((group.held != 0).then(|| date::span(group.held_longest_ms / 1000))),
        ]);
    }
    table.to_string()
}

fn retention(settings: &Settings) -> String {
    let when_full = if settings.refuse_when_full { " (rejects appends when full)" } else { "" };
    let rules = [
        settings.compacted.then(|| "latest entry per key".to_owned()),
        settings.until_read.then(|| "until read by all groups".to_owned()),
        settings.max_age_ms.and_then(span).map(|age| format!("max age {age}")),
        settings.max_bytes.map(|bytes| format!("max size {}{when_full}", size(bytes))),
    ];
    let rules: Vec<String> = rules.into_iter().flatten().collect();
    if rules.is_empty() { "unlimited".to_owned() } else { rules.join("; ") }
}

pub(super) fn dead_letters(entries: Vec<DeadLetter>) -> String {
    let mut table = Table::new(&["NUMBER", "FAILURES", "LAST REASON"]);
    for entry in entries {
        table.row([entry.number.to_string(), entry.failures.to_string(), entry.reason]);
    }
    table.to_string()
}

pub(super) fn mailboxes(mailboxes: Vec<Mailbox>) -> String {
    let mut table = Table::new(&["MEMBER", "NAME", "MESSAGES", "SIZE", "EXPIRED", "OLDEST"]);
    for mailbox in mailboxes {
        table.row([
            mailbox.member,
            mailbox.name,
            mailbox.messages.to_string(),
            size(mailbox.bytes),
            mailbox.expired.to_string(),
            or_dash(mailbox.oldest_unix_ms.map(date::utc)),
        ]);
    }
    table.to_string()
}

/// A time in the largest unit that gives it exactly, as the flags take it.
fn span(millis: u64) -> Option<String> {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    units.iter().find(|(_, ms)| millis.is_multiple_of(*ms)).map(|(unit, ms)| format!("{}{unit}", millis / ms))
}

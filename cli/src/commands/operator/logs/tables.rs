//! Logs, groups and mailboxes as text for people.

use meetpoint_server::date;
use serde_json::Value;

use crate::commands::operator::{size, text};
use crate::output::table::Table;

pub(super) fn logs(logs: &[Value]) -> String {
    let mut table = Table::new(&["NAME", "ENTRIES", "LAST", "SIZE", "GROUPS", "BEHIND", "ASIDE"]);
    for log in logs {
        let [name, entries, last] = ["name", "entries", "last"].map(|field| text(log, field));
        let of_groups = |field| groups(log).iter().filter_map(move |group| group[field].as_u64());
        let [behind, aside] = [of_groups("behind").max(), of_groups("aside").reduce(u64::saturating_add)]
            .map(|count| count.map_or_else(|| "-".to_owned(), |count| count.to_string()));
        table.row([name, entries, last, bytes(log), groups(log).len().to_string(), behind, aside]);
    }
    table.to_string()
}

/// The details of one log, and below them its groups.
pub(super) fn log(log: &Value) -> String {
    let numbers = match log["first"].as_u64() {
        Some(first) => format!("numbers {first} to {}", log["last"]),
        None => format!("the next has number {}", log["last"].as_u64().unwrap_or_default() + 1),
    };
    let lines = [
        ("name", text(log, "name")),
        ("created", text(log, "created_unix_ms")),
        ("entries", format!("{} ({numbers})", log["entries"])),
        ("size", bytes(log)),
        ("keeps", retention(&log["settings"])),
        ("ids", format!("count once for {}", span(&log["settings"]["id_window_ms"]).unwrap_or_default())),
    ];
    let details = lines.map(|(what, value)| format!("{what:<8} {value}")).join("\n");
    let mut table = Table::new(&["GROUP", "BEHIND", "READERS", "HELD", "ASIDE", "MISSED", "LONGEST HELD"]);
    for group in groups(log) {
        let [name, behind, readers, held, aside, missed] =
            ["name", "behind", "readers", "held", "aside", "missed"].map(|field| text(group, field));
        let longest = group["held_longest_ms"].as_i64().filter(|_| group["held"] != 0);
        let longest = longest.map_or_else(|| "-".to_owned(), |ms| date::span(ms / 1000));
        table.row([name, behind, readers, held, aside, missed, longest]);
    }
    if groups(log).is_empty() { details } else { format!("{details}\n\n{table}") }
}

fn retention(settings: &Value) -> String {
    let when_full = if settings["refuse_when_full"] == true { ", then refuses appends" } else { "" };
    let rules = [
        (settings["compacted"] == true).then(|| "the newest entry of each key".to_owned()),
        (settings["until_read"] == true).then(|| "until all groups have read".to_owned()),
        span(&settings["max_age_ms"]).map(|age| format!("for {age}")),
        settings["max_bytes"].as_u64().map(|bytes| format!("up to {}{when_full}", size(bytes))),
    ];
    let rules: Vec<String> = rules.into_iter().flatten().collect();
    if rules.is_empty() { "all entries".to_owned() } else { rules.join("; ") }
}

pub(super) fn aside(entries: &[Value]) -> String {
    let mut table = Table::new(&["NUMBER", "FAILURES", "LAST REASON"]);
    for entry in entries {
        table.row(["number", "failures", "reason"].map(|field| text(entry, field)));
    }
    table.to_string()
}

pub(super) fn mailboxes(mailboxes: &[Value]) -> String {
    let mut table = Table::new(&["MEMBER", "NAME", "MESSAGES", "SIZE", "EXPIRED", "OLDEST"]);
    for mailbox in mailboxes {
        let [member, name, messages, expired, oldest] =
            ["member", "name", "messages", "expired", "oldest_unix_ms"].map(|field| text(mailbox, field));
        table.row([member, name, messages, bytes(mailbox), expired, oldest]);
    }
    table.to_string()
}

fn groups(log: &Value) -> &[Value] {
    log["groups"].as_array().map_or(&[], Vec::as_slice)
}

fn bytes(of: &Value) -> String {
    size(of["bytes"].as_u64().unwrap_or_default())
}

/// A time in the largest unit that gives it exactly, as the flags take it.
fn span(millis: &Value) -> Option<String> {
    let millis = millis.as_u64()?;
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    units.iter().find(|(_, ms)| millis.is_multiple_of(*ms)).map(|(unit, ms)| format!("{}{unit}", millis / ms))
}

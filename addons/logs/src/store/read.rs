//! Queries of the applied state.

use bytes::{Bytes, BytesMut};
use meetpoint_proto::logs::{
    DeadLetter, EXPIRED_NAME, Entry, GroupInfo, GroupSettings, Job, LogInfo, MAX_NUMBER, Page, Read, Refusal,
};
use rusqlite::{Connection, Row};

use super::groups::Group;
use super::log::{Log, LogKey, LogState, row_id, split};
use super::sql::{Sql as _, decoded};
use crate::batch::ClusterKey;
use crate::error::Result;

/// A page ends with the entry that reaches this many bytes.
const PAGE_BYTES: usize = 512 << 10;
/// The most logs, or dead letters, in one answer.
pub(crate) const LIST_LEN: usize = 500;
/// A list of logs ends with the log that reaches this many groups.
const LIST_GROUPS: usize = 4_096;

/// A log's state, and the ids of its groups in their order.
pub(crate) type Described = (LogInfo, Vec<u64>);

/// The messages of one name that are kept for one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MailboxInfo {
    /// The member's name.
    pub member: String,
    /// The messages' name.
    pub name: String,
    /// The messages that wait.
    pub messages: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// When the oldest of them was sent, in milliseconds since 1970.
    pub oldest_ms: Option<u64>,
    /// The messages that have expired.
    pub expired: u64,
}

/// Sums over all clusters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// The logs.
    pub logs: u64,
    /// Their entries.
    pub entries: u64,
    /// The kept messages.
    pub kept: u64,
    /// The size of entries and kept messages, in bytes.
    pub bytes: u64,
    /// The size of the largest cluster, in bytes.
    pub largest_cluster_bytes: u64,
    /// The entries that the slowest group is behind.
    pub most_behind: u64,
    /// The dead letters of all groups.
    pub dead_letters: u64,
}

/// The stored state with which a leader begins to give out a group's entries.
pub(crate) struct StoredGroup {
    pub(crate) id: u64,
    pub(crate) settings: GroupSettings,
    pub(crate) next: u64,
}

/// Up to `max` entries with numbers from `from` to `to`. Their payloads share one allocation.
fn entries(db: &Connection, log: u64, (from, to): (u64, u64), max: usize) -> Result<Vec<Entry>> {
    let mut query = db.prepare_cached(
        "SELECT id, at_ms, key, envelope, payload FROM entries WHERE id BETWEEN ? AND ? ORDER BY id",
    )?;
    let mut rows = query.query((row_id(log, from), row_id(log, to)))?;
    let (mut found, mut payloads, mut bytes) = (Vec::new(), BytesMut::new(), 0);
    while found.len() < max
        && bytes < PAGE_BYTES
        && let Some(row) = rows.next()?
    {
        let (entry, payload, other_len) = entry(row)?;
        payloads.extend_from_slice(payload);
        bytes += payload.len() + other_len;
        found.push((entry, payload.len()));
    }
    let mut payloads = payloads.freeze();
    Ok(found.into_iter().map(|(entry, len)| Entry { payload: payloads.split_to(len), ..entry }).collect())
}

/// An entry without its payload, the payload, and the length of key and envelope.
fn entry<'r>(row: &'r Row<'_>) -> rusqlite::Result<(Entry, &'r [u8], usize)> {
    let (key, envelope): (Option<String>, _) = (row.get(2)?, row.get_ref(3)?.as_blob_or_null()?);
    let other_len = key.as_ref().map_or(0, String::len) + envelope.map_or(0, <[u8]>::len);
    let envelope = envelope.map(|_| decoded(row, 3)).transpose()?;
    let entry =
        Entry { number: split(row.get(0)?).1, at_ms: row.get(1)?, key, payload: Bytes::new(), envelope };
    Ok((entry, row.get_ref(4)?.as_blob()?, other_len))
}

/// A page of a log or a mailbox. A mailbox that is missing is empty, and one that was replaced is read from its start.
pub(crate) fn page(db: &Connection, key: &LogKey, read: &Read, max: usize) -> Result<Result<Page, Refusal>> {
    let (id, state) = match Log::find(db, key)? {
        Some(log) => (log.id, log.state),
        None if key.is_mailbox() => (0, LogState::default()),
        None => return Ok(Err(Refusal::NoLog(key.name.clone()))),
    };
    let end = state.last + 1;
    let is_lost = state.skipped.iter().any(|skipped| (skipped.start + 1..skipped.end).contains(&read.from));
    let is_replaced = is_lost || read.created_ms.is_some_and(|created_ms| created_ms != state.created_ms);
    let from = match (is_replaced, read.from > end) {
        (false, false) => read.from,
        _ if key.is_mailbox() => 0,
        (true, _) => return Ok(Err(Refusal::Replaced)),
        (false, true) => return Ok(Err(Refusal::BeyondEnd { next: end })),
    };
    let mut entries = entries(db, id, (from, MAX_NUMBER), max)?;
    let mut missed_below = if state.settings.is_compacted { state.trimmed + 1 } else { end };
    // The entry after skipped numbers gets a page of its own, which says that they were not missed.
    for skipped in &state.skipped {
        match entries.binary_search_by_key(&skipped.end, |entry| entry.number) {
            Ok(0) => {
                entries.truncate(1);
                missed_below = missed_below.min(skipped.start);
            }
            Ok(at) => entries.truncate(at),
            Err(_) => {}
        }
    }
    let next = entries.last().map_or(end, |last| last.number + 1);
    Ok(Ok(Page { created_ms: state.created_ms, entries, next, missed_below, age_ms: None }))
}

pub(crate) fn describe(db: &Connection, key: &LogKey) -> Result<Option<Described>> {
    Log::find(db, key)?.map(described).transpose()
}

/// The logs whose names follow that of `after`. Fewer than `limit` do not mean the end.
pub(crate) fn list(db: &Connection, after: &LogKey, limit: usize) -> Result<Vec<Described>> {
    let mut groups = 0;
    let fits = |log: &Log<'_>| {
        let before = groups;
        groups += log.state.groups as usize;
        before < LIST_GROUPS
    };
    Log::page(db, after, limit)?.into_iter().take_while(fits).map(described).collect()
}

fn described(log: Log<'_>) -> Result<Described> {
    let (first, groups) = (log.first_from(0)?.map(|(number, _)| number), log.groups()?);
    let LogState { shown_name, created_ms, settings, last, entries, bytes, .. } = log.state;
    let info = |Group { id, shown_name, settings, settled, dead_letters, missed, .. }| {
        let behind = last - settled;
        (
            GroupInfo {
                name: shown_name,
                settings,
                behind,
                aside: dead_letters,
                missed,
                readers: 0,
                held: 0,
                held_longest_ms: 0,
            },
            id,
        )
    };
    let (groups, ids) = groups.into_iter().map(info).unzip();
    Ok((
        LogInfo { name: shown_name, created_ms, settings, first, last, entries, bytes, groups, age_ms: None },
        ids,
    ))
}

/// The mailboxes that follow `after`, by member and name.
pub(crate) fn mailboxes(db: &Connection, after: &LogKey, limit: usize) -> Result<Vec<MailboxInfo>> {
    let sql = "SELECT id FROM logs WHERE cluster = ? AND member != '' AND (member, name) > (?, ?) AND name != ? ORDER BY member, name LIMIT ?";
    let mut found = Vec::new();
    for id in db.values(sql, (after.cluster.0, &after.member, &after.name, EXPIRED_NAME, limit))? {
        let Some(log) = Log::by_id(db, id)? else { continue };
        let oldest_ms = log.first_from(0)?.map(|(_, at_ms)| at_ms);
        let LogState { shown_name, entries, bytes, expired, .. } = log.state;
        found.push(MailboxInfo {
            member: shown_name,
            name: log.key.name,
            messages: entries,
            bytes,
            oldest_ms,
            expired,
        });
    }
    Ok(found)
}

fn named_group(db: &Connection, key: &LogKey, name: &str) -> Result<Result<Group, Refusal>> {
    Log::find(db, key)?.map_or_else(|| Ok(Err(Refusal::NoLog(key.name.clone()))), |log| log.group(name))
}

pub(crate) fn group(db: &Connection, key: &LogKey, name: &str) -> Result<Result<StoredGroup, Refusal>> {
    Ok(named_group(db, key, name)?.map(|Group { id, settings, next, .. }| StoredGroup { id, settings, next }))
}

/// The entries below a group's `next` that it still waits for.
pub(crate) fn unfinished(db: &Connection, group: u64) -> Result<Vec<u64>> {
    db.values("SELECT number FROM unfinished WHERE group_id = ? AND aside IS NULL", (group,))
}

pub(crate) fn dead_letters(
    db: &Connection,
    key: &LogKey,
    group: &str,
    after: u64,
    limit: usize,
) -> Result<Result<Vec<DeadLetter>, Refusal>> {
    let group = ok_or_refuse!(named_group(db, key, group)?);
    let sql = "SELECT number, failures, aside FROM unfinished WHERE group_id = ? AND number > ? AND aside IS NOT NULL ORDER BY number LIMIT ?";
    let dead_letter =
        |row: &Row<'_>| Ok(DeadLetter { number: row.get(0)?, failures: row.get(1)?, reason: row.get(2)? });
    db.rows(sql, (group.id, after.min(MAX_NUMBER), limit), dead_letter).map(Ok)
}

/// Entries that can be given to a reader.
#[derive(Default)]
pub(crate) struct Candidates {
    pub(crate) jobs: Vec<Job>,
    /// The numbers that were asked for and that the group no longer waits for.
    pub(crate) gone: Vec<u64>,
}

/// The `due` entries of a group, or if there are none, up to `max` new ones from `from` on. `None` if the group is deleted.
pub(crate) fn candidates(
    db: &Connection,
    group: u64,
    due: &[u64],
    (from, max): (u64, usize),
) -> Result<Option<Candidates>> {
    let Some(group) = Group::by_id(db, group)? else { return Ok(None) };
    let (mut found, mut bytes) = (Candidates::default(), 0);
    if due.is_empty() {
        let new = entries(db, group.log, (from, MAX_NUMBER), max)?;
        found.jobs = new.into_iter().map(|entry| Job { entry, failures: 0 }).collect();
    }
    for &number in due {
        if bytes >= PAGE_BYTES {
            break;
        }
        match (entries(db, group.log, (number, number), 1)?.pop(), group.failures(db, number)?) {
            (Some(entry), Some(failures)) => {
                bytes += entry.payload.len() + entry.key.as_ref().map_or(0, String::len);
                found.jobs.push(Job { entry, failures });
            }
            _ => found.gone.push(number),
        }
    }
    Ok(Some(found))
}

pub(crate) fn clusters(db: &Connection) -> Result<Vec<ClusterKey>> {
    db.rows("SELECT key FROM clusters", (), |row| row.get(0).map(ClusterKey))
}

pub(crate) fn totals(db: &Connection) -> Result<Totals> {
    let largest = db.value("SELECT max(bytes) FROM clusters", ())?.unwrap_or(0);
    let mut totals = Totals { largest_cluster_bytes: largest, ..Totals::default() };
    let sql =
        "SELECT member = '', state, min(settled), sum(aside) FROM logs LEFT JOIN groups ON log = logs.id
               WHERE logs.name IS NOT NULL GROUP BY logs.id";
    db.rows(sql, (), |row| {
        let (is_log, state): (bool, LogState) = (row.get(0)?, decoded(row, 1)?);
        *if is_log { &mut totals.entries } else { &mut totals.kept } += state.entries;
        (totals.logs, totals.bytes) = (totals.logs + u64::from(is_log), totals.bytes + state.bytes);
        totals.most_behind =
            totals.most_behind.max(row.get::<_, Option<u64>>(2)?.map_or(0, |settled| state.last - settled));
        totals.dead_letters += row.get::<_, Option<u64>>(3)?.unwrap_or(0);
        Ok(())
    })?;
    Ok(totals)
}

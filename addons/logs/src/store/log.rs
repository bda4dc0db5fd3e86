//! One log or mailbox while commands change it: its row, and its entries.

use std::ops::Range;

use meetpoint_proto::logs::{
    Append, ENTRY_OVERHEAD, Envelope, Limit, MAX_NUMBER, Outcome, Refusal, Settings,
};
use meetpoint_proto::name::folded_name;
use rusqlite::{Connection, Row};
use serde::{Deserialize, Deserializer, Serialize};

use super::sql::{Sql as _, decoded};
use crate::batch::{ClusterKey, Decision, encode};
use crate::error::Result;

/// The most logs and mailboxes of a cluster.
const MAX_LOGS: u64 = 100_000;
/// The bits of a row id in `entries` that are the entry's number. The others are the log's id.
const NUMBER_BITS: u32 = MAX_NUMBER.count_ones();
const MAX_LOG_ID: u64 = i64::MAX as u64 >> NUMBER_BITS;

/// The name of a log or a mailbox, as it is compared.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct LogKey {
    pub(super) cluster: ClusterKey,
    /// Empty for a log.
    pub(super) member: String,
    pub(super) name: String,
}

impl LogKey {
    pub(crate) fn log(cluster: ClusterKey, name: &str) -> Self {
        Self { cluster, member: String::new(), name: folded_name(name) }
    }

    /// Case counts in the names of messages.
    pub(crate) fn mailbox(cluster: ClusterKey, member: &str, name: &str) -> Self {
        Self { cluster, member: folded_name(member), name: name.to_owned() }
    }

    pub(crate) fn is_mailbox(&self) -> bool {
        !self.member.is_empty()
    }
}

/// The settings and the counters of a log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LogState {
    /// The name of the log, or of a mailbox's member, as it was first written.
    pub(super) shown_name: String,
    pub(super) created_ms: u64,
    pub(super) settings: Settings,
    pub(super) last: u64,
    pub(super) entries: u64,
    pub(super) bytes: u64,
    pub(super) groups: u64,
    /// The highest number that retention has removed.
    pub(super) trimmed: u64,
    /// Entries below this number are to be removed.
    pub(super) trim_before: u64,
    /// The entries from this number on are to be checked for whether all groups have finished with them.
    pub(super) recheck_from: Option<u64>,
    /// The kept messages that have expired.
    pub(super) expired: u64,
    /// When the last id is forgotten.
    pub(super) ids_until_ms: u64,
    /// The numbers that lost histories may have given, in ascending order. This field has to be the last one, because it is optional.
    #[serde(deserialize_with = "empty_if_absent", skip_serializing_if = "Vec::is_empty")]
    pub(super) skipped: Vec<Range<u64>>,
}

impl LogState {
    /// The number that the next entry gets.
    pub(super) fn next_number(&self) -> u64 {
        self.skipped.last().map_or(0, |skipped| skipped.end).max(self.last + 1)
    }
}

#[allow(clippy::unnecessary_wraps, reason = "serde requires this signature")]
fn empty_if_absent<'de, D: Deserializer<'de>>(rest: D) -> Result<Vec<Range<u64>>, D::Error> {
    Ok(Vec::deserialize(rest).unwrap_or_default())
}

/// Why an entry is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The log is too old or too large. Groups that wait for the entry have missed it.
    Retention,
    /// The entry was read, was replaced by a newer one of its key, or has expired.
    Obsolete,
}

/// A log. [`Log::save`] stores the changes of its state.
pub(super) struct Log<'db> {
    pub(super) db: &'db Connection,
    pub(super) id: u64,
    pub(super) key: LogKey,
    pub(super) state: LogState,
    /// The bytes of all logs of the cluster.
    cluster_bytes: u64,
}

/// The start of the queries that [`Log::from_row`] reads.
macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT id, cluster, member, name, state, (SELECT bytes FROM clusters WHERE key = cluster) FROM logs ",
            $rest
        )
    };
}

impl<'db> Log<'db> {
    fn from_row(db: &'db Connection, row: &Row<'_>) -> rusqlite::Result<Self> {
        let key = LogKey { cluster: ClusterKey(row.get(1)?), member: row.get(2)?, name: row.get(3)? };
        Ok(Self { db, id: row.get(0)?, key, state: decoded(row, 4)?, cluster_bytes: row.get(5)? })
    }

    pub(super) fn find(db: &'db Connection, key: &LogKey) -> Result<Option<Self>> {
        let sql = select!("WHERE cluster = ? AND member = ? AND name = ?");
        db.row(sql, (key.cluster.0, &key.member, &key.name), |row| Self::from_row(db, row))
    }

    /// `None` if the log is deleted.
    pub(super) fn by_id(db: &'db Connection, id: u64) -> Result<Option<Self>> {
        db.row(select!("WHERE id = ? AND name IS NOT NULL"), (id,), |row| Self::from_row(db, row))
    }

    /// Up to `limit` logs, or mailboxes of one member, whose names follow that of `after`.
    pub(super) fn page(db: &'db Connection, after: &LogKey, limit: usize) -> Result<Vec<Self>> {
        let sql = select!("WHERE cluster = ? AND member = ? AND name > ? ORDER BY name LIMIT ?");
        db.rows(sql, (after.cluster.0, &after.member, &after.name, limit), |row| Self::from_row(db, row))
    }

    pub(super) fn create(db: &'db Connection, key: &LogKey, state: &LogState) -> Result<Result<(), Refusal>> {
        let cluster = key.cluster.0;
        if db.value("SELECT logs FROM clusters WHERE key = ?", (cluster,))? >= Some(MAX_LOGS) {
            return Ok(Err(Refusal::Full(Limit::Logs(MAX_LOGS))));
        }
        let Some(id) = free_id(db)? else { return Ok(Err(Refusal::Full(Limit::Logs(MAX_LOG_ID)))) };
        db.run(
            "INSERT INTO clusters VALUES (?, 1, 0) ON CONFLICT DO UPDATE SET logs = logs + 1",
            (cluster,),
        )?;
        db.run(
            "INSERT INTO logs VALUES (?, ?, ?, ?, NULL, ?)",
            (id, cluster, &key.member, &key.name, encode(state)),
        )?;
        Ok(Ok(()))
    }

    pub(super) fn save(&self) -> Result<()> {
        let sql = "UPDATE logs SET due_ms = ?, state = ? WHERE id = ? AND name IS NOT NULL";
        self.db.run(sql, (self.due_ms()?, encode(&self.state), self.id))?;
        self.db
            .run("UPDATE clusters SET bytes = ? WHERE key = ?", (self.cluster_bytes, self.key.cluster.0))
            .map(drop)
    }

    /// Frees the name at once. Sweeps remove the entries, which may be many.
    pub(super) fn delete(self) -> Result<()> {
        let Self { db, id, key, state, cluster_bytes } = self;
        db.run("DELETE FROM unfinished WHERE group_id IN (SELECT id FROM groups WHERE log = ?)", (id,))?;
        db.run("DELETE FROM groups WHERE log = ?", (id,))?;
        db.run("UPDATE logs SET name = NULL, due_ms = 0 WHERE id = ?", (id,))?;
        let sql = "UPDATE clusters SET logs = logs - 1, bytes = ? WHERE key = ?";
        db.run(sql, (cluster_bytes - state.bytes, key.cluster.0))?;
        db.run("DELETE FROM clusters WHERE key = ? AND logs = 0", (key.cluster.0,)).map(drop)
    }

    /// The row id of an entry of this log. The number is clamped to the highest possible one.
    pub(super) fn row_id(&self, number: u64) -> u64 {
        row_id(self.id, number)
    }

    /// The number and the time of the first entry from `from` on.
    pub(super) fn first_from(&self, from: u64) -> Result<Option<(u64, u64)>> {
        let sql = "SELECT id, at_ms FROM entries WHERE id BETWEEN ? AND ? ORDER BY id LIMIT 1";
        self.db.row(sql, (self.row_id(from), self.row_id(MAX_NUMBER)), |row| {
            Ok((split(row.get(0)?).1, row.get(1)?))
        })
    }

    /// The number that an earlier append with this id got.
    pub(super) fn number_of(&self, id: Option<&str>, now_ms: u64) -> Result<Option<u64>> {
        let Some(id) = id else { return Ok(None) };
        self.db
            .value("SELECT number FROM ids WHERE log = ? AND id = ? AND until_ms > ?", (self.id, id, now_ms))
    }

    /// Appends an entry. `quota` limits the bytes of the cluster.
    pub(super) fn append(
        &mut self,
        now_ms: u64,
        quota: u64,
        entry: &Append,
        envelope: Option<&Envelope>,
    ) -> Result<Decision> {
        if let Some(number) = self.number_of(entry.id.as_deref(), now_ms)? {
            return Ok(Ok(Outcome::Appended { number, is_repeat: true }));
        }
        let end = self.state.last + 1;
        if entry.expected.is_some_and(|expected| expected != end) {
            return Ok(Err(Refusal::Conflict { next: end }));
        }
        let (until_ms, envelope) = envelope.map(|envelope| (envelope.until_ms, encode(envelope))).unzip();
        let lengths =
            [entry.key.as_ref().map(String::len), envelope.as_ref().map(Vec::len), Some(entry.payload.len())];
        let size = ENTRY_OVERHEAD + lengths.into_iter().flatten().sum::<usize>() as u64;
        let key = entry.key.as_deref().filter(|_| self.state.settings.is_compacted);
        let replaced = key.map_or(Ok(None), |key| self.entry_of(key))?;
        if let Some(limit) = self.exceeded(size, replaced.map_or(0, |(_, size)| size), quota) {
            return Ok(Err(Refusal::Full(limit)));
        }
        if let Some((replaced, _)) = replaced {
            self.remove(replaced, Cause::Obsolete)?;
        }
        let number = self.state.next_number();
        if number > end {
            // No group waits for the skipped numbers.
            let sql = "UPDATE groups SET settled = settled + ?2 - ?1, next = iif(next = ?1, ?2, next) WHERE log = ?3";
            self.db.run(sql, (end, number, self.id))?;
        }
        let row = (self.row_id(number), now_ms, until_ms, &entry.key, envelope, &entry.payload[..]);
        self.db.run("INSERT INTO entries VALUES (?, ?, ?, ?, ?, ?)", row)?;
        if let Some(key) = key {
            self.db.run("INSERT INTO keys VALUES (?, ?, ?)", (self.id, key, number))?;
        }
        if let Some(id) = &entry.id {
            let until_ms = (now_ms + self.state.settings.id_window_ms).max(until_ms.unwrap_or(0));
            self.state.ids_until_ms = self.state.ids_until_ms.max(until_ms);
            self.db.run("REPLACE INTO ids VALUES (?, ?, ?, ?)", (self.id, id, number, until_ms))?;
        }
        (self.state.last, self.state.entries) = (number, self.state.entries + 1);
        (self.state.bytes, self.cluster_bytes) = (self.state.bytes + size, self.cluster_bytes + size);
        if self.is_too_large() {
            self.trim(now_ms, size)?;
        }
        Ok(Ok(Outcome::Appended { number, is_repeat: false }))
    }

    /// The number and the size of a key's entry.
    fn entry_of(&self, key: &str) -> Result<Option<(u64, u64)>> {
        let number = self.db.value("SELECT number FROM keys WHERE log = ? AND key = ?", (self.id, key))?;
        let Some(number) = number else { return Ok(None) };
        Ok(self.key_and_size(number)?.map(|(_, size)| (number, size)))
    }

    fn key_and_size(&self, number: u64) -> Result<Option<(Option<String>, u64)>> {
        let sql = "SELECT key, length(payload) + ifnull(octet_length(key), 0) + ifnull(length(envelope), 0) FROM entries WHERE id = ?";
        self.db
            .row(sql, (self.row_id(number),), |row| Ok((row.get(0)?, row.get::<_, u64>(1)? + ENTRY_OVERHEAD)))
    }

    /// The limit that an entry would exceed. A log that makes room itself never fails on the cluster's quota.
    fn exceeded(&self, size: u64, replaced: u64, quota: u64) -> Option<Limit> {
        let Settings { max_bytes, refuses_when_full, .. } = self.state.settings;
        let (max, after) = (max_bytes.unwrap_or(u64::MAX), self.state.bytes + size - replaced);
        if size > max || (refuses_when_full && after > max) || self.state.last == MAX_NUMBER {
            return Some(if self.key.is_mailbox() { Limit::Mailbox(max) } else { Limit::Log(max) });
        }
        let growth = if after > max { 0 } else { size.saturating_sub(replaced) };
        (growth > 0 && self.cluster_bytes + growth > quota).then_some(Limit::Cluster(quota))
    }

    /// Removes an entry, and returns its size. 0 if it is gone already.
    pub(super) fn remove(&mut self, number: u64, cause: Cause) -> Result<u64> {
        let Some((key, size)) = self.key_and_size(number)? else { return Ok(0) };
        self.db.run("DELETE FROM entries WHERE id = ?", (self.row_id(number),))?;
        if self.state.settings.is_compacted {
            self.db.run("DELETE FROM keys WHERE log = ? AND key = ?", (self.id, key))?;
        }
        if self.state.groups > 0 {
            self.forget_in_groups(number, cause)?;
        }
        if cause == Cause::Retention {
            self.state.trimmed = self.state.trimmed.max(number);
        }
        self.state.entries -= 1;
        (self.state.bytes, self.cluster_bytes) = (self.state.bytes - size, self.cluster_bytes - size);
        Ok(size)
    }

    fn is_too_large(&self) -> bool {
        let Settings { max_bytes, refuses_when_full, .. } = self.state.settings;
        !refuses_when_full && max_bytes.is_some_and(|max| self.state.bytes > max)
    }

    /// When retention removes the oldest entry, and its number.
    fn oldest_due(&self) -> Result<Option<(u64, u64)>> {
        let Some((number, at_ms)) = self.first_from(0)? else { return Ok(None) };
        let is_surplus = self.is_too_large() || number < self.state.trim_before;
        let due_ms =
            if is_surplus { Some(0) } else { self.state.settings.max_age_ms.map(|age_ms| at_ms + age_ms) };
        Ok(due_ms.map(|due_ms| (due_ms, number)))
    }

    /// Applies retention until about `budget` bytes are removed, and returns the removed bytes.
    pub(super) fn trim(&mut self, now_ms: u64, budget: u64) -> Result<u64> {
        let mut removed = 0;
        while removed < budget
            && let Some((_, number)) = self.oldest_due()?.filter(|(due_ms, _)| *due_ms <= now_ms)
        {
            removed += self.remove(number, Cause::Retention)?;
        }
        Ok(removed)
    }

    /// When a sweep has something to do. An empty mailbox is deleted once it remembers no id.
    fn due_ms(&self) -> Result<Option<u64>> {
        if self.key.is_mailbox() {
            return Ok((self.state.entries == 0).then_some(self.state.ids_until_ms));
        }
        if self.state.recheck_from.is_some() {
            return Ok(Some(0));
        }
        Ok(self.oldest_due()?.map(|(due_ms, _)| due_ms))
    }
}

pub(super) fn row_id(log: u64, number: u64) -> u64 {
    (log << NUMBER_BITS) | number.min(MAX_NUMBER)
}

/// The log's id and the entry's number in a row id.
pub(super) fn split(row_id: u64) -> (u64, u64) {
    (row_id >> NUMBER_BITS, row_id & MAX_NUMBER)
}

/// The id after the highest one, or the first gap once those are used up.
fn free_id(db: &Connection) -> Result<Option<u64>> {
    let next = db.value::<u64>("SELECT max(id) FROM logs", ())?.unwrap_or(0) + 1;
    if next <= MAX_LOG_ID {
        return Ok(Some(next));
    }
    let sql = "SELECT id - 1 FROM logs AS used WHERE id > 1 AND NOT EXISTS (SELECT 1 FROM logs WHERE id = used.id - 1) ORDER BY id";
    db.value(sql, ())
}

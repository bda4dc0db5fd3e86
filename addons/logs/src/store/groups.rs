//! The stored state of groups: which entries of its log each has finished with, has failed on, and keeps as dead letters.

use meetpoint_proto::logs::{GroupSettings, Limit, MAX_NUMBER, Outcome, Refusal, Start};
use meetpoint_proto::name::folded_name;
use rusqlite::{Connection, Row};

use super::log::{Cause, Log};
use super::sql::{Sql as _, decoded};
use crate::batch::{Decision, encode};
use crate::error::Result;

/// The most groups of a log.
const MAX_GROUPS: u64 = 256;
/// The delay after a failure doubles up to ten minutes, unless the first one is longer.
const MAX_RETRY_DELAY_MS: u64 = 600_000;

/// A row of `groups`. `schema.sql` describes the columns.
pub(super) struct Group {
    pub(super) id: u64,
    pub(super) log: u64,
    pub(super) shown_name: String,
    pub(super) settings: GroupSettings,
    pub(super) next: u64,
    pub(super) settled: u64,
    pub(super) dead_letters: u64,
    pub(super) missed: u64,
}

/// An entry that a group is to try again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Release {
    pub(crate) group: u64,
    pub(crate) number: u64,
    pub(crate) delay_ms: u64,
}

impl Group {
    fn from_row(row: &Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            id: row.get(0)?,
            log: row.get(1)?,
            shown_name: row.get(3)?,
            settings: decoded(row, 4)?,
            next: row.get(5)?,
            settled: row.get(6)?,
            dead_letters: row.get(7)?,
            missed: row.get(8)?,
        })
    }

    pub(super) fn by_id(db: &Connection, id: u64) -> Result<Option<Self>> {
        db.row("SELECT * FROM groups WHERE id = ?", (id,), Self::from_row)
    }

    fn save(&self, db: &Connection) -> Result<()> {
        let sql = "UPDATE groups SET next = ?, settled = ?, aside = ? WHERE id = ?";
        db.run(sql, (self.next, self.settled, self.dead_letters, self.id)).map(drop)
    }

    /// How often the group has failed on an entry. `None` if it has finished with it, or if it is a dead letter.
    pub(super) fn failures(&self, db: &Connection, number: u64) -> Result<Option<u32>> {
        if number >= self.next {
            return Ok(Some(0));
        }
        db.value(
            "SELECT failures FROM unfinished WHERE group_id = ? AND number = ? AND aside IS NULL",
            (self.id, number),
        )
    }

    /// The numbers of the dead letters: the one that is named, or all.
    fn dead_letter_numbers(&self, db: &Connection, number: Option<u64>) -> Result<Result<Vec<u64>, Refusal>> {
        let sql = "SELECT number FROM unfinished WHERE group_id = ? AND number BETWEEN ? AND ? AND aside IS NOT NULL ORDER BY number";
        let numbers = db.values(sql, (self.id, number.unwrap_or(0), number.unwrap_or(MAX_NUMBER)))?;
        Ok(number.filter(|_| numbers.is_empty()).map_or(Ok(numbers), |number| Err(Refusal::NotAside(number))))
    }
}

impl Log<'_> {
    pub(super) fn group(&self, name: &str) -> Result<Result<Group, Refusal>> {
        let sql = "SELECT * FROM groups WHERE log = ? AND name = ?";
        let group = self.db.row(sql, (self.id, folded_name(name)), Group::from_row)?;
        Ok(group.ok_or_else(|| Refusal::NoGroup(name.to_owned())))
    }

    pub(super) fn groups(&self) -> Result<Vec<Group>> {
        self.db.rows("SELECT * FROM groups WHERE log = ? ORDER BY name", (self.id,), Group::from_row)
    }

    pub(super) fn configure_group(
        &mut self,
        id: u64,
        name: &str,
        settings: &GroupSettings,
    ) -> Result<Decision> {
        if let Ok(group) = self.group(name)? {
            let settings = GroupSettings { start: group.settings.start, ..*settings };
            self.db.run("UPDATE groups SET settings = ? WHERE id = ?", (encode(&settings), group.id))?;
            return Ok(Ok(Outcome::Done));
        }
        if self.state.groups >= MAX_GROUPS {
            return Ok(Err(Refusal::Full(Limit::Groups(MAX_GROUPS))));
        }
        let end = self.state.last + 1;
        let (next, waiting) = match settings.start {
            Start::First => (1, self.state.entries),
            Start::New => (end, 0),
            Start::At(number) if number > end => return Ok(Err(Refusal::BeyondEnd { next: end })),
            Start::At(number) => {
                let sql = "SELECT count(*) FROM entries WHERE id BETWEEN ? AND ?";
                (number, self.db.value(sql, (self.row_id(number), self.row_id(end)))?.unwrap_or(0))
            }
        };
        let row = (id, self.id, folded_name(name), name, encode(settings), next, self.state.last - waiting);
        self.db.run("INSERT INTO groups VALUES (?, ?, ?, ?, ?, ?, ?, 0, 0)", row)?;
        self.state.groups += 1;
        Ok(Ok(Outcome::Done))
    }

    pub(super) fn delete_group(&mut self, group: &Group) -> Result<()> {
        self.db.run("DELETE FROM unfinished WHERE group_id = ?", (group.id,))?;
        self.db.run("DELETE FROM groups WHERE id = ?", (group.id,))?;
        self.state.groups -= 1;
        self.state.recheck_from = self.state.settings.is_kept_until_read.then_some(0);
        Ok(())
    }

    /// Moves the group's `next` past an entry, and returns its failures. Skipped entries are recorded as unfinished. `None` if
    /// the entry is gone, or the group does not wait for it.
    fn reach(&self, group: &mut Group, number: u64) -> Result<Option<u32>> {
        if number < group.next {
            return group.failures(self.db, number);
        }
        if self.first_from(number)?.is_none_or(|(first, _)| first != number) {
            return Ok(None);
        }
        if group.next < number {
            let sql = "INSERT INTO unfinished SELECT ?1, id - ?2, 0, NULL FROM entries WHERE id >= ?2 + ?3 AND id < ?2 + ?4";
            self.db.run(sql, (group.id, self.row_id(0), group.next, number))?;
        }
        group.next = number + 1;
        Ok(Some(0))
    }

    /// Counts an entry as done, unless the group does not wait for it.
    pub(super) fn finish(&mut self, mut group: Group, number: u64) -> Result<()> {
        if self.reach(&mut group, number)?.is_some() {
            group.settled += 1;
            group.save(self.db)?;
            self.drop_unfinished(&group, number)?;
        }
        Ok(())
    }

    fn drop_unfinished(&mut self, group: &Group, number: u64) -> Result<()> {
        self.db.run("DELETE FROM unfinished WHERE group_id = ? AND number = ?", (group.id, number))?;
        self.remove_if_read(number).map(drop)
    }

    /// Counts a failure. Returns the next attempt, unless the entry is a dead letter now or the group does not wait for it.
    pub(super) fn fail(&mut self, mut group: Group, number: u64, reason: &str) -> Result<Option<Release>> {
        let Some(before) = self.reach(&mut group, number)? else { return Ok(None) };
        let GroupSettings { max_failures, retry_delay_ms, .. } = group.settings;
        let final_reason = (before + 1 >= max_failures).then_some(reason);
        self.db.run(
            "REPLACE INTO unfinished VALUES (?, ?, ?, ?)",
            (group.id, number, before + 1, final_reason),
        )?;
        if final_reason.is_some() {
            group.settled += 1;
            group.dead_letters += 1;
        }
        group.save(self.db)?;
        let doubled = retry_delay_ms.saturating_mul(2_u64.saturating_pow(before));
        let delay_ms = doubled.min(MAX_RETRY_DELAY_MS.max(retry_delay_ms));
        Ok(final_reason.is_none().then_some(Release { group: group.id, number, delay_ms }))
    }

    /// Gives dead letters to the group again, with no failures.
    pub(super) fn retry(
        &mut self,
        mut group: Group,
        number: Option<u64>,
        releases: &mut Vec<Release>,
    ) -> Result<Decision> {
        let numbers = ok_or_refuse!(group.dead_letter_numbers(self.db, number)?);
        for number in numbers {
            self.db.run("REPLACE INTO unfinished VALUES (?, ?, 0, NULL)", (group.id, number))?;
            group.settled -= 1;
            group.dead_letters -= 1;
            releases.push(Release { group: group.id, number, delay_ms: 0 });
        }
        group.save(self.db).map(|()| Ok(Outcome::Done))
    }

    /// Counts dead letters as done.
    pub(super) fn dismiss(&mut self, mut group: Group, number: Option<u64>) -> Result<Decision> {
        let numbers = ok_or_refuse!(group.dead_letter_numbers(self.db, number)?);
        group.dead_letters -= numbers.len() as u64;
        group.save(self.db)?;
        numbers.into_iter().try_for_each(|number| self.drop_unfinished(&group, number))?;
        Ok(Ok(Outcome::Done))
    }

    /// Removes an entry that all groups have finished with, if the log's settings say so. Returns the removed bytes.
    pub(super) fn remove_if_read(&mut self, number: u64) -> Result<u64> {
        if !self.state.settings.is_kept_until_read || self.state.groups == 0 {
            return Ok(0);
        }
        let sql = "SELECT 1 FROM groups WHERE log = ?1
                   AND (next <= ?2 OR EXISTS (SELECT 1 FROM unfinished WHERE group_id = groups.id AND number = ?2))";
        match self.db.value::<bool>(sql, (self.id, number))? {
            Some(_) => Ok(0),
            None => self.remove(number, Cause::Obsolete),
        }
    }

    /// Makes all groups stop waiting for an entry that is removed.
    pub(super) fn forget_in_groups(&self, number: u64, cause: Cause) -> Result<()> {
        let params = (self.id, number, cause == Cause::Retention);
        let waiting = "UPDATE groups SET settled = settled + 1, missed = missed + ?3 WHERE log = ?1
             AND (next <= ?2 OR EXISTS (SELECT 1 FROM unfinished WHERE group_id = groups.id AND number = ?2 AND aside IS NULL))";
        self.db.run(waiting, params)?;
        let dead_letter = "UPDATE groups SET aside = aside - 1, missed = missed + ?3 WHERE log = ?1 AND aside > 0
             AND EXISTS (SELECT 1 FROM unfinished WHERE group_id = groups.id AND number = ?2 AND aside IS NOT NULL)";
        self.db.run(dead_letter, params)?;
        let sql =
            "DELETE FROM unfinished WHERE number = ?2 AND group_id IN (SELECT id FROM groups WHERE log = ?1)";
        self.db.run(sql, (self.id, number)).map(drop)
    }
}

//! Sweeps: commands that remove data that has expired, exceeds a size limit, or was deleted. Each does limited work, so that it
//! hardly delays appends.

use meetpoint_proto::logs::{ENTRY_OVERHEAD, MAX_NUMBER};
use rusqlite::Connection;

use super::apply::Applier;
use super::log::{Log, row_id};
use super::sql::Sql as _;
use super::writers;
use crate::error::Result;

/// The most rows that a sweep takes from one table.
pub(super) const SWEEP_ROWS: usize = 2_048;
/// The bytes of entries after which a sweep ends: some thousand small ones, or one large one.
pub(super) const SWEEP_BYTES: u64 = 256 << 10;
/// The most logs that one sweep works on.
const SWEEP_LOGS: usize = 64;

/// Whether a sweep at this time has something to do.
pub(crate) fn is_due(db: &Connection, now_ms: u64) -> Result<bool> {
    let sql = "SELECT EXISTS (SELECT 1 FROM logs WHERE due_ms <= ?1) OR EXISTS (SELECT 1 FROM entries WHERE until_ms <= ?1)
               OR EXISTS (SELECT 1 FROM ids WHERE until_ms <= ?1) OR EXISTS (SELECT 1 FROM writers WHERE until_ms <= ?1)";
    Ok(db.value(sql, (now_ms,))?.unwrap_or(false))
}

impl Applier<'_> {
    pub(super) fn sweep(&mut self) -> Result<()> {
        let (db, now_ms) = (self.db, self.now_ms);
        self.expire_messages()?;
        self.close_log()?;
        let ids = "DELETE FROM ids WHERE (log, id) IN (SELECT log, id FROM ids WHERE until_ms <= ? ORDER BY until_ms, log, id LIMIT ?)";
        db.run(ids, (now_ms, SWEEP_ROWS))?;
        writers::expire(db, now_ms)?;
        let mut budget = SWEEP_BYTES;
        for id in db.values(
            "SELECT id FROM logs WHERE due_ms <= ? ORDER BY due_ms, id LIMIT ?",
            (now_ms, SWEEP_LOGS),
        )? {
            let spent = match self.open_id(id)? {
                None => remove_deleted(db, id)?,
                Some(log) if log.key.is_mailbox() => self.delete_all(vec![id]).map(|_| 0)?,
                Some(log) => log.trim(now_ms, budget)? + log.recheck(budget)?,
            };
            budget = budget.saturating_sub(spent);
            if budget == 0 {
                break;
            }
        }
        Ok(())
    }
}

impl Log<'_> {
    /// Removes entries that all groups have finished with, after a group was deleted or the settings have changed. Returns the work done, in
    /// bytes.
    fn recheck(&mut self, budget: u64) -> Result<u64> {
        let end: Option<u64> = self.db.value("SELECT min(next) FROM groups WHERE log = ?", (self.id,))?;
        let mut spent = 0;
        while let Some(from) = self.state.recheck_from.filter(|_| spent < budget) {
            let number =
                self.first_from(from)?.map(|(number, _)| number).filter(|number| Some(*number) < end);
            self.state.recheck_from = number.map(|number| number + 1);
            spent += ENTRY_OVERHEAD + number.map_or(Ok(0), |number| self.remove_if_read(number))?;
        }
        Ok(spent)
    }
}

/// Removes some rows of a deleted log, and its own row after the last one. Returns the work done, in bytes.
fn remove_deleted(db: &Connection, log: u64) -> Result<u64> {
    /// Rows are removed in ranges here, which takes a fraction of the time.
    const MAX_BYTES: u64 = 32 * SWEEP_BYTES;
    let (first, last) = (row_id(log, 0), row_id(log, MAX_NUMBER));
    let sql = "SELECT id, length(payload) FROM entries WHERE id BETWEEN ? AND ? ORDER BY id LIMIT ?";
    let (mut end, mut bytes) = (first, 0);
    for (id, len) in
        db.rows(sql, (first, last, SWEEP_ROWS), |row| Ok((row.get(0)?, row.get::<_, u64>(1)?)))?
    {
        if bytes < MAX_BYTES {
            (end, bytes) = (id, bytes + len);
        }
    }
    let keys = "DELETE FROM keys WHERE log = ?1 AND key IN (SELECT key FROM keys WHERE log = ?1 ORDER BY key LIMIT ?2)";
    let ids =
        "DELETE FROM ids WHERE log = ?1 AND id IN (SELECT id FROM ids WHERE log = ?1 ORDER BY id LIMIT ?2)";
    let removed = db.run("DELETE FROM entries WHERE id BETWEEN ? AND ?", (first, end))?
        + db.run(keys, (log, SWEEP_ROWS))?
        + db.run(ids, (log, SWEEP_ROWS))?;
    if removed == 0 {
        db.run("DELETE FROM logs WHERE id = ?", (log,))?;
    }
    Ok(bytes + removed as u64 * ENTRY_OVERHEAD)
}

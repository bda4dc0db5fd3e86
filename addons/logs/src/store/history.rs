//! Separates the new history of a store from the one that a restoration or a recovery has lost.
//!
//! Each log and mailbox gets a new identity, which running readers notice. Its next entry also skips the numbers that may have been lost,
//! because stored positions, a group's acknowledgements and the deduplication in programs have only a number.

use meetpoint_proto::logs::MAX_NUMBER;
use rusqlite::Connection;

use super::log::Log;
use super::sql::Sql as _;
use crate::error::Result;

/// A log is assumed to have lost fewer entries than this.
const MAX_LOST: u64 = 1 << 32;

/// Begins a new history in all logs and mailboxes.
pub(super) fn renew(db: &Connection, now_ms: u64) -> Result<()> {
    for id in db.values("SELECT id FROM logs", ())? {
        let Some(mut log) = Log::by_id(db, id)? else { continue };
        let state = &mut log.state;
        // The age makes a later restoration of the same backup skip the numbers of an earlier one too.
        let age_ms = now_ms.saturating_sub(state.created_ms).max(1);
        state.created_ms += age_ms;
        let start = state.last + 1;
        let next = state.next_number();
        let end = next + (MAX_LOST + age_ms).min(MAX_NUMBER.saturating_sub(next) / 2);
        if end > next {
            state.skipped.retain(|skipped| skipped.start != start);
            state.skipped.push(start..end);
        }
        log.save()?;
    }
    Ok(())
}

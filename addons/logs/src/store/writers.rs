//! The outcomes of writers' requests, so that a request which is repeated after a lost answer counts once.

use std::collections::VecDeque;

use meetpoint_proto::logs::{MAX_OPEN_CHANGES, Refusal, WRITER_LIFETIME};
use rusqlite::Connection;
use serde::{Deserialize, Serialize};

use super::sql::{Sql as _, decoded};
use super::sweep::SWEEP_ROWS;
use crate::batch::{Decision, Ticket, encode};
use crate::error::Result;

const MINUTE_MS: u64 = 60_000;
/// How long a writer is kept after its time is up. A new leader's clock may be hours ahead, and open requests are repeated within this time.
const GRACE_MS: u64 = 5 * MINUTE_MS;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Outcomes {
    /// The id after the highest one that was decided.
    next: u64,
    /// The decisions that the writer may still ask for, by id.
    open: VecDeque<(u64, Decision)>,
}

/// A writer. [`Writer::save`] stores its changes.
pub(super) struct Writer {
    pub(super) id: u64,
    stored_until_ms: Option<u64>,
    outcomes: Outcomes,
}

impl Writer {
    pub(super) fn load(db: &Connection, id: u64) -> Result<Self> {
        let sql = "SELECT until_ms, outcomes FROM writers WHERE id = ?";
        let (stored_until_ms, outcomes) =
            db.row(sql, (id.cast_signed(),), |row| Ok((row.get::<_, u64>(0)?, decoded(row, 1)?)))?.unzip();
        Ok(Self { id, stored_until_ms, outcomes: outcomes.unwrap_or_default() })
    }

    /// The earlier decision on a retried request; `None` if the request is new. A request that a later one has overtaken is
    /// refused, to preserve their order.
    pub(super) fn earlier(&self, ticket: Ticket) -> Option<Decision> {
        (ticket.id < self.outcomes.next).then(|| {
            let open = &self.outcomes.open;
            let overtaken = |_| {
                Err(Refusal::Invalid(
                    "request arrived out of order: a later request from this writer was already processed"
                        .to_owned(),
                ))
            };
            open.binary_search_by_key(&ticket.id, |(id, _)| *id)
                .map_or_else(overtaken, |at| open[at].1.clone())
        })
    }

    pub(super) fn remember(&mut self, ticket: Ticket, decision: Decision) {
        let Outcomes { next, open } = &mut self.outcomes;
        while open.len() >= MAX_OPEN_CHANGES || open.front().is_some_and(|(id, _)| *id < ticket.oldest_open) {
            open.pop_front();
        }
        open.push_back((ticket.id, decision));
        *next = ticket.id.saturating_add(1);
    }

    pub(super) fn save(&self, db: &Connection, now_ms: u64) -> Result<()> {
        let until_ms = (now_ms + WRITER_LIFETIME.as_secs() * 1_000).next_multiple_of(MINUTE_MS);
        let (id, outcomes) = (self.id.cast_signed(), encode(&self.outcomes));
        if self.stored_until_ms == Some(until_ms) {
            db.run("UPDATE writers SET outcomes = ?, is_overdue = FALSE WHERE id = ?", (outcomes, id))
                .map(drop)
        } else {
            db.run("REPLACE INTO writers VALUES (?, ?, FALSE, ?)", (id, until_ms, outcomes)).map(drop)
        }
    }
}

/// Begins the grace period of writers whose time is up, and forgets those whose grace period is over.
pub(super) fn expire(db: &Connection, now_ms: u64) -> Result<()> {
    let sql = "SELECT id, is_overdue FROM writers WHERE until_ms <= ? ORDER BY until_ms, id LIMIT ?";
    for (id, is_overdue) in
        db.rows(sql, (now_ms, SWEEP_ROWS), |row| Ok((row.get::<_, i64>(0)?, row.get(1)?)))?
    {
        if is_overdue {
            db.run("DELETE FROM writers WHERE id = ?", (id,))?;
        } else {
            db.run(
                "UPDATE writers SET until_ms = ?, is_overdue = TRUE WHERE id = ?",
                (now_ms + GRACE_MS, id),
            )?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::apply::DONE;

    const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

    #[test]
    fn a_clock_that_is_ahead_forgets_a_writer_only_after_the_grace_period() {
        let db = crate::store::empty().unwrap();
        let ticket = Ticket { writer: 7, id: 0, oldest_open: 0 };
        let mut writer = Writer::load(&db, ticket.writer).unwrap();
        writer.remember(ticket, DONE);
        writer.save(&db, 0).unwrap();
        let is_known_at = |now_ms| {
            expire(&db, now_ms).unwrap();
            Writer::load(&db, ticket.writer).unwrap().earlier(ticket).is_some()
        };
        assert!(is_known_at(DAY_MS));
        assert!(is_known_at(DAY_MS + GRACE_MS - 1));
        assert!(!is_known_at(DAY_MS + GRACE_MS));
    }
}

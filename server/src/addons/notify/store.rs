//! The stored state of notifications: the marks of earlier reports, and deliveries.

use sqlx::{SqliteConnection, SqliteExecutor};

use crate::store::StoreError;
use crate::util::clock::UnixMs;

/// The record that a subject was reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The stage that was last reported. Its meaning depends on the kind of subject.
    pub(crate) stage: i64,
    pub(crate) at: UnixMs,
}

/// The new content of a row; `None` deletes it.
#[derive(Debug, Clone)]
pub(crate) enum Update {
    /// A mark, by its subject.
    Mark(String, Option<Mark>),
    /// A delivery as JSON, by its number.
    Delivery(i64, Option<String>),
}

/// All marks, with their subjects.
pub(crate) async fn marks(db: impl SqliteExecutor<'_>) -> Result<Vec<(String, Mark)>, StoreError> {
    let rows = sqlx::query!("SELECT subject, stage, at_ms FROM notification_marks").fetch_all(db).await?;
    Ok(rows.into_iter().map(|row| (row.subject, Mark { stage: row.stage, at: UnixMs(row.at_ms) })).collect())
}

/// All deliveries as JSON, with their numbers.
pub(crate) async fn deliveries(db: impl SqliteExecutor<'_>) -> Result<Vec<(i64, String)>, StoreError> {
    let rows = sqlx::query!("SELECT number, delivery FROM notification_deliveries").fetch_all(db).await?;
    Ok(rows.into_iter().map(|row| (row.number, row.delivery)).collect())
}

/// Writes or deletes a row.
pub(crate) async fn update(db: &mut SqliteConnection, update: &Update) -> Result<(), StoreError> {
    match update {
        Update::Mark(subject, Some(mark)) => {
            sqlx::query!(
                "INSERT INTO notification_marks (subject, stage, at_ms) VALUES (?, ?, ?)
                 ON CONFLICT (subject) DO UPDATE SET stage = excluded.stage, at_ms = excluded.at_ms",
                subject,
                mark.stage,
                mark.at.0
            )
            .execute(db)
            .await?
        }
        Update::Mark(subject, None) => {
            sqlx::query!("DELETE FROM notification_marks WHERE subject = ?", subject).execute(db).await?
        }
        Update::Delivery(number, Some(delivery)) => {
            sqlx::query!(
                "INSERT INTO notification_deliveries (number, delivery) VALUES (?, ?)
                 ON CONFLICT (number) DO UPDATE SET delivery = excluded.delivery",
                number,
                delivery
            )
            .execute(db)
            .await?
        }
        Update::Delivery(number, None) => {
            sqlx::query!("DELETE FROM notification_deliveries WHERE number = ?", number).execute(db).await?
        }
    };
    Ok(())
}

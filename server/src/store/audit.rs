//! Stores the audit log.
//!
//! Entries can be appended and the oldest ones can be deleted, but they are never modified.

use sqlx::{SqliteConnection, SqliteExecutor};

use super::{StoreError, Unparsed, bytes};
use crate::types::audit_chain::{AuditEntry, AuditHash, AuditHead};

/// An entry with its hash.
#[derive(Debug, Clone)]
pub(crate) struct AuditRow {
    pub(crate) entry: AuditEntry,
    pub(crate) hash: AuditHash,
}

struct Raw {
    seq: i64,
    at_ms: i64,
    actor: String,
    source: Option<String>,
    action: String,
    target: String,
    detail: String,
    hash: Vec<u8>,
}

/// An entry is never left out, whatever it says: the chain would be broken without it.
impl TryFrom<Raw> for AuditRow {
    type Error = StoreError;

    fn try_from(raw: Raw) -> Result<Self, StoreError> {
        let Raw { seq, at_ms, actor, source, action, target, detail, hash } = raw;
        let AuditHead { seq, hash } = entry_head(seq, &hash)?;
        Ok(Self { entry: AuditEntry { seq, at_ms, actor, source, action, target, detail }, hash })
    }
}

fn entry_head(seq: i64, hash: &[u8]) -> Result<AuditHead, StoreError> {
    let parsed = u64::try_from(seq).map_err(|_| Unparsed("audit.seq"));
    let head =
        parsed.and_then(|seq| Ok(AuditHead { seq, hash: AuditHash::from_bytes(bytes("audit.hash", hash)?) }));
    head.map_err(|unparsed| unparsed.in_row(format!("seq = {seq}")))
}

/// The conditions that listed entries have to meet.
#[derive(Debug, Clone, Default)]
pub(crate) struct AuditFilter {
    /// Only entries with this action.
    pub(crate) action: Option<&'static str>,
    /// Only entries at or after this time.
    pub(crate) since_ms: Option<i64>,
    /// Only entries before this time.
    pub(crate) until_ms: Option<i64>,
}

/// The last entry's number and hash.
pub(crate) async fn head(db: impl SqliteExecutor<'_>) -> Result<AuditHead, StoreError> {
    let last = sqlx::query!(r#"SELECT seq AS "seq!", hash FROM audit ORDER BY seq DESC LIMIT 1"#)
        .fetch_optional(db)
        .await?;
    last.map_or(Ok(AuditHead::EMPTY), |last| entry_head(last.seq, &last.hash))
}

/// The last entry that was dropped. Nothing is dropped from a registry of before format 7.
pub(crate) async fn dropped(db: &mut SqliteConnection) -> Result<AuditHead, StoreError> {
    let has_table = "SELECT count(*) FROM sqlite_schema WHERE name = 'audit_dropped'";
    if sqlx::query_scalar::<_, i64>(has_table).fetch_one(&mut *db).await? == 0 {
        return Ok(AuditHead::EMPTY);
    }
    let row = sqlx::query!("SELECT seq, hash FROM audit_dropped").fetch_one(db).await?;
    entry_head(row.seq, &row.hash)
}

/// The last entry of the leading run of entries that are older than a time. At most `limit` entries are read.
pub(crate) async fn last_before(
    db: &mut SqliteConnection,
    before_ms: i64,
    limit: u32,
) -> Result<Option<AuditHead>, StoreError> {
    let rows = sqlx::query!(r#"SELECT seq AS "seq!", at_ms, hash FROM audit ORDER BY seq LIMIT ?"#, limit)
        .fetch_all(db)
        .await?;
    let last = rows.into_iter().take_while(|row| row.at_ms < before_ms).last();
    last.map(|row| entry_head(row.seq, &row.hash)).transpose()
}

/// Drops an entry and all before it. The rest is verified from its hash on.
pub(crate) async fn drop_until(db: &mut SqliteConnection, last: AuditHead) -> Result<(), StoreError> {
    let seq = i64::try_from(last.seq).map_err(|error| sqlx::Error::Encode(error.into()))?;
    let hash = last.hash.as_bytes().as_slice();
    sqlx::query!("UPDATE audit_dropped SET seq = ?, hash = ?", seq, hash).execute(&mut *db).await?;
    sqlx::query!("DELETE FROM audit WHERE seq <= ?", seq).execute(db).await?;
    Ok(())
}

/// Adds an entry. Its number has to be the next one.
pub(crate) async fn insert(
    db: &mut SqliteConnection,
    entry: &AuditEntry,
    hash: AuditHash,
) -> Result<(), StoreError> {
    let seq = i64::try_from(entry.seq).map_err(|error| sqlx::Error::Encode(error.into()))?;
    let hash = hash.as_bytes().as_slice();
    sqlx::query!(
        "INSERT INTO audit (seq, at_ms, actor, source, action, target, detail, hash)
         VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        seq,
        entry.at_ms,
        entry.actor,
        entry.source,
        entry.action,
        entry.target,
        entry.detail,
        hash
    )
    .execute(db)
    .await?;
    Ok(())
}

/// At most `limit` entries with a number above `after`, by number.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    after: u64,
    filter: &AuditFilter,
    limit: u32,
) -> Result<Vec<AuditRow>, StoreError> {
    // No entry has a number beyond this one.
    let after = i64::try_from(after).unwrap_or(i64::MAX);
    let since_ms = filter.since_ms.unwrap_or(i64::MIN);
    let rows = sqlx::query_as!(
        Raw,
        r#"SELECT seq AS "seq!", at_ms, actor, source, action, target, detail, hash FROM audit
           WHERE seq > ?1 AND (?2 IS NULL OR action = ?2) AND at_ms >= ?3 AND (?4 IS NULL OR at_ms < ?4)
           ORDER BY seq LIMIT ?5"#,
        after,
        filter.action,
        since_ms,
        filter.until_ms,
        limit
    )
    .fetch_all(db)
    .await?;
    rows.into_iter().map(AuditRow::try_from).collect()
}

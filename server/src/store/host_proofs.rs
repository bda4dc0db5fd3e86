//! Stores the delegations of the server's TLS keys, and whether it has ever invited a seed.

use meetpoint_proto::PublicKey;
use meetpoint_proto::id::Fingerprint;
use sqlx::{FromRow, SqliteConnection, SqliteExecutor};

use super::StoreError;

/// A TLS key's signature over the server's seed key.
#[derive(Debug, FromRow)]
pub(crate) struct Delegation {
    /// The DER-encoded `SubjectPublicKeyInfo`.
    pub(crate) tls_key: Vec<u8>,
    pub(crate) signature: Vec<u8>,
}

/// Returns the delegation from the TLS key with this fingerprint to `seed_key`.
pub(crate) async fn find(
    db: impl SqliteExecutor<'_>,
    fingerprint: &Fingerprint,
    seed_key: &PublicKey,
) -> Result<Option<Delegation>, StoreError> {
    let sql = "SELECT tls_key, signature FROM tls_delegations WHERE fingerprint = ? AND seed_key = ?";
    let query =
        sqlx::query_as(sql).bind(fingerprint.as_bytes().as_slice()).bind(seed_key.as_bytes().as_slice());
    Ok(query.fetch_optional(db).await?)
}

/// Stores a delegation, unless the TLS key has already delegated to this seed key.
pub(crate) async fn put(
    db: &mut SqliteConnection,
    fingerprint: &Fingerprint,
    seed_key: &PublicKey,
    delegation: &Delegation,
) -> Result<(), StoreError> {
    sqlx::query(
        "INSERT INTO tls_delegations (fingerprint, tls_key, seed_key, signature) VALUES (?, ?, ?, ?)
         ON CONFLICT (fingerprint) DO UPDATE SET seed_key = excluded.seed_key, signature = excluded.signature
         WHERE seed_key != excluded.seed_key",
    )
    .bind(fingerprint.as_bytes().as_slice())
    .bind(&delegation.tls_key)
    .bind(seed_key.as_bytes().as_slice())
    .bind(&delegation.signature)
    .execute(db)
    .await?;
    Ok(())
}

/// Returns whether a seed has ever been invited, after recording any token with this label.
pub(crate) async fn note_invitations(db: &mut SqliteConnection, label: &str) -> Result<bool, StoreError> {
    let sql = "INSERT OR IGNORE INTO remote_seed_history (id)
               SELECT 1 FROM join_tokens WHERE scope = 'seed' AND label = ? LIMIT 1";
    sqlx::query(sql).bind(label).execute(&mut *db).await?;

    Ok(sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM remote_seed_history)").fetch_one(db).await?)
}

//! Stores issuers, the application backends that sign passes (JWTs) to admit nodes.

use jsonwebtoken::Algorithm;
use serde::{Deserialize, Serialize};
use sqlx::SqliteConnection;

use super::clusters::ClusterId;
use super::nodes::{json, text_of};
use super::{Change, StoreError, Tx, Unparsed, parse_rows, with_name};

/// A registered issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IssuerRow {
    pub(crate) cluster: ClusterId,
    pub(crate) name: String,
    /// The claim `iss` of its passes.
    pub(crate) issuer: String,
    /// The claim `aud` of its passes.
    pub(crate) audience: String,
    pub(crate) jwks_url: Option<String>,
    /// The keys that were given, or last fetched.
    pub(crate) keys: Vec<IssuerKey>,
}

/// A public key with its one algorithm (RFC 8725, section 3.1).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IssuerKey {
    pub(crate) kid: Option<String>,
    pub(crate) algorithm: Algorithm,
    /// The `subjectPublicKey` of RFC 5280.
    pub(crate) bytes: Vec<u8>,
}

type Raw = (i64, String, String, String, Option<String>, String);

impl TryFrom<Raw> for IssuerRow {
    type Error = Unparsed;

    fn try_from((cluster, name, issuer, audience, jwks_url, keys): Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            cluster: ClusterId(cluster),
            name,
            issuer,
            audience,
            jwks_url,
            keys: json("issuers.public_keys", &keys)?,
        })
    }
}

/// The issuers of all clusters, ordered by name.
pub(crate) async fn all(db: &mut SqliteConnection) -> Result<Vec<IssuerRow>, StoreError> {
    let sql = "SELECT cluster_id, name, issuer, audience, jwks_url, public_keys FROM issuers ORDER BY name";
    let rows: Vec<Raw> = sqlx::query_as(sql).fetch_all(db).await?;
    Ok(parse_rows(rows, |raw| with_name("name", &raw.1)))
}

/// The names of a cluster's issuers.
pub(crate) async fn names(db: &mut SqliteConnection, cluster: ClusterId) -> Result<Vec<String>, StoreError> {
    Ok(sqlx::query_scalar("SELECT name FROM issuers WHERE cluster_id = ?")
        .bind(cluster.0)
        .fetch_all(db)
        .await?)
}

/// Adds or replaces an issuer. Fetched keys stay if the address is the same.
pub(crate) async fn put(tx: &mut Tx, row: &IssuerRow) -> Result<(), StoreError> {
    let sql = "INSERT INTO issuers (cluster_id, name, issuer, audience, jwks_url, public_keys) VALUES (?, ?, ?, ?, ?, ?)
               ON CONFLICT (cluster_id, name) DO UPDATE
               SET issuer = excluded.issuer, audience = excluded.audience, jwks_url = excluded.jwks_url,
                   public_keys = iif(jwks_url = excluded.jwks_url, public_keys, excluded.public_keys)";
    let keys = text_of(&row.keys)?;
    let query = sqlx::query(sql).bind(row.cluster.0).bind(&row.name).bind(&row.issuer).bind(&row.audience);
    query.bind(&row.jwks_url).bind(keys).execute(&mut **tx).await?;
    tx.mark_changed(Change::Issuers);
    Ok(())
}

/// Stores the keys that were fetched from an address, for the issuers that still have that address.
pub(crate) async fn set_fetched(tx: &mut Tx, jwks_url: &str, keys: &[IssuerKey]) -> Result<(), StoreError> {
    let keys = text_of(&keys)?;
    sqlx::query("UPDATE issuers SET public_keys = ? WHERE jwks_url = ?")
        .bind(keys)
        .bind(jwks_url)
        .execute(&mut **tx)
        .await?;
    tx.mark_changed(Change::Issuers);
    Ok(())
}

/// Deletes an issuer. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId, name: &str) -> Result<bool, StoreError> {
    let sql = "DELETE FROM issuers WHERE cluster_id = ? AND name = ?";
    tx.mark_changed(Change::Issuers);
    Ok(sqlx::query(sql).bind(cluster.0).bind(name).execute(&mut **tx).await?.rows_affected() > 0)
}

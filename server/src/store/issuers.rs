//! Stores issuers, the application backends that sign passes (JWTs) to admit nodes.

use jsonwebtoken::Algorithm;
use serde::{Deserialize, Serialize};
use sqlx::SqliteConnection;

use super::clusters::ClusterId;
use super::nodes::{json, text_of};
use super::{Change, StoreError, Tx, Unparsed, parse_rows, with_name};
use crate::types::room_syntax::RoomSyntax;

/// The first data format whose servers apply a [`ClaimMapping`].
pub(crate) const MAPPING_SCHEMA: i64 = 21;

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
    /// The URL of the discovery document that provides `jwks_url`.
    pub(crate) oidc_url: Option<String>,
    pub(crate) mapping: ClaimMapping,
}

/// The claims from which a node's properties are read. An empty name disables an optional claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClaimMapping {
    pub(crate) node: String,
    pub(crate) owner: String,
    pub(crate) tags: String,
    pub(crate) rooms: String,
    pub(crate) name: String,
    /// Text that is prepended to the value of the owner claim.
    pub(crate) owner_prefix: String,
    pub(crate) room_syntax: RoomSyntax,
}

impl Default for ClaimMapping {
    fn default() -> Self {
        Self {
            node: "node".to_owned(),
            owner: "sub".to_owned(),
            tags: "tags".to_owned(),
            rooms: "rooms".to_owned(),
            name: "name".to_owned(),
            owner_prefix: String::new(),
            room_syntax: RoomSyntax::Auto,
        }
    }
}

/// The URL from which an issuer's keys are fetched.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeySource {
    Jwks(String),
    Discovery(String),
}

impl IssuerRow {
    /// Returns whether a trailing `*` in a room is a wildcard. By default, it is not for a login
    /// provider, whose users may be able to name their own groups.
    pub(crate) fn allows_room_patterns(&self) -> bool {
        match self.mapping.room_syntax {
            RoomSyntax::Auto => !self.is_login_provider(),
            RoomSyntax::Plain => false,
            RoomSyntax::Patterns => true,
        }
    }

    pub(crate) fn is_login_provider(&self) -> bool {
        self.oidc_url.is_some() || self.mapping.node == "nonce"
    }

    pub(crate) fn key_source(&self) -> Option<KeySource> {
        let discovery = self.oidc_url.clone().map(KeySource::Discovery);
        discovery.or_else(|| self.jwks_url.clone().map(KeySource::Jwks))
    }
}

/// A public key and its algorithm (RFC 8725, section 3.1).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IssuerKey {
    pub(crate) kid: Option<String>,
    pub(crate) algorithm: Algorithm,
    /// Whether this is an RSA key that does not specify an algorithm, and so accepts all of them.
    #[serde(default)]
    pub(crate) is_any_rsa: bool,
    /// The `subjectPublicKey` of RFC 5280.
    pub(crate) bytes: Vec<u8>,
}

type Raw = (i64, String, String, String, Option<String>, String, Option<String>, String);

impl TryFrom<Raw> for IssuerRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        let (cluster, name, issuer, audience, jwks_url, keys, oidc_url, mapping) = raw;
        Ok(Self {
            cluster: ClusterId(cluster),
            name,
            issuer,
            audience,
            jwks_url,
            keys: json("issuers.public_keys", &keys)?,
            oidc_url,
            mapping: json("issuers.mapping", &mapping)?,
        })
    }
}

/// The issuers of all clusters, ordered by name.
pub(crate) async fn all(db: &mut SqliteConnection) -> Result<Vec<IssuerRow>, StoreError> {
    let sql = "SELECT cluster_id, name, issuer, audience, jwks_url, public_keys, oidc_url, mapping
               FROM issuers ORDER BY name";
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

/// Adds or replaces an issuer. A row without keys keeps those that were fetched from the same URL.
pub(crate) async fn put(tx: &mut Tx, row: &IssuerRow) -> Result<(), StoreError> {
    let sql = "INSERT INTO issuers
                   (cluster_id, name, issuer, audience, jwks_url, public_keys, oidc_url, mapping)
               VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
               ON CONFLICT (cluster_id, name) DO UPDATE
               SET issuer = ?3, audience = ?4, jwks_url = ?5, oidc_url = ?7, mapping = ?8,
                   public_keys = iif(jwks_url = ?5 AND ?6 = '[]', public_keys, ?6)";
    let keys = text_of(&row.keys)?;
    // The default must equal that of the column, which is what older servers are assumed to have.
    let mapping =
        if row.mapping == ClaimMapping::default() { "{}".to_owned() } else { text_of(&row.mapping)? };

    let query = sqlx::query(sql).bind(row.cluster.0).bind(&row.name).bind(&row.issuer).bind(&row.audience);
    query.bind(&row.jwks_url).bind(keys).bind(&row.oidc_url).bind(mapping).execute(&mut **tx).await?;
    tx.mark_changed(Change::Issuers);
    Ok(())
}

/// Stores fetched keys and their URL for the issuers that still use this source.
pub(crate) async fn set_fetched(
    tx: &mut Tx,
    source: &KeySource,
    jwks_url: &str,
    keys: &[IssuerKey],
) -> Result<(), StoreError> {
    let sql = "UPDATE issuers SET public_keys = ?1, jwks_url = ?2
               WHERE oidc_url IS ?3 AND (?3 IS NOT NULL OR jwks_url = ?2)";
    let keys = text_of(&keys)?;
    let oidc_url = match source {
        KeySource::Jwks(_) => None,
        KeySource::Discovery(url) => Some(url),
    };

    sqlx::query(sql).bind(keys).bind(jwks_url).bind(oidc_url).execute(&mut **tx).await?;
    tx.mark_changed(Change::Issuers);
    Ok(())
}

/// Deletes an issuer. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId, name: &str) -> Result<bool, StoreError> {
    let sql = "DELETE FROM issuers WHERE cluster_id = ? AND name = ?";
    tx.mark_changed(Change::Issuers);
    Ok(sqlx::query(sql).bind(cluster.0).bind(name).execute(&mut **tx).await?.rows_affected() > 0)
}

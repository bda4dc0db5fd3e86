//! Stores join tokens.
//!
//! The registry holds only the public key needed to verify a token, never the token's secret.

use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::folded_name;
use meetpoint_proto::{NamePattern, NodeName, PublicKey, TokenScope};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{StoreError, Unparsed, bytes, parse_page, parse_text, with_id};
use crate::util::page::Page;

/// What a join token gives to a machine that shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenKind {
    /// Membership.
    Plain,
    /// Membership, once the operator has approved the machine.
    Approval,
    /// A token of the machine's own, and nothing else.
    Invitation,
}

impl TokenKind {
    /// The word in the registry and in REST.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Approval => "approval",
            Self::Invitation => "invitation",
        }
    }

    fn parse(text: &str) -> Result<Self, Unparsed> {
        let all = [Self::Plain, Self::Approval, Self::Invitation];
        all.into_iter().find(|kind| kind.as_str() == text).ok_or(Unparsed("join_tokens.kind"))
    }
}

/// A registered join token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TokenRow {
    pub(crate) id: TokenId,
    pub(crate) public_key: PublicKey,
    pub(crate) label: String,
    pub(crate) scope: TokenScope,
    pub(crate) kind: TokenKind,
    /// The node names that it admits; `None`: all.
    pub(crate) names: Option<NamePattern>,
    pub(crate) created_ms: i64,
    pub(crate) expires_ms: Option<i64>,
    pub(crate) max_uses: Option<i64>,
    pub(crate) uses: i64,
    pub(crate) revoked_ms: Option<i64>,
    /// Set for a machine's own token, whose label is the machine's name: the invitation or token for which it was exchanged.
    pub(crate) came_by: Option<TokenId>,
}

struct Raw {
    token_id: Vec<u8>,
    public_key: Vec<u8>,
    label: String,
    scope: String,
    kind: String,
    name_pattern: Option<String>,
    created_ms: i64,
    expires_ms: Option<i64>,
    max_uses: Option<i64>,
    uses: i64,
    revoked_ms: Option<i64>,
    came_by: Option<Vec<u8>>,
}

impl TryFrom<Raw> for TokenRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            id: TokenId::from_bytes(bytes("join_tokens.token_id", &raw.token_id)?),
            public_key: PublicKey::from_bytes(bytes("join_tokens.public_key", &raw.public_key)?),
            label: raw.label,
            scope: parse_text("join_tokens.scope", &raw.scope)?,
            kind: TokenKind::parse(&raw.kind)?,
            names: raw.name_pattern.map(|text| parse_text("join_tokens.name_pattern", &text)).transpose()?,
            created_ms: raw.created_ms,
            expires_ms: raw.expires_ms,
            max_uses: raw.max_uses,
            uses: raw.uses,
            revoked_ms: raw.revoked_ms,
            came_by: raw
                .came_by
                .map(|id| bytes("join_tokens.came_by", &id))
                .transpose()?
                .map(TokenId::from_bytes),
        })
    }
}

/// The token of that id.
pub(crate) async fn find(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    id: &TokenId,
) -> Result<Option<TokenRow>, StoreError> {
    let id = id.as_bytes().as_slice();
    let row = sqlx::query_as!(
        Raw,
        "SELECT token_id, public_key, label, scope, kind, name_pattern, created_ms, expires_ms, max_uses, uses, revoked_ms, came_by
         FROM join_tokens WHERE cluster_id = ? AND token_id = ?",
        cluster.0,
        id
    )
    .fetch_optional(db)
    .await?;
    let row = row.map(TokenRow::try_from).transpose();
    row.map_err(|unparsed| unparsed.in_row(with_id("token_id", id)))
}

/// At most `limit` tokens with an id above `after`, ordered by id.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    after: Option<TokenId>,
    limit: u32,
) -> Result<Page<TokenRow>, StoreError> {
    // Every id sorts above the empty blob.
    let (after, wanted) = (after.map(|id| id.as_bytes().to_vec()).unwrap_or_default(), limit + 1);
    let rows = sqlx::query_as!(
        Raw,
        "SELECT token_id, public_key, label, scope, kind, name_pattern, created_ms, expires_ms, max_uses, uses, revoked_ms, came_by
         FROM join_tokens WHERE cluster_id = ? AND token_id > ? ORDER BY token_id LIMIT ?",
        cluster.0,
        after,
        wanted
    )
    .fetch_all(db)
    .await?;
    let id = |raw: &Raw| raw.token_id.as_slice().try_into().map(TokenId::from_bytes);
    let cursor = |raw: &Raw| id(raw).map(|id| id.to_string()).unwrap_or_default();
    Ok(parse_page(Page::of(rows, limit, cursor), |raw| with_id("token_id", &raw.token_id)))
}

/// The number of tokens in a cluster.
pub(crate) async fn count(db: &mut SqliteConnection, cluster: ClusterId) -> Result<i64, StoreError> {
    let count = sqlx::query_scalar!("SELECT count(*) FROM join_tokens WHERE cluster_id = ?", cluster.0)
        .fetch_one(db)
        .await?;
    Ok(count)
}

/// Deletes the oldest tokens that are revoked, expired or used up, except those with the label `kept`. Returns their number.
pub(crate) async fn forget_ended(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    now_ms: i64,
    kept: &str,
    limit: u32,
) -> Result<u64, StoreError> {
    let done = sqlx::query!(
        "DELETE FROM join_tokens WHERE cluster_id = ?1 AND token_id IN (
             SELECT token_id FROM join_tokens WHERE cluster_id = ?1 AND label <> ?3
                 AND (revoked_ms IS NOT NULL OR expires_ms <= ?2 OR uses >= max_uses)
             ORDER BY created_ms LIMIT ?4)",
        cluster.0,
        now_ms,
        kept,
        limit
    )
    .execute(db)
    .await?;
    Ok(done.rows_affected())
}

/// The id and the label of a token that was registered in exchange for this one.
pub(crate) async fn exchanged_for(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    id: &TokenId,
) -> Result<Option<(TokenId, String)>, StoreError> {
    let id = id.as_bytes().as_slice();
    let query = sqlx::query!(
        "SELECT token_id, label FROM join_tokens WHERE cluster_id = ? AND came_by = ?",
        cluster.0,
        id
    );
    let row = query.fetch_optional(db).await?;
    Ok(row.and_then(|row| Some((TokenId::from_bytes(row.token_id.try_into().ok()?), row.label))))
}

/// The valid own tokens of the machines that have logged in under this name, the newest first.
pub(crate) async fn of_machine(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &NodeName,
) -> Result<Vec<TokenId>, StoreError> {
    let name = folded_name(name.as_str());
    let ids = sqlx::query_scalar!(
        "SELECT token_id FROM join_tokens WHERE cluster_id = ? AND came_by IS NOT NULL AND revoked_ms IS NULL
             AND rtrim(label, '.') = ? COLLATE NOCASE ORDER BY created_ms DESC",
        cluster.0,
        name
    )
    .fetch_all(db)
    .await?;
    Ok(ids.into_iter().filter_map(|id| id.try_into().ok().map(TokenId::from_bytes)).collect())
}

/// Adds a token. An existing token stays unchanged.
pub(crate) async fn insert(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    token: &TokenRow,
) -> Result<(), StoreError> {
    let (kind, came_by) = (token.kind.as_str(), token.came_by.as_ref().map(|id| id.as_bytes().as_slice()));
    let (id, key) = (token.id.as_bytes().as_slice(), token.public_key.as_bytes().as_slice());
    let (scope, names) = (token.scope.as_str(), token.names.as_ref().map(NamePattern::as_str));
    sqlx::query!(
        "INSERT INTO join_tokens
         (cluster_id, token_id, public_key, label, scope, name_pattern, created_ms, expires_ms, max_uses, kind, came_by)
         VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (cluster_id, token_id) DO NOTHING",
        cluster.0,
        id,
        key,
        token.label,
        scope,
        names,
        token.created_ms,
        token.expires_ms,
        token.max_uses,
        kind,
        came_by
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Adds to a token's number of uses.
pub(crate) async fn count_uses(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    uses: i64,
) -> Result<(), StoreError> {
    let id = id.as_bytes().as_slice();
    sqlx::query!(
        "UPDATE join_tokens SET uses = uses + ? WHERE cluster_id = ? AND token_id = ?",
        uses,
        cluster.0,
        id
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Replaces a token's label if it is `former`, in any case.
pub(crate) async fn relabel(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    former: &str,
    label: &str,
) -> Result<(), StoreError> {
    let id = id.as_bytes().as_slice();
    sqlx::query!(
        "UPDATE join_tokens SET label = ? WHERE cluster_id = ? AND token_id = ? AND label = ? COLLATE NOCASE",
        label,
        cluster.0,
        id,
        former
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Revokes a token; one that is revoked already keeps its time. False if there is none.
pub(crate) async fn revoke(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    now_ms: i64,
) -> Result<bool, StoreError> {
    let id = id.as_bytes().as_slice();
    let done = sqlx::query!(
        "UPDATE join_tokens SET revoked_ms = coalesce(revoked_ms, ?) WHERE cluster_id = ? AND token_id = ?",
        now_ms,
        cluster.0,
        id
    )
    .execute(db)
    .await?;
    Ok(done.rows_affected() > 0)
}

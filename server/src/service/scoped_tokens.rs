//! Creates and revokes scoped API tokens, and records when they are used.
//!
//! The tokens are stored in the registry, so they are available to any server that becomes the
//! leader. Requests are checked against an in-memory copy.

use std::collections::BTreeMap;

use parking_lot::RwLock;
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Service, ServiceError};
use crate::store::scoped_tokens::{self, RELAY_SCOPES_SCHEMA, ScopedTokenRow};
use crate::store::{StoreError, clusters};
use crate::types::api_scope::ApiScope;
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// The maximum number of tokens, with the expired ones. They are listed in one response.
const MAX_TOKENS: usize = 1_000;
/// The precision of a token's last use. Each update is a commit.
const LAST_USE_PRECISION_MS: u64 = 60_000;

/// The scoped tokens by digest, so that the time of a lookup does not reveal how much of a guess is right.
#[derive(Debug, Default)]
pub(crate) struct ScopedTokens(RwLock<BTreeMap<[u8; 32], ScopedTokenRow>>);

impl ScopedTokens {
    pub(super) fn set(&self, rows: Vec<ScopedTokenRow>) {
        *self.0.write() = rows.into_iter().map(|row| (row.digest, row)).collect();
    }

    /// The token with this digest, unless it has expired.
    pub(crate) fn valid(&self, now: UnixMs, digest: &[u8; 32]) -> Option<ScopedTokenRow> {
        self.0.read().get(digest).copied().filter(|row| row.expires_ms.is_none_or(|end| now.0 < end))
    }

    /// All tokens, ordered by name.
    pub(crate) fn all(&self) -> Vec<ScopedTokenRow> {
        let mut rows: Vec<_> = self.0.read().values().copied().collect();
        rows.sort_by_key(|row| row.name);
        rows
    }

    /// Updates a token's last use. False if no update is due.
    fn touch(&self, now: UnixMs, digest: &[u8; 32]) -> bool {
        let mut rows = self.0.write();
        let Some(row) = rows.get_mut(digest) else { return false };
        let is_due = row.last_used_ms.is_none_or(|last| last.abs_diff(now.0) >= LAST_USE_PRECISION_MS);
        if is_due {
            row.last_used_ms = Some(now.0);
        }
        is_due
    }
}

impl Service {
    /// Registers a token.
    pub(crate) async fn add_scoped_token(
        &self,
        now: UnixMs,
        actor: Actor,
        row: ScopedTokenRow,
    ) -> Result<(), ServiceError> {
        self.require_upgraded_servers().await?;
        if row.scopes.iter().any(|scope| matches!(scope, ApiScope::RelayIssue | ApiScope::RelayQuotas)) {
            self.require_schema(RELAY_SCOPES_SCHEMA).await?;
        }

        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let known = scoped_tokens::all(tx).await?;
                if known.iter().any(|known| known.name == row.name) {
                    return Err(ServiceError::KnownScopedToken);
                }
                if known.len() >= MAX_TOKENS {
                    return Err(ServiceError::TooManyScopedTokens);
                }
                let clusters = clusters::all(&mut **tx).await?;
                let cluster = clusters.iter().find(|cluster| Some(cluster.id) == row.cluster);
                if row.cluster.is_some() && cluster.is_none() {
                    return Err(ServiceError::UnknownCluster);
                }
                let cluster = cluster.map(|cluster| cluster.name.to_string());
                let detail =
                    json!({ "scopes": row.scopes.words(), "cluster": cluster, "expires_unix_ms": row.expires_ms });
                scoped_tokens::insert(tx, &row).await?;
                record(tx, now, &actor, Action::ApiTokenCreate, &row.name.to_string(), detail).await
            })
        });
        work.await
    }

    /// Returns a warning if a valid token has the deprecated scope `relay-credentials`.
    pub(crate) fn scoped_token_warning(&self, now: UnixMs) -> Option<Warning> {
        let tokens = self.cache.scoped_tokens.0.read();
        let valid = tokens.values().filter(|row| row.expires_ms.is_none_or(|end| now.0 < end));
        let mut scopes = valid.flat_map(|row| row.scopes.iter());

        scopes.any(|scope| scope == ApiScope::RelayCredentials).then_some(Warning::WideRelayScope)
    }

    /// Deletes a token, which ends its connections.
    pub(crate) async fn revoke_scoped_token(
        &self,
        now: UnixMs,
        actor: Actor,
        name: String,
    ) -> Result<(), ServiceError> {
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !scoped_tokens::delete(tx, &name).await? {
                    return Err(ServiceError::UnknownScopedToken);
                }
                record(tx, now, &actor, Action::ApiTokenRevoke, &name, json!({})).await
            })
        });
        work.await
    }

    /// Notes the use of the token with this digest, if it is a scoped one. The request does not wait for the commit.
    pub(crate) fn note_scoped_token_use(&self, now: UnixMs, digest: [u8; 32]) {
        if self.cache.scoped_tokens.touch(now, &digest) && !self.is_leaderless {
            self.store
                .post::<(), StoreError, _>(move |tx| Box::pin(scoped_tokens::note_use(tx, digest, now.0)));
        }
    }
}

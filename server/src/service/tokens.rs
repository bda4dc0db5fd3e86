//! Creates, lists and revokes join tokens.
//!
//! A join token is an Ed25519 private key, and the server only stores the matching public key. A
//! leaked copy of the registry therefore does not allow anyone to join. With an HMAC, the server
//! would have to store the same secret that grants access.

use meetpoint_proto::access::Attributes;
use meetpoint_proto::id::{Fingerprint, TokenId};
use meetpoint_proto::{JoinToken, NamePattern, PublicKey, TokenScope};
use serde_json::{Value, json};
use sqlx::SqliteConnection;

use super::audit::{Action, Actor, record};
use super::host_proofs::HOST_PROOF_SCHEMA;
use super::{Cluster, Service, ServiceError};
use crate::store::tokens::{self, TokenKind, TokenRow};
use crate::store::{attestations, credentials, nodes};
use crate::util::clock::UnixMs;
use crate::util::page::Page;
use crate::util::random;

/// Longest label, in characters.
pub(crate) const MAX_LABEL_LEN: usize = 100;
/// The maximum number of a cluster's tokens. Beyond it, old tokens that admit nobody any more are forgotten.
pub(super) const MAX_TOKENS: i64 = 10_000;
/// Tokens that are forgotten at a time, so that a full cluster is not searched for each new one.
const TOKENS_PER_FORGET: u32 = 1_000;
/// The label of tokens that are registered at each start of the server. They are not forgotten: one that was revoked would be
/// registered again.
pub(crate) const TOKEN_OF_START: &str = "of the server's start";

/// Nodes that are removed in one transaction: joins wait meanwhile.
const NODES_PER_REMOVAL: usize = 100;

/// The properties of a new token.
#[derive(Debug, Clone)]
pub(crate) struct NewToken {
    pub(crate) label: String,
    pub(crate) scope: TokenScope,
    pub(crate) kind: TokenKind,
    /// The names that the token allows; all if absent.
    pub(crate) names: Option<NamePattern>,
    pub(crate) expires_ms: Option<i64>,
    pub(crate) max_uses: Option<i64>,
    /// See [`TokenRow::came_by`].
    pub(crate) came_by: Option<TokenId>,
    /// The owner and tags of new nodes. If empty, a machine's own token has those of `came_by`.
    pub(crate) attributes: Attributes,
}

impl NewToken {
    /// A token for any number of nodes, without an end.
    pub(crate) fn unlimited(label: impl Into<String>) -> Self {
        let (scope, kind) = (TokenScope::Node, TokenKind::Plain);
        Self {
            label: label.into(),
            scope,
            kind,
            names: None,
            expires_ms: None,
            max_uses: None,
            came_by: None,
            attributes: Attributes::default(),
        }
    }

    pub(super) fn row(self, now: UnixMs, id: TokenId, public_key: PublicKey) -> TokenRow {
        let Self { label, scope, kind, names, expires_ms, max_uses, came_by, .. } = self;
        let (created_ms, uses, revoked_ms) = (now.0, 0, None);
        TokenRow {
            id,
            public_key,
            label,
            scope,
            kind,
            names,
            created_ms,
            expires_ms,
            max_uses,
            uses,
            revoked_ms,
            came_by,
        }
    }
}

impl Service {
    /// Makes a token. Its secret is returned and not stored.
    pub(crate) async fn create_token(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        new: NewToken,
        fingerprint: Fingerprint,
    ) -> Result<(TokenRow, JoinToken), ServiceError> {
        let token = match self.require_schema(HOST_PROOF_SCHEMA).await {
            Ok(()) => JoinToken::mint_requiring_host_proof(random::bytes()?, fingerprint),
            Err(ServiceError::OlderServers) => JoinToken::mint(random::bytes()?, fingerprint),
            Err(error) => return Err(error),
        };
        let row = self.register_token(now, actor, cluster, new, &token).await?;
        Ok((row, token))
    }

    /// Registers a token's public half unless it is registered. Returns the registered row.
    pub(crate) async fn register_token(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        new: NewToken,
        token: &JoinToken,
    ) -> Result<TokenRow, ServiceError> {
        let (actor, cluster) = (*actor, self.cluster(cluster)?);
        let attributes = new.attributes.clone();
        if !attributes.is_empty() {
            self.require_upgraded_servers().await?;
        }
        let row = new.row(now, token.id(), token.public_key());
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                if let Some(known) = tokens::find(&mut **tx, cluster.id, &row.id).await? {
                    return Ok(known);
                }
                add(tx, now, &actor, &cluster, &row, attributes).await?;
                Ok(row)
            })
        });
        stored.await
    }

    /// At most `limit` tokens with an id above `after`.
    pub(crate) async fn tokens(
        &self,
        cluster: &str,
        after: Option<TokenId>,
        limit: u32,
    ) -> Result<Page<TokenRow>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(tokens::page(self.store.reads(), cluster, after, limit)).await?)
    }

    /// One token.
    pub(crate) async fn token(&self, cluster: &str, id: &TokenId) -> Result<TokenRow, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        self.store
            .timed(tokens::find(self.store.reads(), cluster, id))
            .await?
            .ok_or(ServiceError::UnknownToken)
    }

    /// Revokes a token: no new node can join with it. Those that have joined with it stay members.
    pub(crate) async fn revoke_token(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: TokenId,
    ) -> Result<(), ServiceError> {
        self.revoke(now, actor, cluster, id, json!({})).await
    }

    /// Revokes a token and removes all nodes that have joined with it. Returns how many.
    ///
    /// If this fails midway, calling it again removes the rest.
    pub(crate) async fn revoke_token_with_nodes(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: TokenId,
    ) -> Result<u64, ServiceError> {
        // Revoked first, so that no further node joins with it.
        self.revoke(now, actor, cluster, id, json!({ "with_nodes": true })).await?;
        let of_cluster = self.cluster(cluster)?.id;
        let nodes = self.store.timed(nodes::by_token(self.store.reads(), of_cluster, &id)).await?;
        let mut removed = 0;
        for some in nodes.chunks(NODES_PER_REMOVAL) {
            removed += self.remove_nodes(now, actor, cluster, some.to_vec()).await?;
        }
        Ok(removed)
    }

    async fn revoke(
        &self,
        now: UnixMs,
        actor: &Actor,
        cluster: &str,
        id: TokenId,
        detail: Value,
    ) -> Result<(), ServiceError> {
        let (actor, target) = (*actor, format!("{cluster}/{id}"));
        let cluster = self.cluster(cluster)?.id;
        let revoked = self.store.write(move |tx| {
            Box::pin(async move {
                if !tokens::revoke(tx, cluster, &id, now.0).await? {
                    return Err(ServiceError::UnknownToken);
                }
                // No setting can make the token valid again.
                credentials::set_replaced(tx, cluster, &id, false).await?;
                record(tx, now, &actor, Action::TokenRevoke, &target, detail).await
            })
        });
        revoked.await
    }
}

/// Stores a new token with its entry in the audit log.
pub(super) async fn add(
    tx: &mut SqliteConnection,
    now: UnixMs,
    actor: &Actor,
    cluster: &Cluster,
    row: &TokenRow,
    mut attributes: Attributes,
) -> Result<(), ServiceError> {
    if let Some(came_by) = row.came_by.filter(|_| attributes.is_empty()) {
        attributes = attestations::find(&mut *tx, cluster.id, came_by.as_bytes()).await?.attributes;
    }
    if tokens::count(tx, cluster.id).await? >= MAX_TOKENS
        && tokens::forget_ended(tx, cluster.id, now.0, TOKEN_OF_START, TOKENS_PER_FORGET).await? == 0
    {
        return Err(ServiceError::ClusterFull);
    }
    tokens::insert(tx, cluster.id, row).await?;
    let mut detail = json!({
        "label": row.label,
        "scope": row.scope.as_str(),
        "name_pattern": row.names.as_ref().map(NamePattern::as_str),
        "expires_unix_ms": row.expires_ms,
        "max_uses": row.max_uses,
    });
    if row.kind != TokenKind::Plain {
        detail["kind"] = row.kind.as_str().into();
    }
    if let Some(came_by) = row.came_by {
        detail["came_by"] = came_by.to_string().into();
    }
    if !attributes.is_empty() {
        detail["owner"] = json!(attributes.owner);
        detail["tags"] = json!(attributes.tags);
        attestations::put_token(tx, cluster.id, &row.id, attributes).await?;
    }
    record(tx, now, actor, Action::TokenCreate, &format!("{}/{}", cluster.name, row.id), detail).await
}

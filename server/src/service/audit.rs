//! The audit log, which records who did what, when, and from where.
//!
//! Each entry is written in the same transaction as the change that it describes. Entries are never
//! modified. The oldest ones may be deleted (`--audit-retention`), and the deletion is itself
//! recorded.
//!
//! The log covers operator actions, destructive actions taken by nodes, server startup and
//! shutdown, and joins that were rejected because of an invalid token. Successful joins are omitted
//! because there are so many of them, and because they are already visible in the registry and the
//! event stream.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use meetpoint_proto::shown::printable;
use meetpoint_proto::{NodeId, PublicKey};
use serde_json::{Map, Value, json};
use sqlx::{Connection, SqliteConnection};
use thiserror::Error;

use super::{Service, ServiceError};
use crate::config::data_dir::files;
use crate::store::audit::{self, AuditFilter, AuditRow};
use crate::store::{self, OpenError, Store, StoreError};
use crate::types::api_scope::TokenName;
use crate::types::audit_chain::{
    AuditBroken, AuditChain, AuditEntry, AuditExtent, AuditHead, DROPPED, canonical_json,
};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Longest target, in characters: two of the longest names and ids.
const MAX_TARGET_LEN: usize = 256;
/// Longest detail, in bytes. A server's start with as many seeds as there may be has some 3 KB, if their
/// names are of ordinary length; a page of 500 of the longest is still less than what a client takes.
const MAX_DETAIL_BYTES: usize = 8 * 1024;
/// Entries that are dropped in one transaction: some 30 ms of the writer's time.
const ENTRIES_PER_DROP: u32 = 5_000;
/// Entries that are read in one go when a log is checked offline.
const VERIFY_PAGE_ENTRIES: u32 = 500;

/// The initiator of an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Principal {
    /// The bearer of the admin token.
    Admin,
    /// The bearer of a scoped token.
    Token(TokenName),
    /// A node that has proven its key.
    Node(NodeId),
    /// A seed that has proven its key.
    Seed(PublicKey),
    /// The server, by itself or by its flags.
    Server,
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admin => f.write_str("admin"),
            Self::Token(name) => write!(f, "token:{name}"),
            Self::Node(id) => write!(f, "node:{id}"),
            Self::Seed(key) => write!(f, "seed:{key}"),
            Self::Server => f.write_str("server"),
        }
    }
}

/// The initiator of an action, with its source address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Actor {
    pub(crate) who: Principal,
    /// The source address of the connection; `None` for the server.
    pub(crate) source: Option<IpAddr>,
}

impl Actor {
    /// The server.
    pub(crate) const SERVER: Self = Self { who: Principal::Server, source: None };

    /// The bearer of the admin token at this address.
    pub(crate) const fn admin(source: IpAddr) -> Self {
        Self { who: Principal::Admin, source: Some(source) }
    }

    /// The bearer of a scoped token at this address.
    pub(crate) const fn token(name: TokenName, source: IpAddr) -> Self {
        Self { who: Principal::Token(name), source: Some(source) }
    }

    /// A seed at this address.
    pub(crate) const fn seed(key: PublicKey, source: IpAddr) -> Self {
        Self { who: Principal::Seed(key), source: Some(source) }
    }

    /// A node at this address.
    pub(crate) const fn node(id: NodeId, source: IpAddr) -> Self {
        Self { who: Principal::Node(id), source: Some(source) }
    }
}

macro_rules! actions {
    ($($variant:ident = $text:literal;)+) => {
        /// An audited action. Its text form is part of the contract.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub(crate) enum Action { $($variant),+ }

        impl Action {
            /// The text forms of all actions.
            pub(crate) const WORDS: &'static [&'static str] = &[$($text),+];

            /// The action's name in the log.
            pub(crate) const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text),+ }
            }
        }
    };
}

actions! {
    ServerStart = "server.start";
    ServerStop = "server.stop";
    Reload = "server.reload";
    Drain = "server.drain";
    NotificationTest = "notification.test";
    ServerRemove = "server.remove";
    ServerRestart = "server.restart";
    JoinRefuse = "join.refuse";
    NodeRegister = "node.register";
    NodeApprove = "node.approve";
    NodeDeny = "node.deny";
    NodeRename = "node.rename";
    NodeRemove = "node.remove";
    NodeReplace = "node.replace";
    NodeForget = "node.forget";
    NodeRestore = "node.restore";
    NodeSetAttributes = "node.set_attributes";
    IssuerPut = "issuer.put";
    IssuerRemove = "issuer.remove";
    RulesPut = "rules.put";
    RulesRemove = "rules.remove";
    UserLock = "user.lock";
    UserUnlock = "user.unlock";
    RoomRemove = "room.remove";
    RoomClose = "room.close";
    SessionEnd = "node_session.end";
    ClusterAdd = "cluster.add";
    ClusterChange = "cluster.change";
    ClusterRemove = "cluster.remove";
    SeedPut = "seed.put";
    SeedApprove = "seed.approve";
    SeedDrain = "seed.drain";
    SeedUndrain = "seed.undrain";
    SeedDelete = "seed.delete";
    SeedRegister = "seed.register";
    TokenCreate = "join_token.create";
    TokenRevoke = "join_token.revoke";
    ClusterSecretAdd = "cluster_secret.add";
    ClusterSecretDrop = "cluster_secret.drop";
    ApiTokenCreate = "api_token.create";
    ApiTokenRevoke = "api_token.revoke";
    ApiTokenReplace = "api_token.replace";
    ApiTokenDrop = "api_token.drop";
    CredentialsCreate = "relay_credentials.create";
    CredentialsRevoke = "relay_credentials.revoke";
    CredentialsRestore = "relay_credentials.restore";
    RelayQuotaSet = "relay_quota.set";
    RelayUserPut = "relay_user.put";
    RelayUserRemove = "relay_user.remove";
    RelaySecretAdd = "relay_secret.add";
    RelaySecretDrop = "relay_secret.drop";
    RelaySessionEnd = "relay_session.end";
    AuditShorten = "audit.shorten";
    LeaseBreak = "lease.break";
    DecisionForget = "decision.forget";
    DecisionOverwrite = "decision.overwrite";
    MemberRemove = "member.remove";
    QuorumSet = "quorum.set";
    LogConfigure = "log.configure";
    LogDelete = "log.delete";
    LogTrim = "log.trim";
    LogDeleteGroup = "log.delete_group";
    LogRetry = "log.retry";
    LogDismiss = "log.dismiss";
    MailboxDelete = "mailbox.delete";
    BlockUpdate = "block.update";
    PublisherPut = "publisher.put";
    PublisherRemove = "publisher.remove";
    PublicationRelease = "publication.release";
    BackupMake = "backup.make";
    BackupRestore = "backup.restore";
}

/// Adds an entry, in the transaction of the change itself. `detail` is an object of strings, whole
/// numbers and the like, and holds no secret.
pub(crate) async fn record(
    tx: &mut SqliteConnection,
    now: UnixMs,
    actor: &Actor,
    action: Action,
    target: &str,
    detail: Value,
) -> Result<(), ServiceError> {
    let head = audit::head(&mut *tx).await?;
    let entry = AuditEntry {
        seq: head.seq + 1,
        at_ms: now.0,
        actor: actor.who.to_string(),
        source: actor.source.map(|ip| ip.to_string()),
        action: action.as_str().to_owned(),
        target: fit_to_be_shown(target).chars().take(MAX_TARGET_LEN).collect(),
        detail: bounded(&cleaned(detail)),
    };
    Ok(audit::insert(tx, &entry, head.after(&entry).hash).await?)
}

/// Records an action that changes nothing in the registry.
pub(crate) async fn note(
    store: &Store,
    now: UnixMs,
    actor: Actor,
    action: Action,
    target: String,
    detail: Value,
) -> Result<(), ServiceError> {
    let work = store
        .write(move |tx| Box::pin(async move { record(tx, now, &actor, action, &target, detail).await }));
    work.await
}

impl Service {
    /// At most `limit` entries with a number above `after`, and the last entry that was dropped.
    pub(crate) async fn audit(
        &self,
        after: u64,
        filter: &AuditFilter,
        limit: u32,
    ) -> Result<(Page<AuditRow>, AuditHead), ServiceError> {
        let read = async {
            // One transaction, so that both reads see the same snapshot.
            let mut moment = self.store.reads().begin().await?;
            let dropped = audit::dropped(&mut moment).await?;
            Ok::<_, StoreError>((audit::page(&mut *moment, after, filter, limit + 1).await?, dropped))
        };
        let (rows, dropped) = self.store.timed(read).await?;
        Ok((Page::of(rows, limit, |row| row.entry.seq.to_string()), dropped))
    }

    /// The number and the hash of the newest entry.
    pub(crate) async fn audit_head(&self) -> Result<AuditHead, ServiceError> {
        Ok(self.store.timed(audit::head(self.store.reads())).await?)
    }

    /// Drops a batch of entries that are older than `keep`. Returns true if there may be more.
    pub(crate) async fn shorten_audit(&self, now: UnixMs, keep: Duration) -> Result<bool, ServiceError> {
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let old = audit::last_before(tx, now.minus(keep).0, ENTRIES_PER_DROP).await?;
                let Some(last) = old else { return Ok(false) };
                let dropped = last.seq - audit::dropped(tx).await?.seq;
                let detail = json!({ DROPPED: last.to_string() });
                record(tx, now, &Actor::SERVER, Action::AuditShorten, "audit", detail).await?;
                audit::drop_until(tx, last).await?;
                Ok(dropped >= u64::from(ENTRIES_PER_DROP))
            })
        });
        work.await
    }

    /// Records an action that changes nothing in the registry.
    pub(crate) async fn note(
        &self,
        now: UnixMs,
        actor: Actor,
        action: Action,
        target: String,
        detail: Value,
    ) -> Result<(), ServiceError> {
        note(&self.store, now, actor, action, target, detail).await
    }

    /// Records a refused join without waiting for the commit. Unauthenticated clients cause these, so the caller must limit their rate.
    /// `left_out` counts the refusals that were omitted since the last entry.
    pub(crate) fn note_refusal(
        &self,
        now: UnixMs,
        actor: Actor,
        target: String,
        error: &ServiceError,
        left_out: u64,
    ) {
        let detail =
            json!({ "code": error.code().as_str(), "detail": error.to_string(), "left_out": left_out });
        self.store.post::<(), ServiceError, _>(move |tx| {
            Box::pin(async move { record(tx, now, &actor, Action::JoinRefuse, &target, detail).await })
        });
    }
}

/// Why the audit log in a data directory could not be verified.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AuditError {
    /// Entries were changed, removed or added.
    #[error(transparent)]
    Broken(#[from] AuditBroken),
    /// The log does not parse.
    #[error("failed to read the audit log: {0}")]
    Unreadable(String),
    /// The registry can't be opened.
    #[error(transparent)]
    Registry(#[from] OpenError),
    /// The registry has no audit log.
    #[error("no audit log found")]
    NoLog,
}

/// Verifies the audit log in a data directory. The server may be running.
///
/// # Errors
/// [`AuditError`]. Nothing is changed in any case.
pub async fn verify_audit(data: &Path, noted: Option<AuditHead>) -> Result<AuditExtent, AuditError> {
    let mut conn = store::peek_audit(&data.join(files::REGISTRY)).await?.ok_or(AuditError::NoLog)?;
    verify_chain(&mut conn, noted).await
}

/// Verifies a snapshot of the whole audit log.
pub(crate) async fn verify_chain(
    conn: &mut SqliteConnection,
    noted: Option<AuditHead>,
) -> Result<AuditExtent, AuditError> {
    let unreadable = |error: StoreError| AuditError::Unreadable(error.to_string());
    let mut conn = conn.begin().await.map_err(|error| unreadable(error.into()))?;
    let dropped = audit::dropped(&mut conn).await.map_err(unreadable)?;
    let (mut chain, all) = (AuditChain::new(dropped, noted), AuditFilter::default());
    loop {
        let page = audit::page(&mut *conn, chain.head().seq, &all, VERIFY_PAGE_ENTRIES);
        let page = page.await.map_err(unreadable)?;
        if page.is_empty() {
            return Ok(chain.finish()?);
        }
        for row in page {
            chain.check(&row.entry, row.hash)?;
        }
    }
}

fn cleaned(detail: Value) -> Value {
    match detail {
        Value::String(text) => fit_to_be_shown(&text).into(),
        Value::Array(items) => items.into_iter().map(cleaned).collect(),
        Value::Object(members) => {
            members.into_iter().map(|(name, member)| (name, cleaned(member))).collect::<Map<_, _>>().into()
        }
        plain => plain,
    }
}

/// Replaces characters that could deceive a reader: control characters, all kinds of line breaks, and those that change
/// the direction of the text.
fn fit_to_be_shown(text: &str) -> String {
    printable(text).replace('\u{FEFF}', "\u{FFFD}")
}

fn bounded(detail: &Value) -> String {
    let text = canonical_json(detail);
    if text.len() <= MAX_DETAIL_BYTES { text } else { format!("{{\"left_out_bytes\":{}}}", text.len()) }
}

#[cfg(test)]
mod tests;

//! Manages the tokens for the REST API: the admin token, the viewer token, and the scoped tokens
//! stored in the registry.
//!
//! The admin and viewer tokens are each stored in a file, which is either created by the server in
//! the data directory or specified with a flag. They can be rotated in two ways while the server is
//! running:
//!
//! * Through the REST API. The server generates a new token, and the previous one remains valid for
//!   a grace period so that clients can be updated.
//! * By editing the file and reloading the server. In this case, only the token in the file is
//!   valid afterward.
//!
//! A token from a flag replaces the one in the data directory, which is overwritten so that it does
//! not return when the flag is omitted. Replicated servers also record which configured tokens have
//! been replaced, so that a leader with outdated settings does not accept them.
//!
//! When a token becomes invalid, any connections that were opened with it are closed.
//!
//! Only token digests are kept in memory. Once a token has been replaced, its plaintext is not
//! stored anywhere on the server. Each rotation is written to the audit log before it takes effect,
//! so none can go unrecorded.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meetpoint_proto::id::Fingerprint;
use parking_lot::RwLock;
use serde_json::json;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use thiserror::Error;
use tracing::{info, warn};

use crate::config::data_dir::{DataDir, DataError, files};
use crate::config::secrets::SecretsError;
use crate::config::token_history::TokenHistory;
use crate::config::{ConfigError, GivenToken, MIN_ADMIN_TOKEN_LEN, Secret, ServeConfig, read_api_token};
use crate::service::scoped_tokens::ScopedTokens;
use crate::service::{Action, Actor, Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::{StoreError, credentials};
use crate::types::api_scope::{ApiScope, Scopes, TokenName};
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;
use crate::util::random;

/// Random bytes of a token: 160 bits, in as few characters as a person can copy.
const RANDOM_LEN: usize = 20;

/// The permissions of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// May read and change everything.
    Admin,
    /// May only read.
    Viewer,
}

impl Role {
    pub(crate) const ALL: [Self; 2] = [Self::Admin, Self::Viewer];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Viewer => "viewer",
        }
    }

    const fn other(self) -> Self {
        match self {
            Self::Admin => Self::Viewer,
            Self::Viewer => Self::Admin,
        }
    }

    /// The token's file in the data directory.
    const fn file(self) -> &'static str {
        match self {
            Self::Admin => files::ADMIN_TOKEN,
            Self::Viewer => files::VIEWER_TOKEN,
        }
    }

    /// The file in the data directory that holds the previous token's digest and expiry.
    const fn file_before(self) -> &'static str {
        match self {
            Self::Admin => files::ADMIN_TOKEN_BEFORE,
            Self::Viewer => files::VIEWER_TOKEN_BEFORE,
        }
    }

    const fn flag(self) -> &'static str {
        match self {
            Self::Admin => "--admin-token-file",
            Self::Viewer => "--viewer-token-file",
        }
    }

    const fn prefix(self) -> &'static str {
        match self {
            Self::Admin => "mpa1",
            Self::Viewer => "mpv1",
        }
    }

    const fn scope(self) -> ApiScope {
        match self {
            Self::Admin => ApiScope::Admin,
            Self::Viewer => ApiScope::Read,
        }
    }
}

fn mint(prefix: &str) -> Result<String, getrandom::Error> {
    Ok(format!("{prefix}{}", &random::text()?[..RANDOM_LEN * 8 / 5]))
}

/// The value of a new scoped token, and its digest.
pub(crate) fn mint_scoped() -> Result<(String, [u8; 32]), getrandom::Error> {
    let value = mint("mpk1")?;
    let digest = TokenDigest::of(&value);
    Ok((value, digest.0))
}

#[derive(Debug, Clone, Copy)]
struct TokenDigest([u8; 32]);

impl TokenDigest {
    fn of(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }

    /// Compares in constant time: all digests have the same length, and the comparison does not stop early.
    fn is(self, other: Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

/// A token that was valid when it was presented, without its value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VerifiedToken {
    pub(crate) holder: Holder,
    pub(crate) scopes: Scopes,
    /// The cluster to which the token is bound.
    pub(crate) cluster: Option<ClusterId>,
    digest: TokenDigest,
}

impl VerifiedToken {
    pub(crate) const fn digest(self) -> [u8; 32] {
        self.digest.0
    }
}

/// Identifies a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    Role(Role),
    Scoped(TokenName),
}

/// A replaced token that stays valid until `until_ms`.
#[derive(Debug, Clone, Copy)]
struct PreviousToken {
    digest: TokenDigest,
    until_ms: i64,
}

impl PreviousToken {
    /// Takes the place of a revoked token in its file: other servers learn of changed files, and not of deleted ones.
    const ENDED: Self = Self { digest: TokenDigest([0; 32]), until_ms: 0 };

    fn parse(text: &str) -> Option<Self> {
        let (digest, until) = text.split_once(' ')?;
        let digest: Fingerprint = digest.parse().ok()?;
        Some(Self { digest: TokenDigest(*digest.as_bytes()), until_ms: until.parse().ok()? })
    }

    fn text(&self) -> String {
        format!("{} {}\n", Fingerprint::from_bytes(self.digest.0), self.until_ms)
    }
}

/// The origin of a token.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    /// The data directory: the server may write it.
    Data,
    /// A file that a flag names: the operator writes it.
    File(PathBuf),
    /// A flag or the environment. Such a token can't change while the process runs.
    Flag,
}

#[derive(Debug, Clone)]
struct TokenState {
    source: Source,
    digest: TokenDigest,
    before: Option<PreviousToken>,
    /// The configured token has been replaced, and `digest` is that of its successor.
    is_outdated: bool,
}

impl TokenState {
    fn before(&self, now: UnixMs) -> Option<PreviousToken> {
        self.before.filter(|before| now.0 < before.until_ms)
    }

    fn is(&self, now: UnixMs, presented: TokenDigest) -> bool {
        let is_before = self.before(now).is_some_and(|before| before.digest.is(presented));
        self.digest.is(presented) || is_before
    }
}

/// A token's state without its value, safe to show.
pub(crate) struct TokenView {
    pub(crate) role: Role,
    pub(crate) source: Source,
    pub(crate) before_until_ms: Option<i64>,
}

/// A token that was just made.
pub(crate) struct Replacement {
    pub(crate) value: String,
    pub(crate) before_until_ms: Option<i64>,
}

/// Why a token's file could not be reloaded. The current token stays in use.
#[derive(Debug, Error)]
pub(crate) enum RereadError {
    #[error(transparent)]
    Secrets(#[from] SecretsError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0} is missing from the data directory")]
    Missing(&'static str),
    #[error("failed to record the token change in the audit log: {0}")]
    Service(#[from] ServiceError),
}

impl From<DataError> for RereadError {
    fn from(error: DataError) -> Self {
        Self::Secrets(error.into())
    }
}

/// The tokens of the REST interface.
pub(crate) struct ApiTokens {
    data: Arc<DataDir>,
    admin: RwLock<TokenState>,
    viewer: RwLock<TokenState>,
    scoped: Arc<ScopedTokens>,
    /// The tokens that this server has been configured with, if it is replicated.
    history: Option<Arc<TokenHistory>>,
    /// Held during each change, so that files and memory stay consistent.
    changing: tokio::sync::Mutex<()>,
}

impl ApiTokens {
    /// Loads or creates both tokens. Also returns the admin token if it was created now.
    pub(crate) async fn establish(
        config: &ServeConfig,
        data: &Arc<DataDir>,
        service: &Service,
        history: Option<Arc<TokenHistory>>,
        now: UnixMs,
    ) -> Result<(Self, Option<Secret>), ServiceError> {
        let ([admin, viewer], made) = establish_both(config, data)?;

        let tokens = Self {
            data: Arc::clone(data),
            admin: RwLock::new(admin),
            viewer: RwLock::new(viewer),
            scoped: Arc::clone(&service.cache().scoped_tokens),
            history,
            changing: tokio::sync::Mutex::default(),
        };
        for role in Role::ALL {
            let held = tokens.held(role);
            if !matches!(held.source, Source::Data) {
                let digest = tokens.resolve(service, role, held.digest).await?;
                tokens.set(role, |held| TokenState { digest, is_outdated: !digest.is(held.digest), ..held });
                tokens.overwrite_stored(service, now, role).await;
            }
        }

        for warning in tokens.warnings() {
            warn!(code = warning.code(), "{warning}");
        }
        Ok((tokens, made))
    }

    /// Returns a warning for each configured token that has been replaced on another server.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> {
        let outdated = Role::ALL.into_iter().filter(|role| self.slot(*role).read().is_outdated);
        outdated.map(|role| Warning::ApiTokenReplaced(role.as_str()))
    }

    /// Returns the token to accept for a configured one, which is its successor if it was replaced.
    /// Otherwise, it replaces the tokens that this replicated server was configured with before.
    async fn resolve(
        &self,
        service: &Service,
        role: Role,
        configured: TokenDigest,
    ) -> Result<TokenDigest, ServiceError> {
        let Some(history) = &self.history else { return Ok(configured) };
        let former = history.add(role.as_str(), &Fingerprint::from_bytes(configured.0).to_string());

        let work = service.store().write(move |tx| {
            Box::pin(async move {
                if let Some(successor) = credentials::successor(tx, role.as_str(), &configured.0).await? {
                    return Ok(TokenDigest(successor));
                }

                for digest in former.iter().filter_map(|digest| digest.parse::<Fingerprint>().ok()) {
                    credentials::replace_api_token(tx, role.as_str(), digest.as_bytes(), &configured.0)
                        .await?;
                }
                Ok(configured)
            })
        });
        work.await
    }

    /// Overwrites the token in the data directory, which a configured token has replaced. The file
    /// is not deleted, because replicated servers only learn about changed files.
    async fn overwrite_stored(&self, service: &Service, now: UnixMs, role: Role) {
        let work = async {
            let Some(stored) = self.data.read(role.file()).map_err(SecretsError::from)? else {
                return Ok(());
            };

            // The setting may have been copied from this very file, or may refer to it.
            let stored = TokenDigest::of(&stored);
            let is_in_use = Role::ALL.into_iter().any(|role| self.held(role).digest.is(stored));
            let is_flags_file =
                matches!(self.held(role).source, Source::File(path) if self.is_stored_at(role, &path));
            let token = if is_in_use || is_flags_file { None } else { Some(mint(role.prefix())?) };

            self.write(role, token, None).await?;
            share(service, now).await;
            Ok::<_, ServiceError>(())
        };

        if let Err(error) = work.await {
            warn!(
                %error,
                "failed to overwrite {} in the data directory; delete that file, or its token will be \
                 valid again if the server starts without {}",
                role.file(),
                role.flag()
            );
        }
    }

    fn is_stored_at(&self, role: Role, path: &Path) -> bool {
        path.canonicalize()
            .is_ok_and(|path| self.data.file(role.file()).canonicalize().is_ok_and(|own| own == path))
    }

    /// The presented token, for later checks; `None` if it is not valid.
    pub(crate) fn verify(&self, now: UnixMs, presented: &str) -> Option<VerifiedToken> {
        self.find(now, TokenDigest::of(presented))
    }

    /// Whether a token is still valid, with the same rights.
    pub(crate) fn holds(&self, now: UnixMs, token: VerifiedToken) -> bool {
        self.find(now, token.digest).is_some_and(|found| found.holder == token.holder)
    }

    fn find(&self, now: UnixMs, digest: TokenDigest) -> Option<VerifiedToken> {
        if let Some(role) = Role::ALL.into_iter().find(|role| self.slot(*role).read().is(now, digest)) {
            let scopes = Scopes::of([role.scope()]);
            return Some(VerifiedToken { holder: Holder::Role(role), scopes, cluster: None, digest });
        }
        let row = self.scoped.valid(now, &digest.0)?;
        Some(VerifiedToken {
            holder: Holder::Scoped(row.name),
            scopes: row.scopes,
            cluster: row.cluster,
            digest,
        })
    }

    /// The state of both tokens, without their values.
    pub(crate) fn views(&self, now: UnixMs) -> [TokenView; 2] {
        Role::ALL.map(|role| {
            let held = self.held(role);
            let before_until_ms = held.before(now).map(|before| before.until_ms);
            TokenView { role, source: held.source, before_until_ms }
        })
    }

    /// Creates a new token. The current one stays valid for `overlap_ms`; an older one becomes invalid.
    pub(crate) async fn replace(
        &self,
        service: &Service,
        now: UnixMs,
        actor: &Actor,
        role: Role,
        overlap_ms: i64,
    ) -> Result<Replacement, ServiceError> {
        let _changing = self.changing.lock().await;
        let held = self.held(role);
        if !matches!(held.source, Source::Data) {
            return Err(ServiceError::GivenToken(role.flag()));
        }
        let value = mint(role.prefix())?;
        let until_ms = now.0.saturating_add(overlap_ms);
        let before = (overlap_ms > 0).then_some(PreviousToken { digest: held.digest, until_ms });
        let before_until_ms = before.map(|before| before.until_ms);
        let detail = json!({ "by": "request", "before_until_unix_ms": before_until_ms });
        service.note(now, *actor, Action::ApiTokenReplace, role.as_str().to_owned(), detail).await?;
        self.write(role, Some(value.clone()), before).await?;
        self.set(role, |held| TokenState { digest: TokenDigest::of(&value), before, ..held });
        share(service, now).await;
        Ok(Replacement { value, before_until_ms })
    }

    /// Revokes the previous token at once.
    pub(crate) async fn drop_before(
        &self,
        service: &Service,
        now: UnixMs,
        actor: &Actor,
        role: Role,
    ) -> Result<(), ServiceError> {
        let _changing = self.changing.lock().await;
        if self.held(role).before(now).is_none() {
            return Err(ServiceError::NoTokenBefore);
        }
        service.note(now, *actor, Action::ApiTokenDrop, role.as_str().to_owned(), json!({})).await?;
        self.write(role, None, None).await?;
        self.set(role, |held| TokenState { before: None, ..held });
        share(service, now).await;
        Ok(())
    }

    /// Reloads the token files. Returns the roles whose token has changed.
    pub(crate) async fn reread_all(
        &self,
        service: &Service,
        now: UnixMs,
    ) -> Result<Vec<&'static str>, RereadError> {
        let mut replaced = Vec::new();
        for role in Role::ALL {
            if self.reread(service, now, role).await? {
                info!(role = role.as_str(), "API token reloaded from file");
                replaced.push(role.as_str());
            }
        }
        Ok(replaced)
    }

    /// Checks that [`Self::reread_all`] would accept the files.
    pub(crate) fn check(&self) -> Result<(), RereadError> {
        let mut digests = Vec::new();
        for role in Role::ALL {
            let held = self.held(role);
            digests.push(self.read_again(role, &held)?.map_or(held.digest, |text| TokenDigest::of(&text)));
        }
        match digests[..] {
            [admin, viewer] if admin.is(viewer) => Err(SecretsError::SameToken.into()),
            _ => Ok(()),
        }
    }

    /// The content of a token's file; `None` if the token has no file.
    fn read_again(&self, role: Role, held: &TokenState) -> Result<Option<String>, RereadError> {
        Ok(match &held.source {
            Source::Data => {
                let text = self.data.read(role.file())?;
                Some(checked(role, text.ok_or(RereadError::Missing(role.file()))?)?)
            }
            Source::File(path) => Some(read_api_token(role.flag(), path)?.reveal().to_owned()),
            Source::Flag => None,
        })
    }

    /// Reloads one token's file. Returns whether the token has changed.
    async fn reread(&self, service: &Service, now: UnixMs, role: Role) -> Result<bool, RereadError> {
        let _changing = self.changing.lock().await;
        let held = self.held(role);
        let Some(text) = self.read_again(role, &held)? else { return Ok(false) };
        let configured = TokenDigest::of(&text);
        if self.held(role.other()).is(now, configured) {
            return Err(SecretsError::SameToken.into());
        }

        let is_stored = matches!(held.source, Source::Data);
        let digest = if is_stored { configured } else { self.resolve(service, role, configured).await? };
        self.set(role, |held| TokenState { is_outdated: !digest.is(configured), ..held });
        if held.digest.is(digest) {
            return Ok(false);
        }

        let (target, detail) = (role.as_str().to_owned(), json!({ "by": "file" }));
        service.note(now, Actor::SERVER, Action::ApiTokenReplace, target, detail).await?;
        if is_stored {
            self.write(role, None, None).await?;
        }
        self.set(role, |held| TokenState { digest, before: None, ..held });
        if !is_stored {
            self.overwrite_stored(service, now, role).await;
        }
        share(service, now).await;
        Ok(true)
    }

    /// Writes the token files. The previous token's digest is written first, so that a crash in between leaves that token valid.
    async fn write(
        &self,
        role: Role,
        token: Option<String>,
        before: Option<PreviousToken>,
    ) -> Result<(), ServiceError> {
        let data = Arc::clone(&self.data);
        let work = move || -> Result<(), SecretsError> {
            data.write_secret(role.file_before(), &before.unwrap_or(PreviousToken::ENDED).text())?;
            match token {
                Some(token) => Ok(data.write_secret(role.file(), &format!("{token}\n"))?),
                None => Ok(()),
            }
        };
        let written = tokio::task::spawn_blocking(work).await;
        written.map_err(|_| StoreError::Closed)?.map_err(ServiceError::ApiTokenFile)
    }

    fn slot(&self, role: Role) -> &RwLock<TokenState> {
        match role {
            Role::Admin => &self.admin,
            Role::Viewer => &self.viewer,
        }
    }

    fn held(&self, role: Role) -> TokenState {
        self.slot(role).read().clone()
    }

    fn set(&self, role: Role, change: impl FnOnce(TokenState) -> TokenState) {
        let mut held = self.slot(role).write();
        *held = change(held.clone());
    }
}

/// Commits a transaction, which carries the changed files to the other servers. A failure must not keep the new token from its caller.
async fn share(service: &Service, now: UnixMs) {
    if let Err(error) = service.probe(now).await {
        warn!(
            %error,
            "failed to replicate the new API token; the old token may still work after a failover, \
             in which case you must rotate the token again"
        );
    }
}

/// Checks that the admin and viewer tokens are usable.
pub(crate) fn check(config: &ServeConfig, data: &DataDir) -> Result<(), SecretsError> {
    establish_both(config, data)?;
    Ok(())
}

/// Returns the admin and viewer tokens, and the value of the admin token if it was created now.
fn establish_both(
    config: &ServeConfig,
    data: &DataDir,
) -> Result<([TokenState; 2], Option<Secret>), SecretsError> {
    let (admin, made) = establish(Role::Admin, config.admin_token.as_ref(), data)?;
    let (viewer, _) = establish(Role::Viewer, config.viewer_token.as_ref(), data)?;
    if admin.digest.is(viewer.digest) {
        return Err(SecretsError::SameToken);
    }
    Ok(([admin, viewer], made))
}

/// Uses the configured token, else the stored one, else creates one, which is stored and returned.
fn establish(
    role: Role,
    given: Option<&GivenToken>,
    data: &DataDir,
) -> Result<(TokenState, Option<Secret>), SecretsError> {
    if let Some(GivenToken { secret, file }) = given {
        let source = file.clone().map_or(Source::Flag, Source::File);
        let digest = TokenDigest::of(secret.reveal());
        return Ok((TokenState { source, digest, before: None, is_outdated: false }, None));
    }
    let before = data.read(role.file_before())?.map(|text| {
        let damaged = || SecretsError::TokenBefore { file: role.file_before() };
        PreviousToken::parse(&text).ok_or_else(damaged)
    });
    let before = before.transpose()?;
    let held = |text: &str| TokenState {
        source: Source::Data,
        digest: TokenDigest::of(text),
        before,
        is_outdated: false,
    };
    if let Some(stored) = data.read(role.file())? {
        return Ok((held(&checked(role, stored)?), None));
    }
    let text = mint(role.prefix())?;
    data.write_secret(role.file(), &format!("{text}\n"))?;
    let made = text.parse().unwrap_or_else(|never: std::convert::Infallible| match never {});
    Ok((held(&text), Some(made)))
}

fn checked(role: Role, text: String) -> Result<String, SecretsError> {
    if text.len() < MIN_ADMIN_TOKEN_LEN {
        return Err(SecretsError::ApiToken { file: role.file() });
    }
    Ok(text)
}

//! Manages relay credentials: static users, and the secrets used to mint time-limited credentials.
//!
//! The registry is the source of truth. The [`Cache`](super::Cache) holds the active keys, and the
//! STUN server watches it for changes.
//!
//! The current secret is also written to a file in the data directory, for applications that mint
//! their own credentials. If that file contains an unknown secret at startup, the server adopts it,
//! which allows an operator to choose the secret. The file alone would not be enough, because a
//! rotation must atomically store the new secret and record how long the old secret remains valid.

use std::sync::Arc;

use meetpoint_broker::StunCredential;
use meetpoint_proto::PresenceId;
use meetpoint_turn::credentials::MAX_SECRETS;
use meetpoint_turn::users::MAX_USERS;
use meetpoint_turn::{LongTermKeys, MAX_LIFETIME, Secret, Secrets, User};
use serde_json::json;
use tracing::warn;

use super::audit::{Action, Actor, record};
use super::cache::RelaySecrets;
use super::{Service, ServiceError};
use crate::config::data_dir::DataDir;
use crate::config::secrets;
use crate::store::relay::{self, SecretRow, UserRow};
use crate::store::{Store, StoreError, Tx};
use crate::util::clock::{UnixMs, signed_millis};
use crate::util::page::Page;
use crate::util::random;

/// The default lifetime of time-limited credentials: long enough for a meeting, and short enough to limit the harm of a leak.
pub(crate) const DEFAULT_LIFETIME_S: u64 = 12 * 60 * 60;
/// The longest lifetime of time-limited credentials, and so of a revocation.
pub(crate) const MAX_LIFETIME_S: u64 = 7 * 24 * 60 * 60;
/// The longest user of a time-limited username: leaves room for its expiry (RFC 8489, section 14.3).
pub(crate) const MAX_MINTED_USER_LEN: usize = 128;
/// A shorter password can be brute-forced offline from one captured request.
pub(crate) const MIN_PASSWORD_LEN: usize = 8;
/// Longer ones protect no better.
pub(crate) const MAX_PASSWORD_LEN: usize = 128;
/// The longest accepted secret. HMAC-SHA1 hashes keys that exceed its block of 64 bytes anyway.
pub(crate) const MAX_SECRET_LEN: usize = 128;
/// The length of a generated password: base32, so 160 bits, and no character that needs quoting.
const MADE_PASSWORD_LEN: usize = 32;
/// A secret's expiry is extended beyond a credential's by the credential's lifetime divided by this. The credentials of the next hours
/// then need no write.
const EXTENSION_DIVISOR: i64 = 8;

/// The error if there is no secret. A start creates one if needed, and the current one is never dropped.
const NO_SECRET: StoreError = StoreError::Missing("credential secret");
/// How long an allocation lasts after it was refreshed.
const ALLOCATION_MS: i64 = MAX_LIFETIME.as_millis() as i64;

/// A static user, after a change.
#[derive(Debug)]
pub(crate) struct ChangedUser {
    pub(crate) row: UserRow,
    pub(crate) is_new: bool,
    /// The password if it was generated here. It is shown once and not stored.
    pub(crate) made_password: Option<String>,
}

/// Ensures that there is a current secret. One in the data directory that the registry lacks is adopted as the current one: it predates
/// the registry's table, or the operator has put it there. If there is none at all, one is generated.
pub(super) async fn establish_secrets(
    store: &Store,
    data: &DataDir,
    now: UnixMs,
) -> Result<(), ServiceError> {
    let given = secrets::credential_secret(data)?;
    let made = random::text()?;
    let work = store.write(move |tx| {
        Box::pin(async move {
            relay::delete_unneeded_secrets(tx, now.0).await?;
            let known = relay::secrets(&mut **tx).await?;
            match given {
                Some(given) if known.iter().all(|row| row.secret != given) => {
                    // Other programs may have minted credentials with this secret.
                    let needed_until = after(now, MAX_LIFETIME_S);
                    install(tx, now, given, needed_until, DEFAULT_LIFETIME_S).await?;
                    if let Some(SecretRow { id, .. }) = known.first() {
                        warn!(
                            "the credential-secret file has changed, and the previous secret remains \
                             valid until its credentials expire; to revoke it now, run `meetpoint \
                             relay secrets remove {id}`"
                        );
                    }
                    record_added(tx, now, &Actor::SERVER, "file").await
                }
                None if known.is_empty() => {
                    install(tx, now, made, now.0, 0).await?;
                    record_added(tx, now, &Actor::SERVER, "made").await
                }
                _ => Ok(()),
            }
        })
    });
    work.await
}

impl Service {
    /// Mints STUN and TURN credentials, valid until `expires_unix_s`. The secret's expiry is extended first if necessary.
    pub(crate) async fn mint(
        &self,
        now: UnixMs,
        user: &str,
        expires_unix_s: u64,
    ) -> Result<(String, String), ServiceError> {
        let secrets = self.secrets_until(now, expires_unix_s).await?;
        let revoked = self.cache.relay_keys().borrow().restrictions.revoked_unix_ms.get(user).copied();
        Ok(match revoked {
            // The revocation's own time is before the next one's, whatever the clocks of the servers say.
            Some(revoked) => secrets.mint_issued(user, expires_unix_s, revoked),
            None => secrets.mint(user, expires_unix_s),
        })
    }

    /// Returns the secrets, after ensuring that the current one is kept as long as a credential with this expiry needs it.
    async fn secrets_until(&self, now: UnixMs, expires_unix_s: u64) -> Result<Secrets, ServiceError> {
        let expires_ms = i64::try_from(expires_unix_s).unwrap_or(i64::MAX).saturating_mul(1000);
        // An allocation made at the last moment outlives the credential, and so do its requests.
        let grace_ms = signed_millis(self.credential_grace);
        let needed_ms = expires_ms.saturating_add(ALLOCATION_MS).saturating_add(grace_ms);
        let is_kept =
            |known: &RelaySecrets| known.rows.first().is_some_and(|row| row.needed_until_ms >= needed_ms);
        let known = self.cache.relay_secrets();
        if is_kept(&known) {
            return Ok(known.secrets.clone());
        }
        // Concurrent callers share one write.
        let _one_at_a_time = self.prolonging_secret.lock().await;
        loop {
            let known = self.cache.relay_secrets();
            if is_kept(&known) {
                return Ok(known.secrets.clone());
            }
            let id = known.rows.first().ok_or(NO_SECRET)?.id;
            let until_ms = needed_ms.saturating_add((expires_ms - now.0) / EXTENSION_DIVISOR);
            let noted = self.store.write::<_, ServiceError, _>(move |tx| {
                Box::pin(async move { Ok(relay::need_secret(tx, id, until_ms).await?) })
            });
            noted.await?;
        }
    }

    /// Mints credentials for the readiness probe. They expire before a secret could be retired, so nothing is stored.
    pub(crate) fn mint_for_probe(&self, user: &str, expires_unix_s: u64) -> (String, String) {
        self.cache.relay_secrets().secrets.mint(user, expires_unix_s)
    }

    /// Mints credentials for an operator. The audit entry is written outside the lock for secrets, so that many callers share one
    /// commit.
    pub(crate) async fn mint_for_operator(
        &self,
        now: UnixMs,
        actor: Actor,
        user: &str,
        expires_unix_s: u64,
    ) -> Result<(String, String), ServiceError> {
        let credentials = self.mint(now, user, expires_unix_s).await?;
        let detail = json!({ "expires_unix_s": expires_unix_s });
        self.note(now, actor, Action::CredentialsCreate, user.to_owned(), detail).await?;
        Ok(credentials)
    }

    /// Mints credentials for the owner of a pass, and returns them with their expiry, which is not after the pass's. The audit log gets
    /// no entry, because any user could fill it.
    pub(crate) async fn mint_for_pass(
        &self,
        now: UnixMs,
        pass: &str,
        expires_unix_s: u64,
    ) -> Result<((String, String), u64), ServiceError> {
        let verified = self.verify_relay_pass(now, pass).await?;
        let expires_unix_s = expires_unix_s.min(verified.until_unix_s);
        let user = format!("{}/{}", verified.cluster, verified.owner);
        let credentials = self.mint(now, &user, expires_unix_s).await?;
        // A lock-out since the first check has revoked only earlier credentials.
        self.verify_relay_pass(now, pass).await?;
        Ok((credentials, expires_unix_s))
    }

    /// Mints the STUN credential for a node's presence.
    pub(crate) async fn mint_for_presence(
        &self,
        now: UnixMs,
        presence: &PresenceId,
        expires_unix_s: u64,
    ) -> Result<StunCredential, ServiceError> {
        let user = meetpoint_turn::node_user(presence);
        let secrets = self.secrets_until(now, expires_unix_s).await?;
        let (username, password) = secrets.mint(&user, expires_unix_s);
        let stream_nonce = secrets.stream_nonce(&username, now.unsigned() / 1000);
        Ok(StunCredential { username, password, stream_nonce: Some(stream_nonce) })
    }

    /// The accepted secrets, the current one first.
    pub(crate) fn relay_secrets(&self) -> Vec<SecretRow> {
        self.cache.relay_secrets().rows.clone()
    }

    /// Adds a given or generated secret, and mints with it from now on. The previous one is accepted as long as its known credentials
    /// or their allocations may last, and for at least `overlap_s`. Must not be cancelled: the file and the registry change together.
    pub(crate) async fn add_relay_secret(
        &self,
        now: UnixMs,
        actor: &Actor,
        given: Option<String>,
        overlap_s: u64,
    ) -> Result<SecretRow, ServiceError> {
        let (actor, origin) = (*actor, if given.is_some() { "given" } else { "made" });
        let secret = given.map_or_else(random::text, Ok)?;
        Secret::new(secret.as_bytes())?;
        let _one_at_a_time = self.changing_secret.lock().await;
        let known = self.cache.relay_secrets();
        check_room(&known.rows, now, &secret)?;
        // The file is written first: its secret becomes the current one at the next start, so neither a crash nor a full disk can bring
        // back a dropped one.
        self.write_secret_file(secret.clone()).await?;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                relay::delete_unneeded_secrets(tx, now.0).await?;
                install(tx, now, secret, now.0, overlap_s).await?;
                record_added(tx, now, &actor, origin).await?;
                Ok(relay::secrets(&mut **tx).await?)
            })
        });
        match stored.await {
            Ok(stored) => Ok(stored.into_iter().next().ok_or(NO_SECRET)?),
            Err(error) => {
                if let Some(before) = known.rows.first()
                    && let Err(error) = self.write_secret_file(before.secret.clone()).await
                {
                    warn!(
                        %error,
                        "failed to roll back the credential secret file; the file still contains \
                         the new secret, which will be imported at the next startup"
                    );
                }
                Err(error)
            }
        }
    }

    async fn write_secret_file(&self, secret: String) -> Result<(), ServiceError> {
        let data = Arc::clone(&self.data);
        let written = tokio::task::spawn_blocking(move || secrets::write_credential_secret(&data, &secret));
        Ok(written.await.map_err(|_| StoreError::Closed)??)
    }

    /// Drops a secret at once, and with it all credentials that were minted with it.
    pub(crate) async fn drop_relay_secret(
        &self,
        now: UnixMs,
        actor: &Actor,
        id: i64,
    ) -> Result<(), ServiceError> {
        let actor = *actor;
        let dropped = self.store.write(move |tx| {
            Box::pin(async move {
                let rows = relay::secrets(&mut **tx).await?;
                match rows.iter().position(|row| row.id == id) {
                    None => return Err(ServiceError::UnknownRelaySecret),
                    Some(0) => return Err(ServiceError::CurrentRelaySecret),
                    Some(_) => relay::delete_secret(tx, id).await?,
                }
                record(tx, now, &actor, Action::RelaySecretDrop, &id.to_string(), json!({})).await
            })
        });
        dropped.await
    }

    /// Drops the secrets whose credentials and allocations have all expired.
    pub(crate) async fn drop_unneeded_relay_secrets(&self, now: UnixMs) -> Result<(), ServiceError> {
        if self.cache.relay_secrets().rows.iter().skip(1).all(|row| row.needed_until_ms > now.0) {
            return Ok(());
        }
        let dropped = self.store.write::<_, ServiceError, _>(move |tx| {
            Box::pin(async move { Ok(relay::delete_unneeded_secrets(tx, now.0).await?) })
        });
        dropped.await
    }

    /// Makes a static user, or gives a known one another password. Without a password one is made.
    pub(crate) async fn put_relay_user(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: &str,
        password: Option<&str>,
    ) -> Result<ChangedUser, ServiceError> {
        let made_password = match password {
            Some(_) => None,
            None => Some(random::text()?[..MADE_PASSWORD_LEN].to_owned()),
        };
        let password = password.or(made_password.as_deref()).unwrap_or_default();
        let realm = self.cache.relay_users().realm().to_owned();
        let user = User::new(name, &realm, LongTermKeys::derive(name, &realm, password))?;
        let actor = *actor;
        let stored = self.store.write(move |tx| {
            Box::pin(async move {
                let is_new = !relay::has_user(tx, user.name()).await?;
                if is_new && relay::count_users(tx).await? >= MAX_USERS as i64 {
                    return Err(ServiceError::RelayFull("static users"));
                }
                let row = relay::upsert_user(tx, user.name(), user.keys(), now.0).await?;
                let detail = json!({ "is_new": is_new });
                record(tx, now, &actor, Action::RelayUserPut, user.name(), detail).await?;
                Ok((row, is_new))
            })
        });
        let (row, is_new) = stored.await?;
        Ok(ChangedUser { row, is_new, made_password })
    }

    /// At most `limit` static users with a name above `after`.
    pub(crate) async fn relay_users(
        &self,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Page<UserRow>, ServiceError> {
        Ok(self.store.timed(relay::page_users(self.store.reads(), after, limit)).await?)
    }

    /// Returns the static user with this name, if there is one.
    pub(crate) async fn relay_user(&self, name: &str) -> Result<Option<UserRow>, ServiceError> {
        Ok(self.store.timed(relay::find_user(self.store.reads(), name)).await?)
    }

    /// Removes a static user. Its allocations last until they would have to be refreshed.
    pub(crate) async fn remove_relay_user(
        &self,
        now: UnixMs,
        actor: &Actor,
        name: String,
    ) -> Result<(), ServiceError> {
        let actor = *actor;
        let removed = self.store.write(move |tx| {
            Box::pin(async move {
                if !relay::delete_user(tx, &name).await? {
                    return Err(ServiceError::UnknownRelayUser);
                }
                record(tx, now, &actor, Action::RelayUserRemove, &name, json!({})).await
            })
        });
        removed.await
    }
}

/// The time `seconds` after `now`, in milliseconds since 1970.
fn after(now: UnixMs, seconds: u64) -> i64 {
    now.0.saturating_add(i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1000))
}

/// Adds a secret as the current one, and keeps the previous one for `overlap_s`.
async fn install(
    tx: &mut Tx,
    now: UnixMs,
    secret: String,
    needed_until_ms: i64,
    overlap_s: u64,
) -> Result<(), ServiceError> {
    let known = relay::secrets(&mut **tx).await?;
    check_room(&known, now, &secret)?;
    if let Some(before) = known.first() {
        relay::need_secret(tx, before.id, after(now, overlap_s)).await?;
    }
    Ok(relay::insert_secret(tx, &secret, needed_until_ms, now.0).await?)
}

/// Writes the audit entry for the addition of the current secret.
async fn record_added(
    tx: &mut Tx,
    now: UnixMs,
    actor: &Actor,
    origin: &'static str,
) -> Result<(), ServiceError> {
    let rows = relay::secrets(&mut **tx).await?;
    let id = rows.first().ok_or(NO_SECRET)?.id.to_string();
    record(tx, now, actor, Action::RelaySecretAdd, &id, json!({ "origin": origin })).await
}

/// Whether another secret can be accepted next to these.
fn check_room(known: &[SecretRow], now: UnixMs, secret: &str) -> Result<(), ServiceError> {
    if known.iter().any(|row| row.secret == secret) {
        return Err(ServiceError::KnownRelaySecret);
    }
    let is_needed = |(at, row): &(usize, &SecretRow)| *at == 0 || row.needed_until_ms > now.0;
    if known.iter().enumerate().filter(is_needed).count() >= MAX_SECRETS {
        return Err(ServiceError::RelayFull("credential secrets"));
    }
    Ok(())
}

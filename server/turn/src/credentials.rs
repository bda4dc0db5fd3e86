//! Time-limited credentials in the widely used TURN REST API format.
//!
//! The username is `<unix seconds of expiry>:<user>`, and the password is
//! `base64(HMAC-SHA1(secret, username))`. The user part is optional; Prosody and Jitsi omit it. In
//! that case, the username is just a timestamp, and allocations are counted per address rather than
//! per user. As in coturn, the user may also come first, provided that it is not all digits:
//! `<user>:<unix seconds of expiry>`.
//!
//! This format has no issue time, so the server cannot tell whether a credential was issued before
//! or after a revocation. Once a user's credentials have been revoked, any new credentials for that
//! user must use the extended form `<expiry>.<unix milliseconds of issue>:<user>`.
//!
//! Anyone who knows a secret can issue and verify these credentials, so the server stores nothing
//! about their users. For stored users, see [`crate::users`]. Secrets can be rotated without
//! downtime. New credentials are issued with the first entry in [`Secrets`], while credentials
//! issued with any other entry remain valid until that secret is removed from the list.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use hmac::{Hmac, Mac};
use meetpoint_stun::crypto::keyed;
use meetpoint_stun::{IntegrityKey, IntegrityKind};
pub use meetpoint_stun::{PasswordAlgorithm, long_term_key};
use sha1::Sha1;
use thiserror::Error;

/// Shorter secrets can be guessed offline from one observed request.
pub const MIN_SECRET_LEN: usize = 16;
/// Each further secret costs one more HMAC chain for every forged request.
pub const MAX_SECRETS: usize = 4;
/// Base64 of the 20 bytes of HMAC-SHA1.
const PASSWORD_LEN: usize = 28;
/// The digits of an issue time. The fixed number tells it from a user such as `1.2`.
const ISSUE_TIME_LEN: usize = 13;

/// Why a secret, or a list of them, is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SecretError {
    /// Shorter than [`MIN_SECRET_LEN`].
    #[error("credential secret is too short: must be at least {MIN_SECRET_LEN} bytes")]
    TooShort,
    /// No secret, or more than [`MAX_SECRETS`].
    #[error("invalid number of credential secrets: expected 1 to {MAX_SECRETS}, with the current one first")]
    Count,
}

/// Identifies a secret, so that keys derived from it stay valid when the list changes and it is still there. It is a MAC
/// over the empty username, which no credentials have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretId {
    mac: [u8; 8],
    pub(crate) is_guest: bool,
}

/// A credential secret. Only a prepared HMAC is kept, not the bytes.
#[derive(Clone)]
pub struct Secret {
    mac: Hmac<Sha1>,
    id: SecretId,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

impl Secret {
    /// Takes the secret's bytes.
    ///
    /// # Errors
    /// [`SecretError::TooShort`].
    pub fn new(bytes: &[u8]) -> Result<Self, SecretError> {
        if bytes.len() < MIN_SECRET_LEN {
            return Err(SecretError::TooShort);
        }
        Ok(Self::of_any_length(bytes))
    }

    /// Like [`Self::new`], for a secret that an existing application already uses and that may
    /// therefore be shorter than [`MIN_SECRET_LEN`].
    #[must_use]
    pub fn of_any_length(bytes: &[u8]) -> Self {
        let mac: Hmac<Sha1> = keyed(bytes);
        let [a, b, c, d, e, f, g, h, ..] = <[u8; 20]>::from(mac.clone().finalize().into_bytes());
        Self { mac, id: SecretId { mac: [a, b, c, d, e, f, g, h], is_guest: false } }
    }

    /// This secret as that of a guest: another service, whose users are counted and restricted apart from the relay's own.
    #[must_use]
    pub fn for_guest(mut self) -> Self {
        self.id.is_guest = true;
        self
    }

    /// The secret's id.
    #[must_use]
    pub const fn id(&self) -> SecretId {
        self.id
    }

    /// The prepared HMAC, for other uses than a password. Its input must have no digit at its start, and none after its first colon.
    pub(crate) fn mac(&self) -> Hmac<Sha1> {
        self.mac.clone()
    }

    fn password(&self, username: &str) -> [u8; PASSWORD_LEN] {
        let mac = self.mac.clone().chain_update(username).finalize();
        let mut password = [0; PASSWORD_LEN];
        BASE64.encode_mut(&mac.into_bytes(), &mut password);
        password
    }
}

/// The accepted secrets. The first one mints. Clones share one list.
#[derive(Debug, Clone)]
pub struct Secrets(Arc<[Secret]>);

impl Secrets {
    /// Takes the secrets, the current one first.
    ///
    /// # Errors
    /// [`SecretError::Count`].
    pub fn new(secrets: Vec<Secret>) -> Result<Self, SecretError> {
        if secrets.is_empty() || secrets.len() > MAX_SECRETS {
            return Err(SecretError::Count);
        }
        Ok(Self(secrets.into()))
    }

    /// These secrets, and others that are accepted too. The caller limits their number.
    #[must_use]
    pub fn and(&self, others: impl IntoIterator<Item = Secret>) -> Self {
        Self(self.iter().cloned().chain(others).collect())
    }

    /// The password of a username under the current secret.
    #[must_use]
    pub fn password(&self, username: &str) -> String {
        self.current().password(username).iter().copied().map(char::from).collect()
    }

    /// Mints with the current secret, see [`mint`].
    #[must_use]
    pub fn mint(&self, user: &str, expires_unix_s: u64) -> (String, String) {
        mint(self.current(), user, expires_unix_s)
    }

    /// Like [`Self::mint`], with an issue time in the username.
    #[must_use]
    pub fn mint_issued(&self, user: &str, expires_unix_s: u64, issued_unix_ms: u64) -> (String, String) {
        let username = format!("{expires_unix_s}.{issued_unix_ms:0ISSUE_TIME_LEN$}:{user}");
        let password = self.password(&username);
        (username, password)
    }

    pub(crate) fn current(&self) -> &Secret {
        &self.0[0]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Secret> {
        self.0.iter()
    }

    pub(crate) fn holds(&self, id: SecretId) -> bool {
        self.0.iter().any(|secret| secret.id == id)
    }
}

/// Username and password for `user`, valid until `expires_unix_s`.
#[must_use]
pub fn mint(secret: &Secret, user: &str, expires_unix_s: u64) -> (String, String) {
    let username = format!("{expires_unix_s}:{user}");
    let password = secret.password(&username);
    (username, password.iter().copied().map(char::from).collect())
}

/// The key that `username` has under `secret`.
pub(crate) fn key_for(
    secret: &Secret,
    algorithm: PasswordAlgorithm,
    kind: IntegrityKind,
    username: &str,
    realm: &str,
) -> IntegrityKey {
    let password = secret.password(username);
    long_term_key(algorithm, kind, username, realm, &password)
}

/// A time-limited username.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeLimited<'a> {
    expires_unix_s: u64,
    /// 0 if the username has no issue time.
    pub(crate) issued_unix_ms: u64,
    /// The user in `expiry:user` or `user:expiry`. Credentials that differ only in the expiry belong to the same user.
    pub(crate) user: Option<&'a str>,
}

impl<'a> TimeLimited<'a> {
    /// `None` if the username has no expiry before or after its first colon.
    pub(crate) fn parse(username: &'a str) -> Option<Self> {
        // `parse` alone would accept a leading plus sign, and so a second notation of the same user.
        let is_number = |text: &str| text.bytes().all(|b| b.is_ascii_digit());
        let (head, tail) = username.split_once(':').unwrap_or((username, ""));
        let (expiry, issued_unix_ms, user) = match head.split_once('.') {
            Some((expiry, issued))
                if is_number(expiry) && is_number(issued) && issued.len() == ISSUE_TIME_LEN =>
            {
                (expiry, issued.parse::<u64>().ok()?, tail)
            }
            _ if is_number(head) => (head, 0, tail),
            _ => (tail, 0, head),
        };
        let expires_unix_s = is_number(expiry).then(|| expiry.parse().ok())??;
        Some(Self { expires_unix_s, issued_unix_ms, user: Some(user).filter(|user| !user.is_empty()) })
    }

    /// For how long the username has been expired at `unix_s`; `None` if it is valid.
    pub(crate) fn expired_for(self, unix_s: u64) -> Option<Duration> {
        unix_s.checked_sub(self.expires_unix_s).map(Duration::from_secs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_matches_other_implementations() {
        // Made with: printf %s 1700000000:alice | openssl dgst -sha1 -hmac 'north wind and sun' -binary | base64
        let secret = Secret::new(b"north wind and sun").unwrap();
        let (username, password) = mint(&secret, "alice", 1_700_000_000);
        assert_eq!(username, "1700000000:alice");
        assert_eq!(password, "8W833WSWio6ab44YAmBMNLrxutY=");
    }

    #[test]
    fn a_username_has_its_expiry_before_or_after_its_first_colon() {
        let check = |username: &str, expected: Option<(u64, Option<&str>)>| {
            let expected = expected.map(|(expires_unix_s, user)| TimeLimited {
                expires_unix_s,
                issued_unix_ms: 0,
                user,
            });
            assert_eq!(TimeLimited::parse(username), expected, "{username:?}");
        };
        check("1700000000:alice", Some((1_700_000_000, Some("alice"))));
        // Synapse's users have a colon themselves.
        check("1700000000:@alice:example.org", Some((1_700_000_000, Some("@alice:example.org"))));
        check("1700000000", Some((1_700_000_000, None)));
        check("1700000000:", Some((1_700_000_000, None)));
        check("18446744073709551615:a", Some((u64::MAX, Some("a"))));
        check("18446744073709551616:a", None);
        check("+1:a", None);
        check("-1:a", None);
        check(" 1:a", None);
        check(":a", None);
        check("", None);
        check("alice", None);
        check("alice:1700000000", Some((1_700_000_000, Some("alice"))));
        check("alice:1700000000:x", None);
        check("1.2:1700000000", Some((1_700_000_000, Some("1.2"))));
        let issued = TimeLimited { expires_unix_s: 9, issued_unix_ms: 1_700_000_000_123, user: Some("42") };
        assert_eq!(TimeLimited::parse("9.1700000000123:42"), Some(issued));
    }

    #[test]
    fn secrets_are_validated_and_hidden_from_debug() {
        assert_eq!(Secret::new(&[7; 15]).unwrap_err(), SecretError::TooShort);
        let secret = Secret::new(&[7; 16]).unwrap();
        let [same, other] = [[7; 16], [8; 16]].map(|bytes| Secret::new(&bytes).unwrap());
        assert_eq!(secret.id(), same.id());
        assert_ne!(secret.id(), other.id());
        assert_eq!(Secrets::new(vec![]).unwrap_err(), SecretError::Count);
        assert_eq!(Secrets::new(vec![secret.clone(); MAX_SECRETS + 1]).unwrap_err(), SecretError::Count);
        assert_eq!(format!("{secret:?}"), "Secret(..)");
    }
}

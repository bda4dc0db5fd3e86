//! Secrets stored in the data directory: the join token, the seed key (the server's identity key),
//! and the secret for time-limited relay credentials. REST API tokens are handled in `api_tokens`.
//!
//! A join token is an Ed25519 private key rather than an HMAC key. Nodes sign with the token, and
//! the registry stores only the public key, so a leaked registry does not allow an attacker to
//! join.
//!
//! Relay credential secrets are stored in the registry so that a rotation can install the new
//! secret and set the old one's expiry in a single transaction. The current secret is also written
//! to a file for applications that generate their own credentials. Operators can supply their own
//! secret by editing this file: if it differs from the registry at startup, the file takes
//! precedence.

use ed25519_dalek::SigningKey;
use meetpoint_proto::id::{Fingerprint, TokenId};
use meetpoint_proto::{JoinToken, token};
use meetpoint_raft_types::MoveAside;
use thiserror::Error;

use crate::config::data_dir::files::{CREDENTIAL_SECRET, JOIN_TOKEN, SEED_KEY};
use crate::config::data_dir::{DataDir, DataError};
use crate::config::{MIN_ADMIN_TOKEN_LEN, ServeConfig};
use crate::util::random;

const MOVE_FILE: MoveAside = MoveAside("the file");

/// A secret can't be generated, read or written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SecretsError {
    /// The data directory can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The stored join token is malformed.
    #[error(
        "invalid {JOIN_TOKEN} file in the data directory: {0}. Restore the file. To generate a new token \
         instead, {MOVE_FILE}"
    )]
    JoinToken(#[from] token::ParseTokenError),
    /// The stored admin or viewer token is too short.
    #[error(
        "the {file} file in the data directory is too short (minimum {MIN_ADMIN_TOKEN_LEN} characters). \
         Restore the file. To generate a new token instead, {MOVE_FILE}"
    )]
    ApiToken {
        /// The file.
        file: &'static str,
    },
    /// The viewer token would give full access.
    #[error("the viewer token is the same as the admin token; use a different value for one of them")]
    SameToken,
    /// The record of a replaced token is damaged.
    #[error(
        "the {file} file in the data directory is corrupted. Restore the file. Alternatively, to \
         stop accepting the previous token, {MOVE_FILE}"
    )]
    TokenBefore {
        /// The file.
        file: &'static str,
    },
    /// The stored credential secret is malformed.
    #[error(
        "invalid {CREDENTIAL_SECRET} file in the data directory: {0}. Restore the file. To generate a \
         new secret instead, {MOVE_FILE}"
    )]
    Credential(#[from] meetpoint_turn::SecretError),
    /// The stored seed key is malformed.
    #[error(
        "the {SEED_KEY} file in the data directory is corrupted. Restore the file. To generate a \
         new key instead, {MOVE_FILE}. Servers that have pinned the old key will reject the new \
         one"
    )]
    SeedKey,
    /// The system's random number generator failed.
    #[error("the system's random number generator failed: {0}")]
    Random(#[from] getrandom::Error),
}

impl SecretsError {
    /// Whether the cause is a full disk or quota.
    pub(crate) fn is_for_space(&self) -> bool {
        match self {
            Self::Data(DataError::Io { source, .. }) => {
                matches!(source.kind(), std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}

/// The join token: the configured one, else the stored one, else a new one, which is stored. The stored one is
/// rewritten if the server's fingerprint has changed.
pub(crate) fn join_token(
    config: &ServeConfig,
    data: &DataDir,
    fingerprint: Fingerprint,
) -> Result<JoinToken, SecretsError> {
    if let Some(given) = &config.join_token {
        return Ok(given.clone());
    }
    let stored = data.read(JOIN_TOKEN)?.map(|text| text.parse::<JoinToken>()).transpose()?;
    let token = match &stored {
        Some(stored) => stored.with_fingerprint(fingerprint),
        None => JoinToken::mint_requiring_host_proof(random::bytes()?, fingerprint),
    };
    if stored.is_none_or(|stored| stored.reveal() != token.reveal()) {
        data.write_secret(JOIN_TOKEN, &format!("{}\n", token.reveal()))?;
    }
    Ok(token)
}

/// Returns the ID of the join token in the data directory, if that file is present and valid.
pub(crate) fn stored_join_token_id(data: &DataDir) -> Option<TokenId> {
    let token: JoinToken = data.read(JOIN_TOKEN).ok()??.parse().ok()?;
    Some(token.id())
}

/// Writes another fingerprint into the stored join token, if there is one.
pub(crate) fn repin_join_token(data: &DataDir, fingerprint: Fingerprint) -> Result<(), SecretsError> {
    let Some(stored) = data.read(JOIN_TOKEN)? else { return Ok(()) };
    let token = stored.parse::<JoinToken>()?.with_fingerprint(fingerprint);
    Ok(data.write_secret(JOIN_TOKEN, &format!("{}\n", token.reveal()))?)
}

/// The key by which this server proves that it is a seed: the stored one, else a new one, which is stored.
pub(crate) fn seed_key(data: &DataDir) -> Result<SigningKey, SecretsError> {
    if let Some(text) = data.read(SEED_KEY)? {
        // A key has the text form of a fingerprint: both are 32 bytes.
        let bytes: Fingerprint = text.parse().map_err(|_| SecretsError::SeedKey)?;
        return Ok(SigningKey::from_bytes(bytes.as_bytes()));
    }
    let bytes = random::bytes()?;
    data.write_secret(SEED_KEY, &format!("{}\n", Fingerprint::from_bytes(bytes)))?;
    Ok(SigningKey::from_bytes(&bytes))
}

/// The secret of STUN and relay credentials in the data directory, if there is one.
pub(crate) fn credential_secret(data: &DataDir) -> Result<Option<String>, SecretsError> {
    let Some(text) = data.read(CREDENTIAL_SECRET)? else { return Ok(None) };
    meetpoint_turn::Secret::new(text.as_bytes())?;
    Ok(Some(text))
}

/// Writes the current secret to the data directory, for programs that mint credentials themselves.
pub(crate) fn write_credential_secret(data: &DataDir, secret: &str) -> Result<(), SecretsError> {
    if data.read(CREDENTIAL_SECRET)?.as_deref() != Some(secret) {
        data.write_secret(CREDENTIAL_SECRET, &format!("{secret}\n"))?;
    }
    Ok(())
}

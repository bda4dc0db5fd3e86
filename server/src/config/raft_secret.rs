//! The shared secret that replicated servers use to authenticate each other.
//!
//! Anyone who knows this secret can join as a server and read or modify all data. For this reason,
//! it must not be reused for any token or secret that is handed out to nodes or applications.

use std::path::Path;

use meetpoint_io::text_file::read_secret;
use meetpoint_proto::ClusterSecret;
use subtle::ConstantTimeEq as _;

use super::{ConfigError, GivenToken, MIN_SECRET_CHARS, RaftArgs, Secret};

/// The contents of `--secret-file`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftSecret(Secret);

impl RaftSecret {
    /// Reads the secret, if there is one, and checks that it differs from the server's tokens.
    pub(super) fn of(
        args: &RaftArgs,
        join: Option<&Secret>,
        [admin, viewer]: [Option<&GivenToken>; 2],
    ) -> Result<Option<Self>, ConfigError> {
        let Some(path) = &args.secret_file else { return Ok(None) };
        let secret = Self::read(path)?;
        secret.check_differs("join token", join)?;
        secret.check_differs("admin token", admin.map(|token| &token.secret))?;
        secret.check_differs("viewer token", viewer.map(|token| &token.secret))?;
        Ok(Some(secret))
    }

    fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = read_secret(path).map_err(|source| ConfigError::File {
            flag: "--secret-file",
            path: path.into(),
            source,
        })?;
        if text.chars().count() < MIN_SECRET_CHARS {
            return Err(ConfigError::ShortSecret(path.into()));
        }
        Ok(Self(text.into()))
    }

    /// The secret in the form that the servers prove to each other.
    pub(super) fn derive(&self) -> ClusterSecret {
        let text = self.0.reveal();
        text.parse().unwrap_or_else(|_| ClusterSecret::from_phrase(text))
    }

    /// Whether `text` is this secret. A cluster secret has several valid spellings.
    pub(crate) fn matches(&self, text: &str) -> bool {
        let canonical = |text: &str| {
            text.parse::<ClusterSecret>().map_or_else(|_| text.trim().to_owned(), |secret| secret.reveal())
        };
        canonical(self.0.reveal()).as_bytes().ct_eq(canonical(text).as_bytes()).into()
    }

    /// Rejects the value of another setting if it is this secret.
    fn check_differs(&self, setting: &'static str, value: Option<&Secret>) -> Result<(), ConfigError> {
        if value.is_some_and(|value| self.matches(value.reveal())) {
            return Err(ConfigError::RaftSecretReused(setting));
        }
        Ok(())
    }
}

//! The relay's realm, and the secrets of applications that generate their own TURN credentials.
//!
//! Application secrets belong to the process and never enter the registry. They are therefore not
//! rotated, replicated or backed up, and removing one from the configuration revokes it.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use meetpoint_io::text_file::read_text;
use meetpoint_proto::stun::REALM;
use meetpoint_proto::text::trim;
use meetpoint_turn::credentials::MIN_SECRET_LEN;
use tracing::warn;

use crate::config::{ConfigError, RaftSecret, Secret};

/// A request with a wrong password is checked against every secret.
const MAX_APPLICATION_SECRETS: usize = 32;

/// The flags for authenticating TURN clients.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Relay")]
pub struct RelayAuthArgs {
    /// Shared secret of an application that generates its own TURN credentials.
    ///
    /// This corresponds to static-auth-secret in coturn. Repeat the flag for each application, or
    /// put one secret per line in the environment variable. Other users of this machine can see
    /// command-line arguments, so prefer the variable or --relay-secret-file.
    #[arg(
        long = "relay-secret",
        env = "MEETPOINT_RELAY_SECRET",
        value_name = "SECRET",
        hide_env_values = true,
        allow_hyphen_values = true,
        value_parser = secret
    )]
    pub relay_secrets: Vec<Secret>,
    /// File containing shared secrets for TURN credentials, one per line.
    ///
    /// These secrets are accepted in addition to those in --relay-secret. The server rereads the
    /// file when you reload the configuration.
    #[arg(
        long = "relay-secret-file",
        env = "MEETPOINT_RELAY_SECRET_FILE",
        value_name = "FILE",
        value_delimiter = ','
    )]
    pub relay_secret_files: Vec<PathBuf>,
    /// Realm that the relay reports to TURN clients.
    ///
    /// After you change the realm, you must set the password of each static user again. Replicated
    /// servers must all use the same realm.
    #[arg(long, env = "MEETPOINT_RELAY_REALM", value_name = "REALM", default_value = REALM, value_parser = realm)]
    pub relay_realm: String,
}

/// The validated settings for authenticating TURN clients.
#[derive(Debug, Clone)]
pub struct RelayAuth {
    /// The realm.
    pub realm: String,
    /// The application secrets from all flags and files, sorted and without duplicates.
    pub secrets: Vec<Secret>,
}

impl RelayAuthArgs {
    /// Reads the secret files and validates the secrets.
    pub(crate) fn validate(self, raft_secret: Option<&RaftSecret>) -> Result<RelayAuth, ConfigError> {
        let given = self.relay_secrets.iter().flat_map(|value| lines(value.reveal()));
        let mut secrets: Vec<_> = given.map(|line| Secret::from(line.to_owned())).collect();
        for path in &self.relay_secret_files {
            secrets.extend(read_file(path)?);
        }
        secrets.sort_unstable_by(|a, b| a.reveal().cmp(b.reveal()));
        secrets.dedup();

        if secrets.len() > MAX_APPLICATION_SECRETS {
            return Err(ConfigError::TooManyRelaySecrets {
                count: secrets.len(),
                most: MAX_APPLICATION_SECRETS,
            });
        }
        if raft_secret.is_some_and(|raft| secrets.iter().any(|secret| raft.matches(secret.reveal()))) {
            return Err(ConfigError::RaftSecretReused("relay secret"));
        }
        Ok(RelayAuth { realm: self.relay_realm, secrets })
    }
}

impl RelayAuth {
    /// Prepares the secrets for the relay, and logs a warning if any of them are weak.
    pub(crate) fn load_secrets(&self) -> Vec<meetpoint_turn::Secret> {
        let secrets = self.secrets.iter().map(|secret| secret.reveal().as_bytes());
        if secrets.clone().any(|secret| secret.len() < MIN_SECRET_LEN) {
            warn!(
                "a secret in --relay-secret or --relay-secret-file is shorter than {MIN_SECRET_LEN} bytes \
                 and could be guessed; generate a stronger one with `openssl rand -hex 32`"
            );
        }
        secrets.map(meetpoint_turn::Secret::of_any_length).collect()
    }
}

/// A secret may start with a hyphen. But if a script omits the value, the next flag must not become
/// a secret that anyone could guess.
fn secret(text: &str) -> Result<Secret, &'static str> {
    let name = text.strip_prefix("--").and_then(|flag| flag.split('=').next());
    if name.is_some_and(|name| name.chars().all(|c| c.is_ascii_lowercase() || c == '-')) {
        return Err(
            "expected a secret, but found a flag; if this really is the secret, use --relay-secret-file",
        );
    }
    Ok(text.to_owned().into())
}

fn realm(text: &str) -> Result<String, meetpoint_turn::ConfigError> {
    meetpoint_turn::check_realm(text)?;
    Ok(text.to_owned())
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\r', '\n']).map(trim).filter(|line| !line.is_empty())
}

fn read_file(path: &Path) -> Result<Vec<Secret>, ConfigError> {
    let invalid = |reason: &'static str| io::Error::new(io::ErrorKind::InvalidData, reason);
    let secrets = read_text(path).and_then(|text| parse_file(&text).map_err(invalid));
    secrets.map_err(|source| ConfigError::File { flag: "--relay-secret-file", path: path.into(), source })
}

fn parse_file(text: &str) -> Result<Vec<Secret>, &'static str> {
    let is_comment = |line: &str| line.split_whitespace().next() == Some("#");
    let secrets: Vec<_> = lines(text).filter(|line| !is_comment(line)).collect();

    // A reload must not revoke everything because it happened while the file was being rewritten.
    if secrets.is_empty() {
        return Err("the file is empty or contains only comments; write one secret per line");
    }
    if lines(text).count() > 1 && secrets.iter().any(|line| line.starts_with('#')) {
        return Err("a line that starts with # could be a comment or a secret; add a space after # to \
                    make it a comment, or put the secret alone in a separate file");
    }
    Ok(secrets.into_iter().map(|line| line.to_owned().into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_contains_one_secret_per_line() {
        let check = |text: &str, expected: &[&str]| {
            let secrets = parse_file(text).unwrap();
            assert_eq!(secrets.iter().map(Secret::reveal).collect::<Vec<_>>(), expected);
        };
        check("north", &["north"]);
        check("# Synapse\r\n a,b c#d \r\n\r\n#\r\n--talk\r\n", &["a,b c#d", "--talk"]);
        check("#7fq\n", &["#7fq"]);

        for invalid in ["", " \n", "# Synapse\n", "#Synapse\nnorth\n"] {
            assert!(parse_file(invalid).is_err(), "{invalid:?}");
        }
    }
}

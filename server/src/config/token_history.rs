//! Remembers the tokens that one replicated server has been configured with.
//!
//! Replicated servers may be configured with different tokens, so a leader whose token differs from
//! the last leader's has not necessarily replaced it. Only a change on the same server is a
//! replacement. A follower cannot write to the registry, so each server records its values in a
//! local file, and revokes the former ones when it leads.
//!
//! The file contains one line per value, with the kind of token and an ID or a digest.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{self, Mode};
use meetpoint_proto::id::Fingerprint;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tracing::warn;

use super::ServeConfig;
use super::data_dir::DataError;
use super::data_dir::files::TOKEN_HISTORY;

/// The kind of the lines for join tokens. API tokens use the name of their role.
pub(crate) const JOIN: &str = "join";

/// The IDs and digests of all tokens that this server's settings have contained.
#[derive(Debug)]
pub(crate) struct TokenHistory {
    path: PathBuf,
    lines: Mutex<BTreeSet<String>>,
}

impl TokenHistory {
    /// Reads the history from the data directory, and adds the configured tokens to it.
    pub(crate) fn open(config: &ServeConfig) -> Result<Self, DataError> {
        let path = config.data.join(TOKEN_HISTORY);
        let lines = read_lines(&path).map_err(|source| DataError::Io { path: path.clone(), source })?;
        let history = Self { path, lines: Mutex::new(lines) };

        if let Some(token) = &config.join_token {
            history.add(JOIN, &token.id().to_string());
        }
        for (role, token) in [("admin", &config.admin_token), ("viewer", &config.viewer_token)] {
            if let Some(token) = token {
                let digest = Fingerprint::from_bytes(Sha256::digest(token.secret.reveal()).into());
                history.add(role, &digest.to_string());
            }
        }
        Ok(history)
    }

    /// Records the current value of a token, and returns all other values that it has had.
    pub(crate) fn add(&self, kind: &str, value: &str) -> Vec<String> {
        let mut lines = self.lines.lock();

        if lines.insert(format!("{kind} {value}")) {
            let text = lines.iter().fold(String::new(), |text, line| text + line + "\n");
            if let Err(error) = file::write(&self.path, "new", Mode::Private, text.as_bytes()) {
                warn!(
                    path = %self.path.display(),
                    %error,
                    "failed to record the {kind} token, so replacing it later may not revoke it"
                );
            }
        }

        let values = lines.iter().filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' '));
        values.filter(|former| *former != value).map(str::to_owned).collect()
    }
}

fn read_lines(path: &Path) -> io::Result<BTreeSet<String>> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(text.lines().map(str::to_owned).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(error),
    }
}

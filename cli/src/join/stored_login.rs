//! The cluster settings that `meetpoint login` saves in `login.json` for use by other commands.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use meetpoint::Pins;
use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::token::JoinToken;
use serde::{Deserialize, Serialize};

use crate::exit::Failure;
use crate::os::config_dir;

/// The stored settings for joining a cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) rendezvous: Vec<String>,
    pub(crate) cluster: Option<String>,
    pub(crate) join_token: Option<String>,
    pub(crate) fingerprints: Vec<Fingerprint>,
    pub(crate) insecure_http: bool,
    /// The name of this machine in the cluster.
    #[serde(default)]
    pub(crate) name: Option<String>,
    /// The cluster's servers at the time of the login.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) known_servers: Vec<String>,
    /// The id of the invitation or token that was exchanged for `join_token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) exchanged_token: Option<String>,
}

impl Login {
    /// The fingerprints of the cluster's servers.
    pub(crate) fn pins(&self) -> Vec<Fingerprint> {
        let token = self.join_token.as_deref().and_then(|token| token.parse::<JoinToken>().ok());
        let of_token = token.and_then(|token| token.fingerprint());
        of_token.into_iter().chain(self.fingerprints.iter().copied()).collect()
    }

    /// Returns the pins with which a node of this login verifies the servers.
    pub(crate) fn server_pins(&self) -> Pins {
        let token = self.join_token.as_deref().and_then(|token| token.parse::<JoinToken>().ok());
        Pins::of_server(&self.fingerprints, token.as_ref())
    }
}

pub(crate) fn file() -> Option<PathBuf> {
    config_dir::folder().map(|folder| folder.join("login.json"))
}

/// The login that was remembered, if there is one.
pub(crate) fn remembered() -> Result<Option<Login>, Failure> {
    let Some(file) = file() else { return Ok(None) };
    match std::fs::read(&file) {
        // The parser's message may have the token.
        Ok(text) => serde_json::from_slice(&text).map(Some).map_err(|error| {
            Failure::usage(format!(
                "invalid login file {} (error on line {}); run `meetpoint login` again",
                file.display(),
                error.line()
            ))
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::usage(config_dir::unusable(&file, &error))),
    }
}

/// Writes a private file of the user, as JSON. Several processes may write it concurrently.
pub(crate) fn keep(file: &Path, content: &impl Serialize) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        config_dir::create(folder)?;
    }
    let mut part = AtomicFile::create_unique(file, "part", Mode::Private)?;
    part.write_all(&serde_json::to_vec_pretty(content)?)?;
    config_dir::give(part.path())?;
    part.commit()
}

/// Remembers another name for this machine, if it is logged in.
pub(crate) fn rename(name: &str) -> Result<(), Failure> {
    let (Some(file), Some(login)) = (file(), remembered()?) else { return Ok(()) };
    if login.name.as_deref() == Some(name) {
        return Ok(());
    }
    let login = Login { name: Some(name.to_owned()), ..login };
    keep(&file, &login).map_err(|error| Failure::failed(config_dir::unusable(&file, &error)))
}

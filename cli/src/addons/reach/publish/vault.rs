//! The file beside a machine's key with the secret of its links, and the certificates of its sealed offers.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use futures_util::future::BoxFuture;
use meetpoint_ingress::Vault;
use meetpoint_io::file::{self, Mode};
use parking_lot::Mutex;

use crate::os::config_dir;

/// No host name has a space.
const SECRET_ENTRY: &str = "link secret";

/// The entries, and their file. A machine without a key file has them only in memory. Clones share the entries.
#[derive(Clone)]
pub(super) struct FileVault {
    path: Option<PathBuf>,
    entries: Arc<Mutex<BTreeMap<String, String>>>,
}

impl FileVault {
    /// Reads the file. If it is unusable, links end and certificates are ordered again.
    pub(super) fn open(key: Option<&Path>) -> Self {
        let path = key.map(|key| key.with_added_extension("published"));
        let read = |path: &PathBuf| io::Result::Ok(serde_json::from_slice(&std::fs::read(path)?)?);
        let entries = path.as_ref().and_then(|path| match read(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(
                    error = config_dir::unusable(path, &error),
                    "failed to load publishing state; existing links to this machine's services \
                     are no longer valid"
                );
                None
            }
            read => read.ok(),
        });
        Self { path, entries: Arc::new(Mutex::new(entries.unwrap_or_default())) }
    }

    pub(super) fn entries(&self) -> Vec<(String, String)> {
        self.entries.lock().clone().into_iter().collect()
    }

    /// The secret of links and cookies. It is made at its first use.
    pub(super) fn secret(&self) -> Result<String, String> {
        let known = self.entries.lock().get(SECRET_ENTRY).cloned();
        known.map_or_else(|| self.replace_secret(), Ok)
    }

    pub(super) fn replace_secret(&self) -> Result<String, String> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(|error| format!("failed to generate random bytes: {error}"))?;
        let secret = HEXLOWER.encode(&bytes);
        self.set(SECRET_ENTRY, Some(secret.clone())).map_err(|error| error.to_string())?;
        Ok(secret)
    }

    fn set(&self, name: &str, text: Option<String>) -> io::Result<()> {
        let mut entries = self.entries.lock();
        let mut changed = entries.clone();
        changed.remove(name);
        changed.extend(text.map(|text| (name.to_owned(), text)));
        if let Some(path) = &self.path {
            let written = file::write(path, "part", Mode::Private, &serde_json::to_vec(&changed)?);
            written
                .and_then(|()| config_dir::give(path))
                .map_err(|error| io::Error::other(config_dir::unusable(path, &error)))?;
        }
        *entries = changed;
        Ok(())
    }
}

impl Vault for FileVault {
    fn save<'a>(&'a self, name: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>> {
        let (vault, name) = (self.clone(), name.to_owned());
        Box::pin(async move { tokio::task::spawn_blocking(move || vault.set(&name, text)).await? })
    }
}

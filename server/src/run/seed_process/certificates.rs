//! Automatic certificates on a seed, which stores them in a file because it has no registry.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_acme::{Certificates, Vault};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::config::ServeConfig;
use crate::config::data_dir::DataDir;
use crate::net::challenge_listener::ChallengeListener;
use crate::net::identity::Identity;
use crate::run::acme::{self, Acme};
use crate::run::server::StartError;

/// The file in the data directory that contains the certificates and the ACME account key.
const FILE: &str = "tls/acme.json";

/// Loads the stored certificates, and returns the future that orders and renews them.
pub(super) fn open(
    config: &ServeConfig,
    data: &Arc<DataDir>,
    identity: &Arc<Identity>,
    listener: ChallengeListener,
) -> Result<BoxFuture<'static, Infallible>, StartError> {
    acme::log_mode(config, false);
    if !config.acme.is_enabled() {
        return Ok(Box::pin(std::future::pending()));
    }

    let text = data.read(FILE)?;
    let entries = serde_json::from_str(text.as_deref().unwrap_or("{}")).unwrap_or_else(|_| {
        warn!(path = %data.file(FILE).display(), "certificate file is corrupt; ordering a new certificate");
        BTreeMap::<String, String>::new()
    });

    let stored = entries.clone().into_iter().collect();
    let vault = FileVault { data: Arc::clone(data), entries: Mutex::new(entries) };
    let certificates =
        Certificates::new(acme::settings(config, identity, None, None)?, stored, Box::new(vault));
    let acme = Acme::new(certificates, identity, config.acme_names());

    Ok(Box::pin(async move {
        tokio::select! {
            never = acme.run(Vec::new) => never,
            never = listener.run(acme.certificates.challenges().clone()) => never,
        }
    }))
}

struct FileVault {
    data: Arc<DataDir>,
    entries: Mutex<BTreeMap<String, String>>,
}

impl Vault for FileVault {
    fn save<'a>(&'a self, name: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let mut entries = self.entries.lock().await;
            match text {
                Some(text) => entries.insert(name.to_owned(), text),
                None => entries.remove(name),
            };

            let content = serde_json::to_string(&*entries)?;
            let data = Arc::clone(&self.data);
            spawn_blocking(move || data.write_secret(FILE, &content)).await?.map_err(io::Error::other)
        })
    }
}

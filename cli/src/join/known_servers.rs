//! Caches a cluster's server list in `servers.json`, so that a node can start even if its
//! configured server is down.

use std::path::PathBuf;

use meetpoint_proto::id::Fingerprint;
use serde::{Deserialize, Serialize};

use super::stored_login::{self, Login};
use crate::exit::Failure;
use crate::os::config_dir;

/// The number of clusters in the cache. The one that was updated longest ago is dropped first.
const MAX_CLUSTERS: usize = 16;

/// The settings that identify a cluster. Fingerprints distinguish servers at one address.
#[derive(PartialEq, Serialize, Deserialize)]
struct ClusterKey {
    rendezvous: Vec<String>,
    cluster: Option<String>,
    pins: Vec<Fingerprint>,
}

impl From<&Login> for ClusterKey {
    fn from(login: &Login) -> Self {
        Self { rendezvous: login.rendezvous.clone(), cluster: login.cluster.clone(), pins: login.pins() }
    }
}

#[derive(Serialize, Deserialize)]
struct Entry {
    key: ClusterKey,
    servers: Vec<String>,
}

/// Returns the cached servers of the cluster that is joined using these settings.
pub(super) fn cached(settings: &Login) -> Vec<String> {
    let key = ClusterKey::from(settings);
    let entry = read_cache().into_iter().find(|entry| entry.key == key);
    entry.map(|entry| entry.servers).unwrap_or_default()
}

/// Stores the servers of the cluster that was joined using these settings.
pub(crate) fn store(settings: &Login, servers: Vec<String>) -> Result<(), Failure> {
    let Some(file) = cache_file() else { return Ok(()) };
    if servers.is_empty() || cached(settings) == servers {
        return Ok(());
    }

    let key = ClusterKey::from(settings);
    let mut cache = read_cache();
    cache.retain(|entry| entry.key != key);
    cache.insert(0, Entry { key, servers });
    cache.truncate(MAX_CLUSTERS);
    stored_login::keep(&file, &cache).map_err(|error| Failure::failed(config_dir::unusable(&file, &error)))
}

fn cache_file() -> Option<PathBuf> {
    config_dir::folder().map(|folder| folder.join("servers.json"))
}

/// A cache that is missing or damaged counts as empty.
fn read_cache() -> Vec<Entry> {
    let text = cache_file().and_then(|file| std::fs::read(file).ok()).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

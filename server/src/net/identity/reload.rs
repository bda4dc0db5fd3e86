//! Reloads the certificate when its files change and logs any certificate warnings.
//!
//! Certificate renewal tools replace the files without notifying the server, so this module watches
//! them for changes. Reloads requested by the operator are handled in
//! [`crate::lifecycle::config_reload`].

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};
use tracing::{error, info, warn};

use super::{Identity, Reloaded};
use crate::config::data_dir::DataDir;
use crate::config::secrets;
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// How often the files' stamps are checked. Certificates are renewed days before they expire; the interval is this
/// short for operators who replace one by hand and wait to see the result.
const WATCH_INTERVAL: Duration = Duration::from_secs(30);

/// A certificate that a process uses.
pub(crate) struct Watched {
    pub(crate) identity: Arc<Identity>,
    /// The data directory whose join token pins this certificate, if the process writes that token.
    pub(crate) data: Option<Arc<DataDir>>,
}

impl Watched {
    /// Reloads the files if they have changed, and returns the warnings about the certificate.
    fn check(&self) -> Vec<Warning> {
        // If the files are rejected, the warnings say so.
        if self.identity.is_outdated()
            && let Ok(reloaded) = self.identity.reload()
        {
            match (reloaded, &self.data) {
                (Reloaded::Same, _) => {}
                (Reloaded::Rekeyed { .. }, Some(data)) => repin(reloaded, data),
                _ => info!("renewed TLS certificate loaded; new connections will use it"),
            }
        }
        self.identity.file_warnings(UnixMs::now())
    }
}

/// Checks the certificates that `in_use` returns at regular intervals.
pub(crate) async fn watch(in_use: impl Fn() -> Vec<Watched>) -> Infallible {
    let mut logged = BTreeSet::new();
    let mut ticks = interval(WATCH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        ticks.tick().await;

        // The files may be on a slow disk.
        let certificates = in_use();
        let check = move || certificates.iter().flat_map(Watched::check).collect::<Vec<_>>();
        let Ok(warnings) = tokio::task::spawn_blocking(check).await else { continue };

        // A text with a number of days changes daily, and so is logged daily.
        let mut texts = BTreeSet::new();
        for warning in warnings {
            let text = warning.to_string();
            if texts.insert(text.clone()) && !logged.contains(&text) {
                warn!(code = warning.code(), "{text}");
            }
        }
        logged = texts;
    }
}

/// After a change of the key: logs a warning, and writes the new fingerprint into the stored join token.
pub(crate) fn repin(reloaded: Reloaded, data: &DataDir) {
    let Reloaded::Rekeyed { before, after } = reloaded else { return };
    warn!(
        %before, %after,
        "the new TLS certificate uses a different key; nodes that pinned the old fingerprint need \
         a new join token to connect"
    );
    if let Err(error) = secrets::repin_join_token(data, after) {
        error!(%error, "failed to update the fingerprint in the stored join token");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::TlsFiles;

    fn write_cert(files: &TlsFiles, key: &rcgen::KeyPair) {
        let params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        // Each has a random serial number, so two of one key differ.
        std::fs::write(&files.cert, params.self_signed(key).unwrap().pem()).unwrap();
    }

    fn write_pair(dir: &Path) -> (TlsFiles, rcgen::KeyPair) {
        let files = TlsFiles { cert: dir.join("cert.pem"), key: dir.join("key.pem") };
        let key = rcgen::KeyPair::generate().unwrap();
        write_cert(&files, &key);
        std::fs::write(&files.key, key.serialize_pem()).unwrap();
        (files, key)
    }

    #[test]
    fn files_that_do_not_match_change_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (files, key) = write_pair(dir.path());
        let identity = Identity::load(&files).unwrap();
        let before = identity.fingerprint();
        let refused = |part: &str| {
            let error = identity.reload().unwrap_err().to_string();
            assert!(error.contains(part), "{part:?} is not in: {error}");
            assert_eq!(identity.fingerprint(), before);
        };
        assert_eq!(identity.reload().unwrap(), Reloaded::Same);
        write_cert(&files, &key);
        assert_eq!(identity.reload().unwrap(), Reloaded::Renewed);
        let other = rcgen::KeyPair::generate().unwrap();
        write_cert(&files, &other);
        refused("cert.pem: certificate does not match the private key");
        std::fs::write(&files.cert, "").unwrap();
        refused("cert.pem: not a PEM certificate");
        std::fs::remove_file(&files.cert).unwrap();
        refused("cert.pem: No such file");
        write_cert(&files, &other);
        std::fs::write(&files.key, "no key").unwrap();
        refused("key.pem: not a PEM private key");
        std::fs::write(&files.key, other.serialize_pem()).unwrap();
        let after = match identity.reload().unwrap() {
            Reloaded::Rekeyed { before: old, after } if old == before => after,
            other => panic!("{other:?}"),
        };
        assert_eq!(identity.fingerprint(), after);
        assert_ne!(after, before);
    }

    /// A certificate made by `openssl x509 -req` without extensions, and its key, which is used nowhere else.
    const VERSION_1_PAIR: [&str; 2] = [
        "-----BEGIN CERTIFICATE-----\n\
         MIIBJDCBywIUR305k8l7sH1LBBvhru/kfK3Q/A4wCgYIKoZIzj0EAwIwFDESMBAG\n\
         A1UEAwwJbG9jYWxob3N0MCAXDTI2MTIyNDE3MDM0OFoYDzIxMjYxMTMwMTcwMzQ4\n\
         WjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\n\
         AAS73W1XxcC7zAlkUqFYTWL8YbXEWUxgj9w2QjIeBZ3RSrNaxGrAaTpauAAQ4kVe\n\
         K8zB7gruYsLOeb6OzfD9aUcIMAoGCCqGSM49BAMCA0gAMEUCIQCnS+xYNv1uBujw\n\
         kUkddTGM0OjOXmjuBis58R73Y9nezAIgBwg9DextxYs6Bd4W+3bXXTNhjFuR75M/\n\
         nt6bqXfxrvI=\n\
         -----END CERTIFICATE-----",
        "-----BEGIN PRIVATE KEY-----\n\
         MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgfxDafHQ8I+XY8K3r\n\
         zBonfrUjx7HkGrEvNKL5IPS6oO2hRANCAAS73W1XxcC7zAlkUqFYTWL8YbXEWUxg\n\
         j9w2QjIeBZ3RSrNaxGrAaTpauAAQ4kVeK8zB7gruYsLOeb6OzfD9aUcI\n\
         -----END PRIVATE KEY-----",
    ];

    #[test]
    fn version_1_certificate_is_refused_for_its_version() {
        let dir = tempfile::tempdir().unwrap();
        let files = TlsFiles { cert: dir.path().join("cert.pem"), key: dir.path().join("key.pem") };
        for (file, text) in [&files.cert, &files.key].into_iter().zip(VERSION_1_PAIR) {
            std::fs::write(file, text).unwrap();
        }
        let error = Identity::load(&files).unwrap_err().to_string();
        assert!(error.contains("--tls-cert") && error.contains("version 3"), "{error}");
    }

    #[test]
    fn the_certificates_of_a_chain_may_be_in_any_order() {
        let dir = tempfile::tempdir().unwrap();
        let (files, _) = write_pair(dir.path());
        let own = std::fs::read_to_string(&files.cert).unwrap();
        let before = Identity::load(&files).unwrap().fingerprint();
        write_cert(&files, &rcgen::KeyPair::generate().unwrap());
        let other = std::fs::read_to_string(&files.cert).unwrap();
        std::fs::write(&files.cert, other + &own).unwrap();
        assert_eq!(Identity::load(&files).unwrap().fingerprint(), before);
    }

    /// The paused clock advances whenever all tasks wait.
    #[tokio::test(start_paused = true)]
    async fn changed_files_are_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let (files, _) = write_pair(dir.path());
        let identity = Arc::new(Identity::load(&files).unwrap());
        let data = Arc::new(DataDir::open(&dir.path().join("data")).unwrap());
        let watched = Arc::clone(&identity);
        tokio::spawn(watch(move || {
            vec![Watched { identity: Arc::clone(&watched), data: Some(Arc::clone(&data)) }]
        }));
        let before = identity.fingerprint();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let changed = tokio::time::Instant::now();
        // A new certificate without its key is refused; both together are used.
        let other = rcgen::KeyPair::generate().unwrap();
        write_cert(&files, &other);
        tokio::time::sleep(WATCH_INTERVAL).await;
        assert_eq!(identity.fingerprint(), before);
        std::fs::write(&files.key, other.serialize_pem()).unwrap();
        while identity.fingerprint() == before {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(changed.elapsed() < 3 * WATCH_INTERVAL);
        }
    }
}

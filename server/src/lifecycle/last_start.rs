//! Compares a server's settings with those of its last start.
//!
//! The server logs every difference. If a change takes away a [`Dependency`], the server also shows
//! a warning in its status. That warning outlasts restarts and reloads, which may be unattended. It
//! ends when the setting is restored, or after [`WARNING_LIFETIME`].

mod provided;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use data_encoding::HEXLOWER;
use meetpoint_io::file::{AtomicFile, Mode};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::shown::{HIDDEN, without_passwords};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};

use crate::config::data_dir::{absolute, files, give_to_owner_of};
use crate::config::{Origin, ServeConfig, Setting};
use crate::net::ports::{self, Port};
use crate::types::warning::{Dependency, Warning};
use crate::util::clock::UnixMs;
use crate::util::random;
use provided::Provided;

/// Long enough for an operator to notice a change that was deployed unattended.
const WARNING_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The record of a start, which the next start compares itself with.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LastStart {
    version: String,
    /// The values of the flags that are set, without secrets.
    settings: BTreeMap<String, String>,
    salt: String,
    /// The salted digests of the credentials that are set.
    credentials: BTreeMap<String, String>,
    provided: Provided,
    losses: BTreeMap<Dependency, Loss>,
    ports: Vec<Port>,
}

/// A dependency that the current start does not fully provide.
#[derive(Debug, Serialize, Deserialize)]
struct Loss {
    /// The values before the first change. Returning to them ends the loss, whatever was in between.
    expected: BTreeSet<String>,
    until_ms: i64,
}

/// The facts about a start that are not in its configuration.
pub(crate) struct Start<'a> {
    pub(crate) settings: &'a [Setting],
    pub(crate) relay_ips: &'a [IpAddr],
    pub(crate) fingerprint: Fingerprint,
    /// The registry shows that an earlier start had a TURN relay, which this one lacks.
    pub(crate) has_lost_relay: bool,
}

impl LastStart {
    /// Logs what has changed since the last start, and records this one in the data directory.
    pub(crate) fn record(now: UnixMs, config: &ServeConfig, start: &Start<'_>) -> Self {
        let previous = read(&config.data);
        let salt =
            previous.as_ref().map_or_else(|| random::text().unwrap_or_default(), |old| old.salt.clone());

        let mut record = Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            settings: shown_settings(start.settings),
            credentials: credential_digests(config, start.fingerprint, &salt),
            salt,
            provided: Provided::of(config, start.fingerprint),
            losses: BTreeMap::new(),
            ports: ports::needed(config, start.relay_ips).into_iter().map(|needed| needed.port).collect(),
        };
        if let Some(previous) = previous {
            record.log_changes(&previous);
            record.find_losses(now, previous.provided, previous.losses);
        } else if start.has_lost_relay {
            // Earlier releases have left no record.
            record.find_losses(now, Provided::only(Dependency::Relay), BTreeMap::new());
        }

        for warning in record.warnings(now) {
            warn!(code = warning.code(), "{warning}");
        }
        record.save(&config.data);
        record
    }

    /// Returns a warning for each dependency that a recent change has taken away.
    pub(crate) fn warnings(&self, now: UnixMs) -> Vec<Warning> {
        let recent = self.losses.iter().filter(|(_, loss)| now.0 < loss.until_ms);
        recent.map(|(dependency, _)| Warning::SettingChanged(*dependency)).collect()
    }

    /// A failure is only logged, because the server must also start on a full disk.
    fn save(&self, data: &Path) {
        let path = data.join(files::LAST_START);
        let write = || {
            let mut file = AtomicFile::create(&path, "new", Mode::Private)?;
            give_to_owner_of(file.as_file(), data)?;
            file.write_all(&serde_json::to_vec_pretty(self).map_err(io::Error::other)?)?;
            file.commit_unsynced()
        };

        if let Err(error) = write() {
            warn!(%error, file = %absolute(&path).display(), "failed to record the settings for the next start");
        }
    }

    fn log_changes(&self, previous: &Self) {
        if self.version != previous.version {
            info!(from = previous.version, to = self.version, "the version has changed since the last start");
        }

        for (name, from, to) in differences(&previous.settings, &self.settings) {
            let from = from.unwrap_or("(not set)");
            let to = to.unwrap_or("(not set)");
            info!(from, to, "--{name} has changed since the last start");
        }

        // A credential that was added or removed has been logged as a setting.
        for (name, from, to) in differences(&previous.credentials, &self.credentials) {
            if from.is_some() && to.is_some() {
                info!("the {name} has changed since the last start");
            }
        }
    }

    fn find_losses(&mut self, now: UnixMs, previous: Provided, mut losses: BTreeMap<Dependency, Loss>) {
        self.provided.inherit(&previous);
        losses.retain(|_, loss| now.0 < loss.until_ms);

        let until_ms = now.plus(WARNING_LIFETIME).0;
        for (dependency, expected) in previous.into_entries() {
            let is_changed = !self.provided.covers(dependency, &expected);
            let loss = losses.entry(dependency).or_insert(Loss { expected, until_ms });
            if is_changed {
                loss.until_ms = until_ms;
            }
        }

        losses.retain(|dependency, loss| !self.provided.covers(*dependency, &loss.expected));
        self.losses = losses;
    }
}

/// Returns the ports of the server that was last started in this data directory, if they are known.
pub(crate) fn ports(data: &Path) -> Option<Vec<Port>> {
    read(data).map(|record| record.ports)
}

/// A missing or unreadable record only means that there is nothing to compare with.
fn read(data: &Path) -> Option<LastStart> {
    serde_json::from_slice(&std::fs::read(data.join(files::LAST_START)).ok()?).ok()
}

fn shown_settings(settings: &[Setting]) -> BTreeMap<String, String> {
    let shown = |setting: &Setting| {
        let values: Vec<_> = setting.values.iter().map(|value| without_passwords(value)).collect();
        (setting.name.clone(), if setting.is_secret { HIDDEN.to_owned() } else { values.join(",") })
    };
    settings.iter().filter(|setting| setting.origin != Origin::Default).map(shown).collect()
}

fn credential_digests(
    config: &ServeConfig,
    fingerprint: Fingerprint,
    salt: &str,
) -> BTreeMap<String, String> {
    let relay_secrets: Vec<_> = config.relay_auth.secrets.iter().map(|secret| secret.reveal()).collect();
    let credentials = [
        ("TLS key", Some(fingerprint.to_string())),
        ("join token", config.join_token.as_ref().map(|token| token.id().to_string())),
        ("admin token", config.admin_token.as_ref().map(|token| token.secret.reveal().to_owned())),
        ("viewer token", config.viewer_token.as_ref().map(|token| token.secret.reveal().to_owned())),
        ("list of relay secrets", (!relay_secrets.is_empty()).then(|| relay_secrets.join("\n"))),
    ];

    let digest =
        |value: String| HEXLOWER.encode(&Sha256::new_with_prefix(salt).chain_update(value).finalize());
    credentials.into_iter().filter_map(|(name, value)| Some((name.to_owned(), digest(value?)))).collect()
}

/// Returns each key whose value differs, with its old and its new value.
fn differences<'a>(
    old: &'a BTreeMap<String, String>,
    new: &'a BTreeMap<String, String>,
) -> impl Iterator<Item = (&'a str, Option<&'a str>, Option<&'a str>)> {
    let keys: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    keys.into_iter()
        .map(|key| (key.as_str(), old.get(key).map(String::as_str), new.get(key).map(String::as_str)))
        .filter(|(_, old, new)| old != new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ServeArgs;

    const HOUR: Duration = Duration::from_secs(60 * 60);

    #[test]
    fn a_warning_outlasts_restarts_until_it_expires() {
        let dir = tempfile::tempdir().unwrap();
        let start = |hours: u32, flags: &[&str]| {
            let flags = [&["--data", dir.path().to_str().unwrap()], flags].concat();
            let config = ServeArgs::of_flags(flags).unwrap().validate().unwrap();
            let fingerprint = Fingerprint::from_bytes([1; 32]);
            let start = Start { settings: &[], relay_ips: &[], fingerprint, has_lost_relay: false };
            LastStart::record(UnixMs(0).plus(HOUR * hours), &config, &start)
        };
        let lost = [Warning::SettingChanged(Dependency::OpenJoin)];

        start(0, &["--open-join"]);
        assert_eq!(start(1, &[]).warnings(UnixMs(0).plus(HOUR)), lost);

        let running = start(20, &[]);
        assert_eq!(running.warnings(UnixMs(0).plus(HOUR * 24)), lost);
        assert_eq!(running.warnings(UnixMs(0).plus(HOUR * 25)), []);
    }
}

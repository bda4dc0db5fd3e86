//! Applies configuration changes without restarting the server.
//!
//! Certificates, tokens, quotas, rate limits, the relay's peer rules and application secrets,
//! notifications and the log level can all be reloaded.
//!
//! The flags and environment of a running process cannot change, but the files they refer to can:
//! the certificate and its key, the token files and the configuration file. A reload reads and
//! validates all of these files before applying any of them, so a failed reload has no effect. A
//! reload only closes allocations if the application secret that they depend on was removed.
//!
//! The reloader lives as long as the process, but the service layer does not: on a replicated
//! server it starts and stops as leadership changes, and a seed has no service layer at all. The
//! reloader therefore attaches to the service layer only while one is running.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use meetpoint_proto::JoinToken;
use meetpoint_relay::{ConnectionLimiter, RelayHandle};
use meetpoint_turn::{Draining, RelayPolicy};
use parking_lot::Mutex;
use serde_json::json;
use thiserror::Error;
use tracing::{error, info, warn};

use super::last_start::{LastStart, Start};
use super::mounts::Mounts;
use crate::addons;
use crate::config::data_dir::DataDir;
use crate::config::{AccessLimits, RelaySettings, ServeConfig, Setting};
use crate::net::addresses::AddressWatch;
use crate::net::identity::{Identity, ReloadError, Reloaded, Watched, repin};
use crate::seeds::sites::Sites;
use crate::service::api_tokens::{ApiTokens, RereadError};
use crate::service::broker_channel::BrokerHandle;
use crate::service::{Action, Actor, Service, ServiceError};
use crate::types::warning::Warning;
use crate::util::clock::UnixMs;

/// The flags whose settings can be reloaded.
const RELOADABLE_FLAGS: [&str; 23] = [
    "external-ip",
    "relay-allow-peer",
    "relay-deny-peer",
    "relay-allocations",
    "relay-allocations-per-user",
    "relay-allocations-per-source",
    "relay-peers",
    "relay-rate",
    "relay-rate-per-user",
    "relay-rate-per-source",
    "relay-rate-total",
    "relay-credential-grace",
    RELAY_SECRET,
    "relay-secret-file",
    "limit-rest",
    "limit-rest-block",
    "limit-join-failures",
    "limit-join-failures-block",
    "limit-introductions",
    "limit-introductions-block",
    "limit-connections",
    "limit-joins",
    LOG_LEVEL,
];
const RELAY_SECRET: &str = "relay-secret";
const LOG_LEVEL: &str = "log-level";

/// The configuration as flags, environment and file give it now.
#[derive(Debug, Clone)]
pub struct ReloadedConfig {
    /// The configuration.
    pub config: ServeConfig,
    /// The settings behind the configuration, to find out which ones changed.
    pub settings: Vec<Setting>,
}

type Read = dyn Fn() -> Result<ReloadedConfig, String> + Send + Sync;
type SetLogLevel = dyn Fn(&str) -> Result<(), String> + Send + Sync;

/// The callbacks by which a running server reads its configuration again.
pub struct ConfigSource {
    /// The settings at the start.
    pub first: Vec<Setting>,
    /// Reads the configuration again. The error names file, key, value and what is allowed.
    pub read: Box<Read>,
    /// Applies a new value of `--log-level`.
    pub set_log_level: Box<SetLogLevel>,
}

impl fmt::Debug for ConfigSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigSource").field("first", &self.first).finish_non_exhaustive()
    }
}

/// The reload was refused, and nothing was changed.
#[derive(Debug, Error)]
pub(crate) enum ConfigReloadError {
    /// The configuration file is invalid, alone or together with the flags.
    #[error("{0}")]
    Config(String),
    /// The process cannot see the current content of a mounted file.
    #[error("{0}")]
    FileReplaced(Warning),
    /// The certificate or its key can't be used.
    #[error(transparent)]
    Certificate(#[from] ReloadError),
    /// A token's file can't be used.
    #[error(transparent)]
    Token(#[from] RereadError),
    /// Writing the entry in the audit log failed.
    #[error("failed to write to the audit log: {0}")]
    Service(#[from] ServiceError),
    /// The thread that reads the files panicked.
    #[error("the reload was interrupted while reading files")]
    Broken,
}

/// The result of a reload.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// The certificate: `same`, `renewed`, or `rekeyed`.
    pub(crate) certificate: String,
    /// Tokens whose files have changed.
    pub(crate) tokens: Vec<String>,
    /// Settings that have changed and are in use.
    pub(crate) changed: Vec<String>,
    /// Settings that have changed, but need a restart.
    pub(crate) needs_restart: Vec<String>,
}

impl Changes {
    fn log(&self) {
        let Self { certificate, tokens, changed, needs_restart } = self;
        let list = |names: &[String]| (!names.is_empty()).then(|| names.join(", "));

        info!(certificate, tokens = list(tokens), changed = list(changed), "configuration reloaded");
        if !needs_restart.is_empty() {
            warn!(needs_restart = list(needs_restart), "some changed settings require a restart");
        }
    }
}

/// Holds the configuration that a process uses, and reloads it.
pub(crate) struct ConfigReloader {
    process: ProcessTargets,
    service: Mutex<Weak<ServiceTargets>>,
    source: Mutex<Option<Arc<ConfigSource>>>,
    state: Mutex<State>,
    last_start: Mutex<Option<LastStart>>,
    has_lost_relay: AtomicBool,
    /// The mounts at the start of the process.
    mounts: Mounts,
    /// Held while the configuration is changed, so that changes are applied in order.
    changing: tokio::sync::Mutex<()>,
    /// Held during a whole reload, which may wait for a disk.
    reloading: tokio::sync::Mutex<()>,
}

struct State {
    /// The configuration of the start, with the current values of the reloadable settings.
    config: ServeConfig,
    settings: Vec<Setting>,
    is_reloaded: bool,
    draining: Option<Draining>,
}

/// The parts to which a reload applies in every process.
pub(crate) struct ProcessTargets {
    pub(crate) identity: Arc<Identity>,
    pub(crate) machines: RelayHandle,
    pub(crate) addresses: AddressWatch,
    pub(crate) connections: Arc<ConnectionLimiter>,
}

type ApplyConfig = dyn Fn(UnixMs, &ServeConfig) + Send + Sync;

/// The parts to which a reload applies while the process runs the service.
pub(crate) struct ServiceTargets {
    /// On a replicated server this is not the same object as the identity of the process.
    pub(crate) identity: Arc<Identity>,
    pub(crate) data: Arc<DataDir>,
    pub(crate) tokens: Arc<ApiTokens>,
    pub(crate) service: Arc<Service>,
    pub(crate) broker: BrokerHandle,
    pub(crate) sites: Arc<Sites>,
    /// Applies the settings of the HTTP interface and the add-ons.
    pub(crate) apply: Box<ApplyConfig>,
}

impl ServiceTargets {
    async fn configure(&self, now: UnixMs, config: ServeConfig) {
        (self.apply)(now, &config);
        self.sites.member_relay.set_limits(config.stun_limits.relay).await;

        // This fails only if the broker's task has ended, which stops the server.
        let _ = self.broker.set_limits(config.access_limits).await;
    }
}

impl ConfigReloader {
    pub(crate) fn new(config: ServeConfig, process: ProcessTargets) -> Self {
        Self {
            process,
            service: Mutex::default(),
            source: Mutex::default(),
            state: Mutex::new(State { config, settings: Vec::new(), is_reloaded: false, draining: None }),
            last_start: Mutex::default(),
            has_lost_relay: AtomicBool::new(false),
            mounts: Mounts::read(),
            changing: tokio::sync::Mutex::default(),
            reloading: tokio::sync::Mutex::default(),
        }
    }

    /// Records whether a seed has had to take over from the TURN relay of an earlier start.
    pub(crate) fn set_lost_relay(&self, has_lost_relay: bool) {
        self.has_lost_relay.store(has_lost_relay, Ordering::Relaxed);
    }

    /// Sets how the configuration is read again, and compares it with that of the last start.
    pub(crate) fn set_source(&self, source: Arc<ConfigSource>) {
        let start = Start {
            settings: &source.first,
            relay_ips: &self.process.addresses.now().relay,
            fingerprint: self.process.identity.fingerprint(),
            has_lost_relay: self.has_lost_relay.load(Ordering::Relaxed),
        };
        *self.last_start.lock() = Some(LastStart::record(UnixMs::now(), &self.config(), &start));

        self.state.lock().settings.clone_from(&source.first);
        *self.source.lock() = Some(source);
    }

    /// Returns the warnings about changed settings and replaced files.
    pub(crate) fn warnings(&self, now: UnixMs) -> Vec<Warning> {
        let settings = self.state.lock().settings.clone();
        let mut warnings = self.mounts.replaced_files(&settings);
        warnings.extend(self.last_start.lock().iter().flat_map(|last_start| last_start.warnings(now)));
        warnings
    }

    /// The configuration in use.
    pub(crate) fn config(&self) -> ServeConfig {
        self.state.lock().config.clone()
    }

    pub(crate) fn was_reloaded(&self) -> bool {
        self.state.lock().is_reloaded
    }

    pub(crate) fn process(&self) -> &ProcessTargets {
        &self.process
    }

    /// The service, while this process runs it.
    pub(crate) fn service(&self) -> Option<Arc<ServiceTargets>> {
        self.service.lock().upgrade()
    }

    /// The certificates in use. The service of a replicated server loads a copy of its own.
    pub(crate) fn certificates(&self) -> Vec<Watched> {
        let mut certificates = vec![Watched { identity: Arc::clone(&self.process.identity), data: None }];
        if let Some(service) = self.service() {
            certificates.retain(|other| !Arc::ptr_eq(&other.identity, &service.identity));
            let identity = Arc::clone(&service.identity);
            certificates.push(Watched { identity, data: Some(Arc::clone(&service.data)) });
        }
        certificates
    }

    /// Includes the service in reloads, until `service` is dropped.
    pub(crate) async fn attach(&self, service: &Arc<ServiceTargets>) {
        let _changing = self.changing.lock().await;
        *self.service.lock() = Arc::downgrade(service);

        // A reload may have happened while the service was starting.
        if self.was_reloaded() {
            service.configure(UnixMs::now(), self.config()).await;
        }
    }

    /// Makes the relay reject new allocations from now on.
    pub(crate) async fn stop_allocations(&self, draining: Draining) {
        let _changing = self.changing.lock().await;
        self.state.lock().draining = Some(draining);
        self.set_relay_policy().await;
    }

    /// Reads all files again, and applies them if all are valid.
    pub(crate) async fn reload(
        self: &Arc<Self>,
        now: UnixMs,
        actor: Actor,
    ) -> Result<Changes, ConfigReloadError> {
        let _reloading = self.reloading.lock().await;
        let service = self.service();
        let fresh = self.blocking(service.clone(), Self::check).await?;

        let mut changes = Changes::default();
        if let Some(fresh) = &fresh {
            let state = self.state.lock();
            (changes.changed, changes.needs_restart) = differences(&state.settings, &fresh.settings);

            // The settings contain neither secret values nor the contents of files.
            if state.config.relay_auth.secrets != fresh.config.relay_auth.secrets {
                changes.changed.push(RELAY_SECRET.to_owned());
            }
            changes.needs_restart.extend(changed_credentials(&state.config, &fresh.config));
            changes.needs_restart.sort_unstable();
            changes.needs_restart.dedup();
        }

        // Only a server that leads can write the audit log and replace the service's tokens.
        let leading = service.as_ref().filter(|targets| !targets.service.is_leaderless());
        if let Some(targets) = leading {
            let detail = json!({ "changed": &changes.changed, "needs_restart": &changes.needs_restart });
            targets.service.note(now, actor, Action::Reload, "configuration".to_owned(), detail).await?;
        }

        let certificate = match self.blocking(service.clone(), Self::reload_certificate).await? {
            Reloaded::Same => "same",
            Reloaded::Renewed => "renewed",
            Reloaded::Rekeyed { .. } => "rekeyed",
        };
        certificate.clone_into(&mut changes.certificate);
        if let Some(targets) = leading {
            let replaced = targets.tokens.reread_all(&targets.service, now).await?;
            changes.tokens = replaced.into_iter().map(str::to_owned).collect();
        }

        if let Some(fresh) = fresh {
            self.apply(now, fresh).await;
        }
        changes.log();
        Ok(changes)
    }

    /// Runs a step that reads files, which may be on a slow disk.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        service: Option<Arc<ServiceTargets>>,
        step: fn(&Self, Option<&ServiceTargets>) -> Result<T, ConfigReloadError>,
    ) -> Result<T, ConfigReloadError> {
        let this = Arc::clone(self);
        let done = tokio::task::spawn_blocking(move || step(&this, service.as_deref())).await;
        done.map_err(|_| ConfigReloadError::Broken)?
    }

    /// Reads and checks everything that a reload could reject.
    fn check(&self, service: Option<&ServiceTargets>) -> Result<Option<ReloadedConfig>, ConfigReloadError> {
        let source = self.source.lock().clone();
        let fresh = source.map(|source| (source.read)()).transpose().map_err(ConfigReloadError::Config)?;
        if let Some(warning) =
            fresh.as_ref().and_then(|fresh| self.mounts.replaced_files(&fresh.settings).pop())
        {
            return Err(ConfigReloadError::FileReplaced(warning));
        }

        self.process.identity.check()?;
        if let Some(service) = service {
            service.identity.check()?;
            service.tokens.check()?;
        }
        Ok(fresh)
    }

    fn reload_certificate(&self, service: Option<&ServiceTargets>) -> Result<Reloaded, ConfigReloadError> {
        let mut reloaded = self.process.identity.reload()?;
        if let Some(service) = service {
            if !Arc::ptr_eq(&service.identity, &self.process.identity) {
                reloaded = service.identity.reload()?;
            }
            repin(reloaded, &service.data);
        }
        Ok(reloaded)
    }

    /// The flag's parser has accepted the level before, so an error here is unexpected.
    fn set_log_level(&self, settings: &[Setting]) {
        let source = self.source.lock();
        if let (Some(source), Some(level)) = (&*source, log_level(settings))
            && let Err(error) = (source.set_log_level)(level)
        {
            error!(%error, "failed to change the log level");
        }
    }

    async fn apply(&self, now: UnixMs, fresh: ReloadedConfig) {
        let _changing = self.changing.lock().await;
        self.set_log_level(&fresh.settings);
        let config = {
            let mut state = self.state.lock();
            state.settings = settings_in_use(&state.settings, fresh.settings);
            state.is_reloaded = true;
            adopt(&mut state.config, fresh.config);
            state.config.clone()
        };

        self.set_relay_policy().await;
        self.process.machines.set_application_secrets(&config.relay_auth.load_secrets()).await;
        self.process.addresses.set_external(config.external_ip.clone());
        self.process.connections.set_max_per_source(config.access_limits.connections_per_source);
        if let Some(service) = self.service() {
            service.configure(now, config).await;
        }
    }

    async fn set_relay_policy(&self) {
        let policy = {
            let State { config, draining, .. } = &*self.state.lock();
            config.relay.as_ref().map(|RelaySettings { allow, deny, .. }| RelayPolicy {
                limits: config.stun_limits.relay,
                allow: allow.clone(),
                deny: deny.clone(),
                draining: *draining,
            })
        };
        if let Some(policy) = policy {
            self.process.machines.set_policy(&policy).await;
        }
    }
}

/// Copies the reloadable settings of `fresh` into `config`.
fn adopt(config: &mut ServeConfig, fresh: ServeConfig) {
    addons::adopt(config, &fresh);

    // Another `--public` moves the seed too, which needs a restart.
    if fresh.public_host == config.public_host {
        config.external_ip = fresh.external_ip;
    }

    config.relay_auth.secrets = fresh.relay_auth.secrets;

    // Whether the server relays at all is fixed at its start.
    if let (Some(relay), Some(fresh_relay)) = (&mut config.relay, fresh.relay) {
        relay.allow = fresh_relay.allow;
        relay.deny = fresh_relay.deny;
    }
    config.stun_limits.relay = fresh.stun_limits.relay;

    let limits = &mut config.access_limits;
    *limits = AccessLimits {
        max_nodes: limits.max_nodes,
        max_connections: limits.max_connections,
        trusted_proxies: std::mem::take(&mut limits.trusted_proxies),
        admin_networks: std::mem::take(&mut limits.admin_networks),
        ..fresh.access_limits
    };

    // A server that begins to lead later must use the current content of the token files.
    let tokens =
        [(&mut config.admin_token, fresh.admin_token), (&mut config.viewer_token, fresh.viewer_token)];
    for (token, fresh_token) in tokens {
        if let (Some(token), Some(fresh_token)) = (token, fresh_token)
            && token.file.is_some()
            && token.file == fresh_token.file
        {
            *token = fresh_token;
        }
    }
}

/// Returns the names of the changed credentials that stay valid until the server restarts.
fn changed_credentials(in_use: &ServeConfig, fresh: &ServeConfig) -> Vec<String> {
    let join = |config: &ServeConfig| config.join_token.as_ref().map(JoinToken::id);
    let admin = |config: &ServeConfig| {
        config.admin_token.clone().filter(|token| token.file.is_none()).map(|token| token.secret)
    };

    let changes = [
        ("join-token", join(in_use) != join(fresh)),
        ("admin-token", admin(in_use) != admin(fresh)),
        ("secret-file", in_use.raft_secret != fresh.raft_secret),
    ];
    changes.into_iter().filter(|(_, is_changed)| *is_changed).map(|(name, _)| name.to_owned()).collect()
}

/// The settings in use after a reload: new values of those that can be reloaded, old values of all others.
fn settings_in_use(before: &[Setting], fresh: Vec<Setting>) -> Vec<Setting> {
    let in_use = |fresh: Setting| {
        let old = before.iter().find(|old| old.name == fresh.name).cloned();
        if is_reloadable(&fresh.name) { fresh } else { old.unwrap_or(fresh) }
    };
    fresh.into_iter().map(in_use).collect()
}

fn is_reloadable(flag: &str) -> bool {
    RELOADABLE_FLAGS.contains(&flag) || addons::is_reloadable(flag)
}

fn log_level(settings: &[Setting]) -> Option<&str> {
    let setting = settings.iter().find(|setting| setting.name == LOG_LEVEL)?;
    setting.values.first().map(String::as_str)
}

/// The names of the changed settings: those that can be reloaded, and those that need a restart.
fn differences(before: &[Setting], fresh: &[Setting]) -> (Vec<String>, Vec<String>) {
    let is_other = |fresh: &&Setting| {
        let old = before.iter().find(|old| old.name == fresh.name);
        old.is_none_or(|old| old.values != fresh.values)
    };
    let names = fresh.iter().filter(is_other).map(|setting| setting.name.clone());
    names.partition(|name| is_reloadable(name))
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command};

    use super::*;
    use crate::config::{Origin, ServeArgs};

    fn setting(name: &str, value: &str) -> Setting {
        let values = vec![value.to_owned()];
        let (name, origin) = (name.to_owned(), Origin::Default);
        Setting { name, heading: None, env: None, values, is_secret: false, origin }
    }

    /// A flag that is renamed without this list would silently begin to need a restart. `--log-level` belongs to the binary, whose tests
    /// reload it.
    #[test]
    fn reloadable_flags_exist() {
        let command = ServeArgs::augment_args(Command::new("serve"));
        for name in RELOADABLE_FLAGS.into_iter().filter(|name| *name != LOG_LEVEL) {
            assert!(command.get_arguments().any(|arg| arg.get_long() == Some(name)), "there is no --{name}");
        }
    }

    #[test]
    fn settings_that_need_a_restart_are_named_at_each_reload() {
        let before = vec![setting("relay-rate", "1M"), setting("http", "127.0.0.1:1"), setting("data", "d")];
        let fresh = vec![setting("relay-rate", "2M"), setting("http", "127.0.0.1:2"), setting("data", "d")];
        let expect = (vec!["relay-rate".to_owned()], vec!["http".to_owned()]);
        assert_eq!(differences(&before, &fresh), expect);
        let in_use = settings_in_use(&before, fresh.clone());
        assert_eq!(differences(&in_use, &fresh), (vec![], vec!["http".to_owned()]));
    }
}

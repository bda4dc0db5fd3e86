//! Reloading: certificates, tokens, quotas, rate limits, the relay's peer rules, notifications and the log level change without a
//! restart.
//!
//! The flags and the environment of a process can't change, but the files that they name can: the certificate and its key, the tokens, and
//! the configuration file. A reload reads and checks all of them before it uses any, so a refused reload changes nothing. A reload revokes
//! nothing: no allocation and no connection ends because of it.

use std::fmt;
use std::sync::Arc;

use meetpoint_proto::seed::Host;
use meetpoint_relay::{ConnectionLimiter, RelayHandle};
use meetpoint_turn::RelayPolicy;
use parking_lot::Mutex;
use serde_json::json;
use thiserror::Error;
use tracing::error;

use crate::addons::{self, Addons};
use crate::addresses::AddressWatch;
use crate::api_tokens::{ApiTokens, RereadError};
use crate::broker_channel::BrokerHandle;
use crate::clock::UnixMs;
use crate::config::{AccessLimits, RelaySettings, ServeConfig, Setting};
use crate::data_dir::DataDir;
use crate::identity::{Identity, ReloadError, Reloaded, repin};
use crate::service::{Action, Actor, Service, ServiceError};

/// The flags whose settings can be reloaded.
const RELOADABLE_FLAGS: [&str; 21] = [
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
    /// The certificate or its key can't be used.
    #[error(transparent)]
    Certificate(#[from] ReloadError),
    /// A token's file can't be used.
    #[error(transparent)]
    Token(#[from] RereadError),
    /// Writing the entry in the audit log failed.
    #[error("the audit log can't be written: {0}")]
    Service(#[from] ServiceError),
    /// The thread that reads the files panicked.
    #[error("reading the files was interrupted")]
    Broken,
}

/// The result of a reload.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// The certificate: `same`, `renewed`, or `rekeyed`.
    pub(crate) certificate: &'static str,
    /// Tokens whose files have changed.
    pub(crate) tokens: Vec<&'static str>,
    /// Settings that have changed and are in use.
    pub(crate) changed: Vec<String>,
    /// Settings that have changed, but need a restart.
    pub(crate) needs_restart: Vec<String>,
}

/// Reloads the configuration: the parts that can change while the server runs, and the settings in use.
pub(crate) struct ConfigReloader {
    identity: Arc<Identity>,
    data: Arc<DataDir>,
    tokens: Arc<ApiTokens>,
    service: Arc<Service>,
    /// The host of `--public` at the start.
    public_host: Option<Host>,
    source: Mutex<Option<ConfigSource>>,
    state: Mutex<State>,
    /// Held during a reload, so that there is one at a time.
    reloading: tokio::sync::Mutex<()>,
}

struct State {
    /// `None` if this server relays nothing.
    policy: Option<RelayPolicy>,
    settings: Vec<Setting>,
}

/// The parts of the running server to which a reload applies new settings.
pub(crate) struct Targets<'a> {
    pub(crate) machines: &'a RelayHandle,
    pub(crate) broker: &'a BrokerHandle,
    pub(crate) addons: &'a Addons,
    pub(crate) addresses: &'a AddressWatch,
    pub(crate) joining_connections: &'a ConnectionLimiter,
    pub(crate) connections: &'a ConnectionLimiter,
    pub(crate) set_rest: &'a (dyn Fn(&AccessLimits) + Send + Sync),
}

impl ConfigReloader {
    pub(crate) fn new(
        config: &ServeConfig,
        identity: Arc<Identity>,
        data: Arc<DataDir>,
        tokens: Arc<ApiTokens>,
        service: Arc<Service>,
    ) -> Self {
        let state = State { policy: policy(config), settings: Vec::new() };
        Self {
            identity,
            data,
            tokens,
            service,
            public_host: config.public_host.clone(),
            source: Mutex::default(),
            state: Mutex::new(state),
            reloading: tokio::sync::Mutex::default(),
        }
    }

    /// Sets how the configuration is read again.
    pub(crate) fn set_source(&self, source: ConfigSource) {
        self.state.lock().settings.clone_from(&source.first);
        *self.source.lock() = Some(source);
    }

    /// Makes the relay refuse new allocations from now on.
    pub(crate) async fn stop_allocations(&self, machines: &RelayHandle) {
        let policy = {
            let mut state = self.state.lock();
            if let Some(policy) = &mut state.policy {
                policy.is_draining = true;
            }
            state.policy.clone()
        };
        if let Some(policy) = policy {
            machines.set_policy(&policy).await;
        }
    }

    /// Reads all files again, and applies them if all are valid.
    pub(crate) async fn reload(
        self: &Arc<Self>,
        now: UnixMs,
        actor: Actor,
        targets: &Targets<'_>,
    ) -> Result<Changes, ConfigReloadError> {
        let _reloading = self.reloading.lock().await;
        let this = Arc::clone(self);
        // The files may be on a slow disk.
        let checked = tokio::task::spawn_blocking(move || this.check()).await;
        let fresh = checked.map_err(|_| ConfigReloadError::Broken)??;
        let mut changes = Changes::default();
        if let Some(fresh) = &fresh {
            (changes.changed, changes.needs_restart) =
                differences(&self.state.lock().settings, &fresh.settings);
        }
        let detail = json!({ "changed": &changes.changed, "needs_restart": &changes.needs_restart });
        self.service.note(now, actor, Action::Reload, "configuration".to_owned(), detail).await?;
        let this = Arc::clone(self);
        let reloaded = tokio::task::spawn_blocking(move || this.identity.reload()).await;
        let reloaded = reloaded.map_err(|_| ConfigReloadError::Broken)??;
        changes.certificate = match reloaded {
            Reloaded::Same => "same",
            Reloaded::Renewed => "renewed",
            Reloaded::Rekeyed { .. } => "rekeyed",
        };
        repin(reloaded, &self.data);
        changes.tokens = self.tokens.reread_all(&self.service, now).await?;
        if let Some(fresh) = fresh {
            self.apply(now, fresh, targets).await;
        }
        Ok(changes)
    }

    /// Reads and checks everything that a reload could refuse.
    fn check(&self) -> Result<Option<ReloadedConfig>, ConfigReloadError> {
        let fresh = match &*self.source.lock() {
            Some(source) => Some((source.read)().map_err(ConfigReloadError::Config)?),
            None => None,
        };
        self.identity.check()?;
        self.tokens.check()?;
        Ok(fresh)
    }

    /// The flag's parser has accepted the level before, so an error here is unexpected.
    fn set_log_level(&self, settings: &[Setting]) {
        let source = self.source.lock();
        if let (Some(source), Some(level)) = (&*source, log_level(settings))
            && let Err(error) = (source.set_log_level)(level)
        {
            error!(%error, "the log level was not changed");
        }
    }

    async fn apply(&self, now: UnixMs, fresh: ReloadedConfig, targets: &Targets<'_>) {
        let ReloadedConfig { config, settings } = fresh;
        self.set_log_level(&settings);
        let next = {
            let mut state = self.state.lock();
            state.settings = settings_in_use(&state.settings, settings);
            let is_draining = state.policy.as_ref().is_some_and(|policy| policy.is_draining);
            // Whether the server relays at all is fixed at its start.
            let next = policy(&config).map(|next| RelayPolicy { is_draining, ..next });
            let next = next.filter(|_| state.policy.is_some());
            state.policy.clone_from(&next);
            next
        };
        if let Some(policy) = next {
            targets.machines.set_policy(&policy).await;
        }
        // Another `--public` moves the seed too, which needs a restart.
        if config.public_host == self.public_host {
            targets.addresses.set_external(config.external_ip.clone());
        }
        targets.addons.reload(now, &config);
        let limits = config.access_limits;
        targets.joining_connections.set_max_per_source(limits.joins_per_source);
        targets.connections.set_max_per_source(limits.connections_per_source);
        (targets.set_rest)(&limits);
        // This fails only if the broker's task has ended, which stops the server.
        let _ = targets.broker.set_limits(limits).await;
    }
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

/// The relay's quotas and peer rules in this configuration.
fn policy(config: &ServeConfig) -> Option<RelayPolicy> {
    let RelaySettings { allow, deny, .. } = config.relay.as_ref()?;
    let (allow, deny) = (allow.clone(), deny.clone());
    Some(RelayPolicy { limits: config.stun_limits.relay, allow, deny, is_draining: false })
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

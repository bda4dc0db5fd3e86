//! Notifications to the operator, by webhook, chat, e-mail or a command. `notifier` decides on them and sends them.

pub(super) mod config;
mod http;
mod notifier;
mod service;
mod store;

use std::path::PathBuf;
use std::sync::Arc;

use super::Context;
use crate::config::ServeConfig;
use crate::http::App;
use crate::service::ServiceError;
use crate::util::clock::UnixMs;
pub(super) use http::routes;
use meetpoint_io::tasks::Tasks;
use notifier::{Notifier, Sources};

/// The prefix of the add-on's flags, all of which can be reloaded.
pub(super) const FLAG_PREFIX: &str = "notify-";

/// The add-on's state in a running server.
pub(super) struct Addon {
    notifier: Arc<Notifier>,
    /// The data directory, whose free space is watched.
    data: PathBuf,
}

impl App {
    fn notifier(&self) -> &Arc<Notifier> {
        &self.addons.notify.notifier
    }
}

/// Opens the notifier. Notifications name the server by its own seed, or else by its listener.
pub(super) async fn open(context: &Context<'_>) -> Result<Addon, ServiceError> {
    let Context { config, host, http_addr, service, .. } = *context;
    let name = host.map_or_else(|| http_addr.to_string(), ToString::to_string);
    let notifier = Notifier::open(Arc::clone(service), UnixMs::now(), name, config.notify.clone()).await?;
    Ok(Addon { notifier: Arc::new(notifier), data: config.data.clone() })
}

/// Starts the notifier, unless no server leads: each of them would send the same notifications.
pub(super) fn spawn(app: &App, supervisor: &Tasks) {
    if app.raft_group.leaderless_since.is_some() {
        return;
    }
    let drain = app.controls.drain().clone();
    let sources = Sources {
        broker: app.broker.clone(),
        data: app.addons.notify.data.clone(),
        troubles: Arc::clone(&app.raft_group.troubles),
        certificates: super::certificate_sources(app),
        is_draining: Box::new(move || drain.is_on()),
    };
    supervisor
        .spawn_essential("notifier", Arc::clone(app.notifier()).run(sources, app.lifecycle.shutdown.clone()));
}

pub(super) fn reload(addon: &Addon, now: UnixMs, config: &ServeConfig) {
    addon.notifier.configure(now, config.notify.clone());
}

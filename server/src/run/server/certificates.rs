//! Automatic certificates on a server.
//!
//! Certificates are stored in the registry, so backups and replicated servers include them. Only
//! the leader places orders. A validation may reach any server, so the leader sends each challenge
//! to all of them first.

use std::io;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use meetpoint_acme::{Certificates, HostName, ShareChallenge, Vault};
use meetpoint_io::tasks::Tasks;
use meetpoint_proto::seed::Host;
use tracing::warn;

use crate::addons::{Context, Sockets};
use crate::config::{ServeConfig, public_name};
use crate::http::App;
use crate::http::state::raft_group::{QUERY_TIMEOUT, Servers};
use crate::run::acme::{self, Acme};
use crate::service::{Service, ServiceError};
use crate::store::certificates;

/// The prefix of the request that sends a challenge to another server. It is followed by
/// `NAME/KEY_AUTHORIZATION`. Clients cannot make this request.
pub(crate) const SHARE_CHALLENGE_PATH: &str = "/acme-challenge/";
/// Failed validations are rate limited, so a slow server gets several chances to respond.
const SHARE_ATTEMPTS: usize = 3;

/// Loads the stored certificates. Returns `None` if neither the server nor an add-on needs any.
pub(super) async fn open(context: &Context<'_>, addons: &Sockets) -> io::Result<Option<Acme>> {
    let Context { config, host, service, identity, raft_group, .. } = *context;
    let published = addons.certificate_settings(config);
    if published.is_none() && !config.acme.is_enabled() {
        return Ok(None);
    }

    let settings = acme::settings(config, identity, published, raft_group.servers.clone().map(share_with))?;
    let stored = certificates::all(service.store().reads()).await.map_err(io::Error::other)?;
    let certificates = Certificates::new(settings, stored, Box::new(RegistryVault(Arc::clone(service))));
    Ok(Some(Acme::new(certificates, identity, names(config, host, addons.terminates_tls()))))
}

/// Starts ordering certificates, unless there is no leader and they could not be stored.
pub(super) fn spawn(acme: Option<Acme>, app: &App, supervisor: &Tasks) {
    let (Some(acme), None) = (acme, app.raft_group.leaderless_since) else { return };

    let is_enabled = app.controls.reloader().config().acme.is_enabled();
    let fleet = app.service.fleet().clone();
    let others = move || {
        let reports = if is_enabled { fleet.reports() } else { Vec::new() };
        reports.into_iter().flat_map(|report| report.acme_names).collect()
    };

    let stop = app.lifecycle.shutdown.clone();
    supervisor.spawn_essential("certificate renewal", async move {
        stop.run_until_cancelled(acme.run(others)).await;
    });
}

/// Returns this server's names, best first. `host` is the host of its own seed.
fn names(config: &ServeConfig, host: Option<&Host>, publishes_https: bool) -> Vec<HostName> {
    let own = host.into_iter().chain(&config.external_ip).find_map(public_name);

    // Publishing already uses the certificate authority, so it includes the server's own name.
    let can_order = config.tls.is_none() && config.acme.acme_directory.url().is_some();
    if config.acme.acme.is_none() && publishes_https && can_order {
        return own.into_iter().collect();
    }

    let mut names = config.acme_names();
    if config.own_names().is_empty() {
        names.sort_by_key(|name| Some(name) != own.as_ref());
    }
    names
}

fn share_with(servers: Arc<dyn Servers>) -> ShareChallenge {
    Box::new(move |name, key_authorization| {
        let servers = Arc::clone(&servers);
        let path = format!("{SHARE_CHALLENGE_PATH}{name}/{key_authorization}");
        Box::pin(async move {
            join_all(servers.others().into_iter().map(|server| share(&*servers, server, &path))).await;
        })
    })
}

async fn share(servers: &dyn Servers, server: u64, path: &str) {
    let mut error = String::new();
    for _ in 0..SHARE_ATTEMPTS {
        error = match servers.ask_process(server, path, QUERY_TIMEOUT).await {
            Ok(response) if response.status == 200 => return,
            Ok(_) => "the server runs an older release".to_owned(),
            Err(error) => error.to_string(),
        };
    }

    warn!(
        server = servers.name(server),
        error,
        "failed to send an ACME challenge to another server; validation will fail if it reaches that server"
    );
}

struct RegistryVault(Arc<Service>);

impl Vault for RegistryVault {
    fn save<'a>(&'a self, name: &'a str, text: Option<String>) -> BoxFuture<'a, io::Result<()>> {
        let name = name.to_owned();
        Box::pin(async move {
            let write = self.0.store().write(move |tx| {
                Box::pin(async move { Ok(certificates::set(tx, &name, text.as_deref()).await?) })
            });
            write.await.map_err(io::Error::other::<ServiceError>)
        })
    }
}

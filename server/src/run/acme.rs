//! Obtains certificates for the host names of a server or seed, and passes them to its listeners.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_acme::{CertificateSettings, Certificates, HostName, OwnSettings, ShareChallenge};
use tokio::time::timeout;
use tracing::info;

use crate::config::{HTTPS_PORT, ServeConfig, StreamAddr};
use crate::net::identity::Identity;

/// How often the names of other servers are checked for changes.
const NAMES_INTERVAL: Duration = Duration::from_secs(1);

/// Orders and renews certificates.
pub(crate) struct Acme {
    pub(crate) certificates: Arc<Certificates>,
    identity: Arc<Identity>,
    names: Vec<HostName>,
}

impl Acme {
    /// Makes the listeners use the stored certificates immediately.
    pub(crate) fn new(
        certificates: Arc<Certificates>,
        identity: &Arc<Identity>,
        names: Vec<HostName>,
    ) -> Self {
        identity.automatic().set_names(names.clone());
        identity.set_issued(certificates.issued());
        certificates.set_own_names(names.iter().cloned().collect());
        Self { certificates, identity: Arc::clone(identity), names }
    }

    /// Runs until the future is dropped. `others` returns the names of the other servers.
    pub(crate) async fn run(&self, others: impl Fn() -> Vec<HostName>) -> Infallible {
        tokio::select! {
            never = self.certificates.run() => never,
            never = self.follow(others) => never,
        }
    }

    async fn follow(&self, others: impl Fn() -> Vec<HostName>) -> Infallible {
        let mut changes = self.certificates.changes();
        loop {
            let names: BTreeSet<_> = self.names.iter().cloned().chain(others()).collect();
            self.certificates.set_own_names(names.clone());
            let orders = names.iter().map(|name| (name.clone(), self.certificates.status(name)));
            self.identity.automatic().set_orders(orders.collect());

            if timeout(NAMES_INTERVAL, changes.changed()).await.is_ok() {
                self.identity.set_issued(self.certificates.issued());
            }
        }
    }
}

/// Adds the settings for the process's own names to those for published names, if there are any.
pub(crate) fn settings(
    config: &ServeConfig,
    identity: &Identity,
    published: Option<CertificateSettings>,
    share: Option<ShareChallenge>,
) -> io::Result<CertificateSettings> {
    let has_https_port = published.is_some()
        || [config.web_port(), config.web_port_for_tls(true)].contains(&Some(HTTPS_PORT))
        || config.stun_tls.addrs.iter().any(|addr| addr.port() == HTTPS_PORT);

    let mut settings = published.unwrap_or_default();
    settings.directory = config.acme.acme_directory.url().map(str::to_owned);
    settings.binding = config.acme.read_binding().map_err(io::Error::other)?;
    settings.challenges = identity.automatic().challenges.clone();
    if config.tls.is_none() {
        settings.own = Some(OwnSettings {
            key: identity.private_key_pem().map_err(io::Error::other)?,
            has_http: config.acme.acme_http != Some(StreamAddr::Off)
                && (config.acme.is_enabled() || settings.has_http),
            prefers_http: config.acme.acme_http.is_some() || !has_https_port,
            share,
        });
    }
    Ok(settings)
}

/// Logs at startup that certificates are obtained automatically, or how to enable that.
pub(crate) fn log_mode(config: &ServeConfig, publishes_https: bool) {
    if config.acme.is_enabled() {
        let names = config.acme_names().iter().map(HostName::as_str).collect::<Vec<_>>().join(",");
        info!(
            names,
            directory = config.acme.acme_directory.url(),
            "automatic certificates are enabled (--acme)"
        );
    } else if config.tls.is_none()
        && !publishes_https
        && let Some(name) = config.own_names().first()
    {
        info!(
            "using a self-signed certificate, which browsers reject for HTTPS and TURN over TLS; add \
             --acme to obtain a trusted certificate for {name} automatically"
        );
    }
}

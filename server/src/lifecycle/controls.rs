//! Reload, drain and stop controls shared by standalone servers, replicated servers and seeds.
//!
//! Each process has one [`Controls`]. On a replicated server, this value outlives the service
//! layer, which starts and stops as leadership changes.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::id::Fingerprint;
use meetpoint_relay::RelayHandle;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::config::ServeConfig;
use crate::lifecycle::config_reload::{ConfigReloader, ConfigSource, ProcessTargets};
use crate::lifecycle::drain::{self, Drain};
use crate::lifecycle::reload_handle::ReloadHandle;
use crate::net::addresses::AddressWatch;
use crate::net::gate::Gate;
use crate::net::identity::{self, Identity};
use crate::service::Actor;
use crate::util::clock::UnixMs;

/// Reloads and drains a running server or seed. Clones refer to the same process.
#[derive(Clone)]
pub struct Controls {
    started: Instant,
    drain: Drain,
    reload: ReloadHandle,
    reloader: Arc<ConfigReloader>,
    gate: Gate,
}

impl std::fmt::Debug for Controls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Controls").field("drain", &self.drain).finish_non_exhaustive()
    }
}

impl Controls {
    pub(crate) fn new(
        config: &ServeConfig,
        identity: &Arc<Identity>,
        relay: &RelayHandle,
        addresses: &AddressWatch,
    ) -> Self {
        let limits = &config.access_limits;
        let gate = Gate::new(limits.max_connections, limits.connections_per_source, &limits.trusted_proxies);
        let targets = ProcessTargets {
            identity: Arc::clone(identity),
            machines: relay.clone(),
            addresses: addresses.clone(),
            connections: Arc::clone(&gate.connections),
        };

        Self {
            started: Instant::now(),
            drain: Drain::new(config.drain_timeout),
            reload: ReloadHandle::default(),
            reloader: Arc::new(ConfigReloader::new(config.clone(), targets)),
            gate,
        }
    }

    /// The handle that makes the process reload its certificate, tokens and configuration.
    #[must_use]
    pub fn reload(&self) -> &ReloadHandle {
        &self.reload
    }

    /// The handle that makes the process drain, and then shut down.
    #[must_use]
    pub fn drain(&self) -> &Drain {
        &self.drain
    }

    /// Sets where a reload reads the configuration from. Without a source, a reload reads only the
    /// certificate and the tokens.
    pub fn set_source(&self, source: Arc<ConfigSource>) {
        self.reloader.set_source(source);
    }

    /// Whether a reload has replaced the initial configuration.
    #[must_use]
    pub fn was_reloaded(&self) -> bool {
        self.reloader.was_reloaded()
    }

    /// The fingerprint of the certificate in use. It changes when a new replicated server receives
    /// the certificate of the others.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.reloader.process().identity.fingerprint()
    }

    pub(crate) fn reloader(&self) -> &Arc<ConfigReloader> {
        &self.reloader
    }

    /// The limits of the HTTP port and the metrics port.
    pub(crate) fn gate(&self) -> &Gate {
        &self.gate
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Performs the requested reloads and watches the certificate. Returns when the process must
    /// stop: at `shutdown`, or when it has drained.
    ///
    /// `held` counts the control connections that this process holds for a broker elsewhere.
    pub(crate) async fn run(&self, shutdown: &CancellationToken, held: impl Fn() -> usize) {
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = drain::run(&self.drain, &self.reloader, held) => {}
            never = Box::pin(self.reload_on_request()) => match never {},
            never = identity::watch(|| self.reloader.certificates()) => match never {},
        }
        info!("shutting down");
    }

    async fn reload_on_request(&self) -> Infallible {
        let mut requests = self.reload.requests();
        loop {
            requests.next().await;
            if let Err(error) = self.reloader.reload(UnixMs::now(), Actor::SERVER).await {
                error!(%error, "failed to reload configuration; keeping the current settings");
            }
        }
    }
}

//! The STUN and TURN server of one of several servers. It runs whichever server leads, with the credentials of the registry.

use std::path::PathBuf;
use std::sync::Arc;

use meetpoint_io::tasks::Tasks;
use meetpoint_relay::RelayKeys;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, warn};

use super::registry::RegistryFile;
use super::stun_router::StunRouter;
use crate::config::ServeConfig;
use crate::config::data_dir::files;
use crate::net::addresses::AddressWatch;
use crate::net::identity::Identity;
use crate::relay::{self, RunningTurn, TurnEnds, TurnServer, TurnSockets};
use crate::run::server::StartError;
use crate::service::relay_keys;
use crate::store;

/// The STUN and TURN server of one of several servers.
pub(super) struct Relay {
    pub(super) running: RunningTurn,
    /// Carries the STUN server's observations to the broker.
    pub(super) stun_router: StunRouter,
    /// Cancelled once the certificate that all servers share is in use.
    pub(super) joined: CancellationToken,
    keys: watch::Sender<RelayKeys>,
    identity: Arc<Identity>,
    registry: PathBuf,
}

impl Relay {
    /// `own` is the certificate that is used without `--tls-cert`.
    pub(super) fn start(
        config: &ServeConfig,
        own: &Arc<Identity>,
        tasks: &Tasks,
        addresses: AddressWatch,
    ) -> Result<Self, StartError> {
        let sockets = TurnSockets::bind(config)?;
        let listen_addrs = sockets.listen_addrs();
        let given = config.tls.as_ref().map(Identity::load).transpose()?;
        let identity = given.map_or_else(|| Arc::clone(own), Arc::new);
        let keys = watch::Sender::new(relay_keys::closed(relay_keys::no_users(config))?);
        let keys_now = keys.subscribe();
        let (turn, ends) = TurnServer::new(config, config.http, sockets, &identity, keys_now, &addresses)?;
        let TurnEnds { handle, channels, .. } = ends;
        let stun_router = StunRouter::new(channels, tasks);
        let leading = stun_router.clone();
        let connect = Arc::new(move || leading.lead());
        let running = RunningTurn { listen_addrs, handle, connect, addresses };
        let stop = tasks.stop();
        tasks.spawn_essential("STUN server", async move {
            let part = relay::run(Some(turn), TaskTracker::new(), stop.clone(), stop.clone()).await;
            if !stop.is_cancelled() {
                error!(part, "server component exited unexpectedly");
            }
        });
        let registry = config.data.join(files::REGISTRY);
        Ok(Self { running, stun_router, joined: CancellationToken::new(), keys, identity, registry })
    }

    /// Uses the credentials of the registry while another server leads, and changes them with it.
    pub(super) async fn follow(&self, registry: &RegistryFile) {
        let mut is_current = false;
        loop {
            let changed_users = registry.take_restricted_users();
            let changed_users = if is_current { changed_users.as_deref() } else { None };
            is_current = self.read_keys(changed_users).await.unwrap_or_else(|error| {
                warn!(%error, "failed to reload relay credentials; keeping the previous ones");
                false
            });

            // Another server may have given this one its certificate.
            let has_just_joined = !self.joined.is_cancelled() && registry.has_shared_files().await;
            self.renew_certificate();
            if has_just_joined {
                self.joined.cancel();
            }

            super::certificates::load(&self.registry, &self.identity).await;
            registry.credentials_changed().await;
        }
    }

    /// Reloads the keys. Returns `false` if there is no registry yet.
    async fn read_keys(&self, changed_users: Option<&[String]>) -> Result<bool, StartError> {
        let Some(mut registry) = store::peek_relay(&self.registry).await? else { return Ok(false) };

        let keys = self.keys.borrow().clone();
        self.keys.send_replace(relay_keys::read(&keys, &mut registry, changed_users).await?);
        Ok(true)
    }

    /// Uses the credentials of this server's own service while it leads.
    pub(super) async fn lead(&self, mut keys: watch::Receiver<RelayKeys>) {
        self.joined.cancel();

        loop {
            let now = keys.borrow_and_update().clone();
            self.keys.send_replace(now);
            if keys.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The certificate for clients: the operator's, or the one that all servers share.
    pub(super) fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    pub(super) fn renew_certificate(&self) {
        if let Err(error) = self.identity.reload() {
            warn!(%error, "failed to reload certificate; keeping the previous one");
        }
    }
}

//! Serving as the leader, from the election until another server takes over.

use std::io;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{RaftServer, upgrade};
use crate::run::server::{Server, StartError};

/// The time limit for a majority to store the first entry of a new leader. Clients wait meanwhile.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a draining leader continues to lead, so that its nodes can join the other servers
/// before the leader changes.
const DRAINING_LEAD_TIME: Duration = Duration::from_secs(1);

impl RaftServer {
    /// Serves as the leading server, until it leads no longer or is to end.
    pub(super) async fn lead(&self, shutdown: &CancellationToken) -> Result<(), StartError> {
        if !self.consensus.has_majority(FIRST_READ_TIMEOUT).await {
            return Ok(());
        }
        let _registry = self.consensus.lock_registry().await?;
        self.replicas.begin();
        let server = match Server::bind_leading(
            self.controls.reloader().config(),
            self.leader_context.clone(),
        )
        .await
        {
            Ok(server) => server,
            Err(error) if error.exit_code() == 2 => return Err(error),
            Err(error) => {
                warn!(%error, "failed to start as leader; retrying");
                return Ok(());
            }
        };
        info!(http = %self.config.http, "became the leader");
        let keys = server.service().cache().relay_keys();
        // The upgrade uses the registry until this server leads no longer.
        let upgrade = upgrade::complete(server.store().clone(), &self.consensus);
        let end = async {
            tokio::select! {
                () = self.consensus.leadership_lost() => {}
                () = self.replicas.failed() => {}
                () = self.hand_over_when_full() => {}
                () = self.hand_over_when_draining() => {}
                () = self.consensus.log_silent_followers() => {}
                () = self.relay.lead(keys) => {}
                () = upgrade => {}
                () = shutdown.cancelled() => drop(self.consensus.hand_over().await),
            }
        };
        Self::serve_until(server, end).await
    }

    pub(super) async fn serve_until(server: Server, end: impl Future<Output = ()>) -> Result<(), StartError> {
        let stop = CancellationToken::new();
        let running = server.serve_until(stop.cancelled());
        tokio::pin!(running);
        tokio::select! {
            outcome = &mut running => return outcome.map_err(|error| io::Error::other(error).into()),
            () = end => stop.cancel(),
        }
        if let Err(error) = running.await {
            warn!(%error, "leader service did not shut down cleanly");
        }
        Ok(())
    }

    /// Waits until this server drains and another one leads.
    ///
    /// A server that is elected while it already drains keeps leading until it stops. Otherwise
    /// servers that all drain would pass the leadership around.
    async fn hand_over_when_draining(&self) {
        if self.controls.drain().is_on() {
            return std::future::pending().await;
        }

        self.controls.drain().started().await;
        loop {
            tokio::time::sleep(DRAINING_LEAD_TIME).await;
            if self.consensus.hand_over().await {
                return;
            }
        }
    }

    /// Waits until this server's disk is full and another one leads.
    async fn hand_over_when_full(&self) {
        loop {
            self.replicas.full().await;
            if self.consensus.hand_over().await {
                return warn!(
                    "transferred leadership because the disk is full; free up space or this server \
                     will exit"
                );
            }
        }
    }
}

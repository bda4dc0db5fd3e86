//! How a server leads: from the moment at which the others have elected it until another one takes over.

use std::io;
use std::time::Duration;

use futures_util::future::select_ok;
use openraft::ReadPolicy;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::log::failed;
use super::rpc::Request;
use super::types::{Metrics, state, until};
use super::{RaftServer, upgrade};
use crate::server::{Server, StartError};

/// For a majority to have the first change of a new leading server. Clients wait meanwhile.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// For the changes in the log to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// For another server to take over from one that ends.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// For other servers to say whether they have the directory of blocks. Clients wait meanwhile.
const BLOCKS_ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

impl RaftServer {
    /// Serves as the leading server, until it leads no longer or is to end.
    pub(super) async fn lead(&self, shutdown: &CancellationToken) -> Result<(), StartError> {
        if !self.has_majority(FIRST_READ_TIMEOUT).await || !self.take_blocks().await {
            return Ok(());
        }
        let mut registry = self.machine.registry.clone().lock_owned().await;
        registry.close().await?;
        self.proposer.begin();
        let server = match Server::bind_leading(self.config.clone(), self.leader_context.clone()).await {
            Ok(server) => server,
            Err(error) if error.exit_code() == 2 => return Err(error),
            Err(error) => {
                warn!(%error, "this server could not lead yet; trying again");
                return Ok(());
            }
        };
        info!(http = %self.config.http, "this server leads");
        let keys = server.service().cache().relay_keys();
        // The upgrade uses the registry until this server leads no longer.
        let upgrade = upgrade::complete(server.store().clone(), &self.raft, &self.network);
        let end = async {
            tokio::select! {
                () = self.wait_for_leadership(false) => {}
                () = self.proposer.failed() => {}
                () = self.make_room() => {}
                () = self.network.followers.tell_silent(&self.raft) => {}
                () = self.relay.lead(keys) => {}
                () = upgrade => {}
                () = shutdown.cancelled() => drop(self.hand_over().await),
            }
        };
        Self::serve_until(server, end).await
    }

    /// Whether a majority takes the first change of this server within the limit. Then all changes of former leading servers are in the
    /// registry. Otherwise another server is asked to lead.
    pub(super) async fn has_majority(&self, limit: Duration) -> bool {
        match timeout(limit, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => {
                info!(%error, "not enough other servers answer to lead");
                return false;
            }
            Err(_) => {
                warn!("too few servers take the first change of this one, so it does not lead");
                self.hand_over().await;
                return false;
            }
        }
        // One that leads again after its restart may have more of them in its log.
        let last = state(&self.raft).last_log_index;
        let has_all = |now: &Metrics| now.last_applied.map(|place| place.index) >= last;
        if let Err(error) = until(&self.raft, Some(APPLY_TIMEOUT), has_all).await {
            info!(%error, "not enough other servers have the newest changes to lead");
            return false;
        }
        true
    }

    /// Takes over the directory of blocks. Returns `false` if this server has no complete copy and handed leadership to one that has;
    /// otherwise the others would replicate an empty directory.
    async fn take_blocks(&self) -> bool {
        if !self.blocks.is_whole().await {
            let now = state(&self.raft);
            let other = self.first_with_blocks(&now, &self.network.followers.of(&now)).await;
            if let Some(other) = other
                && self.hand_over_to(other).await
            {
                return false;
            }
        }
        self.blocks.close().await;
        true
    }

    /// Whichever of these servers first says that it has the directory of blocks.
    async fn first_with_blocks(&self, now: &Metrics, servers: &[u64]) -> Option<u64> {
        let ask = async |id: &u64| {
            let address = now.membership_config.get_node(id).ok_or_else(|| failed("it is gone"))?;
            timeout(BLOCKS_ANSWER_TIMEOUT, self.network.request(*id, address, &Request::HasBlocks)).await??;
            io::Result::Ok(*id)
        };
        let asked: Vec<_> = servers.iter().map(|id| Box::pin(ask(id))).collect();
        // Of none at all `select_ok` would make a panic.
        if asked.is_empty() { None } else { select_ok(asked).await.ok().map(|(id, _)| id) }
    }

    pub(super) async fn serve_until(server: Server, end: impl Future<Output = ()>) -> Result<(), StartError> {
        let stop = CancellationToken::new();
        let running = server.run(stop.clone());
        tokio::pin!(running);
        tokio::select! {
            outcome = &mut running => return outcome.map_err(|error| failed(error).into()),
            () = end => stop.cancel(),
        }
        if let Err(error) = running.await {
            warn!(%error, "the leading part did not end cleanly");
        }
        Ok(())
    }

    /// Waits until this server's disk is full and another one leads.
    async fn make_room(&self) {
        loop {
            self.proposer.full().await;
            if self.hand_over().await {
                return warn!("the disk is full: another server leads. Free space here, or this one ends");
            }
        }
    }

    /// Has another server lead, so that clients need not wait for an election. False if none does yet.
    async fn hand_over(&self) -> bool {
        let now = state(&self.raft);
        let others = self.network.followers.of(&now);
        match self.first_with_blocks(&now, &others).await.or_else(|| others.first().copied()) {
            Some(other) => self.hand_over_to(other).await,
            None => false,
        }
    }

    async fn hand_over_to(&self, other: u64) -> bool {
        let is_given = |now: &Metrics| now.current_leader != Some(now.id);
        let is_asked = self.raft.trigger().transfer_leader(other).await.is_ok();
        let is_done = is_asked && until(&self.raft, Some(TRANSFER_TIMEOUT), is_given).await.is_ok();
        if is_asked && !is_done {
            warn!("no other server took over in time; they elect one");
        }
        is_done
    }
}

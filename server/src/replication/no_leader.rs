//! What a server does while no server leads: too few of them reach each other.
//!
//! It serves from a copy of the registry, as that was last. Members can come back and are introduced to each other, and everything can
//! be read. What all servers would have to agree upon is refused, and what the copy notes of nodes is given up when a server leads again.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::RaftServer;
use super::log::failed;
use super::registry::Registry;
use super::types::state;
use crate::config::ServeConfig;
use crate::data_dir::files;
use crate::http::raft_group::RaftGroup;
use crate::server::{LeaderContext, Server, StartError};
use crate::store::replica;

/// Where the copy is, in the folder of the log.
const FOLDER: &str = "alone";
/// A server goes on alone when it has heard no leading one at so many polls. An election takes a second at most.
const SILENT_POLLS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl RaftServer {
    /// Waits until no leading server has been heard for [`SILENT_POLLS`] polls.
    pub(super) async fn leader_lost(&self) {
        let (mut last, mut silent) = (0, 0);
        while silent < SILENT_POLLS {
            sleep(POLL_INTERVAL).await;
            let heard = self.heard.load(Ordering::Relaxed);
            silent = if heard == last { silent + 1 } else { 0 };
            last = heard;
        }
    }

    /// Waits until a server leads, maybe this one.
    async fn leader_found(&self) {
        let before = self.heard.load(Ordering::Relaxed);
        while self.heard.load(Ordering::Relaxed) == before
            && !self.network.followers.has_leader_lease(&state(&self.raft))
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Serves from a copy of the registry until a server leads. Changes of the registry are refused.
    pub(super) async fn serve_read_only(&self, shutdown: &CancellationToken) -> Result<(), StartError> {
        let now = Instant::now();
        // The last sign of life was before the silence.
        let since = now.checked_sub(POLL_INTERVAL * SILENT_POLLS).unwrap_or(now);
        let data = self.copy_registry().await?;
        let config = ServeConfig { data: data.clone(), register_with: None, ..self.config.clone() };
        let raft_group =
            RaftGroup { leaderless_since: Some(since), ..self.leader_context.raft_group.clone() };
        let leader_context = LeaderContext { replicas: None, raft_group, ..self.leader_context.clone() };
        let server = Server::bind_leading(config, leader_context).await?;
        warn!("no server leads: this one serves the members that it knows, and changes nothing");
        let end = async {
            shutdown.run_until_cancelled(self.leader_found()).await;
        };
        Self::serve_until(server, end).await?;
        info!("a server leads again");
        std::fs::remove_dir_all(data)?;
        Ok(())
    }

    async fn copy_registry(&self) -> io::Result<PathBuf> {
        let folder = self.machine.folder.join(FOLDER);
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        let copy = self.machine.draft()?;
        replica::snapshot(&self.config.data.join(files::REGISTRY), copy.path()).await.map_err(failed)?;
        let mut registry = Registry::new(folder.clone());
        registry.replace(copy.path()).await?;
        registry.close().await?;
        Ok(folder)
    }
}

//! Read-only service while no server leads, because too few of them reach each other.
//!
//! The server works on a copy of its registry. Members can come back and are introduced to each other, and everything can be read. Changes
//! that need a majority are refused, and the copy's updates of nodes are discarded when a server leads again.

use std::io;
use std::path::PathBuf;
use std::time::Instant;

use meetpoint_raft::{LEADER_LOST_TIMEOUT, Registry as _};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::RaftServer;
use super::registry::RegistryFile;
use crate::config::ServeConfig;
use crate::config::data_dir::files::RAFT_FOLDER;
use crate::http::state::raft_group::RaftGroup;
use crate::run::server::{LeaderContext, Server, StartError};
use crate::types::warning::Trouble;

/// The data directory of the copy, inside the log's folder.
const COPY_FOLDER: &str = "alone";

impl RaftServer {
    /// Serves from a copy of the registry until a server leads. Changes of the registry are refused.
    pub(super) async fn serve_read_only(&self, shutdown: &CancellationToken) -> Result<(), StartError> {
        if self.troubles().is_disk_hung() {
            return Err(io::Error::other(Trouble::DiskHung.to_string()).into());
        }
        let now = Instant::now();
        // The last heartbeat came before the timeout began.
        let since = now.checked_sub(LEADER_LOST_TIMEOUT).unwrap_or(now);
        let data = self.copy_registry().await?;
        let config =
            ServeConfig { data: data.clone(), register_with: None, ..self.controls.reloader().config() };
        let raft_group =
            RaftGroup { leaderless_since: Some(since), ..self.leader_context.raft_group.clone() };
        let leader_context = LeaderContext { replicas: None, raft_group, ..self.leader_context.clone() };
        let server = Server::bind_leading(config, leader_context).await?;
        warn!("no leader available; serving existing nodes in read-only mode");
        let end = async {
            shutdown.run_until_cancelled(self.consensus.leader_found()).await;
        };
        Self::serve_until(server, end).await?;
        if !shutdown.is_cancelled() {
            info!("leader available again; leaving read-only mode");
        }
        std::fs::remove_dir_all(data)?;
        Ok(())
    }

    async fn copy_registry(&self) -> io::Result<PathBuf> {
        let folder = self.config.data.join(RAFT_FOLDER).join(COPY_FOLDER);
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        let copy = self.consensus.copy_registry().await?;
        let mut registry = RegistryFile::new(&folder).writer();
        registry.replace(copy.path()).await?;
        registry.close().await?;
        Ok(folder)
    }
}

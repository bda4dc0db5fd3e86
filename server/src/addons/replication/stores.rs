//! The stores beside the registry, which this server keeps open whether it leads or not.

use std::io;
use std::path::Path;
use std::sync::Arc;

use meetpoint_logs::Logs;
use meetpoint_raft::{Consensus, StoreSettings};

use crate::addons::Replicated;
use crate::config::data_dir::files::{BLOCKS_FOLDER, LOGS_FOLDER};
use crate::http::state::raft_group::RaftGroup;

/// The names of their Raft groups.
const LOGS: &str = "logs";
const BLOCKS: &str = "blocks";

pub(super) struct Stores {
    logs: meetpoint_logs::Replica,
    blocks: meetpoint_directory::Replica,
}

impl Stores {
    pub(super) fn new(data: &Path) -> Self {
        Self {
            logs: meetpoint_logs::Replica::new(&data.join(LOGS_FOLDER)),
            blocks: meetpoint_directory::Replica::new(&data.join(BLOCKS_FOLDER)),
        }
    }

    pub(super) fn settings(&self) -> Vec<StoreSettings> {
        vec![
            StoreSettings { name: LOGS, store: Arc::new(self.logs.clone()), is_at_edges: true },
            StoreSettings { name: BLOCKS, store: Arc::new(self.blocks.clone()), is_at_edges: false },
        ]
    }

    pub(super) fn following_logs(&self, consensus: &Consensus) -> io::Result<Logs> {
        Ok(Logs::following(self.logs.clone(), consensus.replication(LOGS)?))
    }

    /// The consensus and the stores, as a leading server uses them.
    pub(super) fn raft_group(&self, consensus: &Consensus) -> io::Result<RaftGroup> {
        let addons = Replicated {
            logs: Some((self.logs.clone(), consensus.replication(LOGS)?)),
            blocks: Some((self.blocks.clone(), consensus.replication(BLOCKS)?)),
            ..Replicated::default()
        };
        Ok(RaftGroup { servers: Some(Arc::new(consensus.clone())), addons, ..RaftGroup::default() })
    }

    pub(super) async fn close(&self) {
        self.logs.close().await;
        self.blocks.close().await;
    }
}

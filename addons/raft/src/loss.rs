//! The record and the report of acknowledged changes that were lost.

use std::io;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{create_private_folder, sync_folder};
use serde::{Deserialize, Serialize};
use tracing::error;

use crate::types::{LogId, unix_ms};

/// Applied entries that the other servers have lost.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Loss {
    /// The newest of them.
    pub(crate) last: LogId,
    /// The newest entry that the leader has applied.
    pub(crate) leader_applied: Option<LogId>,
    /// Names the folder, so that an interrupted attempt and the next one use the same.
    found_unix_ms: u64,
}

impl Loss {
    pub(crate) fn new(last: LogId, leader_applied: Option<LogId>) -> Self {
        Self { last, leader_applied, found_unix_ms: unix_ms() }
    }

    /// Reports the loss, and makes the folder for the former copy of `what`.
    pub(crate) fn report(&self, diverged: &Path, what: &str) -> io::Result<PathBuf> {
        let folder = diverged.join(format!("{}-{what}", self.found_unix_ms));
        let loss = format!(
            "the other servers' disks were rolled back or lost, so those servers are missing this \
             server's latest changes to the {what} (up to change {})",
            self.last.index
        );
        error!(loss, copy = %folder.display(), "acknowledged changes were lost");
        create_private_folder(&folder)?;
        std::fs::write(folder.join(crate::LOSS_NOTE), loss + "\n")?;
        folder.ancestors().take(3).try_for_each(sync_folder)?;
        Ok(folder)
    }
}

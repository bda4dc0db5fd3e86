//! Logs. The servers keep them; the member uses its node's logs.

use meetpoint::logs::{Log, LogError, Logs, Settings};

use super::Cluster;

impl Cluster {
    /// Opens a log: entries that all members read in the same order, on the disks of a majority of the servers. The first member that asks
    /// creates it, and it keeps all entries.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn log(&self, name: &str) -> Result<Log, LogError> {
        self.logs().open(name).await
    }

    /// Opens a log, and creates it with these settings if it is new.
    ///
    /// # Errors
    /// [`LogError`]
    pub async fn log_with(&self, name: &str, settings: Settings) -> Result<Log, LogError> {
        self.logs().open_with(name, settings).await
    }

    /// The cluster's logs.
    #[must_use]
    pub fn logs(&self) -> Logs {
        self.node().logs()
    }
}

//! Accessors for the two add-on clients: logs and the block directory (an index of which nodes
//! store which data).
//!
//! Each client starts on first use, so the linker can remove it from programs that never use it.

use std::error::Error;
use std::sync::OnceLock;

use super::Node;
use crate::addons::directory::{Directory, DirectoryError, Settings};
use crate::addons::logs::{LogError, Logs};
use crate::api::context::NodeContext;

/// A directory client with custom settings. It starts with the node rather than on first use,
/// because the settings must be validated and the journal may contain unsent updates.
#[derive(Clone)]
pub(super) struct ConfiguredDirectory {
    settings: Settings,
    /// A function pointer, so that the client is linked only into programs that call [`Self::new`].
    open: fn(&NodeContext, &Settings) -> Result<Directory, DirectoryError>,
}

impl ConfiguredDirectory {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, open: Directory::open }
    }
}

/// The add-on clients that have been started so far.
#[derive(Debug, Default)]
pub(super) struct Addons {
    pub(super) directory: OnceLock<Directory>,
    pub(super) logs: OnceLock<Logs>,
}

impl Addons {
    pub(super) fn new(
        node: &NodeContext,
        directory: Option<ConfiguredDirectory>,
    ) -> Result<Self, DirectoryError> {
        let Some(ConfiguredDirectory { settings, open }) = directory else { return Ok(Self::default()) };
        Ok(Self { directory: open(node, &settings)?.into(), ..Self::default() })
    }

    /// Waits until the server has confirmed all log operations.
    pub(super) async fn flush(&self) {
        if let Some(logs) = self.logs.get() {
            let _ = logs.flush().await;
        }
    }

    /// Waits for the directory client to save pending updates to its file, if it has one.
    pub(super) async fn ended(&self) {
        if let Some(directory) = self.directory.get() {
            directory.ended().await;
        }
    }
}

/// Returns `true` if `error` is a transient error of an add-on.
pub(super) fn is_transient(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref().is_some_and(DirectoryError::is_transient)
        || error.downcast_ref().is_some_and(LogError::is_transient)
}

impl Node {
    /// Returns a client for the cluster's block directory.
    ///
    /// The directory tracks which nodes store which blocks of data and lets you download a block
    /// from any node that has it. You can configure the client with [`Builder::directory`]. See the
    /// [`directory`](crate::directory) module for details.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let directory = node.directory();
    /// directory.announce("video-42", None).await?;
    /// directory.flush().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::directory`]: crate::Builder::directory
    #[must_use]
    pub fn directory(&self) -> Directory {
        self.addons.directory.get_or_init(|| Directory::with_defaults(&self.context)).clone()
    }

    /// Returns a client for the cluster's logs.
    ///
    /// A log is a sequence of entries that all nodes read in the same order. Each entry is stored
    /// on disk by a majority of the servers. See the [`logs`](crate::logs) module for details.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let orders = node.logs().open("orders").await?;
    /// orders.append("1 apple").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn logs(&self) -> Logs {
        self.addons.logs.get_or_init(|| Logs::start(&self.context)).clone()
    }
}

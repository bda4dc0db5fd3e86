//! The clients of the block directory and the logs. Each starts at its first use, so the linker drops it from programs that never ask for it.

use std::sync::OnceLock;

use super::Node;
use crate::addons::directory::{Directory, DirectoryError, Settings};
use crate::addons::logs::Logs;
use crate::api::context::NodeContext;

/// A directory client that starts with its node, because its settings may be invalid and its file may hold unsent updates.
#[derive(Clone)]
pub(super) struct ConfiguredDirectory {
    settings: Settings,
    /// A pointer, so that only programs that call [`Self::new`] link the client.
    open: fn(&NodeContext, &Settings) -> Result<Directory, DirectoryError>,
}

impl ConfiguredDirectory {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, open: Directory::open }
    }
}

/// The clients that have been started.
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
}

impl Node {
    /// The cluster's directory: which node has which block, and getting a block from whoever has it.
    #[must_use]
    pub fn directory(&self) -> Directory {
        self.addons.directory.get_or_init(|| Directory::with_defaults(&self.context)).clone()
    }

    /// The cluster's logs: entries that all nodes read in the same order, on the disks of a majority of the servers.
    #[must_use]
    pub fn logs(&self) -> Logs {
        self.addons.logs.get_or_init(|| Logs::start(&self.context)).clone()
    }
}

//! Access to the leading server's block directory, for replication to its followers.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Blocks;

/// A reference to this server's block directory while the server leads. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct LedBlocks {
    /// The data directory that contains the block directory. `None` on a single server, where it is beside the registry.
    pub(crate) data: Option<PathBuf>,
    blocks: Arc<Mutex<Weak<Blocks>>>,
}

impl LedBlocks {
    pub(crate) fn new(data: &Path) -> Self {
        Self { data: Some(data.to_owned()), blocks: Arc::default() }
    }

    /// Sets the block directory when this server begins to lead.
    pub(crate) fn set(&self, blocks: &Arc<Blocks>) {
        *self.blocks.lock() = Arc::downgrade(blocks);
    }

    /// The directory; `None` if this server does not lead.
    pub(crate) fn get(&self) -> Option<Arc<Blocks>> {
        self.blocks.lock().upgrade()
    }
}

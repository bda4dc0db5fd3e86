//! The directory of blocks of the server that leads several, for the others to follow.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Blocks;

/// The directory of this server's leading part, while it has one. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct LedBlocks {
    /// The data directory that has it. `None`: that of the registry, because this is the only server.
    pub(crate) data: Option<PathBuf>,
    blocks: Arc<Mutex<Weak<Blocks>>>,
}

impl LedBlocks {
    pub(crate) fn new(data: &Path) -> Self {
        Self { data: Some(data.to_owned()), blocks: Arc::default() }
    }

    /// Sets the directory of the part that leads from now on.
    pub(crate) fn set(&self, blocks: &Arc<Blocks>) {
        *self.blocks.lock() = Arc::downgrade(blocks);
    }

    /// The directory; `None` if this server does not lead.
    pub(crate) fn get(&self) -> Option<Arc<Blocks>> {
        self.blocks.lock().upgrade()
    }
}

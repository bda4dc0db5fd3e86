//! Reports the blocks that too few present nodes have, and their recovery.
//!
//! The server's list is polled, and compared with the blocks already reported. Its order never changes.

use std::collections::VecDeque;

use meetpoint_proto::directory::BlockId;
use meetpoint_proto::directory::rarity::{Changes, RareBlock, changes};
use tokio::time::{Instant, sleep_until};

use super::Directory;
use super::error::DirectoryError;

/// Blocks that are watched at a time. More are rare only if many nodes are gone at once, and then there is enough to do.
const MAX_WATCHED: usize = 1_000;

/// A change of a block, from [`MissingBlocks::next`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rarity {
    /// Fewer present nodes have the block than should. Reported again when their number changes.
    Rare(RareBlock),
    /// Enough present nodes have it again, or it is no longer in the directory.
    Well(BlockId),
}

/// The blocks that too few present nodes have, as they change. Made by [`Directory::watch_missing`].
#[derive(Debug)]
pub struct MissingBlocks {
    directory: Directory,
    next_look: Instant,
    /// The rare blocks that were told, in the server's order.
    reported: Vec<RareBlock>,
    changes: VecDeque<Rarity>,
}

impl Directory {
    /// Reports the blocks that too few present nodes have, starting with the current ones, and reports when each has enough
    /// holders again. So a node can [fetch](Directory::fetch) and [share](Directory::share) a copy.
    ///
    /// All watching nodes learn of a block at about the same time: let each wait for a random delay, and then check whether the
    /// block is still rare. At most 1,000 rare blocks are watched; the others follow as these recover.
    #[must_use]
    pub fn watch_missing(&self) -> MissingBlocks {
        MissingBlocks {
            directory: self.clone(),
            next_look: Instant::now(),
            reported: Vec::new(),
            changes: VecDeque::new(),
        }
    }
}

impl MissingBlocks {
    /// Waits for the next change. While the server is away, nothing changes. Dropping the future loses none.
    ///
    /// # Errors
    /// [`DirectoryError::NodeEnded`], and [`DirectoryError::Refused`] if the server does not answer such questions.
    pub async fn next(&mut self) -> Result<Rarity, DirectoryError> {
        loop {
            if let Some(change) = self.changes.pop_front() {
                return Ok(change);
            }
            tokio::select! {
                () = self.directory.0.dialer.commands.closed() => return Err(DirectoryError::NodeEnded),
                () = sleep_until(self.next_look) => {}
            }
            let listed = self.list().await;
            self.next_look = Instant::now() + self.directory.0.watch_interval;
            match listed {
                Ok((rare, is_whole)) => {
                    let Changes { well, rare: new } = changes(&self.reported, &rare, is_whole);
                    let well = well.into_iter().map(Rarity::Well);
                    self.changes = well.chain(new.into_iter().map(Rarity::Rare)).collect();
                    self.reported = rare;
                }
                Err(DirectoryError::Refused { status, code, detail, hint })
                    if (400..500).contains(&status) && ![408, 429].contains(&status) =>
                {
                    return Err(DirectoryError::Refused { status, code, detail, hint });
                }
                Err(error) => tracing::debug!(%error, "failed to list rare blocks; will retry"),
            }
        }
    }

    /// The server's list, and whether it ends there.
    async fn list(&self) -> Result<(Vec<RareBlock>, bool), DirectoryError> {
        let mut rare: Vec<RareBlock> = Vec::new();
        let mut after = None;
        loop {
            let page = self.directory.0.client.rare(after.as_ref()).await?;
            rare.extend(page.items);
            after = page.next;
            if after.is_none() || rare.len() >= MAX_WATCHED {
                return Ok((rare, after.is_none()));
            }
        }
    }
}

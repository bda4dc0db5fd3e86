//! The interface between a store beside the registry, such as that of the logs, and the Raft group that replicates it.
//!
//! A store changes only by *commands*, which every server applies in the same order. It keeps the *position* of its last command as opaque
//! bytes, in the same transaction.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

/// The progress of a store that exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreState {
    /// The position of the last command. Empty if a single server or an earlier release has written last.
    pub position: Vec<u8>,
    /// Orders copies without a position: the greatest is the newest. All zeros for an empty copy.
    pub rank: Vec<u64>,
}

/// One server's copy of a replicated store. The first write creates its files.
pub trait Store: Send + Sync {
    /// `None` if the store has no files. Waits for a write whose future was dropped.
    fn state(&self) -> BoxFuture<'_, io::Result<Option<StoreState>>>;

    /// Whether the disk has room for new data. If it has not, another server should lead.
    fn has_room(&self) -> bool;

    /// Fails if the disk is too full even to follow the leader with this command.
    fn admit(&self, command: &[u8]) -> io::Result<()>;

    /// Applies a command atomically, and returns its encoded outcome. The result depends only on the stored state and on the command.
    /// The change need not reach stable storage before [`sync`](Self::sync).
    fn apply(&self, position: Vec<u8>, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>>;

    /// Makes the present content the first state of a new group, on stable storage. Called only for a store that exists.
    fn adopt(&self, position: Vec<u8>) -> BoxFuture<'_, io::Result<()>>;

    /// Waits until all applied commands are on stable storage.
    fn sync(&self) -> BoxFuture<'_, io::Result<()>>;

    /// Sends the whole state of one moment with its position, in parts that are not empty. Commands are applied meanwhile.
    fn export(&self, parts: mpsc::Sender<Vec<u8>>) -> BoxFuture<'_, io::Result<()>>;

    /// Replaces the state by an exported one, on stable storage. If the parts end early, this fails and the old state stays.
    fn import(&self, parts: mpsc::Receiver<Vec<u8>>) -> BoxFuture<'_, io::Result<()>>;

    /// Moves the store's folder into another folder, after which the store is empty.
    fn move_into<'a>(&'a self, folder: &'a Path) -> BoxFuture<'a, io::Result<()>>;
}

/// The Raft group of a [`Store`]. Its leader is the server that leads the registry.
///
/// An error of the kind `Unsupported` means that the group is not founded yet, for example while servers of an earlier release remain.
pub trait Replication: Send + Sync {
    /// Waits until this server leads, and has applied all earlier proposals. Fails with the reason after a few seconds.
    fn lead(&self) -> BoxFuture<'_, io::Result<()>>;

    /// Has a majority store a command, and returns its outcome at this server. After an error the command may still be applied.
    fn propose(&self, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>>;

    /// Waits until this server, which need not lead, has applied every command that was acknowledged before the call (a read index).
    fn catch_up(&self) -> BoxFuture<'_, io::Result<()>>;

    /// The time since this server was last known to be up to date. `None` if it has not been since its start.
    fn age(&self) -> Option<Duration>;
}

//! The interface to the replicated database, which the server implements.
//!
//! A *position* names the last log entry that a registry has applied. The registry stores it as opaque bytes, in the same transaction as
//! the entry's rows.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::OwnedMutexGuard;

use crate::Changeset;
use crate::codec::{from_bytes, to_bytes};
use crate::types::LogId;

/// The replicated database file. These functions are also called while the leader's own writer has the file open.
pub trait Registry: Send + Sync {
    /// Makes the writer that applies the changes of other servers. Called once.
    fn writer(&self) -> Box<dyn RegistryWriter>;

    /// Waits until all committed transactions are on disk.
    fn sync(&self) -> BoxFuture<'_, io::Result<()>>;

    /// Writes a consistent copy to a new file, and returns the copy's position.
    fn snapshot<'a>(&'a self, copy: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>>;

    /// Reads the position of a snapshot.
    fn position_of<'a>(&'a self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>>;

    /// The number of the newest migration that this release knows.
    fn schema(&self) -> i64;

    /// Fails with the reason if a server that knows migrations only up to `schema` may not join.
    fn check_joiner(&self, schema: i64) -> BoxFuture<'_, io::Result<()>>;

    /// Makes the converter for servers that know migrations only up to `schema`.
    fn downgrade(&self, schema: i64) -> BoxFuture<'_, io::Result<Arc<dyn Downgrade>>>;
}

/// Exclusive write access to the registry. Opens the file on first use, also after [`close`](Self::close), and creates it if it is missing.
pub trait RegistryWriter: Send + Sync {
    /// Reads the position. `None` if no entry was applied yet.
    fn position(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>>;

    /// Clears the position: the present rows become the initial state of a new log.
    fn forget_position(&mut self) -> BoxFuture<'_, io::Result<()>>;

    /// Applies a changeset and stores its position, in one transaction. An error of the kind `InvalidData` means that the registry's
    /// constraints refuse the changeset. The transaction may be deferred until the next call of any other function, here or of [`Registry`].
    fn apply<'a>(&'a mut self, position: &'a [u8], changeset: &'a Changeset)
    -> BoxFuture<'a, io::Result<()>>;

    /// Atomically replaces the registry by a copy of the snapshot. The snapshot's file stays.
    fn replace<'a>(&'a mut self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<()>>;

    /// Closes the file, so that another writer can open it.
    fn close(&mut self) -> BoxFuture<'_, io::Result<()>>;
}

/// Converts changesets and snapshots for a server of an older release, which knows fewer tables and columns.
pub trait Downgrade: Send + Sync {
    /// The part of a changeset that the older server knows.
    fn changeset(&self, changeset: &Changeset) -> Changeset;

    /// Copies a snapshot to a new file with the older schema.
    fn snapshot<'a>(&'a self, snapshot: &'a Path, copy: &'a Path) -> BoxFuture<'a, io::Result<()>>;
}

/// Keeps the state machine from opening the registry until it is dropped. The leader holds it while its own writer has the file.
pub struct RegistryLock {
    pub(crate) _writer: OwnedMutexGuard<Writer>,
}

/// A [`RegistryWriter`] whose positions are log ids.
pub(crate) struct Writer(pub(crate) Box<dyn RegistryWriter>);

impl Writer {
    /// The last entry that the registry has applied.
    pub(crate) async fn applied(&mut self) -> io::Result<Option<LogId>> {
        self.0.position().await?.map(|log_id| from_bytes(&log_id)).transpose()
    }

    pub(crate) async fn forget_position(&mut self) -> io::Result<()> {
        self.0.forget_position().await
    }

    /// An error of the kind `InvalidData` means that the registry's constraints refuse the change.
    pub(crate) async fn apply(&mut self, log_id: &LogId, changeset: &Changeset) -> io::Result<()> {
        self.0.apply(&to_bytes(log_id)?, changeset).await.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => {
                let what = format!("failed to apply change {} to the registry: {error}", log_id.index);
                io::Error::new(io::ErrorKind::InvalidData, what)
            }
            _ => error,
        })
    }

    pub(crate) async fn replace(&mut self, snapshot: &Path) -> io::Result<()> {
        self.0.replace(snapshot).await
    }

    pub(crate) async fn close(&mut self) -> io::Result<()> {
        self.0.close().await
    }
}

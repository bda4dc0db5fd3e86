//! This server's copy of the logs, for asynchronous code: one writer, a few readers, and the readers' wake-ups.
//!
//! The database is created by the first write, so a server whose nodes use no logs has none.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rusqlite::Connection;
use tokio::sync::{OwnedMutexGuard, Semaphore, watch};

use crate::batch::Batch;
use crate::error::Result;
use crate::store::apply::Applied;
use crate::store::disk::Disk;
use crate::store::{self, FILE, LogKey, Store};

/// Concurrent queries.
const MAX_READERS: usize = 4;

/// This server's copy of the logs. Clones share their state.
#[derive(Clone)]
pub struct Replica(Arc<Inner>);

struct Inner {
    folder: PathBuf,
    /// Declared before the store: the last connection to close empties the write-ahead log, which only a writer can.
    readers: Mutex<Vec<Connection>>,
    reader_permits: Arc<Semaphore>,
    store: Arc<tokio::sync::Mutex<Option<Store>>>,
    is_open: AtomicBool,
    watched: Mutex<HashMap<LogKey, watch::Sender<()>>>,
}

impl Replica {
    /// The copy in this folder.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        Self(Arc::new(Inner {
            folder: folder.to_owned(),
            readers: Mutex::default(),
            reader_permits: Arc::new(Semaphore::new(MAX_READERS)),
            store: Arc::default(),
            is_open: AtomicBool::new(false),
            watched: Mutex::default(),
        }))
    }

    /// Waits for the write that has begun, and closes the database. A later use opens it again.
    pub async fn close(&self) {
        self.lock_closed().await;
    }

    /// Closes the database, which stays closed until the guard is dropped.
    pub(crate) async fn lock_closed(&self) -> OwnedMutexGuard<Option<Store>> {
        let mut store = self.0.store.clone().lock_owned().await;
        let inner = self.0.clone();
        blocking(move || {
            inner.is_open.store(false, Relaxed);
            inner.readers.lock().clear();
            *store = None;
            store
        })
        .await
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.0.folder
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.is_open.load(Relaxed) || self.0.folder.join(FILE).exists()
    }

    pub(crate) fn disk(&self) -> Disk {
        Disk::of(&self.0.folder)
    }

    /// Runs work on the store, to its end even if this future is dropped. The first use opens the store.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let mut guard = self.0.store.clone().lock_owned().await;
        let inner = self.0.clone();
        blocking(move || {
            let store = match guard.take() {
                Some(store) => store,
                // A query may have returned its connection after the folder was moved.
                None => Store::open(&inner.folder).inspect(|_| inner.readers.lock().clear())?,
            };
            inner.is_open.store(true, Relaxed);
            work(guard.insert(store))
        })
        .await
    }

    /// Applies a batch, and wakes the readers of what it changes.
    pub(crate) async fn apply_batch(&self, position: Vec<u8>, batch: Batch) -> Result<Applied> {
        let inner = self.0.clone();
        self.write(move |store| {
            let applied = store.apply(&position, batch)?;
            let watched = inner.watched.lock();
            applied
                .changed
                .iter()
                .filter_map(|key| watched.get(key))
                .for_each(|watch| watch.send_replace(()));
            Ok(applied)
        })
        .await
    }

    /// Wakes all readers, after the whole state was replaced.
    pub(crate) fn wake_all(&self) {
        self.0.watched.lock().values().for_each(|watch| watch.send_replace(()));
    }

    /// Runs short queries on one state.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        // The semaphore is never closed.
        let permit = self.0.reader_permits.clone().acquire_owned().await;
        self.read_long(move |db| {
            let _permit = permit;
            work(db)
        })
        .await
    }

    /// Runs queries on one state, without taking the place of short ones.
    pub(crate) async fn read_long<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        if !self.exists() {
            return blocking(move || work(&store::empty()?)).await;
        }
        if !self.0.is_open.load(Relaxed) {
            self.write(|_| Ok(())).await?;
        }
        let inner = self.0.clone();
        blocking(move || {
            let idle = inner.readers.lock().pop();
            let mut db = match idle.map_or_else(|| store::open_reader(&inner.folder), Ok) {
                Ok(db) => db,
                // The writer's connection still works if file descriptors run out, or the files get another owner.
                Err(error) => return work(&inner.store.blocking_lock().as_ref().ok_or(error)?.db),
            };
            let result = work(&*db.transaction()?)?;
            inner.readers.lock().push(db);
            Ok(result)
        })
        .await
    }

    /// Tells of the changes of a log or a mailbox from now on.
    pub(crate) fn watch(&self, key: &LogKey) -> Watch {
        let changes = Some(self.0.watched.lock().entry(key.clone()).or_default().subscribe());
        Watch { changes, key: key.clone(), replica: Arc::downgrade(&self.0) }
    }
}

/// The changes of one log or mailbox.
pub(crate) struct Watch {
    /// `None` only while it is dropped.
    changes: Option<watch::Receiver<()>>,
    key: LogKey,
    replica: Weak<Inner>,
}

impl Watch {
    /// Waits for a change since the last call, or since the watch began.
    pub(crate) async fn changed(&mut self) {
        if let Some(changes) = &mut self.changes {
            // The sender stays as long as a receiver does.
            let _ = changes.changed().await;
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let Some(inner) = self.replica.upgrade() else { return };
        let mut watched = inner.watched.lock();
        self.changes = None;
        if watched.get(&self.key).is_some_and(watch::Sender::is_closed) {
            watched.remove(&self.key);
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops this task next.
        Err(Err(_)) => std::future::pending().await,
    }
}

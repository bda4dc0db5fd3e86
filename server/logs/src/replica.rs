//! This server's copy of the logs, for asynchronous code: one writer, a few readers, and the readers' wake-ups.
//!
//! The database is created by the first write, so a server whose nodes use no logs has none.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rusqlite::Connection;
use tokio::sync::{OwnedMutexGuard, Semaphore, watch};

use crate::batch::Epoch;
use crate::error::Result;
use crate::store::apply::Applied;
use crate::store::disk::Disk;
use crate::store::{self, FILE, LogKey, Store, Update};

/// Concurrent queries.
const MAX_READERS: usize = 4;
/// The bytes of the journal on one of several servers: a server that has missed more gets a copy of everything.
const JOURNAL_BYTES: u64 = 64 << 20;
/// The bytes of the journal while such a copy is sent, so that its receiver can go on from there.
const PINNED_JOURNAL_BYTES: u64 = 4 << 30;

/// This server's copy of the logs. Clones share their state.
#[derive(Clone)]
pub struct Replica(Arc<Inner>);

struct Inner {
    folder: PathBuf,
    has_journal: bool,
    /// Declared before the store: the last connection to close empties the write-ahead log, which only a writer can.
    readers: Mutex<Vec<Connection>>,
    reader_permits: Arc<Semaphore>,
    store: Arc<tokio::sync::Mutex<Option<Store>>>,
    is_open: AtomicBool,
    /// The newest epoch that a leader has named. Work for an earlier one ends at once, and frees the store.
    newest_epoch: watch::Sender<Epoch>,
    /// A leader has brought this copy up to date since the process started, so its disk was not rolled back.
    is_verified: AtomicBool,
    /// When this copy was last known to be up to date, in milliseconds since 1970.
    current_at_ms: AtomicU64,
    /// Its clones are the copies that are being sent.
    pin: Arc<()>,
    watched: Mutex<HashMap<LogKey, watch::Sender<()>>>,
}

impl Replica {
    /// The copy of a single server, in this folder.
    #[must_use]
    pub fn single(folder: &Path) -> Self {
        Self::new(folder, false)
    }

    /// The copy of one of several servers, in this folder.
    #[must_use]
    pub fn replicated(folder: &Path) -> Self {
        Self::new(folder, true)
    }

    fn new(folder: &Path, has_journal: bool) -> Self {
        Self(Arc::new(Inner {
            folder: folder.to_owned(),
            has_journal,
            readers: Mutex::default(),
            reader_permits: Arc::new(Semaphore::new(MAX_READERS)),
            store: Arc::default(),
            is_open: AtomicBool::new(false),
            newest_epoch: watch::Sender::default(),
            is_verified: AtomicBool::new(false),
            current_at_ms: AtomicU64::new(0),
            pin: Arc::default(),
            watched: Mutex::default(),
        }))
    }

    /// Waits for the write that has begun, and closes the database. A later use opens it again.
    pub async fn close(&self) {
        let (mut store, inner) = (self.0.store.clone().lock_owned().await, self.0.clone());
        blocking(move || {
            inner.is_open.store(false, Relaxed);
            inner.readers.lock().clear();
            *store = None;
        })
        .await;
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.is_open.load(Relaxed) || self.0.folder.join(FILE).exists()
    }

    pub(crate) fn has_room(&self) -> bool {
        Disk::of(&self.0.folder).has_room()
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.0.is_verified.load(Relaxed)
    }

    /// Records that this copy has all chosen batches.
    pub(crate) fn note_current(&self) {
        self.0.is_verified.store(true, Relaxed);
        self.0.current_at_ms.store(unix_ms(), Relaxed);
    }

    /// For how long this copy may have missed changes.
    pub(crate) fn age(&self) -> Duration {
        let since_ms = self.0.current_at_ms.load(Relaxed);
        Duration::from_millis(if since_ms == 0 { 0 } else { unix_ms().saturating_sub(since_ms) })
    }

    /// Ends the work for earlier epochs.
    pub(crate) fn note_epoch(&self, epoch: Epoch) {
        self.0.newest_epoch.send_if_modified(|newest| std::mem::replace(newest, epoch.max(*newest)) < epoch);
    }

    pub(crate) fn newest_epoch(&self) -> Epoch {
        *self.0.newest_epoch.borrow()
    }

    /// Waits until a later epoch is named, and returns it.
    pub(crate) async fn superseded(&self, epoch: Epoch) -> Epoch {
        // `self` holds the sender, so this does not fail.
        let _ = self.0.newest_epoch.subscribe().wait_for(|newest| *newest > epoch).await.map(drop);
        self.newest_epoch()
    }

    /// Keeps a long journal until the guard is dropped.
    pub(crate) fn pin_journal(&self) -> Arc<()> {
        self.0.pin.clone()
    }

    /// Waits for the store, and opens it if this is its first use.
    pub(crate) async fn lock(&self) -> Result<Locked> {
        let mut guard = self.0.store.clone().lock_owned().await;
        if guard.is_none() {
            let inner = self.0.clone();
            guard = blocking(move || {
                let store = Store::open(&inner.folder)?;
                inner.current_at_ms.fetch_max(store.standing().applied_at_ms, Relaxed);
                *guard = Some(store);
                inner.is_open.store(true, Relaxed);
                Result::<_>::Ok(guard)
            })
            .await?;
        }
        Ok(Locked(guard))
    }

    /// Changes the store, or reads what only the writer knows.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Store) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.lock().await?.run(work).await.1
    }

    /// Stores a leader's update, and wakes the readers of what it changes.
    pub(crate) async fn update(&self, epoch: Epoch, update: Update) -> Result<Applied> {
        let is_pinned = Arc::strong_count(&self.0.pin) > 1;
        let limit =
            if is_pinned { PINNED_JOURNAL_BYTES } else { u64::from(self.0.has_journal) * JOURNAL_BYTES };
        let inner = self.0.clone();
        self.write(move |store| {
            let applied = store.update(epoch, update, limit)?;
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
            self.lock().await?;
        }
        let inner = self.0.clone();
        blocking(move || {
            let idle = inner.readers.lock().pop();
            let mut db = idle.map_or_else(|| store::open_reader(&inner.folder), Ok)?;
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

/// The exclusive use of the open store.
pub(crate) struct Locked(OwnedMutexGuard<Option<Store>>);

impl Locked {
    /// Runs work on the store, to its end even if this future is dropped.
    pub(crate) async fn run<T: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut Store) -> T + Send + 'static,
    ) -> (Self, T) {
        blocking(move || {
            #[allow(clippy::expect_used, reason = "`Replica::lock` has opened it")]
            let result = work(self.0.as_mut().expect("the store is open"));
            (self, result)
        })
        .await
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

/// The time in milliseconds since 1970.
pub(crate) fn unix_ms() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

pub(crate) fn millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}

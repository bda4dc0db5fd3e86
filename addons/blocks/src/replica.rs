//! One server's copy of the directory: its folder, which is opened on demand, and its side of the Raft group.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use bytes::Bytes;
use fjall::PersistMode;
use futures_util::future::BoxFuture;
use meetpoint_io::file::sync_folder;
use meetpoint_raft_types::StoreState;
use tokio::sync::{Mutex, Notify, OwnedRwLockReadGuard, RwLock, mpsc};

use crate::command::{Action, Applied, Command};
use crate::error::DirectoryError;
use crate::store::{MIN_FREE_BYTES, MIN_FREE_BYTES_FOR_TIDY, Store, check_free_space};
use crate::writer::{Job, Writer};
use crate::{Settings, blocking, transfer};

/// The extension of the sibling folder that an import fills. Without a running import it is a leftover.
const SCRATCH: &str = "tmp";
/// The extension that the folder has while an import replaces it.
const REPLACED: &str = "replaced";

/// Keeps the store open. It is empty if the store has no files.
type Access = OwnedRwLockReadGuard<OnceLock<Writer>>;

/// One server's copy of the directory. The first write creates its files and threads. Clones are handles to the same copy.
#[derive(Clone)]
pub struct Replica(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) folder: PathBuf,
    pub(crate) settings: Settings,
    /// Each operation holds this lock for reading. Only closing takes it for writing.
    writer: Arc<RwLock<OnceLock<Writer>>>,
    opening: parking_lot::Mutex<()>,
    importing: Arc<Mutex<()>>,
    /// Ends exports, so that closing does not wait for another server.
    closing: Notify,
}

impl Replica {
    /// The copy in a folder, which need not exist.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        Self::with(folder, Settings::default(), OnceLock::new())
    }

    pub(crate) fn with(folder: &Path, settings: Settings, writer: OnceLock<Writer>) -> Self {
        Self(Arc::new(Shared {
            folder: folder.to_owned(),
            settings,
            writer: Arc::new(RwLock::new(writer)),
            opening: parking_lot::Mutex::default(),
            importing: Arc::default(),
            closing: Notify::new(),
        }))
    }

    /// Closes the folder after the current operations. A later operation opens it again.
    pub async fn close(&self) {
        // This fails only after a panic, which has already been printed.
        drop(self.while_closed(|_| Ok(())).await);
    }

    pub(crate) async fn is_open(&self) -> bool {
        self.0.writer.read().await.get().is_some()
    }

    /// Opens the store if it has files.
    pub(crate) async fn existing(&self) -> Result<Access, DirectoryError> {
        self.access(false).await
    }

    async fn access(&self, creates: bool) -> Result<Access, DirectoryError> {
        let access = Arc::clone(&self.0.writer).read_owned().await;
        if access.get().is_some() {
            return Ok(access);
        }
        let shared = Arc::clone(&self.0);
        blocking(move || shared.open(&access, creates).map(|()| access)).await
    }

    /// Reads on a blocking thread. `read` gets `None` if the store has no files.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(Option<&Store>) -> Result<T, DirectoryError> + Send + 'static,
    ) -> Result<T, DirectoryError> {
        let access = self.existing().await?;
        blocking(move || read(access.get().map(|writer| &*writer.store))).await
    }

    pub(crate) async fn write(
        &self,
        position: Vec<u8>,
        command: Command,
        mode: PersistMode,
    ) -> Result<Applied, DirectoryError> {
        let access = self.access(true).await?;
        let writer = access.get().ok_or(DirectoryError::Stopped)?;
        writer.run(Job::Apply { position, command, mode }).await
    }

    /// Closes the store, and works on its folder. Other operations wait until that is done, even if this future is dropped.
    async fn while_closed(
        &self,
        work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    ) -> Result<(), DirectoryError> {
        self.0.closing.notify_waiters();
        let mut writer = Arc::clone(&self.0.writer).write_owned().await;
        let folder = self.0.folder.clone();
        blocking(move || {
            drop(writer.take());
            Ok(work(&folder)?)
        })
        .await
    }
}

impl Shared {
    fn open(&self, writer: &OnceLock<Writer>, creates: bool) -> Result<(), DirectoryError> {
        let _opening = self.opening.lock();
        if writer.get().is_some() {
            return Ok(());
        }
        recover(&self.folder)?;
        if let Ok(_importing) = self.importing.try_lock() {
            remove(&self.folder.with_extension(SCRATCH))?;
        }
        while creates || self.folder.try_exists()? {
            let store = Store::open(&self.folder, self.settings.clone())?;
            if !store.is_partial_copy()? {
                sync_parent(&self.folder)?;
                return writer.set(Writer::start(store)?).map_err(|_| DirectoryError::Stopped);
            }
            drop(store);
            remove(&self.folder)?;
        }
        Ok(())
    }
}

impl meetpoint_raft_types::Store for Replica {
    fn state(&self) -> BoxFuture<'_, io::Result<Option<StoreState>>> {
        Box::pin(async move {
            if self.sync().await.is_err() {
                // After a failed write the engine accepts nothing until it is opened again.
                self.close().await;
            }
            Ok(self.read(|store| store.map_or(Ok(None), Store::state)).await?)
        })
    }

    fn has_room(&self) -> bool {
        !self.0.folder.exists() || check_free_space(&self.0.folder, MIN_FREE_BYTES).is_ok()
    }

    fn admit(&self, _command: &[u8]) -> io::Result<()> {
        Ok(check_free_space(&self.0.folder, MIN_FREE_BYTES_FOR_TIDY)?)
    }

    fn apply(&self, position: Vec<u8>, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let command = postcard::from_bytes(&command).map_err(DirectoryError::from)?;
            let applied = self.write(position, command, PersistMode::Buffer).await?;
            Ok(postcard::to_vec(&applied).map_err(DirectoryError::from)?)
        })
    }

    fn adopt(&self, position: Vec<u8>) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.write(position, Command { session: 0, action: Action::Adopt }, PersistMode::SyncData)
                .await?;
            Ok(())
        })
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let access = self.existing().await?;
            if let Some(writer) = access.get() {
                writer.run(Job::Sync).await?;
            }
            Ok(())
        })
    }

    fn export(&self, parts: mpsc::Sender<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let (sender, receiver) = mpsc::channel(1);
            let read = self.read(move |store| transfer::export(store, &sender));
            let both = futures_util::future::try_join(read, transfer::forward(receiver, parts));
            let outcome = tokio::select! {
                outcome = both => outcome.map(drop),
                () = self.0.closing.notified() => Err(DirectoryError::Interrupted),
            };
            Ok(outcome?)
        })
    }

    fn import(&self, parts: mpsc::Receiver<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let importing = Arc::clone(&self.0.importing).lock_owned().await;
            let scratch = self.0.folder.with_extension(SCRATCH);
            let (sender, receiver) = mpsc::channel(1);
            let fill = blocking(move || {
                remove(&scratch)?;
                transfer::import(&scratch, receiver).inspect_err(|_| drop(remove(&scratch)))?;
                Ok(importing)
            });
            // Forwarding fails only if filling does, which knows the cause.
            let (filled, _) = tokio::join!(fill, transfer::forward(parts, sender));
            let importing = filled?;
            self.while_closed(move |folder| {
                let _importing = importing;
                swap(folder)
            })
            .await?;
            self.sync().await
        })
    }

    fn move_into<'a>(&'a self, folder: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        let target = folder.to_owned();
        let moved = self.while_closed(move |own| {
            fs::create_dir_all(&target)?;
            rename(own, &target.join(own.file_name().unwrap_or_default()))?;
            sync_parent(own)
        });
        Box::pin(async move { Ok(moved.await?) })
    }
}

/// Replaces the folder by the imported one. Either may be missing.
fn swap(folder: &Path) -> io::Result<()> {
    let scratch = folder.with_extension(SCRATCH);
    let replaced = folder.with_extension(REPLACED);
    recover(folder)?;
    rename(folder, &replaced)?;
    rename(&scratch, folder)?;
    // A folder that is half removed must not have a name under which it is recovered.
    rename(&replaced, &scratch)?;
    remove(&scratch)
}

/// Completes or undoes an interrupted [`swap`].
fn recover(folder: &Path) -> io::Result<()> {
    let replaced = folder.with_extension(REPLACED);
    if folder.try_exists()? { remove(&replaced) } else { rename(&replaced, folder) }
}

/// Renames a folder durably, if it exists.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    if from.try_exists()? { fs::rename(from, to).and_then(|()| sync_parent(to)) } else { Ok(()) }
}

fn remove(folder: &Path) -> io::Result<()> {
    if folder.try_exists()? { fs::remove_dir_all(folder) } else { Ok(()) }
}

fn sync_parent(folder: &Path) -> io::Result<()> {
    sync_folder(&folder.with_file_name("."))
}

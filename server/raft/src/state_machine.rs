//! What becomes of changes that a majority of the servers has: they are applied to the registry.
//!
//! The leading server has the effects of its own change in an open transaction already, so it only has to commit that ([`Handover`]). All
//! others, and a server that leads no longer, apply the change's image.
//!
//! A snapshot is a copy of the registry's file. A server that is new, or was away for long, gets it instead of the changes that it covers.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::{Stream, StreamExt as _};
use openraft::storage::{
    EntryResponder, LogState, RaftLogStorage as _, RaftSnapshotBuilder, RaftStateMachine,
};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex as SyncMutex;
use serde::{Deserialize, Serialize};
use tokio::fs::File;
use tokio::sync::{Mutex, Notify, oneshot};
use tracing::warn;

use super::log::{Log, Note, failed, from_bytes, to_bytes};
use super::memory::Confirmed;
use super::registry::Registry;
use super::types::{Change, LogId, Members, Membership, Types};
use super::{HAD, RAFT_FOLDER};
use crate::data_dir::files;
use crate::store::{Agreed, image, replica};

const SNAPSHOT: &str = "snapshot";
const UNRECORDED: &str = "outside";
/// The last change that was in the registry when [`UNRECORDED`] was noted. An older registry lacks changes.
const CHANGED: &str = "changed";
/// What the names of files in the snapshots' folder begin with.
const DRAFT_FILE: &str = "draft-";
const SNAPSHOT_FILE: &str = "snapshot-";

/// Applied state that the registry file does not record: the last log entry without a change, and the membership.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct UnrecordedState {
    /// The last entry that changed nothing in the registry.
    last: Option<LogId>,
    membership: Membership,
}

/// The newest snapshot on the disk, and what it covers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct StoredSnapshot {
    pub(super) last: Option<LogId>,
    pub(super) membership: Membership,
    /// From the snapshots' folder.
    file: PathBuf,
}

/// A file that may become a snapshot. Else it is removed with this.
pub(super) struct Draft(PathBuf);

impl Draft {
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // A draft that has become a snapshot has another name.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// The number of a change, and who waits for it.
type Waiting = Option<(u64, oneshot::Sender<Agreed>)>;

/// Whoever waits for the server's own change.
#[derive(Debug, Clone, Default)]
pub(super) struct Handover(Arc<SyncMutex<Waiting>>);

impl Handover {
    /// Resolves when the change with this number is agreed upon.
    pub(super) fn wait_for(&self, proposal: u64) -> oneshot::Receiver<Agreed> {
        let (sender, agreed) = oneshot::channel();
        *self.0.lock() = Some((proposal, sender));
        agreed
    }

    fn take(&self, proposal: u64) -> Option<oneshot::Sender<Agreed>> {
        let mut waiting = self.0.lock();
        waiting.take_if(|(number, _)| *number == proposal).map(|(_, sender)| sender)
    }

    /// Nobody waits any more.
    pub(super) fn forget(&self) {
        self.0.lock().take();
    }
}

/// Applies the changes that the servers have agreed on. Clones share their state.
#[derive(Clone)]
pub(crate) struct Machine {
    pub(super) log: Log,
    /// The server has the lock while it leads.
    pub(super) registry: Arc<Mutex<Registry>>,
    pub(super) handover: Handover,
    /// The last change in the registry.
    newest: Arc<SyncMutex<Option<LogId>>>,
    /// Another server has changed the relay's credentials, or files.
    pub(super) changed: Arc<Notify>,
    data: PathBuf,
    /// Where snapshots are.
    pub(super) folder: PathBuf,
}

impl Machine {
    pub(super) fn new(log: Log, data: &Path) -> Self {
        Self {
            log,
            registry: Arc::new(Mutex::new(Registry::new(data.to_path_buf()))),
            handover: Handover::default(),
            newest: Arc::default(),
            changed: Arc::default(),
            data: data.to_path_buf(),
            folder: data.join(RAFT_FOLDER),
        }
    }

    async fn change(&self, log_id: &LogId, Change { proposal, image }: Change) -> io::Result<()> {
        if !self.is_committed(log_id, proposal).await? {
            self.registry.lock().await.apply(log_id, &image).await.map_err(advise)?;
            if image::has_credentials(&image) || image::has_files(&image) {
                self.changed.notify_one();
            }
        }
        *self.newest.lock() = Some(*log_id);
        Ok(())
    }

    /// Has the leading server commit its own change. False if it is none of that, or if the server is ending and has undone its
    /// transaction, or has committed it: then it changes nothing to apply it.
    async fn is_committed(&self, log_id: &LogId, proposal: u64) -> io::Result<bool> {
        let Some(writer) = self.handover.take(proposal) else { return Ok(false) };
        let (told, committed) = oneshot::channel();
        if writer.send(Agreed { place: to_bytes(log_id)?, committed: told }).is_err() {
            return Ok(false);
        }
        match committed.await {
            Ok(true) => Ok(true),
            Ok(false) => Err(failed("the registry did not take a change that other servers have")),
            Err(_) => Ok(false),
        }
    }

    async fn unrecorded(&self) -> io::Result<UnrecordedState> {
        Ok(self.log.note(UNRECORDED).await?.unwrap_or_default())
    }

    async fn set_unrecorded(&self, unrecorded: &UnrecordedState) -> io::Result<()> {
        let newest = *self.newest.lock();
        // Everything before this place counts as applied from now on.
        replica::sync(&self.data.join(files::REGISTRY)).await?;
        self.log.set_notes(&[(UNRECORDED, to_bytes(unrecorded)?), (CHANGED, to_bytes(&newest)?)]).await
    }

    fn snapshot(&self, taken: &StoredSnapshot) -> SnapshotOf<Types, PathBuf> {
        let StoredSnapshot { last, membership, file } = taken.clone();
        let meta = SnapshotMetaOf::<Types> { last_log_id: last, last_membership: membership };
        SnapshotOf::<Types, PathBuf> { meta, snapshot: self.folder.join(file) }
    }

    /// Remembers a snapshot together with other notes, and removes the one before.
    async fn keep(&self, taken: &StoredSnapshot, notes: Vec<Note>) -> io::Result<()> {
        let before: Option<StoredSnapshot> = self.log.note(SNAPSHOT).await?;
        self.log.set_notes(&[notes, vec![(SNAPSHOT, to_bytes(taken)?)]].concat()).await?;
        if let Some(before) = before.filter(|before| before.file != taken.file) {
            // Who reads it now goes on with the open file.
            let _ = std::fs::remove_file(self.folder.join(before.file));
        }
        Ok(())
    }

    /// The path of a new snapshot.
    pub(super) fn draft(&self) -> io::Result<Draft> {
        let number: u64 = getrandom::u64().map_err(failed)?;
        Ok(Draft(self.folder.join(format!("{DRAFT_FILE}{number:016x}.db"))))
    }

    /// Makes a draft a snapshot, unless it is one.
    fn take(&self, last: Option<LogId>, membership: Membership, draft: &Path) -> io::Result<StoredSnapshot> {
        let name = draft.file_name().unwrap_or_default().to_string_lossy();
        let name = name.replacen(DRAFT_FILE, SNAPSHOT_FILE, 1);
        std::fs::rename(draft, self.folder.join(&name))?;
        std::fs::File::open(&self.folder)?.sync_all()?;
        Ok(StoredSnapshot { last, membership, file: name.into() })
    }

    /// Sees to it that registry, log and snapshots fit together when the server starts. They may be of different moments, because the server
    /// was killed, or because a backup has copied one after the other.
    pub(super) async fn mend(&mut self) -> io::Result<()> {
        let current = self.get_current_snapshot().await?;
        for file in std::fs::read_dir(&self.folder)? {
            let file = file?;
            let name = file.file_name();
            let is_of_snapshots = [DRAFT_FILE, SNAPSHOT_FILE]
                .iter()
                .any(|kind| name.as_encoded_bytes().starts_with(kind.as_bytes()));
            if is_of_snapshots && current.as_ref().is_none_or(|current| current.snapshot != file.path()) {
                std::fs::remove_file(file.path())?;
            }
        }
        let (applied, _) = self.applied_state().await?;
        let LogState { last_purged_log_id, last_log_id } = self.log.get_log_state().await?;
        match current {
            Some(current) if applied > last_log_id.max(current.meta.last_log_id) => {
                warn!(
                    "the registry is newer than the log of changes: this server gets the newest changes from the others again"
                );
                self.log.set_note(HAD, &Confirmed { leader: None, last: applied }).await?;
                self.install_snapshot(&current.meta, current.snapshot).await
            }
            None if last_log_id.is_none() && applied.is_some() => {
                self.registry.lock().await.forget_place().await
            }
            None if applied < last_purged_log_id => Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the registry lacks changes that the log of changes has no more: use an empty one, and this server gets all from the \
                 others; if there are none, run `meetpoint servers recover`",
            )),
            _ => Ok(()),
        }
    }

    /// Makes this server the only one, with the registry as it is. A new log begins at this place.
    pub(super) async fn begin_alone(&mut self, log_id: LogId, alone: Members) -> io::Result<()> {
        let snapshot = self.build_snapshot().await?.snapshot;
        let membership = Membership::new(Some(log_id), alone);
        let taken = self.take(Some(log_id), membership.clone(), &snapshot)?;
        let unrecorded = UnrecordedState { last: Some(log_id), membership };
        let notes = vec![(UNRECORDED, to_bytes(&unrecorded)?), (SNAPSHOT, to_bytes(&taken)?)];
        self.log.begin_at(log_id, notes).await
    }
}

/// Servers of earlier versions could make such a change while too few of them reached each other.
fn advise(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::InvalidData {
        return error;
    }
    failed(format!(
        "{error}. No server can go on with it: stop all, run `meetpoint servers recover` on the one with the newest changes, and start the \
         others with an empty --data"
    ))
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = PathBuf;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, PathBuf>, io::Error> {
        let (draft, unrecorded, copied) = loop {
            let draft = self.draft()?;
            let unrecorded = self.unrecorded().await?;
            let copied =
                replica::snapshot(&self.data.join(files::REGISTRY), draft.path()).await.map_err(failed)?;
            if self.unrecorded().await? == unrecorded {
                break (draft, unrecorded, copied);
            }
            // The copy may have changes that came after another membership.
        };
        // The log may lose all that the snapshot covers.
        File::open(draft.path()).await?.sync_all().await?;
        replica::sync(&self.data.join(files::REGISTRY)).await?;
        let last = copied.map(|log_id| from_bytes(&log_id)).transpose()?.max(unrecorded.last);
        let taken = self.take(last, unrecorded.membership, draft.path())?;
        self.keep(&taken, Vec::new()).await?;
        Ok(self.snapshot(&taken))
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = PathBuf;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        let UnrecordedState { last, membership } = self.unrecorded().await?;
        let registry = self.registry.lock().await.applied().await?;
        *self.newest.lock() = registry;
        // An older registry gets from the snapshot or the log what it lacks.
        let is_older = registry < self.log.note::<Option<LogId>>(CHANGED).await?.flatten();
        Ok((if is_older { registry } else { registry.max(last) }, membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            let log_id = entry.log_id;
            match entry.payload {
                EntryPayload::Blank => {
                    let unrecorded = UnrecordedState { last: Some(log_id), ..self.unrecorded().await? };
                    self.set_unrecorded(&unrecorded).await?;
                }
                EntryPayload::Normal(change) => self.change(&log_id, change).await?,
                EntryPayload::Membership(membership) => {
                    let membership = Membership::new(Some(log_id), membership);
                    self.set_unrecorded(&UnrecordedState { last: Some(log_id), membership }).await?;
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        snapshot: PathBuf,
    ) -> Result<(), io::Error> {
        let taken = self.take(meta.last_log_id, meta.last_membership.clone(), &snapshot)?;
        let snapshot = self.folder.join(&taken.file);
        let newest = replica::applied(&snapshot).await.map_err(failed)?;
        let newest: Option<LogId> = newest.map(|log_id| from_bytes(&log_id)).transpose()?;
        let unrecorded = UnrecordedState { last: taken.last, membership: taken.membership.clone() };
        // If the server is killed before it has the new registry, it takes the snapshot again.
        self.keep(&taken, vec![(UNRECORDED, to_bytes(&unrecorded)?), (CHANGED, to_bytes(&newest)?)]).await?;
        self.registry.lock().await.replace(&snapshot).await?;
        *self.newest.lock() = newest;
        self.changed.notify_one();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, PathBuf>>, io::Error> {
        let taken: Option<StoredSnapshot> = self.log.note(SNAPSHOT).await?;
        Ok(taken.filter(|taken| self.folder.join(&taken.file).exists()).map(|taken| self.snapshot(&taken)))
    }
}

#[cfg(test)]
mod tests {
    use openraft::StorageError;
    use openraft::entry::RaftEntry as _;
    use openraft::testing::log::{StoreBuilder, Suite};
    use openraft::type_config::alias::{EntryOf, LeaderIdOf};
    use tempfile::TempDir;

    use super::super::RAFT_LOG;
    use super::*;

    struct Fresh;

    impl StoreBuilder<Types, Log, Machine, TempDir> for Fresh {
        async fn build(&self) -> Result<(TempDir, Log, Machine), StorageError<Types>> {
            let dir = tempfile::tempdir().expect("a directory");
            std::fs::create_dir(dir.path().join(RAFT_FOLDER)).expect("a directory");
            let log = Log::open(&dir.path().join(RAFT_FOLDER).join(RAFT_LOG)).await.expect("a log");
            let mut machine = Machine::new(log.clone(), dir.path());
            // As at every start: makes the registry.
            machine.applied_state().await.expect("a registry");
            Ok((dir, log, machine))
        }
    }

    /// What the consensus expects of a log and of what its entries are applied to, by its own tests.
    #[tokio::test]
    async fn log_and_registry_are_what_the_consensus_expects() {
        Suite::test_all(Fresh).await.expect("all of its tests");
    }

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index)
    }

    /// Applies an entry that changes the registry, or that does not.
    async fn apply(machine: &mut Machine, index: u64, changes: bool) {
        let change = Change { proposal: 0, image: Arc::default() };
        let payload = if changes { EntryPayload::Normal(change) } else { EntryPayload::Blank };
        let entry = EntryOf::<Types>::new(log_id(index), payload);
        machine.log.store(vec![entry.clone()]).await.expect("it is in the log");
        machine.apply(futures_util::stream::iter([Ok((entry, None))])).await.expect("it is applied");
    }

    /// The registry, the log and the snapshot of a server may come from different moments.
    #[tokio::test]
    async fn a_server_mends_what_does_not_fit_together() {
        let (dir, log, mut machine) = Fresh.build().await.expect("a server");
        for (index, changes) in [(1, false), (2, true)] {
            apply(&mut machine, index, changes).await;
        }
        let snapshot = machine.build_snapshot().await.expect("a snapshot").snapshot;
        let older = machine.draft().expect("a file");
        std::fs::copy(&snapshot, older.path()).expect("a copy of the registry");
        for (index, changes) in [(3, true), (4, false)] {
            apply(&mut machine, index, changes).await;
        }
        let applied = async |machine: &mut Machine| machine.applied_state().await.expect("its state").0;
        assert_eq!(applied(&mut machine).await, Some(log_id(4)));
        machine.registry.lock().await.replace(older.path()).await.expect("an older registry");
        assert_eq!(applied(&mut machine).await, Some(log_id(2)), "the others are applied again");

        apply(&mut machine, 3, true).await;
        log.clone().truncate_after(Some(log_id(2))).await.expect("an older log");
        let unused = dir.path().join(RAFT_FOLDER).join("snapshot-0.db");
        std::fs::write(&unused, "").expect("a snapshot that was not used");
        machine.mend().await.expect("the last snapshot");
        assert_eq!(applied(&mut machine).await, Some(log_id(2)), "the log has no more than that");
        let had: Option<Confirmed> = log.note(HAD).await.expect("a note");
        assert_eq!(had.and_then(|had| had.last), Some(log_id(4)));
        assert!(snapshot.exists() && !unused.exists());
    }
}

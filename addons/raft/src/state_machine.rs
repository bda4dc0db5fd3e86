//! The registry's Raft state machine: applies committed entries, and makes and installs snapshots.
//!
//! The leader has the effects of its own change in an open transaction already, so it only has to commit that ([`Handover`]). All other
//! servers, and a server that leads no longer, apply the change's changeset.
//!
//! A snapshot is a copy of the registry's file. A server that is new, or was away for long, gets it instead of the changes that it covers.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meetpoint_io::file::sync_folder;
use openraft::EntryPayload;
use openraft::storage::{LogState, RaftLogStorage as _};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use parking_lot::Mutex as SyncMutex;
use serde::{Deserialize, Serialize};
use tokio::fs::File;
use tokio::sync::{Mutex, oneshot};
use tracing::warn;

use crate::abandoned::Abandoned;
use crate::codec::{failed, from_bytes, to_bytes};
use crate::handover::Handover;
use crate::log::{Log, Note};
use crate::registry::{Registry, Writer};
use crate::types::{Change, Confirmed, Entry, LogId, Members, Membership, Types};
use crate::{ABANDONED, Agreed, HAD, MoveAside};

const SNAPSHOT: &str = "snapshot";
const UNRECORDED: &str = "outside";
/// The last change that was in the registry when [`UNRECORDED`] was noted. An older registry lacks changes.
const CHANGED: &str = "changed";
/// The prefixes of the names of drafts and snapshots.
const DRAFT_PREFIX: &str = "draft-";
const SNAPSHOT_PREFIX: &str = "snapshot-";

/// Applied state that the registry file does not record: the last log entry without a change, and the membership.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct UnrecordedState {
    /// The last entry that changed nothing in the registry.
    last: Option<LogId>,
    membership: Membership,
}

/// The newest snapshot on the disk, and what it covers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredSnapshot {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: Membership,
    /// The path, relative to the snapshots' folder.
    file: PathBuf,
}

/// A temporary copy of the registry. The file is removed on drop, unless it has become a snapshot.
pub struct Draft(PathBuf);

impl Draft {
    /// The path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // A draft that has become a snapshot has another name.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Applies the changes that the servers have agreed on. Clones share their state.
#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) log: Log,
    pub(crate) registry: Arc<dyn Registry>,
    /// The server has the lock while it leads.
    pub(crate) writer: Arc<Mutex<Writer>>,
    pub(crate) handover: Handover,
    /// The last change in the registry.
    newest: Arc<SyncMutex<Option<LogId>>>,
    /// Held while a snapshot is built or installed. Openraft runs both at once, and the older snapshot must not replace the newer.
    snapshot_lock: Arc<Mutex<()>>,
    /// The folder of the snapshots.
    folder: PathBuf,
}

impl StateMachine {
    pub(crate) fn new(log: Log, registry: Arc<dyn Registry>, folder: &Path) -> Self {
        Self {
            log,
            writer: Arc::new(Mutex::new(Writer(registry.writer()))),
            registry,
            handover: Handover::default(),
            newest: Arc::default(),
            snapshot_lock: Arc::default(),
            folder: folder.to_path_buf(),
        }
    }

    async fn change(&self, log_id: &LogId, Change { proposal, changeset }: Change) -> io::Result<()> {
        if !self.is_committed(log_id, proposal).await? {
            self.writer.lock().await.apply(log_id, &changeset).await.map_err(advise)?;
        }
        *self.newest.lock() = Some(*log_id);
        Ok(())
    }

    /// Has the leader commit its own change. False if the change is not the waiting proposal, or if the server is ending: then the
    /// transaction was either rolled back, or committed, in which case applying the changeset changes nothing.
    async fn is_committed(&self, log_id: &LogId, proposal: u64) -> io::Result<bool> {
        let Some(writer) = self.handover.take(proposal) else { return Ok(false) };
        let (outcome, committed) = oneshot::channel();
        if writer.send(Agreed { position: to_bytes(log_id)?, committed: outcome }).is_err() {
            return Ok(false);
        }
        match committed.await {
            Ok(true) => Ok(true),
            Ok(false) => Err(failed("failed to commit a replicated change to the local registry")),
            Err(_) => Ok(false),
        }
    }

    async fn unrecorded(&self) -> io::Result<UnrecordedState> {
        Ok(self.log.note(UNRECORDED).await?.unwrap_or_default())
    }

    async fn set_unrecorded(&self, unrecorded: &UnrecordedState) -> io::Result<()> {
        let newest = *self.newest.lock();
        // All earlier entries count as applied from now on, so they have to be on disk.
        self.registry.sync().await?;
        self.log.set_notes(&[(UNRECORDED, to_bytes(unrecorded)?), (CHANGED, to_bytes(&newest)?)]).await
    }

    fn snapshot(&self, taken: &StoredSnapshot) -> SnapshotOf<Types, PathBuf> {
        let StoredSnapshot { last, membership, file } = taken.clone();
        let meta = SnapshotMetaOf::<Types> { last_log_id: last, last_membership: membership };
        SnapshotOf::<Types, PathBuf> { meta, snapshot: self.folder.join(file) }
    }

    /// Records a snapshot together with other notes, and removes the snapshot before.
    async fn keep(&self, taken: &StoredSnapshot, notes: Vec<Note>) -> io::Result<()> {
        let before: Option<StoredSnapshot> = self.log.note(SNAPSHOT).await?;
        self.log.set_notes(&[notes, vec![(SNAPSHOT, to_bytes(taken)?)]].concat()).await?;
        if let Some(before) = before.filter(|before| before.file != taken.file) {
            // A reader of that file continues with its open handle.
            let _ = std::fs::remove_file(self.folder.join(before.file));
        }
        Ok(())
    }

    /// The path of a new snapshot.
    pub(crate) fn draft(&self) -> io::Result<Draft> {
        let number: u64 = getrandom::u64().map_err(failed)?;
        Ok(Draft(self.folder.join(format!("{DRAFT_PREFIX}{number:016x}.db"))))
    }

    /// Renames a draft to a snapshot. A snapshot keeps its name.
    async fn take(
        &self,
        last: Option<LogId>,
        membership: Membership,
        draft: &Path,
    ) -> io::Result<StoredSnapshot> {
        let name = draft.file_name().unwrap_or_default().to_string_lossy();
        let name = name.replacen(DRAFT_PREFIX, SNAPSHOT_PREFIX, 1);
        std::fs::rename(draft, self.folder.join(&name))?;
        // A stalled disk must not block a thread that may have to send heartbeats.
        let folder = self.folder.clone();
        tokio::task::spawn_blocking(move || sync_folder(&folder)).await??;
        Ok(StoredSnapshot { last, membership, file: name.into() })
    }

    /// Makes registry, log and snapshots consistent at the start. They may be from different moments, because the server was killed, or
    /// because a backup has copied one after the other.
    pub(crate) async fn reconcile(&mut self) -> io::Result<()> {
        let current = self.get_current_snapshot().await?;
        for file in std::fs::read_dir(&self.folder)? {
            let file = file?;
            let name = file.file_name();
            let is_of_snapshots = [DRAFT_PREFIX, SNAPSHOT_PREFIX]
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
                    "registry is ahead of the Raft log; refetching the latest changes from the \
                     other servers"
                );
                self.log.set_note(HAD, &Confirmed { leader: None, last: applied }).await?;
                self.install_snapshot(&current.meta, current.snapshot).await
            }
            None if last_log_id.is_none() && applied.is_some() => {
                self.writer.lock().await.forget_position().await
            }
            None if applied < last_purged_log_id => Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!(
                    "the registry is missing changes that are no longer in the Raft log. If this \
                     is the only remaining server, run `meetpoint servers recover`. Otherwise, \
                     rejoin the other servers with an empty data directory: {}",
                    MoveAside("the current data directory")
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Makes this server the only member, with the registry as it is. A new log begins after `log_id`.
    pub(crate) async fn begin_alone(
        &mut self,
        log_id: LogId,
        alone: Members,
        abandoned: &Abandoned,
    ) -> io::Result<()> {
        let snapshot = self.build_snapshot().await?.snapshot;
        let membership = Membership::new(Some(log_id), alone);
        let taken = self.take(Some(log_id), membership.clone(), &snapshot).await?;
        let unrecorded = UnrecordedState { last: Some(log_id), membership };
        let notes = vec![
            (UNRECORDED, to_bytes(&unrecorded)?),
            (SNAPSHOT, to_bytes(&taken)?),
            (ABANDONED, to_bytes(&abandoned.0)?),
        ];
        self.log.begin_at(log_id, notes).await
    }
}

/// Adds advice to the error for a change that does not fit. Earlier versions could make one while too few servers reached each other.
fn advise(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::InvalidData {
        return error;
    }
    failed(format!(
        "{error}. No server can apply this change. Stop all servers, run `meetpoint servers \
         recover` on the server with the latest changes, then start that server. The other servers \
         must rejoin with empty data directories. On each of them, {}",
        MoveAside("the data directory")
    ))
}

impl StateMachine {
    pub(crate) async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, PathBuf>, io::Error> {
        let _exclusive = self.snapshot_lock.lock().await;
        let (draft, unrecorded, copied) = loop {
            let draft = self.draft()?;
            let unrecorded = self.unrecorded().await?;
            let copied = self.registry.snapshot(draft.path()).await?;
            if self.unrecorded().await? == unrecorded {
                break (draft, unrecorded, copied);
            }
            // The copy may have changes that came after another membership.
        };
        // The log may lose all that the snapshot covers.
        File::options().write(true).open(draft.path()).await?.sync_all().await?;
        self.registry.sync().await?;
        let last = copied.map(|log_id| from_bytes(&log_id)).transpose()?.max(unrecorded.last);
        let taken = self.take(last, unrecorded.membership, draft.path()).await?;
        self.keep(&taken, Vec::new()).await?;
        Ok(self.snapshot(&taken))
    }

    pub(crate) async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        let UnrecordedState { last, membership } = self.unrecorded().await?;
        let registry = self.writer.lock().await.applied().await?;
        *self.newest.lock() = registry;
        // An older registry gets from the snapshot or the log what it lacks.
        let is_older = registry < self.log.note::<Option<LogId>>(CHANGED).await?.flatten();
        Ok((if is_older { registry } else { registry.max(last) }, membership))
    }

    pub(crate) async fn apply(&self, entry: Entry) -> io::Result<()> {
        let last = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {
                self.set_unrecorded(&UnrecordedState { last, ..self.unrecorded().await? }).await
            }
            EntryPayload::Normal(change) => self.change(&entry.log_id, change).await,
            EntryPayload::Membership(members) => {
                self.set_unrecorded(&UnrecordedState { last, membership: Membership::new(last, members) })
                    .await
            }
        }
    }

    pub(crate) async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        snapshot: PathBuf,
    ) -> Result<(), io::Error> {
        let _exclusive = self.snapshot_lock.lock().await;
        let taken = self.take(meta.last_log_id, meta.last_membership.clone(), &snapshot).await?;
        let snapshot = self.folder.join(&taken.file);
        let newest = self.registry.position_of(&snapshot).await?;
        let newest: Option<LogId> = newest.map(|log_id| from_bytes(&log_id)).transpose()?;
        let unrecorded = UnrecordedState { last: taken.last, membership: taken.membership.clone() };
        // If the server is killed before it has the new registry, it takes the snapshot again.
        self.keep(&taken, vec![(UNRECORDED, to_bytes(&unrecorded)?), (CHANGED, to_bytes(&newest)?)]).await?;
        self.writer.lock().await.replace(&snapshot).await?;
        *self.newest.lock() = newest;
        Ok(())
    }

    pub(crate) async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<Types, PathBuf>>, io::Error> {
        let taken: Option<StoredSnapshot> = self.log.note(SNAPSHOT).await?;
        Ok(taken.filter(|taken| self.folder.join(&taken.file).exists()).map(|taken| self.snapshot(&taken)))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Poll;
    use std::time::Duration;

    use futures_util::future::maybe_done;
    use openraft::StorageError;
    use openraft::entry::RaftEntry as _;
    use openraft::testing::log::{StoreBuilder, Suite};
    use openraft::type_config::alias::{EntryOf, LeaderIdOf};
    use tempfile::TempDir;

    use super::*;
    use crate::machine::Machine;
    use crate::{LOG_FILE, testing};

    async fn fresh() -> (TempDir, Log, StateMachine) {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join(LOG_FILE)).await.expect("a log");
        let mut machine = StateMachine::new(log.clone(), testing::registry(dir.path()), dir.path());
        // This call is part of every start.
        machine.applied_state().await.expect("a registry");
        (dir, log, machine)
    }

    struct Fresh;

    impl StoreBuilder<Types, Log, Machine, TempDir> for Fresh {
        async fn build(&self) -> Result<(TempDir, Log, Machine), StorageError<Types>> {
            let (dir, log, machine) = fresh().await;
            Ok((dir, log, Machine::Registry(machine)))
        }
    }

    /// Runs openraft's own test suite for a log store and a state machine.
    #[tokio::test]
    async fn log_and_state_machine_pass_the_suite_of_openraft() {
        Suite::test_all(Fresh).await.expect("all of its tests");
    }

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index)
    }

    /// Applies an entry that changes the registry, or that does not.
    async fn apply(machine: &mut StateMachine, index: u64, changes: bool) {
        let change = Change { proposal: 0, changeset: Arc::default() };
        let payload = if changes { EntryPayload::Normal(change) } else { EntryPayload::Blank };
        let entry = EntryOf::<Types>::new(log_id(index), payload);
        machine.log.store(vec![entry.clone()]).await.expect("it is in the log");
        machine.apply(entry).await.expect("it is applied");
    }

    /// The registry, the log and the snapshot of a server may come from different moments.
    #[tokio::test]
    async fn registry_log_and_snapshot_of_different_moments_are_reconciled() {
        let (dir, log, mut machine) = fresh().await;
        for (index, changes) in [(1, false), (2, true)] {
            apply(&mut machine, index, changes).await;
        }
        let snapshot = machine.build_snapshot().await.expect("a snapshot").snapshot;
        let older = machine.draft().expect("a file");
        std::fs::copy(&snapshot, older.path()).expect("a copy of the registry");
        for (index, changes) in [(3, true), (4, false)] {
            apply(&mut machine, index, changes).await;
        }
        let applied = async |machine: &mut StateMachine| machine.applied_state().await.expect("its state").0;
        assert_eq!(applied(&mut machine).await, Some(log_id(4)));
        machine.writer.lock().await.replace(older.path()).await.expect("an older registry");
        assert_eq!(applied(&mut machine).await, Some(log_id(2)), "the others are applied again");

        apply(&mut machine, 3, true).await;
        log.clone().truncate_after(Some(log_id(2))).await.expect("an older log");
        let unused = dir.path().join("snapshot-0.db");
        std::fs::write(&unused, "").expect("a snapshot that was not used");
        machine.reconcile().await.expect("the last snapshot");
        assert_eq!(applied(&mut machine).await, Some(log_id(2)), "the log has no more than that");
        let had: Option<Confirmed> = log.note(HAD).await.expect("a note");
        assert_eq!(had.and_then(|had| had.last), Some(log_id(4)));
        assert!(snapshot.exists() && !unused.exists());
    }

    #[tokio::test]
    async fn snapshot_that_is_being_built_does_not_replace_a_newer_one() {
        let (_leader_dir, _, mut leader) = fresh().await;
        apply(&mut leader, 9, true).await;
        let newer = leader.build_snapshot().await.expect("a snapshot");
        let (dir, _, mut machine) = fresh().await;
        apply(&mut machine, 1, true).await;

        // The builder pauses when it has renamed its draft, and has not recorded it yet.
        let mut builder = machine.clone();
        let mut building = pin!(maybe_done(builder.build_snapshot()));
        poll_fn(|cx| {
            let progress = building.as_mut().poll(cx);
            let mut files = std::fs::read_dir(dir.path()).expect("a folder").flatten();
            let is_renamed =
                files.any(|file| file.file_name().to_string_lossy().starts_with(SNAPSHOT_PREFIX));
            if is_renamed { Poll::Ready(()) } else { progress }
        })
        .await;
        let mut installer = machine.clone();
        let mut installing = pin!(maybe_done(installer.install_snapshot(&newer.meta, newer.snapshot)));
        // The installation gets a chance to overtake.
        let _ = tokio::time::timeout(Duration::from_millis(500), installing.as_mut()).await;
        tokio::join!(building, installing);

        let current = machine.get_current_snapshot().await.expect("a note").expect("a snapshot");
        assert_eq!(current.meta.last_log_id, Some(log_id(9)));
    }
}

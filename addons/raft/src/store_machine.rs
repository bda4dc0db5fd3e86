//! The Raft state machine of a [`Store`].
//!
//! A snapshot is only a [`Checkpoint`]: a record that the store has everything up to an entry on stable storage. A server that needs the
//! snapshot gets a stream of the live store, which may be further ahead. Commands that a store has already are skipped, then and after a
//! restart.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::EntryPayload;
use openraft::storage::RaftLogReader as _;
use openraft::type_config::alias::LeaderIdOf;
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard, mpsc};
use tracing::warn;

use crate::codec::{failed, from_bytes, to_bytes};
use crate::log::Log;
use crate::loss::Loss;
use crate::types::{Checkpoint, Entry, Generation, LogId, Members, Membership, Position, Types, size};
use crate::{ID, Store, StoreState};

const GENERATION: &str = "generation";
const CHECKPOINT: &str = "checkpoint";
/// The note of a [`Loss`] whose store is still to be given up.
pub(crate) const UNSETTLED_LOSS: &str = "unsettled_loss";

/// Applies commands to a store, within one generation. Clones share their state.
#[derive(Clone)]
pub(crate) struct StoreMachine {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) log: Log,
    pub(crate) generation: Generation,
    /// The store's position when it was opened or imported.
    position: Arc<parking_lot::Mutex<Option<Position>>>,
    /// Its rank when it was opened.
    pub(crate) rank: Vec<u64>,
    /// The bytes of entries since the last checkpoint.
    pub(crate) unsaved_bytes: Arc<AtomicU64>,
    /// The applied state. `None` once the machine is closed.
    applied: Arc<Mutex<Option<Checkpoint>>>,
}

fn position_of(state: Option<&StoreState>) -> io::Result<Option<Position>> {
    state.filter(|state| !state.position.is_empty()).map(|state| from_bytes(&state.position)).transpose()
}

impl StoreMachine {
    /// Opens the store. The log is emptied if it can't bring the store up to date, so that the leader sends a snapshot.
    pub(crate) async fn open(id: u64, log: Log, store: Arc<dyn Store>) -> io::Result<Self> {
        // The votes in a copy of another server's directory are not this server's.
        if log.note(ID).await? != Some(id) {
            log.begin_anew(&[(ID, to_bytes(&id)?)]).await?;
        }
        let state = store.state().await?;
        let machine = Self {
            generation: log.note(GENERATION).await?.unwrap_or_default(),
            position: Arc::new(position_of(state.as_ref())?.into()),
            rank: state.map(|state| state.rank).unwrap_or_default(),
            unsaved_bytes: Arc::default(),
            applied: Arc::default(),
            store,
            log,
        };
        let command = machine.own(machine.position());
        let mut checkpoint = machine.checkpoint().await?;
        if checkpoint.take_if(|saved| !machine.covers(command, saved)).is_some() {
            warn!("store is behind the Raft log; fetching a snapshot from another server");
            machine.forget_log(machine.log.newest().await?.max(machine.log.had().await?.last)).await?;
            machine.log.confirmations.keep_unstored();
        }
        *machine.applied.lock().await = Some(Checkpoint { command, ..checkpoint.unwrap_or_default() });
        Ok(machine)
    }

    pub(crate) fn position(&self) -> Option<Position> {
        *self.position.lock()
    }

    /// The entry of a position, if it is of this generation.
    pub(crate) fn own(&self, position: Option<Position>) -> Option<LogId> {
        position.filter(|position| position.generation == self.generation).map(|position| position.entry)
    }

    /// Whether the store, whose last command is this one, has all that a checkpoint has, and nothing of another history.
    fn covers(&self, command: Option<LogId>, checkpoint: &Checkpoint) -> bool {
        command >= checkpoint.command && (command.is_some() || self.rank.iter().all(|part| *part == 0))
    }

    async fn lock(&self) -> io::Result<MappedMutexGuard<'_, Checkpoint>> {
        MutexGuard::try_map(self.applied.lock().await, Option::as_mut)
            .map_err(|_| failed("the store is closed"))
    }

    /// Waits for the present write, and refuses all further ones: openraft's worker may outlive its shutdown.
    pub(crate) async fn close(&self) {
        self.applied.lock().await.take();
    }

    pub(crate) async fn checkpoint(&self) -> io::Result<Option<Checkpoint>> {
        self.log.note(CHECKPOINT).await
    }

    pub(crate) async fn apply(&self, entry: Entry) -> io::Result<Vec<u8>> {
        let mut applied = self.lock().await?;
        self.unsaved_bytes.fetch_add(size(&entry) as u64, Ordering::Relaxed);
        let log_id = Some(entry.log_id);
        let mut outcome = Vec::new();
        match entry.payload {
            EntryPayload::Normal(change) if log_id > applied.command => {
                let position = Position { generation: self.generation, entry: entry.log_id };
                outcome = self.store.apply(to_bytes(&position)?, change.command()).await?;
                applied.command = log_id;
            }
            EntryPayload::Membership(members) => applied.membership = Membership::new(log_id, members),
            EntryPayload::Normal(_) | EntryPayload::Blank => {}
        }
        applied.last = log_id;
        Ok(outcome)
    }

    /// Saves a checkpoint: of the applied state, or of a snapshot whose commands the store has.
    pub(crate) async fn save(&self, snapshot: Option<Checkpoint>) -> io::Result<Checkpoint> {
        let mut applied = self.lock().await?;
        if let Some(snapshot) = snapshot {
            *applied = Checkpoint { command: applied.command, ..snapshot };
        }
        if applied.command.is_some() {
            self.store.sync().await?;
        }
        self.log.set_note(CHECKPOINT, &*applied).await?;
        self.unsaved_bytes.store(0, Ordering::Relaxed);
        Ok(applied.clone())
    }

    /// Replaces the store by the parts that `receive` yields, unless it has all commands of the checkpoint. True if it was replaced.
    pub(crate) async fn import<R: Future<Output = io::Result<()>>>(
        &self,
        checkpoint: &Checkpoint,
        receive: impl FnOnce(mpsc::Sender<Vec<u8>>) -> R,
    ) -> io::Result<bool> {
        let mut applied = self.lock().await?;
        if self.covers(applied.command, checkpoint) {
            return Ok(false);
        }
        let (sender, parts) = mpsc::channel(1);
        let (received, imported) = tokio::join!(receive(sender), self.store.import(parts));
        let position = position_of(self.store.state().await?.as_ref())?;
        *self.position.lock() = position;
        applied.command = self.own(position);
        imported.and(received).map(|()| true)
    }

    /// Empties the log. This server then votes only for servers that have the entry `had`.
    async fn forget_log(&self, had: Option<LogId>) -> io::Result<()> {
        self.log.forget(had, vec![(GENERATION, to_bytes(&self.generation)?)]).await
    }

    /// Empties the log and records the loss in one transaction, because without the log the loss may not be found again.
    pub(crate) async fn record_loss(&self, loss: Loss) -> io::Result<()> {
        let notes = vec![(GENERATION, to_bytes(&self.generation)?), (UNSETTLED_LOSS, to_bytes(&Some(loss))?)];
        self.log.forget(loss.leader_applied, notes).await
    }

    /// Empties the log for a later generation, which another server has founded.
    pub(crate) async fn enter(&self, id: u64, generation: Generation) -> io::Result<()> {
        self.log.begin_anew(&[(ID, to_bytes(&id)?), (GENERATION, to_bytes(&generation)?)]).await
    }

    /// Founds a generation, whose first snapshot is this store. Entries of the old log may have been acknowledged, so all are applied.
    pub(crate) async fn found(&self, generation: Generation, members: Members) -> io::Result<()> {
        let next = self.lock().await?.last.map_or(0, |last| last.index + 1);
        for entry in self.log.clone().try_get_log_entries(next..).await? {
            self.apply(entry).await?;
        }
        let entry = LogId::new(LeaderIdOf::<Types> { term: 0, node_id: 0 }, 0);
        let command = self.store.state().await?.map(|_| entry);
        if command.is_some() {
            self.store.adopt(to_bytes(&Position { generation, entry })?).await?;
        }
        let first =
            Checkpoint { last: Some(entry), membership: Membership::new(Some(entry), members), command };
        self.log
            .begin_at(entry, vec![(GENERATION, to_bytes(&generation)?), (CHECKPOINT, to_bytes(&first)?)])
            .await
    }
}

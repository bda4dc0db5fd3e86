//! The Raft group of a [`Store`], such as the logs or the block directory.
//!
//! Each store has a group of its own, because in one log the registry would wait behind bulk data. With an upload of 4 Mbit/s, an entry
//! of 1 MB takes 5 s, and a change of the registry beside it 0.6 s (medians of three). A store whose disk fails also ends only its own
//! group, which starts again.
//!
//! The group follows the registry's. It has the same servers (`upkeep`), and holds elections only when the registry's leader asks for one
//! (`lead`). It belongs to a *generation*, which begins with one server's copy as its first snapshot ([`survey`](crate::survey)).

mod answer;
mod lead;
mod upkeep;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_io::file::{create_private_folder, sync_folder};
use parking_lot::Mutex;
use tokio::sync::{SetOnce, watch};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::coalesce::Coalescer;
use crate::codec::failed;
use crate::handle::state;
use crate::log::Log;
use crate::loss::Loss;
use crate::machine::Machine;
use crate::participant::Participant;
use crate::store_machine::{StoreMachine, UNSETTLED_LOSS};
use crate::types::{Generation, Members, Vote};
use crate::{LOG_FILE, LOSS_NOTE, MoveAside, Store};

/// Heartbeats decide no election here, so they can be rare.
const HEARTBEAT_INTERVAL_MS: u64 = 300;
/// The time limit for an election, and for a group to start.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The pause before a group that has failed starts again, and how long the failure keeps this server from leading.
const RESTART_DELAY: Duration = Duration::from_secs(2);
const UNFIT_TIME: Duration = Duration::from_secs(10);

/// A store that the servers replicate.
#[derive(Clone)]
pub struct StoreSettings {
    /// Names the store between servers, in messages, and as the folder of its log.
    pub name: &'static str,
    /// This server's copy.
    pub store: Arc<dyn Store>,
    /// Edge servers have a copy too.
    pub is_at_edges: bool,
}

/// A later generation that this server is to enter. It founds it if `ordered_by` has the vote of the registry's leader.
#[derive(Debug, Clone, Copy)]
struct Renewal {
    generation: Generation,
    ordered_by: Option<Vote>,
}

/// The group from one start to its end.
pub(crate) struct Instance {
    pub(crate) participant: Participant,
    machine: StoreMachine,
    renewal: SetOnce<Renewal>,
}

/// This server's part in a store's group.
pub(crate) struct Group {
    pub(crate) settings: StoreSettings,
    id: u64,
    folder: PathBuf,
    diverged: PathBuf,
    registry: Arc<Participant>,
    instance: watch::Sender<Option<Arc<Instance>>>,
    /// The time and the cause of this server's last failure.
    failure: Mutex<Option<(Instant, String)>>,
    /// Why the registry's leader, if that is this server, does not lead the group.
    obstacle: Mutex<Option<(io::ErrorKind, String)>>,
    reads: Coalescer,
}

impl Group {
    pub(crate) fn new(
        settings: StoreSettings,
        registry: Arc<Participant>,
        logs: &Path,
        diverged: PathBuf,
    ) -> Self {
        Self {
            id: state(&registry.raft).id,
            folder: logs.join(settings.name),
            settings,
            diverged,
            registry,
            instance: watch::Sender::default(),
            failure: Mutex::default(),
            obstacle: Mutex::default(),
            reads: Coalescer::default(),
        }
    }

    /// Takes part in the group, and starts it again after each end.
    pub(crate) async fn run(&self) -> Infallible {
        loop {
            if let Err(error) = self.run_instance().await {
                if self.recent_failure().is_none() {
                    warn!(store = self.settings.name, %error, "local replica failed; retrying");
                }
                *self.failure.lock() = Some((Instant::now(), error.to_string()));
                sleep(RESTART_DELAY).await;
            }
        }
    }

    /// Opens the log and the store. After a recorded loss, the store is given up first.
    async fn open(&self) -> io::Result<StoreMachine> {
        create_private_folder(&self.folder)?;
        self.folder.parent().map_or(Ok(()), sync_folder)?;
        let log = Log::open(&self.folder.join(LOG_FILE)).await.map_err(|error| {
            failed(format!(
                "failed to open {}: {error}. If the directory is corrupt, stop this server, {}",
                self.folder.display(),
                MoveAside("that directory")
            ))
        })?;
        if let Some(loss) = log.note::<Option<Loss>>(UNSETTLED_LOSS).await?.flatten() {
            // An interrupted attempt may have moved the store already.
            if self.settings.store.state().await?.is_some() {
                self.give_up_store(&loss).await?;
            }
            log.set_note(UNSETTLED_LOSS, &None::<Loss>).await?;
        }
        StoreMachine::open(self.id, log, self.settings.store.clone()).await
    }

    async fn run_instance(&self) -> io::Result<()> {
        let machine = self.open().await?;
        let network =
            self.registry.network.of_store(self.settings.name, machine.generation, machine.log.clone());
        let participant =
            Participant::start(self.id, config(), network, Machine::Store(machine.clone())).await?;
        let instance = Arc::new(Instance { participant, machine, renewal: SetOnce::new() });
        self.instance.send_replace(Some(instance.clone()));
        let ended = tokio::select! {
            error = instance.participant.failure() => Err(error),
            Err(error) = self.keep_up(&instance) => Err(error),
            _ = instance.participant.loss.wait() => Ok(()),
            _ = instance.renewal.wait() => Ok(()),
        };
        self.shutdown().await;
        if let Some(loss) = instance.participant.loss.get() {
            return self.open().await?.record_loss(*loss).await;
        }
        match instance.renewal.get() {
            Some(renewal) => self.renew(*renewal).await,
            None => ended,
        }
    }

    async fn give_up_store(&self, loss: &Loss) -> io::Result<()> {
        let folder = loss.report(&self.diverged, self.settings.name)?;
        if let Err(error) = self.settings.store.move_into(&folder).await {
            // The next attempt may make another folder.
            std::fs::remove_file(folder.join(LOSS_NOTE)).and_then(|()| std::fs::remove_dir(&folder))?;
            return Err(error);
        }
        sync_folder(&folder)
    }

    async fn renew(&self, Renewal { generation, ordered_by }: Renewal) -> io::Result<()> {
        // The vote is read after the instance has stopped answering, so no later leader has seen the state that is replaced here.
        if ordered_by.is_some_and(|leader| leader != state(&self.registry.raft).vote) {
            return Ok(());
        }
        let machine = self.open().await?;
        let store = self.settings.name;
        let had = machine.log.had().await?.last.max(machine.own(machine.position()));
        let is_next = machine.generation.number + 1 == generation.number;
        let loss = had.filter(|_| is_next && had > generation.after).map(|last| Loss::new(last, None));
        if ordered_by.is_none() {
            if let Some(loss) = loss {
                self.give_up_store(&loss).await?;
            }
            return machine.enter(self.id, generation).await;
        }
        if machine.generation != Generation::default() {
            warn!(
                store,
                "not enough up-to-date servers remain; recreating the replication group \
                from this server's replica"
            );
        }
        machine.found(generation, self.servers()).await?;
        loss.map_or(Ok(()), |loss| loss.report(&self.diverged, store).map(drop))
    }

    pub(crate) async fn shutdown(&self) {
        if let Some(instance) = self.instance.send_replace(None) {
            instance.participant.shutdown().await;
            instance.machine.close().await;
            instance.machine.log.close().await;
        }
    }

    fn recent_failure(&self) -> Option<String> {
        self.failure.lock().clone().filter(|(at, _)| at.elapsed() < UNFIT_TIME).map(|(_, cause)| cause)
    }

    /// Whether the group cannot be founded yet, because not all servers are known to support it.
    pub(crate) fn awaits_upgrade(&self) -> bool {
        matches!(*self.obstacle.lock(), Some((io::ErrorKind::Unsupported, _)))
    }

    pub(crate) fn current(&self) -> Option<Arc<Instance>> {
        self.instance.borrow().clone()
    }

    /// Waits briefly for an instance of at least this generation.
    async fn started(&self, generation: Generation) -> io::Result<Arc<Instance>> {
        let mut instances = self.instance.subscribe();
        let started =
            instances.wait_for(|now| now.as_ref().is_some_and(|now| now.machine.generation >= generation));
        let instance = timeout(ELECTION_TIMEOUT, started).await.ok().and_then(|now| now.ok()?.clone());
        instance.ok_or_else(|| {
            failed(
                self.recent_failure().unwrap_or_else(|| "the server is still opening its replica".to_owned()),
            )
        })
    }

    /// The servers of the registry that have this store.
    fn servers(&self) -> Members {
        let registry = state(&self.registry.raft).membership_config;
        let voters: BTreeSet<u64> = registry.voter_ids().collect();
        let nodes = registry
            .nodes()
            .filter(|(id, at)| voters.contains(id) || !at.is_edge || self.settings.is_at_edges);
        let nodes: BTreeMap<_, _> = nodes.map(|(id, at)| (*id, at.clone())).collect();
        Members::new(vec![voters], nodes).unwrap_or_default()
    }
}

fn config() -> openraft::Config {
    let election_ms = ELECTION_TIMEOUT.as_millis() as u64;
    openraft::Config {
        heartbeat_interval: HEARTBEAT_INTERVAL_MS,
        election_timeout_min: election_ms,
        election_timeout_max: 2 * election_ms,
        enable_elect: false,
        // `upkeep` makes checkpoints and shortens the log, by bytes.
        snapshot_policy: openraft::SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..openraft::Config::default()
    }
}

#[cfg(test)]
mod tests;

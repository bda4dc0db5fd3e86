//! The leader's tasks for the other servers. Each brings its server to the newest round, and reports that.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_raft::RETRY_INTERVAL;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::batch::{Batch, Epoch, Position};
use crate::error::{Error, Result};
use crate::link::{Link, Message, unexpected};
use crate::quorum::Membership;
use crate::replica::Replica;
use crate::servers::Servers;
use crate::store::Update;

/// The interval of messages to an idle server, which tell it that its copy is up to date.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a copy has broken off: the next one costs as much.
const COPY_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// One step of the leader. A server that has completed it has confirmed the epoch, applied `base`, and stored the proposal.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    pub(super) number: u64,
    pub(super) base: Position,
    pub(super) proposal: Option<Batch>,
}

/// The leader's knowledge of another server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The last round that the server has completed.
    pub(super) round: u64,
    /// The server is getting what it lacks.
    pub(super) is_catching_up: bool,
    pub(super) has_room: bool,
    /// Why the last connection has ended, until one works again.
    pub(super) failure: Option<String>,
}

/// The tasks, which end when this is dropped.
pub(super) struct Followers {
    feed: Feed,
    pub(super) progress: watch::Receiver<BTreeMap<u64, Progress>>,
    tasks: JoinSet<()>,
    running: HashMap<u64, AbortHandle>,
}

/// What each task works with.
#[derive(Clone)]
struct Feed {
    replica: Replica,
    servers: Arc<dyn Servers>,
    epoch: Epoch,
    rounds: watch::Receiver<Round>,
    progress: watch::Sender<BTreeMap<u64, Progress>>,
}

impl Followers {
    pub(super) fn new(
        replica: Replica,
        servers: Arc<dyn Servers>,
        epoch: Epoch,
        rounds: watch::Receiver<Round>,
    ) -> Self {
        let (sender, progress) = watch::channel(BTreeMap::new());
        let feed = Feed { replica, servers, epoch, rounds, progress: sender };
        Self { feed, progress, tasks: JoinSet::new(), running: HashMap::new() }
    }

    /// Starts a task for each new server, and ends those of removed ones. A task's panic is resumed here.
    pub(super) fn follow_membership(&mut self, members: &Membership) {
        for (server, task) in self.running.extract_if(|server, _| !members.all.contains(server)) {
            task.abort();
            self.feed.progress.send_modify(|all| drop(all.remove(&server)));
        }
        for &server in members.all.iter().filter(|server| **server != members.own) {
            self.running.entry(server).or_insert_with(|| self.tasks.spawn(self.feed.clone().run(server)));
        }
        while let Some(ended) = self.tasks.try_join_next() {
            if let Err(Ok(panic)) = ended.map_err(tokio::task::JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

impl Feed {
    async fn run(mut self, server: u64) {
        loop {
            let mut pin = None;
            let Err(error) = self.serve(server, &mut pin).await;
            if let Error::Superseded(later) = error {
                return self.replica.note_epoch(later);
            }
            let before = self.report(server, |progress| {
                (progress.is_catching_up, progress.has_room, progress.failure) =
                    (false, false, Some(error.to_string()));
            });
            if before.failure != Some(error.to_string()) {
                warn!(server = self.servers.name(server), %error, "a server does not store the logs; trying again");
            }
            let pause = if pin.take().is_some() { COPY_RETRY_INTERVAL } else { RETRY_INTERVAL };
            sleep(pause).await;
        }
    }

    /// Changes a server's progress, and returns the previous one.
    fn report(&self, server: u64, change: impl FnOnce(&mut Progress)) -> Progress {
        let mut before = Progress::default();
        self.progress.send_if_modified(|all| {
            let progress = all.entry(server).or_default();
            before = progress.clone();
            change(progress);
            *progress != before
        });
        before
    }

    /// Serves one connection. `pin` is set from the start of a copy until the server has caught up.
    async fn serve(&mut self, server: u64, pin: &mut Option<Arc<()>>) -> Result<Infallible> {
        let mut link = Link::new(self.servers.connect(server).await?);
        // `has` is a chosen position of the server. `accepted` is a proposal of this epoch, and so is chosen once the base has reached it.
        let (mut has, mut accepted) = (link.ask_promise(self.epoch).await?.applied, None::<Position>);
        loop {
            let Round { number, base, proposal } = self.rounds.borrow_and_update().clone();
            has = accepted.take_if(|accepted| accepted.number <= base.number).unwrap_or(has);
            let proposed = proposal.as_ref().map(Batch::position);
            let update = match has == base || Some(has) == proposed {
                true => Some(Update { prev: has, chosen: Vec::new(), proposal: None }),
                false => self.replica.update_since(has, base.number).await?,
            };
            let Some(mut update) = update else {
                *pin = Some(self.replica.pin_journal());
                (has, accepted) = (self.copy(server, &mut link).await?, None);
                continue;
            };
            has = update.end();
            if has == base && accepted != proposed {
                (update.proposal, accepted) = (proposal, proposed);
            }
            link.send(Message::Update(update)).await?;
            let Message::Stored { has_room } = link.receive().await? else { return Err(unexpected()) };
            if has.number < base.number {
                self.report(server, |progress| progress.is_catching_up = true);
                continue;
            }
            *pin = None;
            let done = Progress { round: number, is_catching_up: false, has_room, failure: None };
            if self.report(server, |progress| *progress = done).failure.is_some() {
                info!(server = self.servers.name(server), "a server stores the logs again");
            }
            // The rounds end only after this task.
            let _ = timeout(HEARTBEAT_INTERVAL, self.rounds.changed()).await;
        }
    }

    async fn copy(&self, server: u64, link: &mut Link) -> Result<Position> {
        debug!(server = self.servers.name(server), "a server gets a copy of all logs");
        self.report(server, |progress| progress.is_catching_up = true);
        let position = link.send_copy(&self.replica).await?;
        let Message::Stored { .. } = link.receive_after_copy().await? else { return Err(unexpected()) };
        Ok(position)
    }
}

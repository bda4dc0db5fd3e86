//! One period of leading, as connections see it: the queue of commands, and the groups that have readers.
//!
//! When a term ends, its queued commands are dropped together and its connections end. So a writer that repeats its open requests in order never
//! finds a later one applied before an earlier one.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use meetpoint_proto::logs::READER_TIMEOUT;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::batch::{Command, Decision, MAX_COMMANDS, Position};
use crate::group::Group;
use crate::store::LogKey;
use crate::store::apply::Release;

/// The bytes of payloads that wait for a batch.
const MAX_QUEUED_BYTES: usize = 64 << 20;

/// The answer to a command. It fails if the term ends first, and then the command may be applied or not.
pub(crate) type Answer = oneshot::Receiver<Decision>;

/// An item of the leader's queue.
pub(crate) struct Queued {
    /// `None` is a barrier: it is answered when a majority has confirmed the leader, and all earlier commands are applied.
    pub(crate) command: Option<Command>,
    pub(crate) answer: oneshot::Sender<Decision>,
    pub(crate) _room: Option<OwnedSemaphorePermit>,
}

pub(crate) struct Term {
    queue: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    /// When the leader had all earlier batches, and their last position.
    began: OnceLock<(Instant, Position)>,
    groups: Mutex<HashMap<u64, Weak<Group>>>,
}

impl Term {
    pub(crate) fn new() -> (Arc<Self>, mpsc::Receiver<Queued>) {
        let (queue, queued) = mpsc::channel(2 * MAX_COMMANDS);
        let room = Arc::new(Semaphore::new(MAX_QUEUED_BYTES));
        (Arc::new(Self { queue, room, began: OnceLock::new(), groups: Mutex::default() }), queued)
    }

    pub(crate) fn begin(&self, position: Position) {
        self.began.get_or_init(|| (Instant::now(), position));
    }

    /// Queues a command, or a barrier, as soon as there is room.
    pub(crate) async fn submit(&self, command: Option<Command>) -> Answer {
        let len = command.as_ref().and_then(|command| command.action.payload_len()).unwrap_or(0);
        let _room = self.room.clone().acquire_many_owned(len as u32).await.ok();
        let (answer, answered) = oneshot::channel();
        // If the term has ended, the answer fails.
        let _ = self.queue.send(Queued { command, answer, _room }).await;
        answered
    }

    /// The group for a new reader.
    pub(crate) fn open_group(&self, log: LogKey, name: &str, id: u64) -> Arc<Group> {
        let mut groups = self.groups.lock();
        if let Some(group) = groups.get(&id).and_then(Weak::upgrade) {
            return group;
        }
        groups.retain(|_, group| group.strong_count() > 0);
        let inherited = self.began.get().filter(|(_, position)| id < position.serial(MAX_COMMANDS));
        let opens_at = inherited.map_or_else(Instant::now, |(began, _)| *began + READER_TIMEOUT);
        let group = Arc::new(Group::new(log, name, id, opens_at));
        groups.insert(group.id, Arc::downgrade(&group));
        group
    }

    /// A group that has readers.
    pub(crate) fn group(&self, id: u64) -> Option<Arc<Group>> {
        self.groups.lock().get(&id)?.upgrade()
    }

    /// Has entries given out again. A group without readers finds them in the store later.
    pub(crate) fn release(&self, releases: &[Release]) {
        for Release { group, number, delay_ms } in releases {
            if let Some(group) = self.group(*group) {
                group.release(*number, Duration::from_millis(*delay_ms));
            }
        }
    }
}

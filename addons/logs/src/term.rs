//! One period of leading, as connections see it: the queue of commands, and the groups that have readers.
//!
//! When a term ends, its queued commands are dropped together and its connections end. So a writer that repeats its open requests in order never
//! finds a later one applied before an earlier one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use meetpoint_proto::logs::READER_TIMEOUT;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::batch::{Command, Decision, MAX_COMMANDS, serial};
use crate::group::Group;
use crate::store::LogKey;
use crate::store::apply::Release;

/// The bytes of payloads that wait for a batch.
const MAX_QUEUED_BYTES: usize = 64 << 20;
/// The least that a command counts of those, which limits their number.
const MIN_QUEUED_BYTES: usize = MAX_QUEUED_BYTES / (2 * MAX_COMMANDS);
/// The bytes of one lane that a batch takes before it turns to the next.
const TURN_BYTES: usize = 16 << 10;

/// Commands that stay in order: those of one connection. Lanes take turns.
pub(crate) type Lane = u64;
/// The lane of calls without a connection.
pub(crate) const SHARED_LANE: Lane = 0;

/// The answer to a command. It fails if the term ends first, and then the command may be applied or not.
pub(crate) type PendingDecision = oneshot::Receiver<Decision>;

/// An item of the leader's queue.
pub(crate) struct Queued {
    /// `None` is a barrier: it is answered when a majority has confirmed the leader, and the earlier commands of its lane are applied.
    pub(crate) command: Option<Command>,
    pub(crate) answer: oneshot::Sender<Decision>,
    pub(crate) _room: Option<OwnedSemaphorePermit>,
}

impl Queued {
    pub(crate) fn len(&self) -> usize {
        self.command.as_ref().and_then(|command| command.action.payload_len()).unwrap_or(0)
    }
}

/// The leader's end of the queue.
pub(crate) struct Queue {
    arriving: mpsc::UnboundedReceiver<(Lane, Queued)>,
    lanes: BTreeMap<Lane, VecDeque<Queued>>,
    next: Lane,
}

impl Queue {
    /// Waits until the queue has an item.
    pub(crate) async fn wait(&mut self) {
        if self.lanes.is_empty()
            && let Some((lane, item)) = self.arriving.recv().await
        {
            self.lanes.entry(lane).or_default().push_back(item);
        }
    }

    /// The items of the next batch. One place stays free for a sweep.
    pub(crate) fn take(&mut self, max_bytes: usize) -> Vec<Queued> {
        while let Ok((lane, item)) = self.arriving.try_recv() {
            self.lanes.entry(lane).or_default().push_back(item);
        }
        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < max_bytes
            && items.len() + 1 < MAX_COMMANDS
            && let Some((&lane, _)) = self.lanes.range(self.next..).chain(self.lanes.range(..)).next()
        {
            let mut waiting = self.lanes.remove(&lane).unwrap_or_default();
            let end = bytes + TURN_BYTES;
            while bytes < end
                && items.len() + 1 < MAX_COMMANDS
                && let Some(item) = waiting.pop_front()
            {
                bytes += item.len();
                items.push(item);
            }
            self.lanes.extend((!waiting.is_empty()).then_some((lane, waiting)));
            self.next = lane + 1;
        }
        items
    }
}

pub(crate) struct Term {
    queue: mpsc::UnboundedSender<(Lane, Queued)>,
    /// Bounds the queue.
    room: Arc<Semaphore>,
    began: Instant,
    /// The number of the last batch of earlier terms.
    inherited: u64,
    groups: Mutex<HashMap<u64, Weak<Group>>>,
}

impl Term {
    pub(crate) fn new(inherited: u64) -> (Arc<Self>, Queue) {
        let (queue, arriving) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(MAX_QUEUED_BYTES));
        let term = Self { queue, room, began: Instant::now(), inherited, groups: Mutex::default() };
        (Arc::new(term), Queue { arriving, lanes: BTreeMap::new(), next: 0 })
    }

    /// Queues a command, or a barrier, as soon as there is room.
    pub(crate) async fn submit(&self, lane: Lane, command: Option<Command>) -> PendingDecision {
        let (answer, answered) = oneshot::channel();
        let mut item = Queued { command, answer, _room: None };
        item._room = self.room.clone().acquire_many_owned(item.len().max(MIN_QUEUED_BYTES) as u32).await.ok();
        // If the term has ended, the answer fails.
        let _ = self.queue.send((lane, item));
        answered
    }

    /// The group for a new reader.
    pub(crate) fn open_group(&self, log: LogKey, name: &str, id: u64) -> Arc<Group> {
        let mut groups = self.groups.lock();
        if let Some(group) = groups.get(&id).and_then(Weak::upgrade) {
            return group;
        }
        groups.retain(|_, group| group.strong_count() > 0);
        let opens_at =
            if id < serial(self.inherited + 1, 0) { self.began + READER_TIMEOUT } else { self.began };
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

#[cfg(test)]
mod tests {
    use meetpoint_proto::logs::{Append, Change};

    use super::*;
    use crate::batch::{Action, ClusterKey};

    #[tokio::test]
    async fn small_append_overtakes_an_import_whose_order_stays() {
        let (term, mut queue) = Term::new(0);
        for (lane, len) in [(1, 50_001), (1, 50_002), (1, 50_003), (2, 6)] {
            let entry = Append { payload: vec![0; len].into(), ..Append::default() };
            let change = Change::Append { log: String::new(), entry };
            drop(
                term.submit(lane, Some(Action::Change { cluster: ClusterKey(1), by: None, change }.into()))
                    .await,
            );
        }
        let batches = [(); 3].map(|()| queue.take(40_000).iter().map(Queued::len).collect::<Vec<_>>());
        assert_eq!(batches, [vec![50_001], vec![6, 50_002], vec![50_003]]);
    }
}

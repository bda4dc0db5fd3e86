//! The updates of a node to the directory that the server has not acknowledged yet. Pure.
//!
//! Updates are collected into batches, which are sent one at a time and in their order. A batch keeps its id when it is sent again, so
//! it counts once. While a batch waits for the server, the updates after it go on being collected, up to a full batch.
//!
//! Each change is also emitted as a [`Note`], from which the queue can be [restored](Queue::restore). Deliberately absent: signatures,
//! which need the time of sending.

use std::collections::VecDeque;
use std::sync::Arc;

use meetpoint_proto::directory::{Accepted, Batch, BlockId, MAX_UPDATES, Update};
use serde::{Deserialize, Serialize};
use web_time::{Duration, Instant};

mod open;

use open::Open;
pub(super) use open::{MAX_BATCH_LEN, MAX_HEAT, len_in_batch};

/// Updates that wait, in all batches. At 150 bytes each this is 1.5 MB.
const MAX_WAITING: usize = 10_000;
/// The maximum number of pending flushes. The queue does not learn when a caller stops waiting for one.
const MAX_FLUSHES: usize = 10_000;
/// The delay doubles with each failure in a row, up to this.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// When batches are sent, and sent again.
#[derive(Debug, Clone, Copy)]
pub(super) struct BatchPolicy {
    pub(super) max_size: usize,
    pub(super) interval: Duration,
    pub(super) retry_attempts: u32,
    pub(super) retry_delay: Duration,
}

/// A moment by both clocks: the steady one for deadlines, the wall clock for time stamps.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    pub(super) at: Instant,
    pub(super) unix_ms: u64,
}

#[derive(Debug)]
pub(super) enum Input {
    /// Updates that belong together: they travel in one batch.
    Say(Vec<Update>),
    /// Report under this number when all updates so far are acknowledged.
    Flush(u32),
    /// The result of the batch that was sent last.
    BatchOutcome(BatchOutcome),
}

/// The result of sending a batch.
#[derive(Debug)]
pub(super) enum BatchOutcome {
    Accepted(Accepted),
    /// The server will never take it.
    Refused(String),
    /// The server has answered, and may take it later.
    Failed(String),
    /// The server did not answer.
    Away,
}

#[derive(Debug, PartialEq)]
pub(super) enum Output {
    /// A journal entry, to be written before the following outputs are carried out.
    Note(Note),
    Send(Arc<Batch>),
    Flushed {
        flush: u32,
        result: Result<(), Loss>,
    },
}

/// A change of the queue.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Note {
    /// These updates were added.
    Said(Vec<Update>),
    /// All updates since the last batch form a batch.
    Batch { id: String, timestamp: u64 },
    /// The first batch is acknowledged, or given up.
    Done,
}

/// Updates that the server did not take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Loss {
    pub(super) updates: usize,
    /// The reason why the first of them was lost.
    pub(super) reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sending {
    Ready,
    Sent,
    /// Until the next attempt.
    Waiting(Instant),
}

/// The updates that the server has not acknowledged, and when they are sent.
#[derive(Debug)]
pub(super) struct Queue {
    policy: BatchPolicy,
    /// Batch ids are this and a number.
    id_prefix: u128,
    made: u64,
    open: Open,
    batches: VecDeque<Arc<Batch>>,
    /// The number of updates in these batches.
    batched: usize,
    /// Batches that have left the queue.
    done: u64,
    sending: Sending,
    /// Answers in a row that were failures.
    failures: u32,
    /// How many batches have to be done for each flush.
    flushes: VecDeque<(u64, u32)>,
    loss: Option<Loss>,
    outputs: VecDeque<Output>,
}

impl Queue {
    /// An empty queue. `id_prefix` is random, so that no other queue makes the same ids.
    pub(super) fn new(policy: BatchPolicy, id_prefix: u128) -> Self {
        Self {
            policy: BatchPolicy { max_size: policy.max_size.clamp(1, MAX_UPDATES), ..policy },
            id_prefix,
            made: 0,
            open: Open::default(),
            batches: VecDeque::new(),
            batched: 0,
            done: 0,
            sending: Sending::Ready,
            failures: 0,
            flushes: VecDeque::new(),
            loss: None,
            outputs: VecDeque::new(),
        }
    }

    /// Repeats a change that another queue has noted. Only before the first input.
    pub(super) fn restore(&mut self, now: Instant, note: Note) {
        match note {
            Note::Said(updates) => self.open.add(now, updates),
            Note::Batch { id, timestamp } => {
                let updates = std::mem::take(&mut self.open).updates;
                self.batched += updates.len();
                self.batches.push_back(Arc::new(Batch { batch_id: id, timestamp, updates }));
            }
            Note::Done => self.batched -= self.batches.pop_front().map_or(0, |batch| batch.updates.len()),
        }
    }

    /// The fewest notes from which the queue can be restored.
    pub(super) fn notes(&self) -> impl Iterator<Item = Note> {
        let batches = self.batches.iter().flat_map(|batch| {
            let Batch { batch_id, timestamp, updates } = &**batch;
            let end = Note::Batch { id: batch_id.clone(), timestamp: *timestamp };
            [Note::Said(updates.clone()), end]
        });
        let open = (!self.open.updates.is_empty()).then(|| Note::Said(self.open.updates.clone()));
        batches.chain(open)
    }

    /// False if further updates have to wait.
    pub(super) fn has_room(&self) -> bool {
        self.batched + self.open.updates.len() < MAX_WAITING && self.flushes.len() < MAX_FLUSHES
    }

    pub(super) fn handle(&mut self, now: Now, input: Input) {
        match input {
            Input::Say(updates) => self.say(now, updates),
            Input::Flush(flush) => {
                let open = u64::from(!self.open.updates.is_empty());
                self.flushes.push_back((self.done + self.batches.len() as u64 + open, flush));
            }
            Input::BatchOutcome(answer) => self.answer(now.at, answer),
        }
        self.advance(now);
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        self.advance(now);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self.sending {
            Sending::Sent => None,
            Sending::Waiting(until) => Some(until),
            Sending::Ready => self.open.since.map(|since| since + self.policy.interval),
        }
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    fn say(&mut self, now: Now, updates: Vec<Update>) {
        let Open { updates: open, len, .. } = &self.open;
        let is_full = open.len() + updates.len() > self.policy.max_size
            || len + updates.iter().map(len_in_batch).sum::<usize>() > MAX_BATCH_LEN;
        if is_full && !open.is_empty() {
            self.close(now);
        }
        self.outputs.push_back(Output::Note(Note::Said(updates.clone())));
        self.open.add(now.at, updates);
        if self.open.updates.len() >= self.policy.max_size {
            self.close(now);
        }
    }

    /// Makes a batch of what was collected.
    fn close(&mut self, now: Now) {
        self.made += 1;
        let (id, timestamp) = (format!("{:032x}-{}", self.id_prefix, self.made), now.unix_ms);
        let note = Note::Batch { id, timestamp };
        self.outputs.push_back(Output::Note(note.clone()));
        self.restore(now.at, note);
    }

    fn answer(&mut self, now: Instant, answer: BatchOutcome) {
        let Some(batch) = self.batches.front().cloned().filter(|_| self.sending == Sending::Sent) else {
            return;
        };
        let all = batch.updates.len();
        match answer {
            BatchOutcome::Accepted(Accepted { rejected, .. }) => {
                if let Some(first) = rejected.first() {
                    let block = batch.updates.get(first.index).map_or("", |update| block_of(update).as_str());
                    self.lose(rejected.len(), format!("{block}: {}", first.reason));
                }
            }
            BatchOutcome::Refused(reason) => self.lose(all, reason),
            BatchOutcome::Failed(reason) if self.failures >= self.policy.retry_attempts => {
                self.lose(all, reason);
            }
            BatchOutcome::Failed(_) => {
                let delay = self.policy.retry_delay.saturating_mul(1 << self.failures.min(16));
                self.failures += 1;
                self.sending =
                    Sending::Waiting(now + delay.min(MAX_RETRY_DELAY.max(self.policy.retry_delay)));
                return;
            }
            BatchOutcome::Away => {
                self.sending = Sending::Waiting(now + self.policy.retry_delay);
                return;
            }
        }
        (self.sending, self.failures) = (Sending::Ready, 0);
        self.done += 1;
        self.outputs.push_back(Output::Note(Note::Done));
        self.restore(now, Note::Done);
    }

    fn lose(&mut self, updates: usize, reason: String) {
        self.loss.get_or_insert(Loss { updates: 0, reason }).updates += updates;
    }

    /// Does what is due.
    fn advance(&mut self, now: Now) {
        let is_due = self.open.since.is_some_and(|since| since + self.policy.interval <= now.at);
        let is_awaited = self.flushes.back().is_some_and(|(batches, _)| *batches > self.done);
        if self.batches.is_empty() && !self.open.updates.is_empty() && (is_due || is_awaited) {
            self.close(now);
        }
        if matches!(self.sending, Sending::Waiting(until) if until <= now.at) {
            self.sending = Sending::Ready;
        }
        if let (Sending::Ready, Some(batch)) = (self.sending, self.batches.front()) {
            self.sending = Sending::Sent;
            self.outputs.push_back(Output::Send(Arc::clone(batch)));
        }
        let ended = self.flushes.iter().take_while(|(batches, _)| *batches <= self.done).count();
        if ended > 0 {
            let result = self.loss.take().map_or(Ok(()), Err);
            let flushed = |(_, flush)| Output::Flushed { flush, result: result.clone() };
            self.outputs.extend(self.flushes.drain(..ended).map(flushed));
        }
    }
}

fn block_of(update: &Update) -> &BlockId {
    match update {
        Update::Temperature { block_id, .. }
        | Update::Location { block_id, .. }
        | Update::Metadata { block_id, .. } => block_id,
    }
}

#[cfg(test)]
mod tests;

//! Writes appends and purges to disk in the background, in order.
//!
//! openraft calls the log from the task that also sends and answers heartbeats. If that task waited
//! for the disk, a short stall would look like a crash and cause an election.
//!
//! Reads wait for the queued writes that they overlap. A server therefore neither replicates nor
//! applies an entry before it is on its own disk, which the detection of rollbacks relies on.

use std::collections::VecDeque;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use openraft::storage::IOFlushed;
use tokio::sync::watch;

use super::Log;
use crate::codec::failed;
use crate::types::{Entry, LogId, Types};

/// The number of writes that may wait for the disk before openraft has to wait too. Writers wait for
/// their entries, so a queue normally holds only a few.
const MAX_QUEUED_WRITES: usize = 256;

pub(super) enum Write {
    Append(Vec<Entry>, Vec<IOFlushed<Types>>),
    Purge(LogId),
}

impl Write {
    /// The lowest index that the write affects.
    fn first_index(&self) -> u64 {
        match self {
            Self::Append(entries, _) => entries.first().map_or(u64::MAX, |entry| entry.log_id.index),
            Self::Purge(_) => 0,
        }
    }
}

/// The writes of one log. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct Queue(Arc<watch::Sender<State>>);

#[derive(Default)]
struct State {
    waiting: VecDeque<Write>,
    /// The lowest index of the write in progress. `Some` for as long as the writer task runs.
    writing: Option<u64>,
    /// Why a write has failed. All later writes fail too, or the log would have a gap.
    failure: Option<String>,
}

impl State {
    /// The lowest index that is not on disk in its final form.
    fn unsettled(&self) -> u64 {
        self.waiting.iter().map(Write::first_index).chain(self.writing).min().unwrap_or(u64::MAX)
    }

    /// Takes the next write. Consecutive appends become one, so that they share a sync.
    fn take(&mut self) -> Option<Write> {
        let mut next = self.waiting.pop_front();
        while let Some(Write::Append(entries, callbacks)) = &mut next
            && let Some(Write::Append(more_entries, more_callbacks)) = self.waiting.front_mut()
        {
            entries.append(more_entries);
            callbacks.append(more_callbacks);
            self.waiting.pop_front();
        }
        self.writing = next.as_ref().map(Write::first_index);
        next
    }
}

impl Queue {
    /// Waits for a condition, and returns the lowest unsettled index at that time.
    async fn until(&self, is_met: impl Fn(&State) -> bool) -> io::Result<u64> {
        let mut changes = self.0.subscribe();
        let state = changes.wait_for(is_met).await.map_err(failed)?;
        match &state.failure {
            Some(failure) => Err(failed(failure.clone())),
            None => Ok(state.unsettled()),
        }
    }

    /// Waits until no queued write affects the entries before `end`. Returns the index up to which
    /// that holds, which may be higher.
    pub(super) async fn settled_before(&self, end: u64) -> io::Result<u64> {
        self.until(|state| state.unsettled() >= end).await
    }

    fn take(&self) -> Option<Write> {
        let mut next = None;
        self.0.send_modify(|state| next = state.take());
        next
    }
}

impl Log {
    /// Queues a write, and starts the writer task unless it is running.
    pub(super) async fn enqueue(&self, write: Write) -> io::Result<()> {
        self.queue.until(|state| state.waiting.len() < MAX_QUEUED_WRITES).await?;

        let mut first = None;
        self.queue.0.send_modify(|state| {
            state.waiting.push_back(write);
            if state.writing.is_none() {
                first = state.take();
            }
        });
        if let Some(first) = first {
            // The task ends when the queue is empty. `flush` waits for that.
            tokio::spawn(self.clone().write_all(first));
        }
        Ok(())
    }

    /// Waits until all queued writes are on disk.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        self.queue.until(|state| state.writing.is_none()).await?;
        Ok(())
    }

    async fn write_all(self, first: Write) {
        let mut next = Some(first);
        while let Some(write) = next {
            let callbacks = match write {
                Write::Append(entries, callbacks) => {
                    self.attempt(self.store(entries)).await;
                    callbacks
                }
                Write::Purge(upto) => {
                    self.attempt(self.remove_up_to(upto)).await;
                    Vec::new()
                }
            };

            let failure = self.queue.0.borrow().failure.clone();
            next = self.queue.take();
            for callback in callbacks {
                callback.io_completed(failure.clone().map_or(Ok(()), |failure| Err(failed(failure))));
            }
        }
    }

    /// Runs a write unless an earlier one has failed, and records its failure.
    async fn attempt(&self, write: impl Future<Output = io::Result<()>>) {
        if self.queue.0.borrow().failure.is_some() {
            return;
        }
        let outcome = AssertUnwindSafe(write).catch_unwind().await;
        if let Err(error) = outcome.unwrap_or_else(|_| Err(failed("Raft log write panicked"))) {
            self.queue.0.send_modify(|state| state.failure = Some(error.to_string()));
        }
    }
}

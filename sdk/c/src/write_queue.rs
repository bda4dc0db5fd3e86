//! Writes to a stream, with backpressure for non-blocking handles.
//!
//! A non-blocking write takes all of its data or none. Whatever the stream cannot accept yet is
//! queued, and further writes would block until that is gone.

use std::sync::Mutex;
use std::task::{Poll, Waker};

use bytes::Bytes;
use meetpoint_bindings::Failure;
use tokio::task::JoinHandle;

use crate::error::{Error, ready};
use crate::pollable::Pollable;
use crate::wait::{lock, poll_once, task_result, wait};

/// The task that waits for the last queued operation. It continues when the handle is freed.
type Queued = Option<JoinHandle<Result<(), Failure>>>;

/// The operations of one stream that have been reported as successful, but are not complete.
pub(crate) struct WriteQueue {
    connection: sdk::Connection,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    last: Queued,
    /// The error of a queued operation, which all later writes return.
    failure: Option<Failure>,
    is_finished: bool,
}

impl WriteQueue {
    pub(crate) fn new(connection: &sdk::Connection) -> Self {
        Self { connection: connection.clone(), state: Mutex::default() }
    }

    /// Passes a copy of `data` to `write`, unless the call would block.
    pub(crate) fn write<W>(
        &self,
        handle: &Pollable<impl Send + Sync>,
        data: &[u8],
        write: impl FnOnce(Bytes) -> W,
    ) -> Result<(), Error>
    where
        W: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let start = || write(Bytes::copy_from_slice(data));
        let Some(waker) = handle.waker() else { return Ok(wait(start())?) };

        let mut state = lock(&self.state);
        if let Some(task) = &mut state.last {
            state.failure = task_result(ready(poll_once(task, &waker))?).err();
            state.last = None;
        }
        state.failure.clone().map_or(Ok(()), Err)?;

        if data.is_empty() {
            return Ok(());
        }
        if state.is_finished || self.connection.reason().is_some() {
            // This fails without waiting for the peer, and must not be reported as queued.
            return Ok(wait(start())?);
        }

        state.last = self.queue(handle, start())?;
        Ok(())
    }

    /// Finishes the stream. A non-blocking handle does not wait for earlier writes.
    pub(crate) fn finish(
        &self,
        handle: &Pollable<impl Send + Sync>,
        finish: impl Future<Output = Result<(), Failure>> + Send + 'static,
    ) -> Result<(), Error> {
        let Some(waker) = handle.waker() else { return Ok(wait(finish)?) };

        let mut state = lock(&self.state);
        state.failure.clone().map_or(Ok(()), Err)?;
        state.is_finished = true;

        let previous = state.last.take();
        state.last = self.queue(handle, async move {
            if let Some(previous) = previous {
                // The handle may have been waiting for this task, which only keeps one waker.
                let joined = previous.await;
                waker.wake();
                task_result(joined)?;
            }
            finish.await
        })?;
        Ok(())
    }

    fn queue(
        &self,
        handle: &Pollable<impl Send + Sync>,
        operation: impl Future<Output = Result<(), Failure>> + Send + 'static,
    ) -> Result<Queued, Failure> {
        let mut operation = Box::pin(operation);
        if let Poll::Ready(result) = poll_once(&mut operation, Waker::noop()) {
            return result.map(|()| None);
        }

        Ok(Some(match handle.node.upgrade() {
            Some(node) => tokio::spawn(node.complete_before_leaving(self.connection.clone(), operation)),
            None => tokio::spawn(operation),
        }))
    }
}

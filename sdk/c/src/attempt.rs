//! Operations that create a handle: starting a node, connecting, dialing and entering a room.
//!
//! These run as tasks, even for blocking calls. They need more stack than a C thread may have, and
//! they open sockets and start threads, which must not depend on the caller's signal mask.

use std::pin::Pin;
use std::sync::{Mutex, Weak};
use std::time::Duration;

use meetpoint_bindings::{Endpoint, Failure, Kind};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::byte_stream::Stream;
use crate::call::enter;
use crate::connection::Connection;
use crate::error::{Error, Status, ready};
use crate::ffi::{Out, given, handle};
use crate::node::Node;
use crate::pollable::Pollable;
use crate::room::Room;
use crate::wait::{TIMEOUT, block_on, lock, poll_once, task_result, timed_out};

/// `meetpoint_attempt`, which is empty once it has returned its result.
pub(crate) type Attempt = Pollable<Mutex<Option<Completion>>>;

/// Waits for the task, and creates the handle on the application's thread.
type Completion = Pin<Box<dyn Future<Output = Result<Outcome, Failure>> + Send>>;

/// `meetpoint_outcome`, in which exactly one pointer is set.
#[derive(Default)]
#[repr(C)]
pub(crate) struct Outcome {
    pub(crate) node: *mut Pollable<Node>,
    pub(crate) connection: *mut Pollable<Connection>,
    pub(crate) stream: *mut Pollable<Stream>,
    pub(crate) room: *mut Pollable<Room>,
}

impl Attempt {
    /// Spawns `work`, which must apply the timeout that it is given.
    pub(crate) fn begin<T, W>(
        node: Weak<Endpoint>,
        work: impl FnOnce(Option<Duration>) -> W + Send + 'static,
        wrap: impl FnOnce(T) -> Outcome + Send + 'static,
    ) -> Self
    where
        T: Send + 'static,
        W: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let limit = TIMEOUT.get();
        // The future is large, so it is created on the worker's stack.
        let task = AbortOnDropHandle::new(tokio::spawn(async move { Box::pin(work(limit)).await }));

        let completion: Completion = Box::pin(async move { task_result(task.await).map(wrap) });
        Self::new(Mutex::new(Some(completion)), node)
    }

    pub(crate) fn finish(&self) -> Result<Outcome, Error> {
        let _guard = self.release_guard();
        let mut slot = lock(self);
        let completion = slot.as_mut().ok_or_else(|| {
            Failure::new(Kind::Argument, "this attempt has already finished; free it and begin a new one")
        })?;

        let result = match self.waker() {
            Some(waker) => ready(poll_once(completion, &waker))?,
            None => block_on(None, completion)?,
        };
        *slot = None;
        Ok(result?)
    }
}

/// Implements a `_begin_` function.
pub(crate) fn hand_out(
    attempt: Out<'_, *mut Attempt>,
    begin: impl FnOnce() -> Result<Attempt, Failure>,
) -> Status {
    enter(|| {
        given(attempt, "attempt")?.write(handle(begin()?));
        Ok(())
    })
}

/// Applies a timeout inside an attempt's task.
pub(crate) async fn within<T>(limit: Option<Duration>, work: impl Future<Output = T>) -> Result<T, Failure> {
    match limit {
        Some(limit) => timeout(limit, work).await.map_err(|_| timed_out(limit)),
        None => Ok(work.await),
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_attempt_finish(attempt: Option<&Attempt>, outcome: Out<'_, Outcome>) -> Status {
    enter(|| {
        given(outcome, "outcome")?.write(given(attempt, "attempt")?.finish()?);
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_attempt_free(attempt: Option<Box<Attempt>>) {
    Pollable::free(attempt);
}

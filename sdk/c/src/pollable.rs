//! Handles that block by default, and become non-blocking when they are added to a poller.

use std::ops::Deref;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Poll, Waker};

use meetpoint_bindings::{Endpoint, Failure};
use tokio_util::task::AbortOnDropHandle;

use crate::call::free_with;
use crate::error::{Error, ready};
use crate::ffi::{Buffer, handle};
use crate::poller::Registration;
use crate::wait::{lock, poll_once, task_result, wait};

/// An arbitrary number at the start of each pollable handle. `meetpoint_poller_add` takes a
/// `void *`, so the C compiler cannot reject other pointers.
pub(crate) const TAG: u32 = 0xD07E_A5B1;

/// The most that a non-blocking read returns. Each read clears the buffer, which must not take long
/// when there is no data.
const MAX_READ_BYTES: usize = 64 * 1024;

/// A handle that can be added to a poller.
#[repr(C)]
pub(crate) struct Pollable<T> {
    header: Header,
    /// The node that the handle belongs to, unless it has been freed.
    pub(crate) node: Weak<Endpoint>,
    value: T,
}

/// The part of a [`Pollable`] that does not depend on its type.
#[repr(C)]
pub(crate) struct Header {
    tag: u32,
    registration: OnceLock<Arc<Registration>>,
}

/// An operation that would have blocked, and that keeps its result for the next call.
///
/// It runs as a task, because a future that only the application polls could hold a lock or bypass
/// the receive budget for as long as the application ignores it.
pub(crate) struct Pending<T>(Mutex<Option<AbortOnDropHandle<Result<T, Failure>>>>);

/// An operation that would have blocked, and that only makes progress when the call is repeated.
///
/// Unlike [`Pending`], it never holds a result, so freeing its handle loses nothing. It must not
/// hold a lock while it waits.
pub(crate) struct Suspended<T>(Mutex<Option<Operation<T>>>);

type Operation<T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;

impl<T: Send + Sync> Pollable<T> {
    pub(crate) fn new(value: T, node: Weak<Endpoint>) -> Self {
        Self { header: Header { tag: TAG, registration: OnceLock::new() }, node, value }
    }

    /// Returns a new, blocking handle that belongs to the same node.
    pub(crate) fn child<C: Send + Sync>(&self, value: C) -> *mut Pollable<C> {
        handle(Pollable::new(value, self.node.clone()))
    }

    /// Returns the waker that reports this handle, or `None` if the handle is blocking.
    pub(crate) fn waker(&self) -> Option<Waker> {
        self.header.registration.get().cloned().map(Waker::from)
    }

    /// Runs a cancel-safe operation, or continues the one that an earlier call left in `pending`.
    pub(crate) fn run<R: Send + 'static>(
        &self,
        pending: &Pending<R>,
        operation: impl Future<Output = Result<R, Failure>> + Send + 'static,
    ) -> Result<R, Error> {
        let mut operation = Box::pin(operation);
        let Some(waker) = self.waker() else { return Ok(wait(operation)?) };

        let mut pending = lock(&pending.0);
        if pending.is_none()
            && let Poll::Ready(result) = poll_once(&mut operation, Waker::noop())
        {
            return Ok(result?);
        }

        let task = pending.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(operation)));
        let joined = ready(poll_once(task, &waker))?;
        *pending = None;
        Ok(task_result(joined)?)
    }

    /// Like [`Pollable::run`], but without a task.
    pub(crate) fn resume<R>(
        &self,
        suspended: &Suspended<R>,
        operation: impl Future<Output = Result<R, Failure>> + Send + 'static,
    ) -> Result<R, Error> {
        let Some(waker) = self.waker() else { return Ok(wait(operation)?) };

        let mut suspended = lock(&suspended.0);
        let operation = suspended.get_or_insert_with(|| Box::pin(operation));
        let result = ready(poll_once(operation, &waker))?;
        *suspended = None;
        Ok(result?)
    }

    /// Reads from a stream. This needs no task, because streams keep the waker of a canceled read.
    pub(crate) fn read(
        &self,
        buffer: Buffer<'_>,
        size: usize,
        read: impl AsyncFnOnce(&mut [u8]) -> Result<usize, Failure>,
    ) -> Result<usize, Error> {
        let Some(waker) = self.waker() else { return Ok(wait(read(buffer.clear(size)?))?) };

        let mut reading = pin!(read(buffer.clear(size.min(MAX_READ_BYTES))?));
        Ok(ready(poll_once(&mut reading, &waker))??)
    }

    /// Returns a guard to hold while this handle releases its node. Dropping a node's last
    /// reference blocks while it lingers, so for a non-blocking handle, that happens in a task.
    pub(crate) fn release_guard(&self) -> ReleaseGuard {
        ReleaseGuard(self.header.registration.get().and_then(|_| self.node.upgrade()))
    }

    pub(crate) fn free(handle: Option<Box<Self>>) {
        free_with(handle, |handle| {
            let _guard = handle.release_guard();
            drop(handle);
        });
    }
}

impl<T> Deref for Pollable<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl Header {
    /// Makes the handle non-blocking.
    pub(crate) fn register(&self) -> &Arc<Registration> {
        self.registration.get_or_init(Registration::new)
    }
}

impl Drop for Header {
    fn drop(&mut self) {
        if let Some(registration) = self.registration.get() {
            registration.cancel();
        }
    }
}

impl<T> Pending<T> {
    /// Stops the operation, or discards its result.
    pub(crate) fn cancel(&self) {
        *lock(&self.0) = None;
    }
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> Default for Suspended<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

/// See [`Pollable::release_guard`].
pub(crate) struct ReleaseGuard(Option<Arc<Endpoint>>);

impl Drop for ReleaseGuard {
    fn drop(&mut self) {
        if let Some(endpoint) = self.0.take().and_then(Arc::into_inner) {
            tokio::spawn(async move { drop(endpoint) });
        }
    }
}

//! The objects behind the TypeScript classes.

use futures_util::future::BoxFuture;
use meetpoint_bindings::{Failure, Kind};
use tokio_util::task::AbortOnDropHandle;

mod channel;
mod connection;
mod halves;
mod library;
mod node;
mod room;

pub(crate) use library::Library;

/// Runs an operation as a task, so that a busy JavaScript thread cannot make its steps time out.
async fn in_background<T: Send + 'static>(
    operation: BoxFuture<'static, Result<T, Failure>>,
) -> Result<T, Failure> {
    let task = AbortOnDropHandle::new(tokio::spawn(operation));
    task.await.map_err(|error| Failure::new(Kind::Internal, error))?
}

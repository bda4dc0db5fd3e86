//! Decides whether an operation is worth retrying, for any of the SDK's errors.

use std::error::Error;

use super::addons;
use super::start_error::StartError;
use crate::api::connect_error::ConnectError;
use crate::api::lease::LeaseError;
use crate::api::room::{MessageError, RoomError};
use crate::quic::ConnectError as HandshakeError;
use crate::quic::close_reason::{CloseReason, causes};

/// Returns `true` if the operation that failed with `error` may succeed when you try again.
///
/// Use this function for errors that have no `is_transient` method: the I/O errors of
/// [`Node::dial`](crate::Node::dial), the errors of streams, and boxed or wrapped errors. It
/// returns `false` for errors that did not originate in this crate.
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> std::io::Result<()> {
/// use std::time::Duration;
///
/// let stream = loop {
///     match node.dial("bob", "mail").await {
///         Err(error) if meetpoint::is_transient(&error) => {
///             tokio::time::sleep(Duration::from_secs(1)).await;
///         }
///         result => break result?,
///     }
/// };
/// # Ok(())
/// # }
/// ```
#[must_use]
pub fn is_transient(error: &(dyn Error + 'static)) -> bool {
    let is_transient_call = causes(error).any(|cause| {
        cause.downcast_ref().is_some_and(ConnectError::is_transient)
            || cause.downcast_ref().is_some_and(HandshakeError::is_transient)
            || cause.downcast_ref().is_some_and(LeaseError::is_transient)
            || cause.downcast_ref().is_some_and(MessageError::is_transient)
            || addons::is_transient(cause)
            || cause.downcast_ref().is_some_and(RoomError::is_transient)
            || cause.downcast_ref().is_some_and(StartError::is_transient)
    });

    is_transient_call || CloseReason::of(error).is_some_and(|reason| reason.is_transient())
}

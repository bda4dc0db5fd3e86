//! Methods that close a connection and report why it closed.

use quinn::{ConnectionError, VarInt};

use super::Connection;
use crate::api::supervisor::PROGRESS_TIMEOUT;
use crate::quic::close_reason::{CloseReason, is_local};
use crate::quic::linger;

impl Connection {
    /// Closes the connection immediately.
    ///
    /// Data that the peer has not yet received may be lost. To deliver it first, use
    /// [`Connection::close_gracefully`]. The peer receives `code` and `reason` in
    /// [`ConnectionError::ApplicationClosed`]. The call has no effect if the connection is already
    /// closed.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// connection.close(1, "unsupported request");
    /// # Ok(())
    /// # }
    /// ```
    pub fn close(&self, code: u32, reason: &str) {
        self.state.close(VarInt::from_u32(code), reason);
    }

    /// Closes the connection after delivering the data that has already been written.
    ///
    /// The connection stops accepting new data on all of its streams,
    /// [waits](crate::Builder::linger) for the peer to acknowledge the outstanding data, and then
    /// closes, even if other handles to it still exist. Afterward, you can call
    /// [`Node::undelivered`] to check whether any data may have been lost.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Once it has been polled, the connection continues to close in
    /// the background even if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let mut send = connection.open_uni().await?;
    /// send.write_all(b"goodbye").await?;
    /// send.finish()?;
    ///
    /// connection.close_gracefully().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Node::undelivered`]: crate::Node::undelivered
    pub async fn close_gracefully(&self) {
        self.state.closing.cancel();
        self.state.ended.cancelled().await;
    }

    /// Returns the reason the connection closed, or `None` if it is still open.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node, mut connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// connection.closed().await;
    /// if connection.reason().is_some_and(|reason| reason.is_transient()) {
    ///     connection = node.connect_when_present(connection.peer_name()).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn reason(&self) -> Option<CloseReason> {
        self.state.quic.close_reason().map(|error| self.state.reason(&error))
    }

    /// Returns the reason this side closed the connection.
    ///
    /// [`ConnectionError::LocallyClosed`] does not include a cause, so this method provides one,
    /// such as "all paths to the peer were lost" or "the node was dropped". Returns `None` if the
    /// connection is still open or was closed with a different error.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let error = connection.closed().await;
    /// match connection.local_close_reason() {
    ///     Some(reason) => println!("closed locally: {reason}"),
    ///     None => println!("closed: {error}"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn local_close_reason(&self) -> Option<&str> {
        self.state.local_close_reason()
    }

    /// Returns the QUIC error with which the connection closed, or `None` if it is still open.
    ///
    /// This is [`ConnectionError::LocallyClosed`] whenever this node closed it. Prefer
    /// [`Connection::reason`], which distinguishes the causes.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node, mut connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// if connection.close_reason().is_some() {
    ///     connection = node.connect(connection.peer()).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn close_reason(&self) -> Option<ConnectionError> {
        self.state.quic.close_reason().map(without_local_cause)
    }

    /// Waits until the connection is closed and returns its [QUIC error](Connection::close_reason).
    ///
    /// Call [`Connection::reason`] afterward to find out why it closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// connection.closed().await;
    /// println!("{} disconnected: {:?}", connection.peer_name(), connection.reason());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn closed(&self) -> ConnectionError {
        without_local_cause(self.state.quic.closed().await)
    }

    /// Includes data that a language binding has buffered in the reports of undelivered data.
    #[doc(hidden)]
    pub fn count_buffered(&self, len: usize) {
        self.state.delivery.on_buffer(len);
    }

    /// Waits until the peer has acknowledged no data for so long that lingering would stop.
    #[doc(hidden)]
    pub async fn no_progress(&self) {
        linger::no_progress(&self.state.delivery, PROGRESS_TIMEOUT).await;
    }
}

/// Programs rely on `LocallyClosed` to recognize a connection that this node has given up.
fn without_local_cause(error: ConnectionError) -> ConnectionError {
    if is_local(&error) { ConnectionError::LocallyClosed } else { error }
}

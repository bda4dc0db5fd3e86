//! Helpers shared by the WebSocket endpoints: text frames, limits, and closing with a reason.

use std::error::Error;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade, close_code};
use axum::response::Response;
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::http::App;

/// The initial size of a connection's read buffer; most messages are short.
const READ_BUFFER_BYTES: usize = 1024;
/// How long a frame may take to reach the kernel. A client that does not read is disconnected, which frees its permit.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection stays open whose client may still be sending, so that a TCP reset does not discard the last frame.
const CLOSE_DELAY: Duration = Duration::from_secs(1);

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The client is gone.
    Gone,
    /// The server closes with a status code (RFC 6455, section 7.4.1) and a reason.
    Close(u16, &'static str),
}

/// The end of a connection at the server's shutdown.
pub(crate) const STOPPING: End = End::Close(close_code::AWAY, "server is shutting down");
/// The end of a connection whose [right](super::right) has ended.
pub(crate) const REVOKED: End = End::Close(
    close_code::POLICY,
    "access revoked: the token was replaced, or the node was removed or renamed",
);

/// Serves a WebSocket until it ends or the server halts.
pub(crate) fn upgrade<F: Future<Output = ()> + Send + 'static>(
    upgrade: WebSocketUpgrade,
    app: &App,
    max_message_bytes: usize,
    serve: impl FnOnce(WebSocket) -> F + Send + 'static,
) -> Response {
    let upgrade = upgrade
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_frame_size(max_message_bytes)
        .max_message_size(max_message_bytes);
    let (tasks, halt) = (app.lifecycle.tasks.clone(), app.lifecycle.halt.clone());
    upgrade.on_upgrade(move |socket| {
        let served = halt.run_until_cancelled_owned(serve(socket));
        tasks.track_future(async move {
            served.await;
        })
    })
}

/// Sends JSON.
pub(crate) async fn send(socket: &mut WebSocket, text: Bytes) -> Result<(), End> {
    // JSON is UTF-8.
    let text = Utf8Bytes::try_from(text).map_err(|_| End::Gone)?;
    match timeout(WRITE_TIMEOUT, socket.send(Message::Text(text))).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(End::Gone),
    }
}

/// Tells the client why the connection ends, and gives it time to read that.
pub(crate) async fn close(mut socket: WebSocket, end: End) {
    let End::Close(code, reason) = end else { return };
    debug!(code, reason, "closing client WebSocket");
    let frame = CloseFrame { code, reason: reason.into() };
    let goodbye = async {
        // The client may have closed first.
        let _ = socket.send(Message::Close(Some(frame))).await;
        // Waits for the client's close frame, so that no TCP reset discards ours.
        while let Some(Ok(_)) = socket.recv().await {}
    };
    let _ = timeout(WRITE_TIMEOUT, goodbye).await;
    if code == close_code::SIZE {
        // The rest of the oversized message can't be read, so the client's close frame never arrives.
        sleep(CLOSE_DELAY).await;
    }
}

/// The message of the WebSocket library's error, whose type is not part of axum's interface.
fn error_text(error: &axum::Error) -> String {
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}

/// Whether a message is longer than the connection takes.
pub(crate) fn is_too_long(error: &axum::Error) -> bool {
    let text = error_text(error);
    text.contains("too long") || text.contains("Space limit")
}

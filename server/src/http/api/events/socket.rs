//! WebSocket transport for events. Each text frame contains one event envelope.
//!
//! The only messages a client may send are pings and pongs.

use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::Response;
use serde::Deserialize;

use super::Stream;
use crate::http::App;
use crate::http::control::frames::{self, End, send};
use crate::http::control::right::Right;
use crate::telemetry::events::{Event, Kind};

/// The longest message from a client: a whole envelope, in case it echoes a ping.
const MAX_MESSAGE_BYTES: usize = 4 * 1024;
/// Messages that a client may send between two pings of the server.
const MAX_MESSAGES_PER_PING: u32 = 16;

/// A message from the client.
#[derive(Deserialize)]
struct ClientMessage {
    #[serde(rename = "type")]
    kind: String,
}

pub(super) fn upgrade(upgrade: WebSocketUpgrade, app: &App, right: Right, stream: Stream) -> Response {
    let served = app.clone();
    frames::upgrade(upgrade, app, MAX_MESSAGE_BYTES, |socket| serve(served, right, socket, stream))
}

async fn serve(app: App, right: Right, mut socket: WebSocket, mut stream: Stream) {
    let sent = right.limit(app, send_events(&mut socket, &mut stream)).await;
    let end = match sent.unwrap_or(Err(frames::REVOKED)) {
        Ok(()) if !stream.shutdown.is_cancelled() => {
            End::Close(close_code::NORMAL, "stream reached its requested duration")
        }
        Ok(()) => frames::STOPPING,
        Err(end) => end,
    };
    frames::close(socket, end).await;
}

/// Sends events until the stream ends.
async fn send_events(socket: &mut WebSocket, stream: &mut Stream) -> Result<(), End> {
    let mut received = 0;
    loop {
        tokio::select! {
            frame = stream.next() => {
                let Some(frame) = frame else { return Ok(()) };
                if frame.kind() == Kind::Ping {
                    received = 0;
                }
                send(socket, frame.json()).await?;
            }
            message = socket.recv() => {
                received += 1;
                if received > MAX_MESSAGES_PER_PING {
                    return Err(End::Close(close_code::POLICY, "too many messages"));
                }
                if parse(message)? == Some(Kind::Ping) {
                    send(socket, stream.events.say(&Event::Pong {}).json()).await?;
                }
            }
        }
    }
}

/// Parses a client's message. `None` for WebSocket control frames.
fn parse(message: Option<Result<Message, axum::Error>>) -> Result<Option<Kind>, End> {
    match message {
        Some(Ok(Message::Text(text))) => {
            let message = serde_json::from_str::<ClientMessage>(&text).ok();
            match message.and_then(|message| message.kind.parse().ok()) {
                Some(kind @ (Kind::Ping | Kind::Pong)) => Ok(Some(kind)),
                _ => Err(End::Close(close_code::POLICY, "expected system:ping or system:pong")),
            }
        }
        Some(Ok(Message::Binary(_))) => {
            Err(End::Close(close_code::UNSUPPORTED, "binary messages are not supported"))
        }
        // Answered by the library.
        Some(Ok(Message::Ping(_) | Message::Pong(_))) => Ok(None),
        Some(Ok(Message::Close(_)) | Err(_)) | None => Err(End::Gone),
    }
}

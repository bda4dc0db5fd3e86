//! TURN inside a WebSocket, for nodes that reach only the HTTP port, perhaps through proxies.
//!
//! The WebSocket has the control channel's path, so each proxy that passes that passes this too. Its binary messages carry the bytes of TURN
//! over TCP, cut at any place. The relay authenticates the client, and has the limits and timeouts.

use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::http::HeaderMap;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::response::Response;
use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_proto::wire::{MAX_FRAME_BYTES, RELAY_SUBPROTOCOL};
use meetpoint_relay::{RelayHandle, StreamKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::timeout;

/// The bytes that wait in each direction: one TLS record.
const BUFFER_BYTES: usize = 16 * 1024;
/// How long a client may leave a message unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a request for a WebSocket asks for the relay.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    headers.get(SEC_WEBSOCKET_PROTOCOL).is_some_and(|protocol| protocol == RELAY_SUBPROTOCOL)
}

/// Opens the WebSocket, and connects it to the relay.
pub(super) fn open(upgrade: WebSocketUpgrade, relay: RelayHandle, source: SocketAddr) -> Response {
    let upgrade = upgrade
        .protocols([RELAY_SUBPROTOCOL])
        .read_buffer_size(BUFFER_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(4 * BUFFER_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_message_size(MAX_FRAME_BYTES);
    upgrade.on_upgrade(move |socket| async move {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        relay.adopt(far, source, StreamKind::Tcp).await;
        copy(socket, near).await;
    })
}

/// Copies in both directions until one ends.
async fn copy(socket: WebSocket, relay: DuplexStream) -> Option<()> {
    let (mut to_client, mut from_client) = socket.split();
    let (mut from_relay, mut to_relay) = tokio::io::split(relay);
    let upstream = async {
        loop {
            if let Message::Binary(bytes) = from_client.next().await?.ok()? {
                to_relay.write_all(&bytes).await.ok()?;
            }
        }
    };
    let downstream = async {
        loop {
            let mut bytes = Vec::with_capacity(BUFFER_BYTES);
            from_relay.read_buf(&mut bytes).await.ok().filter(|len| *len > 0)?;
            timeout(WRITE_TIMEOUT, to_client.send(Message::binary(bytes))).await.ok()?.ok()?;
        }
    };
    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}

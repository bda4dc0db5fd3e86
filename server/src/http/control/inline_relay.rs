//! Carries a page's TURN stream in the binary messages of its control WebSocket.
//!
//! A second WebSocket would delay the first connection, because browsers open them one at a time
//! for each host. Behind a load balancer, it might also reach a different server.
//!
//! Each message starts with a tag byte. A new tag opens a stream and replaces the previous one. A
//! message that only contains the tag closes the stream, in either direction.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{ClientMessage, decode_client};
use meetpoint_relay::{RelayHandle, StreamKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use super::socket::Socket;
use super::turn_socket::BUFFER_BYTES;

/// The number of binary messages that may wait for the relay before the server stops reading.
pub(super) const MAX_WAITING_MESSAGES: usize = 4;
/// The number of streams that a page may open in a burst. It normally needs one for each session.
const OPEN_BURST: u32 = 8;
/// The minimum interval between new streams once the burst is used up.
const OPEN_INTERVAL: Duration = Duration::from_millis(500);

/// The relay that a control connection can reach, and the client's address.
#[derive(Clone, Copy)]
pub(super) struct InlineRelay<'a> {
    pub(super) relay: &'a RelayHandle,
    pub(super) source: IpAddr,
}

/// Returns whether a text frame is the `hello` of a page, after which binary messages are allowed.
pub(super) fn is_page_hello(text: &str) -> bool {
    text.contains(r#""page""#) && matches!(decode_client(text), Ok(ClientMessage::Hello(hello)) if hello.page)
}

impl InlineRelay<'_> {
    /// Serves one stream after another, until the WebSocket fails.
    pub(super) async fn serve(self, socket: &Socket, mut messages: mpsc::Receiver<Bytes>) -> Option<()> {
        let mut opens = TokenBucket::new(OPEN_BURST, OPEN_INTERVAL);
        let mut closed_tag = None;
        let mut next = None;

        loop {
            let first = match next.take() {
                Some(message) => message,
                None => messages.recv().await?,
            };
            // The page may have sent more data before it learned that the stream was closed.
            let [tag, _, ..] = first[..] else { continue };
            if closed_tag.replace(tag) == Some(tag) {
                continue;
            }

            if opens.pass(Instant::now()).is_some() {
                next = self.carry(socket, tag, first, &mut messages).await;
            }

            socket.push_binary(&[tag]);
            socket.flush().await.ok()?;
        }
    }

    /// Copies between the page and the relay. Returns the first message of the next stream if that
    /// has replaced this one.
    async fn carry(
        self,
        socket: &Socket,
        tag: u8,
        mut message: Bytes,
        messages: &mut mpsc::Receiver<Bytes>,
    ) -> Option<Bytes> {
        // Successive streams share a source port, so the relay has to assign distinct ones.
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        self.relay.adopt(far, SocketAddr::new(self.source, 0), StreamKind::Tcp).await;
        let (mut from_relay, mut to_relay) = tokio::io::split(near);

        let upstream = async {
            loop {
                match message.split_first() {
                    Some((&other, [_, ..])) if other != tag => return Some(message),
                    Some((&own, [])) if own == tag => return None,
                    Some((_, bytes)) => to_relay.write_all(bytes).await.ok()?,
                    None => {}
                }
                message = messages.recv().await?;
            }
        };
        let downstream = async {
            let mut bytes = Vec::with_capacity(BUFFER_BYTES);
            bytes.push(tag);
            while from_relay.read_buf(&mut bytes).await.ok()? > 0 {
                socket.push_binary(&bytes);
                socket.flush().await.ok()?;
                bytes.truncate(1);
            }
            None
        };

        tokio::select! {
            next = upstream => next,
            next = downstream => next,
        }
    }
}

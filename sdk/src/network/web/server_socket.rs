//! A page's WebSocket to its server, which carries both the control channel and a relay stream.
//!
//! A second WebSocket would cost several round trips, because browsers open them one at a time.
//! Text messages belong to the control channel. A binary message contains the tag of a relay stream
//! and a piece of that stream. A new tag replaces the previous stream, and a message that contains
//! only a tag closes its stream.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint_io::web::{Message, WebSocket};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// The messages that wait for the relay stream's task. Further ones wait in the socket.
const STREAM_QUEUE: usize = 32;

#[derive(Debug)]
pub(crate) struct ServerSocket {
    socket: WebSocket,
    newest_stream: Mutex<Stream>,
}

#[derive(Debug, Default)]
struct Stream {
    tag: u8,
    /// This is `None` once the stream has closed.
    incoming: Option<mpsc::Sender<Bytes>>,
}

impl ServerSocket {
    /// Opens a relay stream. Returns its sender, and the pieces that arrive on it.
    pub(crate) fn open_stream(self: Arc<Self>) -> (StreamSender, mpsc::Receiver<Bytes>) {
        let (incoming, pieces) = mpsc::channel(STREAM_QUEUE);
        let tag = self.newest_stream.lock().tag.wrapping_add(1);

        *self.newest_stream.lock() = Stream { tag, incoming: Some(incoming) };
        (StreamSender { server: self, tag }, pieces)
    }

    /// Returns the queue of a stream, if that stream is open.
    fn incoming(&self, tag: u8) -> Option<mpsc::Sender<Bytes>> {
        let stream = self.newest_stream.lock();
        if stream.tag == tag { stream.incoming.clone() } else { None }
    }

    fn end_stream(&self) {
        self.newest_stream.lock().incoming = None;
    }
}

/// The control channel's handle. Dropping it closes the socket and the relay stream.
pub(crate) struct ControlSocket(pub(crate) Arc<ServerSocket>);

impl ControlSocket {
    pub(crate) fn new(socket: WebSocket) -> Self {
        Self(Arc::new(ServerSocket { socket, newest_stream: Mutex::default() }))
    }

    /// Sends a control message. Returns `false` if the socket is closed or stuck.
    pub(crate) fn send(&self, text: &str) -> bool {
        self.0.socket.send_text(text)
    }

    /// Waits for the next control message, and forwards the relay's data in the meantime.
    pub(crate) async fn recv(&self) -> Option<String> {
        loop {
            let message = match self.0.socket.recv().await? {
                Message::Text(text) => return Some(text),
                Message::Binary(bytes) => Bytes::from(bytes),
            };
            let Some(incoming) = message.first().and_then(|tag| self.0.incoming(*tag)) else { continue };

            if message.len() == 1 {
                self.0.end_stream();
            } else {
                // The stream may close while this waits.
                let _ = incoming.send(message.slice(1..)).await;
            }
        }
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        self.0.end_stream();
        self.0.socket.close();
    }
}

/// The sending half of a relay stream. Dropping it closes the stream.
pub(crate) struct StreamSender {
    server: Arc<ServerSocket>,
    tag: u8,
}

impl StreamSender {
    /// Sends a piece once the socket has room for it. Returns `false` if the stream has closed.
    pub(crate) async fn send(&self, piece: &[u8]) -> bool {
        self.server.socket.drained().await;
        self.is_open() && self.server.socket.send_binary(&[&[self.tag], piece].concat())
    }

    fn is_open(&self) -> bool {
        self.server.incoming(self.tag).is_some()
    }
}

impl Drop for StreamSender {
    fn drop(&mut self) {
        if self.is_open() {
            self.server.end_stream();
            let _ = self.server.socket.send_binary(&[self.tag]);
        }
    }
}

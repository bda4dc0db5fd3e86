//! Fuzzes the server's WebSocket for control connections, which parses frames before a node has
//! authenticated.

use std::io::{self, Read, Write};
use std::pin::pin;
use std::task::Poll;

use meetpoint_proto::wire::MAX_FRAME_BYTES;
use meetpoint_server::fuzzing::receive_messages;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Message, WebSocket};

use crate::input::Input;
use crate::pipe::{Pipe, poll_once};

/// The server must receive the same messages as an ordinary WebSocket of tungstenite, however the
/// bytes are split, and must respond to each ping. The first byte selects the size of the pieces.
pub fn websocket(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let pipe = Pipe::new(input.byte());
    pipe.send(input.rest());
    pipe.close();

    let expected = read_messages(input.rest(), Role::Server);
    assert_eq!(poll_once(pin!(receive_messages(&pipe))), Poll::Ready(expected.clone()));

    let pings = expected.into_iter().filter(Message::is_ping);
    let pongs: Vec<Message> = pings.map(|ping| Message::Pong(ping.into_data())).collect();
    assert_eq!(read_messages(&pipe.take_written(), Role::Client), pongs);
}

/// Reads messages using tungstenite, until a close frame or an error.
fn read_messages(bytes: &[u8], role: Role) -> Vec<Message> {
    let config = WebSocketConfig::default()
        .read_buffer_size(bytes.len().max(1))
        .max_message_size(Some(MAX_FRAME_BYTES));
    let mut socket = WebSocket::from_raw_socket(ReadOnly(bytes), role, Some(config));
    let mut messages = Vec::new();

    while !messages.last().is_some_and(Message::is_close)
        && let Ok(message) = socket.read()
    {
        messages.push(message);
    }
    messages
}

/// A stream that discards writes.
struct ReadOnly<'a>(&'a [u8]);

impl Read for ReadOnly<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.0.read(buf)
    }
}

impl Write for ReadOnly<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

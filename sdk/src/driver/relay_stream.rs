//! A byte stream to a relay, for nodes that cannot reach the server over UDP.
//!
//! Each frame on the stream (RFC 8489, section 6.2.2) is handled like a datagram.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt as _;
use meetpoint_agent::{StreamId, StreamTransport};
use meetpoint_io::frame_queue;
use meetpoint_io::time::timeout;
use meetpoint_stun::frame::frame_len;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use web_time::{Duration, Instant};

use crate::clock;
use crate::server::relay_route::RelayRoute;
use crate::socket::mux::Mux;

/// The longest frame that a relay has a reason to send: a packet in an indication.
const MAX_FRAME_LEN: usize = 4096;
/// The bytes of one read: about a TLS record.
const READ_BUFFER_LEN: usize = 16 << 10;
/// How long a write may take after the agent has closed the stream. Until then there is no limit,
/// because the agent decides whether a stalled stream is worth waiting for.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Events of a stream, for the driver.
#[derive(Debug)]
pub(crate) enum StreamEvent {
    /// The stream is open.
    Opened(StreamId),
    /// The stream has ended, or never opened.
    Closed(StreamId),
    /// One read has completed these frames for the agent.
    ///
    /// Tokio lets a task pass only 128 events through a channel before it yields to all others.
    /// With one event per frame, a hub would retransmit faster than it reads the responses.
    Frames { stream: StreamId, server: SocketAddr, frames: Vec<Box<[u8]>>, received: Instant },
}

/// Everything a stream's task is made of.
pub(crate) struct StreamTask {
    pub(crate) stream: StreamId,
    pub(crate) to: SocketAddr,
    pub(crate) transport: StreamTransport,
    pub(crate) route: RelayRoute,
    pub(crate) mux: Arc<Mux>,
    pub(crate) events: mpsc::Sender<StreamEvent>,
}

/// Opens a stream and carries frames until either side ends it.
pub(crate) async fn run(task: StreamTask, frames: frame_queue::Receiver) {
    let outcome = tokio::select! {
        biased;
        outcome = open_and_carry(&task, frames) => outcome,
        () = task.events.closed() => return,
    };
    if let Err(error) = outcome {
        tracing::debug!(to = %task.to, transport = ?task.transport, %error, "relay stream failed");
    }
    // The driver may be gone before its streams.
    let _ = task.events.send(StreamEvent::Closed(task.stream)).await;
}

async fn open_and_carry(task: &StreamTask, mut frames: frame_queue::Receiver) -> io::Result<()> {
    let (socket, pump) = tokio::select! {
        opened = task.route.open().boxed() => opened.map_err(io::Error::other)?,
        // The agent has given the stream up.
        None = frames.recv() => return Ok(()),
    };
    tracing::debug!(to = %task.to, transport = ?task.transport, "relay stream opened");
    let _ = task.events.send(StreamEvent::Opened(task.stream)).await;
    let (reader, writer) = tokio::io::split(socket);
    tokio::select! {
        ended = read(task, reader) => ended,
        ended = write(frames, writer) => ended,
        _ = pump => Ok(()),
    }
}

async fn write(mut frames: frame_queue::Receiver, mut writer: impl AsyncWrite + Unpin) -> io::Result<()> {
    while let Some(batch) = frames.recv().await {
        let mut writing = pin!(async {
            writer.write_all(&batch.concat()).await?;
            writer.flush().await
        });

        tokio::select! {
            biased;
            written = &mut writing => written?,
            () = frames.closed() => timeout(DRAIN_TIMEOUT, writing).await??,
        }
    }
    writer.shutdown().await
}

async fn read(task: &StreamTask, mut reader: impl AsyncRead + Unpin) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(READ_BUFFER_LEN);
    while reader.read_buf(&mut buffer).await? > 0 {
        let frames = take_frames(task, &mut buffer)?;
        if frames.is_empty() {
            continue;
        }

        let event =
            StreamEvent::Frames { stream: task.stream, server: task.to, frames, received: clock::now() };
        if task.events.send(event).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// Removes the complete frames from `buffer`. Passes QUIC's packets on, and returns the others.
fn take_frames(task: &StreamTask, buffer: &mut Vec<u8>) -> io::Result<Vec<Box<[u8]>>> {
    let mut frames = Vec::new();
    let mut at = 0;
    loop {
        let rest = &buffer[at..];
        let len = frame_len(rest).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        let Some(len) = len else { break };
        if len > MAX_FRAME_LEN {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "relay frame is too large"));
        }

        let Some(frame) = rest.get(..len) else { break };
        if !task.mux.take_frame(task.stream, task.to, frame) {
            frames.push(frame.into());
        }
        at += len;
    }

    buffer.drain(..at);
    Ok(frames)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stalled_write_only_fails_after_the_stream_was_closed() {
        let (sender, frames) = frame_queue::channel();
        let (writer, _reader) = tokio::io::duplex(1);
        let mut writing = pin!(write(frames, writer));
        assert!(sender.send(vec![0; 20]));

        assert!(timeout(10 * DRAIN_TIMEOUT, &mut writing).await.is_err());

        drop(sender);
        let outcome = timeout(2 * DRAIN_TIMEOUT, writing).await.unwrap();
        assert_eq!(outcome.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}

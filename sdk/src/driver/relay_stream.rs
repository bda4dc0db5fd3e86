//! A TCP or TLS connection to a relay, for nodes whose UDP does not reach the server. Each frame on it (RFC 8489, section
//! 6.2.2) is treated like a datagram.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_agent::StreamId;
use meetpoint_stun::frame::frame_len;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::server::stream::{ByteStream, OpenOptions, connect_beside};
use crate::socket::mux::Mux;

/// The longest frame that a relay has a reason to send: a packet in an indication.
const MAX_FRAME_LEN: usize = 4096;
/// How long one write may take. Longer, and the server does not read.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Events of a stream, for the driver.
#[derive(Debug)]
pub(crate) enum StreamEvent {
    /// The stream is open.
    Opened(StreamId),
    /// The stream has ended, or never opened.
    Closed(StreamId),
    /// The relay said something.
    Frame { stream: StreamId, server: SocketAddr, bytes: Box<[u8]>, received: Instant },
}

/// Everything a stream's task is made of.
pub(crate) struct StreamTask {
    pub(crate) stream: StreamId,
    pub(crate) to: SocketAddr,
    pub(crate) tls: bool,
    pub(crate) options: OpenOptions,
    /// The frames to send. When they end the stream is closed.
    pub(crate) frames: mpsc::Receiver<Box<[u8]>>,
    pub(crate) mux: Arc<Mux>,
    pub(crate) events: mpsc::Sender<StreamEvent>,
}

/// Opens a stream and carries frames until either side ends it.
pub(crate) async fn run(mut task: StreamTask) {
    let stream = task.stream;
    let opened = tokio::select! {
        opened = connect_beside(&task.options, task.to, task.tls) => opened,
        // Given up before it was there.
        () = task.events.closed() => return,
    };
    match opened {
        Ok(socket) => {
            tracing::debug!(to = %task.to, tls = task.tls, "stream to the relay open");
            // The driver may be gone before its streams.
            let _ = task.events.send(StreamEvent::Opened(stream)).await;
            if let Err(error) = carry(&mut task, socket).await {
                tracing::debug!(to = %task.to, %error, "stream to the relay broke");
            }
        }
        Err(error) => tracing::debug!(to = %task.to, tls = task.tls, %error, "no stream to the relay"),
    }
    let _ = task.events.send(StreamEvent::Closed(stream)).await;
}

async fn carry(task: &mut StreamTask, socket: Box<dyn ByteStream>) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(socket);
    let mut buffer = Vec::with_capacity(MAX_FRAME_LEN);
    loop {
        tokio::select! {
            frame = task.frames.recv() => {
                let Some(frame) = frame else { return writer.shutdown().await };
                let sent = timeout(WRITE_TIMEOUT, writer.write_all(&frame)).await;
                sent.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
                if task.frames.is_empty() {
                    timeout(WRITE_TIMEOUT, writer.flush()).await.map_err(|_| io::ErrorKind::TimedOut)??;
                }
            }
            read = reader.read_buf(&mut buffer) => {
                if read? == 0 {
                    return Ok(());
                }
                take_frames(task, &mut buffer).await?;
            }
        }
    }
}

/// Takes the whole frames off the front of what was read.
async fn take_frames(task: &StreamTask, buffer: &mut Vec<u8>) -> io::Result<()> {
    let mut at = 0;
    loop {
        let rest = &buffer[at..];
        let len = frame_len(rest).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        let Some(len) = len else { break };
        if len > MAX_FRAME_LEN {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a frame that no relay sends"));
        }
        let Some(frame) = rest.get(..len) else { break };
        if !task.mux.take_frame(task.stream, task.to, frame) {
            let event = StreamEvent::Frame {
                stream: task.stream,
                server: task.to,
                bytes: frame.into(),
                received: Instant::now(),
            };
            if task.events.send(event).await.is_err() {
                return Ok(());
            }
        }
        at += len;
    }
    buffer.drain(..at);
    Ok(())
}

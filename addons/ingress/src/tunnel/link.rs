//! The connection that carries a tunnel's session for a time.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split};
use tokio::time::{Instant, sleep};

use super::Tunnel;
use crate::wire::ByteStream;

/// The time between two keepalives of each side.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// A link is dead after this many intervals without incoming data.
const MAX_SILENT_INTERVALS: u32 = 3;
/// The least room for one read: the largest TLS record, with a frame's header.
const MIN_READ_BYTES: usize = 20 * 1024;

/// A connection on which a [`Tunnel`]'s session has begun or continues. Dropping it leaves the session without a link.
pub struct Link {
    stream: Box<dyn ByteStream>,
    attachment: Attachment,
}

/// The right of one link to carry a session. A later link takes it away.
struct Attachment {
    tunnel: Tunnel,
    generation: u64,
}

impl Link {
    pub(super) fn new(tunnel: Tunnel, generation: u64, stream: Box<dyn ByteStream>) -> Self {
        Self { stream, attachment: Attachment { tunnel, generation } }
    }

    /// The session that this link carries.
    #[must_use]
    pub fn tunnel(&self) -> &Tunnel {
        &self.attachment.tunnel
    }

    /// Carries the session until that ends, or another link replaces this one.
    ///
    /// # Errors
    /// The connection is lost. The session can continue on another link, unless the peer has broken the protocol.
    pub async fn run(self) -> io::Result<()> {
        let (reader, writer) = split(self.stream);
        let silent_intervals = AtomicU32::new(0);
        tokio::select! {
            biased;
            read = self.attachment.read(reader, &silent_intervals) => read,
            written = self.attachment.write(writer) => written,
            error = self.attachment.keep_alive(&silent_intervals) => Err(error),
        }
    }
}

impl Attachment {
    async fn read(&self, mut reader: impl AsyncRead + Unpin, silent_intervals: &AtomicU32) -> io::Result<()> {
        let mut input = BytesMut::new();
        loop {
            input.reserve(MIN_READ_BYTES);
            if reader.read_buf(&mut input).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            silent_intervals.store(0, Relaxed);
            let mut state = self.tunnel.lock();
            if state.generation != self.generation {
                return Ok(());
            }
            if let Err(violation) = state.mux.receive(&mut input) {
                state.mux.close();
                return Err(io::Error::new(ErrorKind::InvalidData, violation));
            }
            if state.mux.is_closed() {
                input.clear();
            }
        }
    }

    async fn write(&self, mut writer: impl AsyncWrite + Unpin) -> io::Result<()> {
        let next = |cx: &mut std::task::Context<'_>| {
            let mut state = self.tunnel.lock();
            if state.generation == self.generation { state.mux.poll_transmit(cx) } else { Poll::Ready(None) }
        };
        while let Some(chunk) = poll_fn(next).await {
            writer.write_all(&chunk).await?;
            writer.flush().await?;
        }
        writer.shutdown().await
    }

    async fn keep_alive(&self, silent_intervals: &AtomicU32) -> io::Error {
        loop {
            sleep(KEEPALIVE_INTERVAL).await;
            if silent_intervals.fetch_add(1, Relaxed) >= MAX_SILENT_INTERVALS {
                return io::Error::new(
                    ErrorKind::TimedOut,
                    "tunnel timed out: no data received from the peer",
                );
            }
            self.tunnel.lock().mux.acknowledge();
        }
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        let mut state = self.tunnel.lock();
        if state.generation == self.generation {
            state.unlinked_at = Some(Instant::now());
        }
    }
}

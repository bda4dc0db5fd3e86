//! Implements `meetpoint node --echo`, which sends the data of each stream back as it arrives.
//!
//! Simple clients write everything before they read. The node buffers their data up to a limit.
//! Beyond it, a dialed stream applies backpressure, as TCP does. On other streams, the node closes
//! the connection with an explanation, so that such a client does not wait forever.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use meetpoint::connections::Bytes;
use meetpoint::{Connection, Listener};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;

use crate::exit::Failure;
use crate::log::target;

/// The memory for data that peers have not read back yet, shared by all streams of one kind.
const BUFFER_BYTES: usize = 64 << 20;
/// The size of one read. Each stream may hold one chunk even if others have filled the buffer.
const CHUNK_BYTES: usize = 16 << 10;
/// The approximate bookkeeping cost of a chunk, which matters if a peer sends single bytes.
const CHUNK_OVERHEAD_BYTES: usize = 64;
/// How long a peer may read nothing while the buffer is full.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The QUIC error code of an incomplete echo.
const INCOMPLETE: u32 = 1;

static BUFFER: Semaphore = Semaphore::const_new(BUFFER_BYTES);
/// This is separate, because dialed streams may hold it indefinitely.
static DIALED_BUFFER: Semaphore = Semaphore::const_new(BUFFER_BYTES);

/// Echoes the bidirectional streams of a connection, until it closes.
pub(super) async fn serve_connection(connection: Connection) {
    let mut serving = JoinSet::new();
    while let Ok((mut send, mut recv)) = connection.accept_bi().await {
        let connection = connection.clone();
        serving.spawn(async move {
            if let Err(error) = echo(&mut recv, &mut send, &BUFFER, STALL_TIMEOUT).await {
                close_if_stalled(&connection, &error);
                // Dropping the stream would finish it, and the echo would appear to be complete.
                let _ = send.reset(INCOMPLETE.into());
            }
        });

        while serving.try_join_next().is_some() {}
    }
}

/// Echoes the streams that peers open with `dial`, until the node shuts down.
pub(super) async fn serve_listener(listener: Listener) -> Result<(), Failure> {
    let mut serving = JoinSet::new();
    while let Ok((stream, _peer)) = listener.accept().await {
        let (mut reader, mut writer) = stream.into_split();
        serving.spawn(async move { echo(&mut reader, &mut writer, &DIALED_BUFFER, Duration::MAX).await });

        while serving.try_join_next().is_some() {}
    }
    Ok(())
}

#[derive(Debug, thiserror::Error)]
enum EchoError {
    #[error("the echo buffer of {} MiB is full; read the response while you write", BUFFER_BYTES >> 20)]
    Stalled,
    #[error(transparent)]
    Stream(#[from] io::Error),
}

struct Chunk<'a> {
    data: Bytes,
    /// `None` if the buffer was full. The stream is then not read until this chunk has been sent.
    permit: Option<SemaphorePermit<'a>>,
}

async fn echo(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    buffer: &Semaphore,
    stall_timeout: Duration,
) -> Result<(), EchoError> {
    let mut queue = VecDeque::<Chunk<'_>>::new();
    let mut incoming = vec![0; CHUNK_BYTES];

    loop {
        let is_full = queue.back().is_some_and(|chunk| chunk.permit.is_none());
        let outgoing = queue.front().map(|chunk| chunk.data.clone()).unwrap_or_default();

        tokio::select! {
            biased;
            written = writer.write(&outgoing), if !outgoing.is_empty() => {
                queue[0].data = outgoing.slice(written?..);
                if queue[0].data.is_empty() {
                    queue.pop_front();
                }
            }
            read = reader.read(&mut incoming), if !is_full => {
                let len = read?;
                if len == 0 {
                    break;
                }

                let permit = buffer.try_acquire_many((len + CHUNK_OVERHEAD_BYTES) as u32).ok();
                queue.push_back(Chunk { data: Bytes::copy_from_slice(&incoming[..len]), permit });
            }
            () = tokio::time::sleep(stall_timeout), if is_full => return Err(EchoError::Stalled),
        }
    }

    for chunk in queue {
        writer.write_all(&chunk.data).await?;
    }
    Ok(writer.shutdown().await?)
}

/// Reports a stall on both sides. The peer already knows about any other error.
fn close_if_stalled(connection: &Connection, error: &EchoError) {
    if matches!(error, EchoError::Stalled) {
        let peer = connection.peer_name();
        tracing::warn!(target: target::NODE, peer, %error, "disconnecting a peer that is not reading");
        connection.close(INCOMPLETE, &error.to_string());
    }
}

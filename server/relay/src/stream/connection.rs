//! Forwards a connection's frames to its shard and writes the shard's responses back.
//!
//! Reads and writes are independent of each other. A client that sends quickly but reads slowly, or
//! vice versa, only delays itself.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meetpoint_io::frame_queue;
use meetpoint_turn::ListenerId;
use meetpoint_turn::frame::FrameError;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::frames::FrameBuffer;
use crate::sockets::StreamKind;
use crate::udp::{Inbox, Message, ShardGone, StreamInput};

/// The longest time from the start of the connection to the end of its first frame. A client that connects has a request to send.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(10);
/// How long an incomplete frame or a blocked write may stall a connection. Closing it deletes its
/// allocation, so this must outlast the outages that connections between nodes survive.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest time between two frames of a client without an allocation, which can simply connect again.
const IDLE_TIMEOUT_WITHOUT_ALLOCATION: Duration = Duration::from_secs(60);
/// The longest time between two frames of a client with an allocation: more than an allocation's longest lifetime, an hour.
const IDLE_TIMEOUT_WITH_ALLOCATION: Duration = Duration::from_secs(3660);
/// The longest time for the last responses and the end of the TLS session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The types of the success responses to Allocate and Refresh (RFC 8656, section 17). Either shows
/// that the client has an allocation, because a Refresh request can move one to this connection.
const ALLOCATION_RESPONSES: [[u8; 2]; 2] = [[0x01, 0x03], [0x01, 0x04]];

/// The listener, the client's address and the transport of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ConnectionInfo {
    pub(super) listener: ListenerId,
    pub(super) source: SocketAddr,
    pub(super) kind: StreamKind,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("closed by the client")]
    ByClient,
    #[error("closed by the shard")]
    ByShard,
    #[error("server is shutting down")]
    Stopped,
    #[error(transparent)]
    ShardGone(#[from] ShardGone),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("timed out while receiving a frame")]
    SlowFrame,
    #[error("idle timeout")]
    Idle,
    #[error("client is reading too slowly")]
    SlowReader,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Serves a connection until either side ends it.
pub(super) async fn serve<S>(
    stream: S,
    info: ConnectionInfo,
    inbox: &Inbox,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> CloseReason
where
    S: AsyncRead + AsyncWrite,
{
    let (replies, queue) = frame_queue::channel();
    let registration = match Registration::open(info, inbox, tasks, replies).await {
        Ok(registration) => registration,
        Err(gone) => return gone.into(),
    };
    let (reader, writer) = tokio::io::split(stream);
    let has_allocation = AtomicBool::new(false);
    let reading = read(reader, info, inbox, &has_allocation);
    let writing = write(writer, queue, &has_allocation, info.kind);
    tokio::pin!(reading, writing);
    let end = tokio::select! {
        read = &mut reading => read.err().unwrap_or(CloseReason::ByClient),
        end = &mut writing => {
            registration.close().await;
            return end;
        }
        () = stop.cancelled() => CloseReason::Stopped,
    };
    // The shard has got everything that the client sent. It responds to that before it handles `Closed` and closes the queue, which
    // ends the writing.
    registration.close().await;
    let _ = timeout(CLOSE_TIMEOUT, &mut writing).await;
    end
}

/// A connection's registration with its shard. However the connection ends, the shard gets exactly one `Closed` for it.
struct Registration {
    info: ConnectionInfo,
    inbox: Inbox,
    tasks: TaskTracker,
    is_closed: bool,
}

impl Registration {
    async fn open(
        info: ConnectionInfo,
        inbox: &Inbox,
        tasks: &TaskTracker,
        replies: frame_queue::Sender,
    ) -> Result<Self, ShardGone> {
        let ConnectionInfo { listener, source, .. } = info;
        inbox.send(Message::Stream(StreamInput::Opened { listener, source, replies })).await?;
        Ok(Self { info, inbox: inbox.clone(), tasks: tasks.clone(), is_closed: false })
    }

    fn closed(&self) -> Message {
        let ConnectionInfo { listener, source, .. } = self.info;
        Message::Stream(StreamInput::Closed { listener, source })
    }

    async fn close(mut self) {
        // This fails only if the shard's thread has ended.
        let _ = self.inbox.send(self.closed()).await;
        self.is_closed = true;
    }
}

impl Drop for Registration {
    /// Sends `Closed` if the connection's task panicked or was cancelled before it could.
    fn drop(&mut self) {
        if self.is_closed || self.inbox.try_send(self.closed()) {
            return;
        }
        // The inbox is full, so a task of its own waits for room. Without a runtime the server has ended.
        let Ok(runtime) = Handle::try_current() else { return };
        let (inbox, closed) = (self.inbox.clone(), self.closed());
        let late = async move {
            let _ = inbox.send(closed).await;
        };
        self.tasks.spawn_on(late, &runtime);
    }
}

/// Reads until the client closes its side.
async fn read(
    mut reader: impl AsyncRead + Unpin,
    ConnectionInfo { listener, source, .. }: ConnectionInfo,
    inbox: &Inbox,
    has_allocation: &AtomicBool,
) -> Result<(), CloseReason> {
    let mut frames = FrameBuffer::new();
    let mut idle_timer = IdleTimer::new();
    loop {
        while let Some(frame) = frames.next()? {
            let bytes = frame.to_vec();
            inbox.send(Message::Stream(StreamInput::Frame { listener, source, bytes })).await?;
            idle_timer.on_frame();
        }
        idle_timer.wait(frames.is_in_frame());
        let deadline = || idle_timer.deadline(has_allocation.load(Ordering::Relaxed));
        match timeout_at(deadline(), reader.read_buf(frames.space())).await {
            Ok(Ok(0)) => return Ok(()),
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(error.into()),
            // The client has got an allocation meanwhile, and more time with it.
            Err(_) if deadline() > Instant::now() => {}
            Err(_) => return Err(idle_timer.close_reason()),
        }
    }
}

/// Computes how long a connection may stay without a complete frame.
struct IdleTimer {
    /// When the last complete frame came, or the connection began.
    last_frame_at: Instant,
    /// Whether a complete frame has come yet.
    has_frame: bool,
    /// When an incomplete frame began.
    begun: Option<Instant>,
}

impl IdleTimer {
    fn new() -> Self {
        Self { last_frame_at: Instant::now(), has_frame: false, begun: None }
    }

    /// Restarts the timer after a complete frame.
    fn on_frame(&mut self) {
        *self = Self { last_frame_at: Instant::now(), has_frame: true, begun: None };
    }

    /// Called when all complete frames have been read: notes when an incomplete one began.
    fn wait(&mut self, is_in_frame: bool) {
        if is_in_frame {
            self.begun.get_or_insert_with(Instant::now);
        }
    }

    fn deadline(&self, has_allocation: bool) -> Instant {
        match self.begun {
            _ if !self.has_frame => self.last_frame_at + FIRST_FRAME_TIMEOUT,
            Some(begun) => begun + STALL_TIMEOUT,
            None if has_allocation => self.last_frame_at + IDLE_TIMEOUT_WITH_ALLOCATION,
            None => self.last_frame_at + IDLE_TIMEOUT_WITHOUT_ALLOCATION,
        }
    }

    fn close_reason(&self) -> CloseReason {
        if self.begun.is_some() { CloseReason::SlowFrame } else { CloseReason::Idle }
    }
}

/// Writes until the shard closes the queue.
async fn write(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: frame_queue::Receiver,
    has_allocation: &AtomicBool,
    kind: StreamKind,
) -> CloseReason {
    while let Some(batch) = queue.recv().await {
        // A client with an allocation may be silent for an hour, others may not.
        if batch.iter().any(|reply| ALLOCATION_RESPONSES.iter().any(|kind| reply.starts_with(kind))) {
            has_allocation.store(true, Ordering::Relaxed);
        }
        match timeout(STALL_TIMEOUT, write_batch(&mut writer, &batch, kind)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return error.into(),
            Err(_) => return CloseReason::SlowReader,
        }
    }
    match writer.shutdown().await {
        Ok(()) => CloseReason::ByShard,
        Err(error) => error.into(),
    }
}

/// Writes the batch. Over TCP small messages are written together. Over TLS each has a record of its own, because some clients take
/// a record for a message.
async fn write_batch(
    writer: &mut (impl AsyncWrite + Unpin),
    batch: &[Vec<u8>],
    kind: StreamKind,
) -> io::Result<()> {
    match kind {
        StreamKind::Tcp => writer.write_all(&batch.concat()).await?,
        StreamKind::Tls => {
            for frame in batch {
                writer.write_all(frame).await?;
            }
        }
    }

    writer.flush().await
}

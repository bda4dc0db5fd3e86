//! Copies between a stream to another node and a local socket, or standard input and output.
//!
//! Each direction ends independently, as with TCP. An abort on one side is an abort on the other one too, and never looks like a regular
//! end. Data that a program sent before it aborted is delivered first: that is how a web server refuses an upload that is still running.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_io::local;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::tcp;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

use super::stream::{MAX_WRITE_LEN, Receiving, Sending, Stream};
use super::wire;

/// The buffer of a direction that carries little.
const MIN_BUFFER_LEN: usize = 16 << 10;
/// The largest buffer that every direction can get.
const MEDIUM_BUFFER_LEN: usize = 64 << 10;
/// Only a few directions get a larger buffer, because a paused transfer keeps its buffer.
static LARGE_BUFFERS: Semaphore = Semaphore::const_new(32);
/// The silence after which a grown buffer is given back.
const BUFFER_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The local end of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// A program that may still send after it has stopped reading.
    Socket,
    /// Standard input and output, or those of a command. Copying stops when the output has no reader. All input has to arrive.
    Pipe,
    /// Standard input and output on a terminal. The input ends with the answer, so that the user need not type Ctrl-D.
    Terminal,
}

/// The end that local programs read from.
pub(super) trait Output: AsyncWrite + Unpin {
    /// `false` if the program has exited without reading the last bytes.
    fn has_taken_all(&self) -> bool {
        true
    }
}

impl Output for tcp::WriteHalf<'_> {
    fn has_taken_all(&self) -> bool {
        matches!(self.as_ref().take_error(), Ok(None))
    }
}

#[cfg(unix)]
impl Output for tokio::net::unix::WriteHalf<'_> {}
impl Output for local::OwnedWriteHalf {}

/// The end of a direction that has broken off.
#[derive(Debug)]
enum Broken {
    Source(io::Error),
    Target(io::Error),
}

/// How both directions have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    Regularly,
    /// The output has no reader any more, as after `| head`.
    Unread {
        has_sent_all: bool,
    },
}

/// Copies in both directions.
///
/// # Errors
/// Either side breaks off. `ConnectionRefused` if the other node refuses the stream.
pub(super) async fn splice(
    read: impl AsyncRead + Unpin,
    mut write: impl Output,
    stream: Stream,
    side: Side,
) -> io::Result<Ended> {
    let Stream { send, recv, is_asked, receipt, reset_delay } = stream;
    // The system reports only once that a program has gone. After that, its input appears to end regularly.
    let (answered, has_gone) = (Notify::new(), AtomicBool::new(false));
    let mut out = pin!(send_all(read, send, &answered, &has_gone, reset_delay));
    let mut back = pin!(take_all(recv, is_asked, &mut write, &has_gone));
    let is_unread = |error: &io::Error| side != Side::Socket && error.kind() == io::ErrorKind::BrokenPipe;
    let (sent, ended) = tokio::select! {
        received = &mut back => match received {
            Ok(()) => {
                if side == Side::Terminal {
                    answered.notify_one();
                }
                (out.await, Ended::Regularly)
            }
            Err(Broken::Target(error)) if side == Side::Socket => {
                has_gone.store(true, Relaxed);
                let _ = out.await;
                return Err(error);
            }
            Err(Broken::Target(error)) if is_unread(&error) => return Ok(Ended::Unread { has_sent_all: false }),
            Err(Broken::Source(error) | Broken::Target(error)) => return Err(error),
        },
        sent = &mut out => match back.await {
            Ok(()) => (sent, Ended::Regularly),
            Err(Broken::Target(error)) if is_unread(&error) => (sent, Ended::Unread { has_sent_all: true }),
            // If the other node has refused, the error has its reason.
            Err(Broken::Source(error) | Broken::Target(error)) => return Err(error),
        },
    };
    let _held = sent?;
    if side != Side::Socket {
        receipt.await?;
    }
    Ok(ended)
}

/// Sends until the local program's output ends, or until the answer has ended. After an error the sending half is dropped, so that the
/// other side learns of it: at once, or after the given delay if the local program has broken off.
async fn send_all(
    mut read: impl AsyncRead + Unpin,
    mut send: Sending,
    answered: &Notify,
    has_gone: &AtomicBool,
    reset_delay: Duration,
) -> io::Result<Sending> {
    let passed = tokio::select! {
        passed = pass_on(&mut read, &mut send) => passed,
        () = answered.notified() => Ok(()),
    };
    let error = match passed {
        Ok(()) if !has_gone.load(Relaxed) => {
            send.shutdown().await?;
            return Ok(send);
        }
        Ok(()) => io::ErrorKind::ConnectionReset.into(),
        Err(Broken::Source(error)) => error,
        Err(Broken::Target(_)) => {
            return Err(io::Error::other("the peer stopped reading before all data was delivered"));
        }
    };
    sleep(reset_delay).await;
    Err(error)
}

/// Passes on the data that the other node sends after its answer.
async fn take_all(
    mut recv: Box<dyn Receiving>,
    is_asked: bool,
    write: &mut impl Output,
    has_gone: &AtomicBool,
) -> Result<(), Broken> {
    if is_asked {
        wire::opened(&mut recv).await.map_err(Broken::Source)?;
    }
    pass_on(&mut recv, write).await?;
    write.shutdown().await.map_err(Broken::Target)?;
    if write.has_taken_all() {
        recv.confirm();
    } else {
        has_gone.store(true, Relaxed);
    }
    Ok(())
}

/// Copies until the regular end. The buffer grows while reads fill it, so a transfer makes few system calls.
async fn pass_on(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<(), Broken> {
    let mut buffer = Buffer::new();
    loop {
        let len = buffer.read_or_shrink(from).await.map_err(Broken::Source)?;
        if len == 0 {
            return Ok(());
        }

        to.write_all(&buffer.bytes[..len]).await.map_err(Broken::Target)?;
        to.flush().await.map_err(Broken::Target)?;
        if len == buffer.bytes.len() {
            buffer.grow();
        }
    }
}

/// The copy buffer of one direction.
struct Buffer {
    bytes: Vec<u8>,
    large: Option<SemaphorePermit<'static>>,
}

impl Buffer {
    fn new() -> Self {
        Self { bytes: vec![0; MIN_BUFFER_LEN], large: None }
    }

    fn grow(&mut self) {
        if self.bytes.len() >= MEDIUM_BUFFER_LEN && self.large.is_none() {
            self.large = LARGE_BUFFERS.try_acquire().ok();
        }

        let limit = if self.large.is_some() { MAX_WRITE_LEN } else { MEDIUM_BUFFER_LEN };
        self.bytes.resize(limit.min(2 * self.bytes.len()), 0);
    }

    /// Reads into the buffer, and shrinks it if that takes long.
    async fn read_or_shrink(&mut self, from: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
        if self.bytes.len() > MIN_BUFFER_LEN {
            match timeout(BUFFER_IDLE_TIMEOUT, from.read(&mut self.bytes)).await {
                Ok(read) => return read,
                Err(_) => *self = Self::new(),
            }
        }

        from.read(&mut self.bytes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_idle_direction_gives_its_buffer_back() {
        for (silence, expected) in
            [(BUFFER_IDLE_TIMEOUT / 2, MAX_WRITE_LEN), (BUFFER_IDLE_TIMEOUT * 2, MIN_BUFFER_LEN)]
        {
            let (mut near, mut far) = tokio::io::duplex(8);
            let mut buffer = Buffer::new();
            (0..8).for_each(|_| buffer.grow());

            let write = async {
                sleep(silence).await;
                near.write_all(b"late").await
            };
            let ((), len) = tokio::try_join!(write, buffer.read_or_shrink(&mut far)).unwrap();
            assert_eq!((&buffer.bytes[..len], buffer.bytes.capacity()), (&b"late"[..], expected));
            assert_eq!(buffer.large.is_some(), expected == MAX_WRITE_LEN);
        }
    }
}

//! Streams for data that is longer than a message: a file, a backup, a video.
//!
//! Each has a QUIC stream of its own on the connection for low priority. The receiver's program reads at its own pace, and its sender is
//! slowed down to that.
//!
//! The sender only starts when the program first reads the stream. Otherwise, waiting streams could
//! use up the connection's receive window, and block the stream that the program is reading.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::Stream;
use meetpoint::{NodeId, RecvStream, SendStream};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

use super::connections::Shared;
use super::frame::{FrameError, Hello, Notice, REVISION, Reader, TRANSFER, encode, write};
use super::message::{NotSent, Priority, Refusal, SendError};
use super::names::{NameInUse, Names, Queue};
use super::{Messenger, check};
use crate::access::MESSAGES;

/// Streams of one name that wait for the program.
pub(super) const MAX_WAITING: usize = 16;
/// Bytes read and sent at once.
const CHUNK_LEN: usize = 256 << 10;
/// The program did not want the rest.
const UNWANTED: u32 = 1;

/// Why a stream was not sent to its end.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The stream did not begin, or the member was lost.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The reader that the stream is from has failed.
    #[error("failed to read the data to send: {0}")]
    Read(std::io::Error),
}

/// A stream that another member sends: read it to its end, and then call [`IncomingStream::done`].
#[derive(Debug)]
pub struct IncomingStream {
    /// The sender's key.
    pub from: NodeId,
    /// The sender's name.
    pub from_name: String,
    /// The stream's name.
    pub name: String,
    send: SendStream,
    recv: RecvStream,
    /// The unsent part of the notice that lets the sender start.
    start_notice: Bytes,
    /// The connection stays as long as this.
    shared: Arc<Shared>,
}

impl IncomingStream {
    /// Tells the sender that the program has all of it. If the stream is dropped instead, the sender gets an error.
    pub async fn done(mut self) {
        // If the sender is gone there is nobody to tell.
        if poll_fn(|cx| self.poll_start(cx)).await.is_ok()
            && write(&mut self.send, &Notice::Taken(Vec::new())).await.is_ok()
        {
            let _ = self.send.finish();
        }
    }

    /// Lets the sender start, unless that has already been done.
    fn poll_start(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        while !self.start_notice.is_empty() {
            let len = ready!(Pin::new(&mut self.send).poll_write(cx, &self.start_notice))?;
            self.start_notice.advance(len);
        }

        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for IncomingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        if !self.shared.connection.peer_may(MESSAGES) {
            let reason = "the access rules changed, and the sender no longer has the \
                          cluster:messages permission";
            return Poll::Ready(Err(std::io::Error::new(std::io::ErrorKind::PermissionDenied, reason)));
        }

        ready!(self.poll_start(cx))?;
        AsyncRead::poll_read(Pin::new(&mut self.recv), cx, buffer)
    }
}

/// Streams of one name, also as a [`Stream`]. Made by [`Cluster::receive_streams`](crate::Cluster::receive_streams).
#[derive(Debug)]
pub struct Streams(Queue<IncomingStream>);

impl Streams {
    /// The next stream; `None` once this member has left. Cancelling loses nothing.
    pub async fn next(&mut self) -> Option<IncomingStream> {
        self.0.next().await
    }
}

/// As [`Streams::next`].
impl Stream for Streams {
    type Item = IncomingStream;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<IncomingStream>> {
        self.0.poll_next(cx)
    }
}

/// The receiver's side: the stream's name has to be one that the program takes.
pub(super) async fn receive(
    streams: &Names<IncomingStream>,
    shared: Arc<Shared>,
    (mut send, mut reader): (SendStream, Reader),
) -> Result<(), FrameError> {
    let name: String = reader.next_as().await?;
    if !shared.connection.peer_may(MESSAGES) {
        return write(&mut send, &Notice::Refused { number: 0, refusal: Refusal::NotAllowed }).await;
    }
    if !streams.is_taken(&name).await {
        return write(&mut send, &Notice::Refused { number: 0, refusal: Refusal::NoReceiver }).await;
    }
    // The sender sends data only after this notice, so the frame reader has buffered none of it.
    let start_notice = encode(&Notice::Taken(Vec::new()))?;
    let connection = &shared.connection;
    let (from, from_name) = (connection.peer(), connection.peer_name().to_owned());
    let recv = reader.into_stream();
    let stream = IncomingStream { from, from_name, name: name.clone(), send, recv, start_notice, shared };
    streams.put(&name, stream).await;
    Ok(())
}

/// Waits for the receiver's confirmation.
async fn agreed(reader: &mut Reader) -> Result<(), SendError> {
    match reader.next_as().await {
        Ok(Notice::Taken(_)) => Ok(()),
        Ok(Notice::Refused { refusal, .. }) => Err(SendError::Refused(refusal)),
        Err(_) => Err(SendError::Unknown),
    }
}

impl Messenger {
    async fn open_transfer(
        &self,
        to: NodeId,
        name: &str,
    ) -> Result<(Arc<Shared>, SendStream, Reader), SendError> {
        let lost = |_| SendError::NotSent(NotSent::Unreachable);
        let shared =
            self.connections().get(self, to, Priority::Low).await.map_err(|_| NotSent::Unreachable)?;
        let (mut send, recv) = shared.connection.open_bi().await.map_err(|_| NotSent::Unreachable)?;
        let hello = Hello { revision: REVISION, series: self.process(), lane: TRANSFER };
        write(&mut send, &hello).await.map_err(lost)?;
        write(&mut send, &name).await.map_err(lost)?;
        let mut reader = Reader::new(recv);
        agreed(&mut reader).await?;
        Ok((shared, send, reader))
    }

    /// See [`Cluster::send_stream`](crate::Cluster::send_stream).
    pub(crate) async fn send_stream(
        &self,
        to: &str,
        name: &str,
        mut reader: impl AsyncRead + Unpin,
        mut progress: impl FnMut(u64),
    ) -> Result<u64, TransferError> {
        check(name, &Bytes::new()).map_err(SendError::from)?;
        let to = self.find(to).map_err(SendError::from)?;
        let _drain_guard = self.drain_guard();
        let (_shared, mut send, mut answers) = self.open_transfer(to, name).await?;
        let mut buffer = BytesMut::with_capacity(CHUNK_LEN);
        let mut sent = 0;
        loop {
            buffer.reserve(CHUNK_LEN);
            match reader.read_buf(&mut buffer).await {
                Ok(0) => break,
                Ok(len) => {
                    send.write_chunk(buffer.split().freeze()).await.map_err(|_| SendError::Unknown)?;
                    sent += len as u64;
                    progress(sent);
                }
                Err(error) => {
                    let _ = send.reset(UNWANTED.into());
                    return Err(TransferError::Read(error));
                }
            }
        }
        let _ = send.finish();
        agreed(&mut answers).await?;
        Ok(sent)
    }

    pub(crate) fn receive_streams(&self, name: &str) -> Result<Streams, NameInUse> {
        self.streams().open(name).map(Streams)
    }
}

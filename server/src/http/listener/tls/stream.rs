//! A server-side TLS stream built on rustls's unbuffered API.
//!
//! `tokio-rustls` keeps a 4 KiB read buffer for every idle connection. This stream frees its
//! buffers when idle.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedStatus, WriteTraffic,
};
use rustls::{CommonState, ServerConfig};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};

use crate::http::control::buffer::Buffer;

/// The most bytes of an incomplete handshake message, as in the buffered API of rustls. Other records are shorter.
const MAX_RECEIVED_BYTES: usize = 64 * 1024;
/// The most plaintext of one write: four records.
const MAX_WRITE_BYTES: usize = 64 * 1024;

/// A TLS connection after its handshake. Its writer has to flush.
pub(crate) struct TlsStream<S> {
    stream: S,
    tls: UnbufferedServerConnection,
    received: Buffer,
    plaintext: Buffer,
    unsent: Buffer,
    has_peer_closed: bool,
    /// rustls must not be called again after an error.
    has_failed: bool,
}

/// The content of outgoing records.
#[derive(Clone, Copy)]
enum Content<'a> {
    Data(&'a [u8]),
    CloseNotify,
}

impl<S: AsyncRead + AsyncWrite + Unpin> TlsStream<S> {
    /// Does the handshake. `received` contains the bytes that have already been read.
    pub(crate) async fn accept(
        stream: S,
        received: Buffer,
        config: Arc<ServerConfig>,
    ) -> io::Result<Box<Self>> {
        let mut this = Box::new(Self {
            stream,
            tls: UnbufferedServerConnection::new(config).map_err(io::Error::other)?,
            received,
            plaintext: Buffer::default(),
            unsent: Buffer::default(),
            has_peer_closed: false,
            has_failed: false,
        });

        poll_fn(|cx| Poll::Ready(this.process_received(cx))).await?;
        poll_fn(|cx| Pin::new(&mut *this).poll_flush(cx)).await?;

        while this.tls.is_handshaking() {
            if this.has_peer_closed {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            poll_fn(|cx| this.poll_receive(cx)).await?;
            poll_fn(|cx| Pin::new(&mut *this).poll_flush(cx)).await?;
        }
        Ok(this)
    }

    /// The results of the handshake.
    pub(crate) fn negotiated(&self) -> &CommonState {
        &self.tls
    }

    /// Reads once, and processes the records that are complete.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.received.bytes.len() > MAX_RECEIVED_BYTES {
            return Poll::Ready(Err(io::Error::other("TLS message is too long")));
        }
        ready!(self.received.poll_receive(cx, &mut self.stream))?;
        Poll::Ready(self.process_received(cx))
    }

    fn process_received(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let processed = self.process(None);
        if processed.is_err() {
            // The alert is sent only if that needs no waiting.
            let _ = self.unsent.poll_flush(cx, &mut self.stream);
        }
        processed
    }

    /// Runs rustls until it needs more input, and then encrypts `content`.
    fn process(&mut self, content: Option<Content<'_>>) -> io::Result<()> {
        if self.has_failed {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        loop {
            match self.step(content) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => {
                    self.has_failed = true;
                    // rustls hands out its alert before it looks at the input again.
                    while self.tls.wants_write() && matches!(self.step(None), Ok(true)) {}
                    return Err(error);
                }
            }
        }
    }

    /// Handles one state of rustls. True if another one follows without more input.
    fn step(&mut self, content: Option<Content<'_>>) -> io::Result<bool> {
        let UnbufferedStatus { mut discard, state } = self.tls.process_tls_records(&mut self.received.bytes);
        let has_more = match state.map_err(invalid_data)? {
            ConnectionState::ReadTraffic(mut traffic) => {
                while let Some(record) = traffic.next_record() {
                    let record = record.map_err(invalid_data)?;
                    discard += record.discard;
                    self.plaintext.bytes.extend_from_slice(record.payload);
                }
                true
            }
            ConnectionState::EncodeTlsData(mut record) => {
                encode(&mut record, &mut self.unsent.bytes).map_err(io::Error::other)?;
                true
            }
            ConnectionState::TransmitTlsData(transmit) => {
                transmit.done();
                true
            }
            ConnectionState::PeerClosed => {
                self.has_peer_closed = true;
                true
            }
            ConnectionState::WriteTraffic(mut traffic) => {
                if let Some(content) = content {
                    encrypt(&mut traffic, content, &mut self.unsent.bytes).map_err(io::Error::other)?;
                }
                false
            }
            ConnectionState::BlockedHandshake | ConnectionState::Closed
                if !matches!(content, Some(Content::Data(_))) =>
            {
                false
            }
            _ => return Err(io::ErrorKind::BrokenPipe.into()),
        };
        self.received.consume(discard);
        Ok(has_more)
    }
}

fn invalid_data(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Appends a record of the handshake, or an alert. The first attempt only finds the size.
fn encode(
    record: &mut EncodeTlsData<'_, ServerConnectionData>,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let start = out.len();
    loop {
        match record.encode(&mut out[start..]) {
            Err(EncodeError::InsufficientSize(size)) => out.resize(start + size.required_size, 0),
            written => return written.map(|len| out.truncate(start + len)),
        }
    }
}

/// Appends encrypted records. The first attempt only finds the size.
fn encrypt(
    traffic: &mut WriteTraffic<'_, ServerConnectionData>,
    content: Content<'_>,
    out: &mut Vec<u8>,
) -> Result<(), EncryptError> {
    let start = out.len();
    loop {
        let written = match content {
            Content::Data(data) => traffic.encrypt(data, &mut out[start..]),
            Content::CloseNotify => traffic.queue_close_notify(&mut out[start..]),
        };
        match written {
            Err(EncryptError::InsufficientSize(size)) => out.resize(start + size.required_size, 0),
            written => return written.map(|len| out.truncate(start + len)),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncBufRead for TlsStream<S> {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        while this.plaintext.bytes.is_empty() && !this.has_peer_closed {
            ready!(this.poll_receive(cx))?;
        }
        Poll::Ready(Ok(this.plaintext.bytes.as_slice()))
    }

    fn consume(self: Pin<&mut Self>, len: usize) {
        self.get_mut().plaintext.consume(len);
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for TlsStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let plaintext = ready!(self.as_mut().poll_fill_buf(cx))?;
        let len = plaintext.len().min(buf.remaining());
        buf.put_slice(&plaintext[..len]);
        self.consume(len);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TlsStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.unsent.poll_send(cx, &mut this.stream))?;
        let len = buf.len().min(MAX_WRITE_BYTES);
        this.process(Some(Content::Data(&buf[..len])))?;
        // The next write or flush sends the rest.
        let _ = this.unsent.poll_send(cx, &mut this.stream)?;
        Poll::Ready(Ok(len))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut joined: Vec<u8> = Vec::new();
        for buf in bufs {
            let len = buf.len().min(MAX_WRITE_BYTES - joined.len());
            joined.extend_from_slice(&buf[..len]);
        }
        self.poll_write(cx, &joined)
    }

    /// Otherwise hyper copies whole bodies into a buffer that the connection keeps.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.unsent.poll_flush(cx, &mut this.stream)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // rustls sends the alert only once.
        this.process(Some(Content::CloseNotify))?;
        ready!(this.unsent.poll_send(cx, &mut this.stream))?;
        match ready!(Pin::new(&mut this.stream).poll_shutdown(cx)) {
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Poll::Ready(Ok(())),
            closed => Poll::Ready(closed),
        }
    }
}

#[cfg(test)]
mod tests;

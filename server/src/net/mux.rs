//! Multiplexes many client connections over a single connection using yamux.
//!
//! This is used to forward clients from a follower to the leader, and from a seed to its home
//! server.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use yamux::{Config, Connection, Mode};

/// The connection of one client, as a stream of the multiplexed connection.
pub(crate) type Stream = Compat<yamux::Stream>;

/// The maximum number of streams that wait to be opened.
const MAX_WAITING_REQUESTS: usize = 64;

/// Opens streams on a multiplexed connection. Clones share it.
#[derive(Clone)]
pub(crate) struct StreamOpener(mpsc::Sender<oneshot::Sender<Stream>>);

impl StreamOpener {
    /// Multiplexes a transport whose other end is served by [`accept`]. The future moves the bytes, until the transport ends.
    pub(crate) fn new(
        transport: impl AsyncRead + AsyncWrite + Unpin,
        config: Config,
    ) -> (Self, impl Future<Output = ()>) {
        let (opener, requests) = mpsc::channel(MAX_WAITING_REQUESTS);
        (Self(opener), run(Connection::new(transport.compat(), config, Mode::Client), requests))
    }

    pub(crate) async fn open(&self) -> io::Result<Stream> {
        let (sender, opened) = oneshot::channel();
        self.0.send(sender).await.map_err(|_| io::ErrorKind::ConnectionAborted)?;
        opened.await.map_err(|_| io::ErrorKind::ConnectionAborted.into())
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.0.is_closed()
    }
}

/// Drives the connection until it ends, or until all openers are dropped.
async fn run(
    mut multiplexer: Connection<Compat<impl AsyncRead + AsyncWrite + Unpin>>,
    mut requests: mpsc::Receiver<oneshot::Sender<Stream>>,
) {
    let mut next = None;
    poll_fn(|cx| {
        loop {
            if next.is_none() {
                match requests.poll_recv(cx) {
                    Poll::Ready(Some(request)) => next = Some(request),
                    Poll::Ready(None) => return Poll::Ready(()),
                    Poll::Pending => {}
                }
            }
            if next.is_some() {
                match multiplexer.poll_new_outbound(cx) {
                    Poll::Ready(Ok(stream)) => {
                        // The requester may be gone.
                        let _ = next.take().map(|request| request.send(stream.compat()));
                        continue;
                    }
                    Poll::Ready(Err(_)) => return Poll::Ready(()),
                    Poll::Pending => {}
                }
            }
            // This moves the bytes of all streams.
            match multiplexer.poll_next_inbound(cx) {
                Poll::Ready(Some(Ok(_))) => {}
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return Poll::Pending,
            }
        }
    })
    .await;
}

/// Gives each connection that the other side opens to `serve`, until the transport ends.
pub(crate) async fn accept(
    transport: impl AsyncRead + AsyncWrite + Unpin,
    config: Config,
    serve: impl Fn(Stream),
) -> io::Result<()> {
    let mut multiplexer = Connection::new(transport.compat(), config, Mode::Server);
    while let Some(stream) = poll_fn(|cx| multiplexer.poll_next_inbound(cx)).await {
        serve(stream.map_err(io::Error::other)?.compat());
    }
    Ok(())
}

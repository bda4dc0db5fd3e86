//! The connections of all clients of one server, on one connection to the leading server.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use yamux::{Config, Connection, Mode};

use super::accept::MAX_CONNECTIONS;
use super::channel::Channel;
use crate::http::serve::ByteStream;

/// The connection of one client, as a stream of the multiplexed connection.
pub(super) type Stream = Compat<yamux::Stream>;
type Multiplexer = Connection<Compat<Box<dyn ByteStream>>>;

/// Requests that wait for the connection.
const MAX_WAITING_REQUESTS: usize = 64;

/// Opens streams on the connection to the leading server. Clones share it.
#[derive(Clone)]
pub(super) struct StreamOpener(mpsc::Sender<oneshot::Sender<Stream>>);

impl StreamOpener {
    /// On a channel that the other side serves by [`accept`].
    pub(super) fn new(channel: Channel) -> Self {
        let (opener, wanted) = mpsc::channel(MAX_WAITING_REQUESTS);
        tokio::spawn(run(multiplexer(channel, Mode::Client), wanted));
        Self(opener)
    }

    pub(super) async fn open(&self) -> io::Result<Stream> {
        let (sender, opened) = oneshot::channel();
        self.0.send(sender).await.map_err(|_| io::ErrorKind::ConnectionAborted)?;
        opened.await.map_err(|_| io::ErrorKind::ConnectionAborted.into())
    }

    pub(super) fn has_ended(&self) -> bool {
        self.0.is_closed()
    }
}

fn multiplexer(channel: Channel, mode: Mode) -> Multiplexer {
    let mut config = Config::default();
    // Both sides have proven the secret of all servers.
    config.set_max_connection_receive_window(None).set_max_num_streams(MAX_CONNECTIONS);
    Connection::new(channel.into_inner().compat(), config, mode)
}

/// Works until the connection ends, or until nobody can want another one.
async fn run(mut multiplexer: Multiplexer, mut wanted: mpsc::Receiver<oneshot::Sender<Stream>>) {
    let mut next = None;
    poll_fn(|cx| {
        loop {
            if next.is_none() {
                match wanted.poll_recv(cx) {
                    Poll::Ready(Some(wish)) => next = Some(wish),
                    Poll::Ready(None) => return Poll::Ready(()),
                    Poll::Pending => {}
                }
            }
            if next.is_some() {
                match multiplexer.poll_new_outbound(cx) {
                    Poll::Ready(Ok(stream)) => {
                        // Whoever wanted it may have gone.
                        let _ = next.take().map(|wish| wish.send(stream.compat()));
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

/// Gives each connection that the other side opens to `serve`, until the channel ends.
pub(super) async fn accept(channel: Channel, serve: impl Fn(Stream)) -> io::Result<()> {
    let mut multiplexer = multiplexer(channel, Mode::Server);
    while let Some(stream) = poll_fn(|cx| multiplexer.poll_next_inbound(cx)).await {
        serve(stream.map_err(io::Error::other)?.compat());
    }
    Ok(())
}

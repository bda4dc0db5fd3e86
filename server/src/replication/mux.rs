//! Multiplexes the connections of all clients of one server over one connection to the leader (yamux).

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use meetpoint_raft::{Channel, MAX_CONNECTIONS, Tasks, Transport};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use yamux::{Config, Connection, Mode};

/// The connection of one client, as a stream of the multiplexed connection.
pub(super) type Stream = Compat<yamux::Stream>;
type Multiplexer = Connection<Compat<Transport>>;

/// The maximum number of streams that wait to be opened.
const MAX_WAITING_REQUESTS: usize = 64;

/// Opens streams on the connection to the leading server. Clones share it.
#[derive(Clone)]
pub(super) struct StreamOpener(mpsc::Sender<oneshot::Sender<Stream>>);

impl StreamOpener {
    /// Starts multiplexing on a channel whose other end is served by [`accept`].
    pub(super) fn new(channel: Channel, tasks: &Tasks) -> Self {
        let (opener, requests) = mpsc::channel(MAX_WAITING_REQUESTS);
        tasks.spawn("connection to the leader", run(multiplexer(channel, Mode::Client), requests));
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

/// Drives the connection until it ends, or until all openers are dropped.
async fn run(mut multiplexer: Multiplexer, mut requests: mpsc::Receiver<oneshot::Sender<Stream>>) {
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

/// Gives each connection that the other side opens to `serve`, until the channel ends.
pub(super) async fn accept(channel: Channel, serve: impl Fn(Stream)) -> io::Result<()> {
    let mut multiplexer = multiplexer(channel, Mode::Server);
    while let Some(stream) = poll_fn(|cx| multiplexer.poll_next_inbound(cx)).await {
        serve(stream.map_err(io::Error::other)?.compat());
    }
    Ok(())
}

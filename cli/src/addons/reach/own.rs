//! Access of local programs to this machine's own offers. A node can't connect to itself, so they are connected directly.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use meetpoint::Node;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf, split};

use super::answer::open;
use super::internet::exit;
use super::local_service::Local;
use super::offer_table::{OfferTable, UseGuard};
use super::offer_user::OfferUser;
use super::stream::Stream;

/// The machine, as a user of its own offers.
pub(super) struct OwnOffers {
    table: Arc<OfferTable>,
    id: String,
    tags: Vec<String>,
}

impl OwnOffers {
    pub(super) fn new(table: Arc<OfferTable>, id: String, tags: Vec<String>) -> Self {
        Self { table, id, tags }
    }

    fn user(&self) -> OfferUser {
        OfferUser { name: self.table.name(), id: self.id.clone(), tags: self.tags.clone(), connection: None }
    }

    /// Whether this is the machine's name or its id.
    pub(super) fn is(&self, node: &str) -> bool {
        self.user().is_called(node)
    }

    /// Connects to an offer.
    pub(super) async fn open(&self, offer: &str) -> io::Result<Stream> {
        let refused = |reason| io::Error::new(io::ErrorKind::ConnectionRefused, reason);
        let (in_use, local) = open(&self.table, &self.user(), offer).await.map_err(refused)?;
        Ok(stream(in_use, local))
    }

    /// Connects to HOST:PORT, under the rules for other users of this exit.
    pub(super) async fn open_exit(&self, node: &Node, asked: &str) -> io::Result<Stream> {
        let (in_use, tcp) = exit::open(&self.table, node, &self.user(), asked).await?;
        Ok(stream(in_use, Local::Left(tcp)))
    }
}

fn stream(in_use: UseGuard, local: Local) -> Stream {
    let (recv, send) = split(Connection { local, is_finished: false, _in_use: in_use });
    Stream::local(send, recv)
}

/// A connection to an offer. It is reset if it is dropped before its regular end.
struct Connection {
    local: Local,
    is_finished: bool,
    _in_use: UseGuard,
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let (Local::Left(tcp), false) = (&self.local, self.is_finished) {
            // An error means that the connection is closed already.
            let _ = tcp.set_zero_linger();
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.local).poll_read(cx, into)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.local).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.local).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_finished = true;
        Pin::new(&mut self.local).poll_shutdown(cx)
    }
}

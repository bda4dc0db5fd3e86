//! The tunnel between an ingress and a node: many streams over one TCP connection that the node has opened.
//!
//! A tunnel is a session, and outlives its connection (the link). Both ends keep what the other has not acknowledged, and continue on the
//! next link where the other has stopped. So streams survive a change of the node's address.
//!
//! HTTP/2 and yamux have no such resumption. HTTP/2 also has one window size for all streams, and yamux reports a reset as a regular end.
//!
//! A link begins with a greeting of each side, the node's first: the session's id (16 bytes, zero for none) and the number of bytes
//! received in it (8 bytes). The ingress answers with another id if it can't continue the session. Frames follow (`frame`).

mod flow;
mod frame;
mod link;
mod mux;
mod replay;
mod upgrade;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, sleep, timeout};

use crate::protocol::Visit;
use crate::wire::ByteStream;
pub use link::Link;
use mux::{Mux, Side};
pub use upgrade::{UpgradeError, upgrade};

/// Timeout for the peer's greeting.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a session waits for a new link. A DSL line that gets a new address is back sooner.
const RESUME_TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two checks whether a session has waited too long.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The id of a tunnel's session.
pub type SessionId = u128;

/// One end of a tunnel's session. Clones are the same session.
#[derive(Clone)]
pub struct Tunnel {
    id: SessionId,
    state: Arc<Mutex<State>>,
}

struct State {
    mux: Mux,
    /// Counts the links. Only the newest may use the session.
    generation: u64,
    /// When the tunnel was left without a link.
    unlinked_at: Option<Instant>,
}

impl Tunnel {
    fn new(id: SessionId, side: Side) -> Self {
        let state = State { mux: Mux::new(side), generation: 0, unlinked_at: Some(Instant::now()) };
        Self { id, state: Arc::new(Mutex::new(state)) }
    }

    /// The node's greeting. The link continues `former` if the ingress still has it; otherwise that is closed, and the link has a new session.
    /// The former link must have been dropped.
    ///
    /// # Errors
    /// The connection fails.
    pub async fn dial(mut stream: Box<dyn ByteStream>, former: Option<&Self>) -> io::Result<Link> {
        let former = former.filter(|former| !former.is_closed());
        let (id, received) = former.map_or((0, 0), |former| (former.id, former.lock().mux.received()));
        greet(&mut stream, id, received).await?;
        let (id, peer_received) = read_greeting(&mut stream).await?;
        let tunnel = former.filter(|former| former.id == id).cloned().unwrap_or_else(|| {
            former.inspect(|former| former.close());
            Self::new(id, Side::Node)
        });
        let Some((generation, _)) = tunnel.attach(peer_received) else {
            tunnel.close();
            return Err(io::Error::other("failed to resume the tunnel"));
        };
        Ok(Link::new(tunnel, generation, stream))
    }

    /// The ingress's greeting. The link continues `former`, the same node's session, if the node asks for that; otherwise it has a new one.
    ///
    /// # Errors
    /// The connection fails.
    pub async fn answer(mut stream: Box<dyn ByteStream>, former: Option<Self>) -> io::Result<Link> {
        let (id, peer_received) = read_greeting(&mut stream).await?;
        let continued = former.filter(|former| former.id == id);
        let continued = continued.and_then(|former| Some((former.attach(peer_received)?, former)));
        let ((generation, received), tunnel) = match continued {
            Some(continued) => continued,
            None => {
                let mut id = [0; 16];
                getrandom::fill(&mut id).map_err(|error| io::Error::other(error.to_string()))?;
                let tunnel = Self::new(SessionId::from_be_bytes(id), Side::Ingress);
                (tunnel.attach(0).ok_or(io::ErrorKind::NotConnected)?, tunnel)
            }
        };
        let greeted = greet(&mut stream, tunnel.id, received).await;
        // Create the link even after an error, so that dropping it marks the session as unlinked.
        let link = Link::new(tunnel, generation, stream);
        greeted.map(|()| link)
    }

    /// Gives the session to a new link. Returns the link's generation, and the bytes received so far.
    fn attach(&self, peer_received: u64) -> Option<(u64, u64)> {
        let mut state = self.lock();
        state.mux.resume(peer_received).then(|| {
            state.generation += 1;
            state.unlinked_at = None;
            state.mux.interrupt_link();
            (state.generation, state.mux.received())
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The session's id.
    #[must_use]
    pub fn id(&self) -> SessionId {
        self.id
    }

    /// Ends the session. Its streams fail, and a running link tells the peer.
    pub fn close(&self) {
        self.lock().mux.close();
    }

    /// Whether the session has ended.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.lock().mux.is_closed()
    }

    /// For how long the session has had no link; `None` while it has one.
    #[must_use]
    pub fn unlinked_for(&self) -> Option<Duration> {
        self.lock().unlinked_at.map(|since| since.elapsed())
    }

    /// Sends a message, which replaces one that the peer has not read yet.
    pub fn send(&self, message: &impl Serialize) {
        match serde_json::to_vec(message) {
            Ok(text) if text.len() <= frame::MAX_PAYLOAD_BYTES => self.lock().mux.send_message(text),
            _ => self.close(),
        }
    }

    /// The peer's next message; `None` once the session has ended. An unreadable message ends it, and so does too long a time without a
    /// link. Cancel safe.
    pub async fn receive<T: DeserializeOwned>(&self) -> Option<T> {
        let expired = async {
            while self.unlinked_for().is_none_or(|time| time < RESUME_TIMEOUT) {
                sleep(EXPIRY_CHECK_INTERVAL).await;
            }
        };
        let message = tokio::select! {
            text = poll_fn(|cx| self.lock().mux.poll_message(cx)) => serde_json::from_slice(&text?).ok(),
            () = expired => None,
        };
        if message.is_none() {
            self.close();
        }
        message
    }

    pub(crate) fn open(&self, visit: Visit) -> io::Result<Stream> {
        let id = self.lock().mux.open(visit)?;
        Ok(Stream { tunnel: self.clone(), id })
    }

    /// The ingress's next stream; `None` once the session has ended.
    pub(crate) async fn accept(&self) -> Option<(Stream, Visit)> {
        let (id, visit) = poll_fn(|cx| self.lock().mux.poll_accept(cx)).await?;
        Some((Stream { tunnel: self.clone(), id }, visit))
    }

    /// Breaks off all streams with such a purpose.
    pub(crate) fn reset_all(&self, is_meant: impl Fn(&Visit) -> bool) {
        self.lock().mux.reset_all(is_meant);
    }
}

async fn greet(stream: &mut Box<dyn ByteStream>, id: SessionId, received: u64) -> io::Result<()> {
    stream.write_all(&[&id.to_be_bytes()[..], &received.to_be_bytes()].concat()).await?;
    stream.flush().await
}

async fn read_greeting(stream: &mut Box<dyn ByteStream>) -> io::Result<(SessionId, u64)> {
    timeout(GREETING_TIMEOUT, async { Ok((stream.read_u128().await?, stream.read_u64().await?)) }).await?
}

/// A stream of a tunnel. Dropping it before both directions have ended resets it.
pub(crate) struct Stream {
    tunnel: Tunnel,
    id: u64,
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.tunnel.lock().mux.poll_read(self.id, cx, buf)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.tunnel.lock().mux.poll_write(self.id, cx, data)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.tunnel.lock().mux.finish(self.id))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.tunnel.lock().mux.release(self.id);
    }
}

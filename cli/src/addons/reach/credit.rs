//! Flow control for each stream, so that paused transfers do not block the other streams.
//!
//! QUIC gives every stream a large fixed window, and the SDK limits the memory for all streams from
//! one peer. A few dozen paused downloads could therefore block a shell to the same machine. To
//! prevent this, a sender also respects a second window. It starts small and grows only while the
//! receiving program reads quickly.
//!
//! The receiver extends that window by sending a *grant* on a short unidirectional stream. Both sides
//! announce their support with an empty stream. Older builds never accept such streams, so a
//! connection to one of them uses only QUIC's windows.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint::{Connection, RecvStream, SendStream};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::stream::{Framing, Receiving, Sending, Stream};

/// At the stream limit, initial windows and growth add up to about 85 MiB. This is less than the
/// SDK allows for one peer, unless other peers have used up its budget.
const INITIAL_WINDOW: u64 = 128 << 10;
const MAX_TOTAL_GROWTH: u64 = 48 << 20;
/// The largest window that QUIC gives a stream.
const MAX_WINDOW: u64 = 8 << 20;
/// A grant is sent after this fraction of the window has been read.
const GRANTS_PER_WINDOW: u64 = 8;
/// The shortest period over which the reading rate is measured, to allow for scheduling delays.
const MIN_PERIOD: Duration = Duration::from_millis(10);
/// A grant consists of the stream's index and its new limit, as 64-bit big-endian numbers.
const GRANT_LEN: usize = 16;

/// A connection for offers. It stays open until this handle and all of its streams are dropped.
#[derive(Clone)]
pub(super) struct OfferConnection {
    framing: Framing,
    ledger: Arc<Ledger>,
    _exchange: Arc<AbortOnDropHandle<()>>,
}

impl OfferConnection {
    pub(super) fn new(connection: Connection, framing: Framing) -> Self {
        let ledger = Arc::new(Ledger { connection, state: Mutex::default(), has_grants: Notify::new() });
        let exchange = tokio::spawn(Arc::clone(&ledger).exchange_grants());

        Self { framing, ledger, _exchange: Arc::new(AbortOnDropHandle::new(exchange)) }
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.ledger.connection
    }

    /// Adds framing and flow control to a stream of this connection.
    pub(super) fn stream(&self, (send, recv): (SendStream, RecvStream)) -> Stream {
        let index = send.id().index();
        let stopped = Some(send.stopped().map(|_| ()).boxed());
        self.ledger.state.lock().limits.insert(index, Limit { bytes: INITIAL_WINDOW, waker: None });

        let stream = Stream::new(self.framing, (send, recv));
        let send = LimitedSending { inner: stream.send, owner: self.clone(), index, written: 0, stopped };
        let window = Window::new(Instant::now());
        let recv = GrantingReceiving { inner: stream.recv, owner: self.clone(), index, window };

        Stream { send: Box::new(send), recv: Box::new(recv), ..stream }
    }
}

/// The windows of all streams of one connection.
struct Ledger {
    connection: Connection,
    state: Mutex<State>,
    has_grants: Notify,
}

#[derive(Default)]
struct State {
    /// Whether the peer has announced that it sends and respects grants.
    is_supported: bool,
    /// How much each stream may send in total.
    limits: HashMap<u64, Limit>,
    /// The newest grant of each stream that has not been sent yet.
    unsent_grants: BTreeMap<u64, u64>,
    /// The sum by which the receive windows exceed their initial size.
    growth: u64,
}

struct Limit {
    bytes: u64,
    waker: Option<Waker>,
}

impl Ledger {
    /// Runs until the connection closes. Blocked senders notice that through their own streams.
    async fn exchange_grants(self: Arc<Self>) {
        let _ = tokio::try_join!(self.send_grants(), self.receive_grants());
    }

    async fn send_grants(&self) -> io::Result<()> {
        self.connection.open_uni().await?.finish()?;

        loop {
            let next = {
                let mut state = self.state.lock();
                if state.is_supported { state.unsent_grants.pop_first() } else { None }
            };
            let Some((index, limit)) = next else {
                self.has_grants.notified().await;
                continue;
            };

            let mut stream = self.connection.open_uni().await?;
            // Grants must not wait behind the data of an upload.
            stream.set_priority(1)?;
            stream.write_all(&[index.to_be_bytes(), limit.to_be_bytes()].concat()).await?;
        }
    }

    async fn receive_grants(&self) -> io::Result<()> {
        loop {
            let message =
                self.connection.accept_uni().await?.read_to_end(GRANT_LEN).await.unwrap_or_default();

            let mut state = self.state.lock();
            if !std::mem::replace(&mut state.is_supported, true) {
                self.has_grants.notify_one();
            }

            let (&[index, bytes], []) = message.as_chunks() else { continue };
            if let Some(limit) = state.limits.get_mut(&u64::from_be_bytes(index)) {
                limit.bytes = limit.bytes.max(u64::from_be_bytes(bytes));
                if let Some(waker) = limit.waker.take() {
                    waker.wake();
                }
            }
        }
    }

    /// Returns how much a stream may send in total, once that is more than it has `written`.
    fn poll_limit(&self, cx: &Context<'_>, index: u64, written: u64) -> Poll<u64> {
        let State { is_supported, limits, .. } = &mut *self.state.lock();

        match limits.get_mut(&index) {
            Some(limit) if *is_supported && limit.bytes > written => Poll::Ready(limit.bytes),
            Some(limit) if *is_supported => {
                limit.waker = Some(cx.waker().clone());
                Poll::Pending
            }
            _ => Poll::Ready(u64::MAX),
        }
    }
}

/// The receive window of one stream.
struct Window {
    size: u64,
    read: u64,
    read_at_grant: u64,
    period_start: Instant,
    read_at_period_start: u64,
}

impl Window {
    const fn new(now: Instant) -> Self {
        Self { size: INITIAL_WINDOW, read: 0, read_at_grant: 0, period_start: now, read_at_period_start: 0 }
    }

    const fn is_grant_due(&self) -> bool {
        self.read - self.read_at_grant >= self.size / GRANTS_PER_WINDOW
    }

    /// Returns the stream's new limit. The window doubles if half of it was read within two round trips.
    fn grant(&mut self, now: Instant, rtt: Duration, total_growth: &mut u64) -> u64 {
        if self.read - self.read_at_period_start >= self.size / 2 {
            if now <= self.period_start + MIN_PERIOD.max(2 * rtt) {
                // Most of the free memory is left for other streams.
                let growth =
                    self.size.min(MAX_WINDOW - self.size).min((MAX_TOTAL_GROWTH - *total_growth) / 4);
                self.size += growth;
                *total_growth += growth;
            }
            self.period_start = now;
            self.read_at_period_start = self.read;
        }

        self.read_at_grant = self.read;
        self.read + self.size
    }
}

/// A sending half that waits for the receiver's grants.
struct LimitedSending {
    inner: Sending,
    owner: OfferConnection,
    index: u64,
    written: u64,
    /// Completes when the peer stops the stream or the connection closes, and is `None` afterwards.
    stopped: Option<BoxFuture<'static, ()>>,
}

impl LimitedSending {
    /// Returns how many bytes may be written now. After a failure, the write itself reports the error.
    fn poll_credit(&mut self, cx: &mut Context<'_>) -> Poll<u64> {
        if let Poll::Ready(limit) = self.owner.ledger.poll_limit(cx, self.index, self.written) {
            return Poll::Ready(limit - self.written);
        }

        if let Some(stopped) = &mut self.stopped {
            ready!(stopped.poll_unpin(cx));
            self.stopped = None;
        }
        Poll::Ready(u64::MAX)
    }
}

impl AsyncWrite for LimitedSending {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // The receiver grants nothing more until it has read what was written before.
        ready!(Pin::new(&mut self.inner).poll_flush(cx))?;
        let credit = usize::try_from(ready!(self.poll_credit(cx))).unwrap_or(usize::MAX);

        let len = ready!(Pin::new(&mut self.inner).poll_write(cx, &bytes[..bytes.len().min(credit)]))?;
        self.written += len as u64;
        Poll::Ready(Ok(len))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

impl Drop for LimitedSending {
    fn drop(&mut self) {
        self.owner.ledger.state.lock().limits.remove(&self.index);
    }
}

/// A receiving half that sends grants as it is read.
struct GrantingReceiving {
    inner: Box<dyn Receiving>,
    owner: OfferConnection,
    index: u64,
    window: Window,
}

impl AsyncRead for GrantingReceiving {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { inner, owner, index, window } = self.get_mut();
        let before = into.filled().len();
        ready!(Pin::new(inner).poll_read(cx, into))?;
        window.read += (into.filled().len() - before) as u64;

        if window.is_grant_due() {
            let rtt = owner.connection().stats().rtt;
            let mut state = owner.ledger.state.lock();
            let limit = window.grant(Instant::now(), rtt, &mut state.growth);
            state.unsent_grants.insert(*index, limit);
            owner.ledger.has_grants.notify_one();
        }
        Poll::Ready(Ok(()))
    }
}

impl Receiving for GrantingReceiving {
    fn confirm(&mut self) {
        self.inner.confirm();
    }
}

impl Drop for GrantingReceiving {
    fn drop(&mut self) {
        let mut state = self.owner.ledger.state.lock();
        state.growth -= self.window.size - INITIAL_WINDOW;
        state.unsent_grants.remove(&self.index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RTT: Duration = Duration::from_millis(100);

    /// Returns the window after 30 round trips, in each of which the program reads up to this much.
    fn window_after_reading(bytes_per_round: u64, total_growth: &mut u64) -> u64 {
        let start = Instant::now();
        let mut window = Window::new(start);

        for round in 1..=30 {
            window.read += bytes_per_round.min(window.size);
            if window.is_grant_due() {
                window.grant(start + RTT * round, RTT, total_growth);
            }
        }
        window.size
    }

    #[test]
    fn a_window_follows_the_reading_rate() {
        assert_eq!(window_after_reading(10 << 10, &mut 0), INITIAL_WINDOW);
        assert_eq!(window_after_reading(200 << 10, &mut 0), 1 << 20);
        assert_eq!(window_after_reading(u64::MAX, &mut 0), MAX_WINDOW);
    }

    #[test]
    fn all_windows_together_are_limited() {
        let mut growth = 0;

        let total: u64 = (0..256).map(|_| window_after_reading(u64::MAX, &mut growth)).sum();

        assert!(total <= 80 << 20, "{total}");
    }
}

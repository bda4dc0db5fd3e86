//! Combines outgoing QUIC datagrams into batches of up to 64 KB for segmentation offload.
//!
//! quinn transmits ten datagrams at a time and yields after twenty. Each transmit costs a system
//! call and wakes the receiver. To reduce this overhead, QUIC's tasks run on [`BatchingRuntime`].
//! If a task has more to send, this runtime polls it a few more times in a row before flushing the
//! batch. The kernel or the network card then splits the batch into datagrams. Batching never waits
//! for a timer or another task. It only combines datagrams that QUIC's pacer released together.
//!
//! A batch appears on the wire as a burst, which can overflow the short queues of slow links.
//! Batching is therefore enabled only for tasks that send at least one full batch per millisecond.
//! Linux uses the same rule to size TCP segments.
//!
//! The same runtime also [coalesces](coalesce) the small writes of concurrent tasks.

mod coalesce;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use futures_util::future::{AbortHandle, abortable};
use meetpoint_io::time::{Instant as RuntimeInstant, Sleep, sleep_until};
use quinn::udp::{EcnCodepoint, Transmit};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, UdpPoller};
use tokio::sync::Notify;
use web_time::{Duration, Instant};

use super::jumbo::BASE_PACKET_LEN;
use super::last_packet;
use crate::clock;
use crate::tasks::Runtimes;
use coalesce::Coalescer;

/// The datagrams in one of quinn's transmits, if it has more to send.
const FULL_TRANSMIT_SEGMENTS: usize = 10;
/// The bytes of a batch, which is one UDP datagram until it is split.
const MAX_BATCH_LEN: usize = 65_000;
/// Polls of a task before others run: a hundred datagrams, some 200 us.
const MAX_POLLS: usize = 5;
/// The time over which a task's rate is measured.
const RATE_WINDOW: Duration = Duration::from_millis(20);
/// The bytes in a window from which transmits are joined: 520 Mbit/s.
const FAST_WINDOW_LEN: usize = 20 * MAX_BATCH_LEN;

tokio::task_local! {
    static BATCH: RefCell<Batch>;
    static SPAWNED: Cell<Option<AbortHandle>>;
}

/// The sockets that send batches.
pub(crate) trait BatchSocket: AsyncUdpSocket {
    /// Sends to a real address without waiting. The only error is `WouldBlock`.
    fn send_batch(&self, transmit: &Transmit<'_>) -> io::Result<()>;

    /// Registers the socket with the caller's runtime. Only the first call has an effect.
    fn move_to_current_runtime(&self);
}

/// Sends a transmit, or adds it to the batch of the present task.
///
/// # Errors
/// `WouldBlock`: the transmit was not taken.
pub(crate) fn send(socket: &impl BatchSocket, transmit: &Transmit<'_>) -> io::Result<()> {
    let send = |transmit: &Transmit<'_>| socket.send_batch(transmit);
    let push = |batch: &RefCell<Batch>| {
        batch.borrow_mut().push(clock::now(), transmit, socket.max_transmit_segments(), send)
    };
    BATCH.try_with(push).unwrap_or_else(|_| send(transmit))
}

/// Splits a transmit into one for each of its datagrams.
pub(crate) fn unbatched<'a>(transmit: &Transmit<'a>) -> impl Iterator<Item = Transmit<'a>> {
    let datagram_len = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
    let datagrams = transmit.contents.chunks(datagram_len);

    datagrams.map(|contents| Transmit { contents, segment_size: None, ..transmit.clone() })
}

/// The datagrams that one task has not sent yet.
#[derive(Debug, Default)]
struct Batch {
    /// `None` if there are none.
    shape: Option<Shape>,
    bytes: Vec<u8>,
    /// The last transmit was full, so QUIC probably has more.
    is_growing: bool,
    /// Whether the last transmit of the current poll had room for more data.
    is_last_short: bool,
    rate: RateMeter,
}

/// Counts the bytes of full transmits in the present window.
#[derive(Debug, Default)]
struct RateMeter {
    window_end: Option<Instant>,
    len: usize,
    /// The window before had [`FAST_WINDOW_LEN`] bytes, and has just ended.
    was_fast: bool,
}

impl RateMeter {
    /// Counts a transmit, and returns whether the task is fast.
    fn count(&mut self, now: Instant, len: usize) -> bool {
        if self.window_end.is_none_or(|end| end <= now) {
            self.was_fast =
                self.len >= FAST_WINDOW_LEN && self.window_end.is_some_and(|end| now < end + RATE_WINDOW);
            (self.window_end, self.len) = (Some(now + RATE_WINDOW), 0);
        }
        self.len += len;
        self.was_fast
    }
}

/// The properties that all datagrams of a batch share. The last one may be shorter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Shape {
    destination: SocketAddr,
    ecn: Option<EcnCodepoint>,
    segment_len: usize,
}

impl Batch {
    fn push(
        &mut self,
        now: Instant,
        transmit: &Transmit<'_>,
        max_segments: usize,
        send: impl Fn(&Transmit<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let Transmit { destination, ecn, contents, segment_size, .. } = *transmit;
        self.is_last_short = contents.len() < BASE_PACKET_LEN.into();

        if !self.takes(transmit, max_segments) {
            self.flush(&send)?;
        }
        let full = segment_size.filter(|len| contents.len() == len * FULL_TRANSMIT_SEGMENTS);
        // Ten long packets fill a batch by themselves.
        let full =
            full.filter(|_| 2 * contents.len() <= MAX_BATCH_LEN && self.rate.count(now, contents.len()));
        match (self.shape, full) {
            (None, None) => return send(transmit),
            (None, Some(segment_len)) => {
                self.shape = Some(Shape { destination, ecn, segment_len });
                self.bytes.reserve(MAX_BATCH_LEN);
            }
            (Some(_), _) => {}
        }
        self.bytes.extend_from_slice(contents);
        self.is_growing = full.is_some();
        Ok(())
    }

    /// Whether the kernel would split the joined bytes into the same datagrams.
    fn takes(&self, transmit: &Transmit<'_>, max_segments: usize) -> bool {
        let Some(Shape { destination, ecn, segment_len }) = self.shape else { return true };
        let len = self.bytes.len() + transmit.contents.len();
        (transmit.destination, transmit.ecn) == (destination, ecn)
            && transmit.segment_size.map_or(transmit.contents.len() <= segment_len, |len| len == segment_len)
            && self.bytes.len().is_multiple_of(segment_len)
            && len <= MAX_BATCH_LEN
            && len.div_ceil(segment_len) <= max_segments
    }

    /// Sends the datagrams. They stay if the socket does not take them.
    fn flush(&mut self, send: impl Fn(&Transmit<'_>) -> io::Result<()>) -> io::Result<()> {
        self.is_growing = false;
        let Some(Shape { destination, ecn, segment_len }) = self.shape else { return Ok(()) };
        let segment_size = Some(segment_len);
        send(&Transmit { destination, ecn, contents: &self.bytes, segment_size, src_ip: None })?;
        self.shape = None;
        self.bytes.clear();
        Ok(())
    }
}

/// Runs QUIC's tasks on Tokio, each with a batch of its own.
#[derive(Debug)]
pub(crate) struct BatchingRuntime<S> {
    pub(crate) socket: Arc<S>,
    /// Makes all tasks [repeat their last packet](last_packet) at once.
    pub(crate) hurry: Arc<Notify>,
    pub(crate) runtimes: Arc<Runtimes>,
}

impl<S: BatchSocket> Runtime for BatchingRuntime<S> {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        let sleep = Box::pin(sleep_until(at.into()));
        Box::pin(Timer { sleep, has_moved: false, runtimes: Arc::clone(&self.runtimes) })
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let socket = Arc::clone(&self.socket);
        let hurry = Arc::clone(&self.hurry);
        let writable = Arc::clone(&socket).create_io_poller();
        let mut task = Task {
            future,
            writable,
            socket: Arc::clone(&socket),
            runtimes: Arc::clone(&self.runtimes),
            coalescer: Coalescer::default(),
        };
        // Without the box, each enclosing future would reserve room for a copy of this one.
        let batching = Box::pin(BATCH.scope(RefCell::default(), poll_fn(move |cx| task.poll(cx))));
        let (running, abort) =
            abortable(async move { last_packet::repeat_after(batching, &hurry, &*socket).await });

        let _ = SPAWNED.try_with(|slot| slot.set(Some(abort)));
        self.runtimes.spawn_movable(Box::pin(running.map(Result::unwrap_or_default)));
    }

    #[cfg(not(target_family = "wasm"))]
    fn wrap_udp_socket(&self, socket: std::net::UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        quinn::TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        RuntimeInstant::now().into()
    }
}

/// Makes a call of quinn, and also returns the task that the call has spawned.
pub(crate) fn with_spawned_task<T>(call: impl FnOnce() -> T) -> (T, Option<AbortHandle>) {
    SPAWNED.sync_scope(Cell::default(), || (call(), SPAWNED.with(Cell::take)))
}

/// A timer that follows its task to the background runtime.
#[derive(Debug)]
struct Timer {
    sleep: Pin<Box<Sleep>>,
    has_moved: bool,
    runtimes: Arc<Runtimes>,
}

impl Timer {
    fn sleep(&mut self) -> Pin<&mut Sleep> {
        if !self.has_moved && self.runtimes.has_moved() {
            self.has_moved = true;
            self.sleep.set(sleep_until(self.sleep.deadline()));
        }
        self.sleep.as_mut()
    }
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, at: Instant) {
        self.sleep().reset(at.into());
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.sleep(), cx)
    }
}

/// One of QUIC's tasks.
struct Task<S> {
    future: Pin<Box<dyn Future<Output = ()> + Send>>,
    socket: Arc<S>,
    writable: Pin<Box<dyn UdpPoller>>,
    coalescer: Coalescer,
    runtimes: Arc<Runtimes>,
}

impl<S: BatchSocket> Task<S> {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.runtimes.has_moved() {
            self.socket.move_to_current_runtime();
        }

        let started = clock::now();
        if self.coalescer.should_yield(started) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        let is_growing = || BATCH.with(|batch| std::mem::take(&mut batch.borrow_mut().is_growing));
        let (mut outcome, mut polls) = (self.future.as_mut().poll(cx), 1);
        while outcome.is_pending() && polls < MAX_POLLS && is_growing() {
            outcome = self.future.as_mut().poll(cx);
            polls += 1;
        }
        BATCH.with(|batch| {
            let mut batch = batch.borrow_mut();
            if batch.flush(|transmit| self.socket.send_batch(transmit)).is_ok() {
                // An idle connection keeps no buffer.
                batch.bytes = Vec::new();
            } else if let Poll::Ready(Ok(())) = self.writable.as_mut().poll_writable(cx) {
                cx.waker().wake_by_ref();
            }

            if std::mem::take(&mut batch.is_last_short) {
                self.coalescer.on_short_packet(started, clock::now());
            }
        });
        outcome
    }
}

#[cfg(test)]
mod tests;

//! Tracks the streams of a connection after they have been handed to the application.
//!
//! The public API exposes quinn's stream types directly, and existing applications depend on that.
//! As a result, no code in this crate runs when a stream is finished or dropped. This module has to
//! rely on the only two things it can observe: whether the peer has acknowledged the end of a
//! stream, and how many handles to the connection still exist.
//!
//! quinn only shows the number of handles in its `Debug` output, which may change in any version.
//! The count is therefore just an optimization. Without it, a connection that has handed out a
//! `RecvStream` stays open until it is closed explicitly, by the peer, or by the node's shutdown.

use std::fmt;
use std::future::{pending, poll_fn};
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_io::time::sleep;
use parking_lot::Mutex;
use quinn::{Connection, Dir, SendStream, StoppedError, StreamId, VarInt};

use super::DEFAULT_MAX_STREAMS;

/// New streams between two removals of the acknowledged ones.
const PRUNE_INTERVAL: usize = 64;
/// The most streams that are tracked individually. quinn reports no end for a stream that is reset
/// while its end is awaited, so those accumulate.
const MAX_UNACKNOWLEDGED: usize = 4 * DEFAULT_MAX_STREAMS as usize;
/// Bounds on the time between two counts of the handles, which doubles.
const MIN_COUNT_INTERVAL: Duration = Duration::from_millis(2);
const MAX_COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Completes when the peer has acknowledged or stopped a stream, or the connection has ended. It is a handle of the connection.
type Stopped = BoxFuture<'static, Result<Option<VarInt>, StoppedError>>;

/// Returns the number of a connection's handles, if it is known.
type Counter = fn(&Connection) -> Option<usize>;

/// The streams of one connection.
pub(crate) struct Streams {
    count: Counter,
    /// The connection's handles before it had any stream, or `None` if they cannot be counted.
    own_handles: Mutex<Option<usize>>,
    /// Whether the application has received a `RecvStream`.
    has_receivers: AtomicBool,
    sent: Mutex<Sent>,
}

/// The sending halves whose end the peer has not acknowledged.
#[derive(Default)]
struct Sent {
    waiting: Vec<(StreamId, Stopped)>,
    /// The streams that the connection's end has cut off.
    failed: Vec<StreamId>,
    added: usize,
    /// [`MAX_UNACKNOWLEDGED`] was exceeded, and single streams are no longer followed.
    has_overflowed: bool,
}

impl Sent {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.waiting.retain_mut(|(id, stopped)| {
            let outcome = stopped.poll_unpin(cx);
            if let Poll::Ready(Err(_)) = outcome {
                self.failed.push(*id);
            }
            outcome.is_pending()
        });
        let is_acknowledged = self.waiting.is_empty() && self.failed.is_empty() && !self.has_overflowed;
        if is_acknowledged { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Removes the streams that have ended, and returns whether all are acknowledged.
    fn prune(&mut self) -> bool {
        self.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }
}

impl Streams {
    /// The caller must not clone `connection` afterwards: a clone would count as a stream.
    pub(crate) fn new(connection: &Connection) -> Self {
        Self::with_counter(connection, handle_count)
    }

    pub(super) fn with_counter(connection: &Connection, count: Counter) -> Self {
        let own_handles = Mutex::new(count(connection));
        Self { count, own_handles, has_receivers: AtomicBool::new(false), sent: Mutex::default() }
    }

    /// Follows a stream that the application is about to get.
    pub(crate) fn track(&self, connection: &Connection, stream: &SendStream) {
        let mut sent = self.sent.lock();
        sent.added = (sent.added + 1) % PRUNE_INTERVAL;
        if sent.added == 0 && !sent.prune() && sent.waiting.len() > MAX_UNACKNOWLEDGED {
            sent.waiting = Vec::new();
            sent.has_overflowed = true;
        }
        if !sent.has_overflowed {
            sent.waiting.push((stream.id(), stream.stopped().boxed()));
        }

        let has_receiver = stream.id().dir() == Dir::Bi;
        self.has_receivers.fetch_or(has_receiver, Relaxed);
        if stream.id().index() == 0 {
            self.verify_count(connection, sent.waiting.len() + 1 + usize::from(has_receiver));
        }
    }

    /// Notes that the application is about to get an incoming unidirectional stream.
    pub(crate) fn track_receiver(&self, connection: &Connection) {
        if !self.has_receivers.swap(true, Relaxed) {
            self.verify_count(connection, self.sent.lock().waiting.len() + 1);
        }
    }

    /// Stops using the count if it misses handles that are known to exist.
    fn verify_count(&self, connection: &Connection, known_handles: usize) {
        let count = (self.count)(connection);
        self.own_handles.lock().take_if(|own| count < Some(*own + known_handles));
    }

    /// Waits until the peer has acknowledged or stopped all streams. It may never return if a stream is open or was reset.
    pub(crate) async fn acknowledged(&self) {
        poll_fn(|cx| self.sent.lock().poll(cx)).await;
    }

    /// Waits until the application has dropped all streams.
    pub(crate) async fn dropped(&self, connection: &Connection) {
        let Some(own_handles) = *self.own_handles.lock() else { return self.unusable().await };

        // A drop finishes a stream, so its acknowledgement is a reason to count more often again.
        tokio::select! {
            () = self.count_until_dropped(connection, own_handles) => {}
            () = self.acknowledged() => self.count_until_dropped(connection, own_handles).await,
        }
    }

    /// Waits until no stream can transfer any more data, without counting handles.
    async fn unusable(&self) {
        static WARNING: Once = Once::new();

        if self.has_receivers.load(Relaxed) {
            WARNING.call_once(|| {
                tracing::warn!(
                    "cannot detect dropped streams with this version of quinn, so unused connections \
                     stay open; call `Connection::close_gracefully`, or upgrade Meetpoint"
                );
            });
            pending::<()>().await;
        }

        self.acknowledged().await;
    }

    async fn count_until_dropped(&self, connection: &Connection, own_handles: usize) {
        let is_held = |count| count > own_handles + self.sent.lock().waiting.len();

        let mut interval = MIN_COUNT_INTERVAL;
        while (self.count)(connection).is_none_or(is_held) {
            sleep(interval).await;
            interval = MAX_COUNT_INTERVAL.min(interval * 2);
        }
    }

    /// The streams that the end of the connection has cut off: `None` if there are none, and empty if they are not known.
    pub(crate) fn cut_off(&self) -> Option<Vec<StreamId>> {
        let mut sent = self.sent.lock();
        (!sent.prune()).then(|| sent.failed.clone())
    }
}

impl fmt::Debug for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Streams").finish_non_exhaustive()
    }
}

/// Counts the clones of a connection and the halves of its streams.
///
/// quinn closes a connection without lingering when this reaches zero, and has no weak handle.
fn handle_count(connection: &Connection) -> Option<usize> {
    let text = format!("{connection:?}");
    let (_, rest) = text.rsplit_once("ref_count: ")?;
    rest.split([' ', ',']).next()?.parse().ok()
}

//! Tracks the streams of a connection after they have been handed to the application.
//!
//! The public API exposes quinn's stream types directly, and existing applications depend on that.
//! As a result, no code in this crate runs when a stream is finished or dropped. This module has to
//! rely on the only two things it can observe: whether the peer has acknowledged the end of a
//! stream, and how many handles to the connection still exist.

use std::fmt;
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quinn::{Connection, SendStream, StoppedError, StreamId, VarInt};
use tokio::time::sleep;

use super::MAX_STREAMS;

/// New streams between two removals of the acknowledged ones.
const PRUNE_INTERVAL: usize = 64;
/// More streams than can be open. quinn reports no end for a stream that is reset while its end is awaited, so those accumulate.
const MAX_UNACKNOWLEDGED: usize = 4 * MAX_STREAMS as usize;
/// Bounds on the time between two counts of the handles, which doubles.
const MIN_COUNT_INTERVAL: Duration = Duration::from_millis(2);
const MAX_COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Completes when the peer has acknowledged or stopped a stream, or the connection has ended. It is a handle of the connection.
type Stopped = BoxFuture<'static, Result<Option<VarInt>, StoppedError>>;

/// The streams of one connection.
pub(crate) struct Streams {
    /// The connection's handles before it had any stream.
    own_handles: usize,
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
        Self { own_handles: handle_count(connection), sent: Mutex::default() }
    }

    /// Follows a stream that the application is about to get.
    pub(crate) fn track(&self, stream: &SendStream) {
        let mut sent = self.sent.lock();
        sent.added = (sent.added + 1) % PRUNE_INTERVAL;
        if sent.added == 0 && !sent.prune() && sent.waiting.len() > MAX_UNACKNOWLEDGED {
            sent.waiting = Vec::new();
            sent.has_overflowed = true;
        }
        if !sent.has_overflowed {
            sent.waiting.push((stream.id(), stream.stopped().boxed()));
        }
    }

    /// Waits until the peer has acknowledged or stopped all streams. It may never return if a stream is open or was reset.
    pub(crate) async fn acknowledged(&self) {
        poll_fn(|cx| self.sent.lock().poll(cx)).await;
    }

    /// Waits until the application has dropped all streams.
    pub(crate) async fn dropped(&self, connection: &Connection) {
        // A drop finishes a stream, so its acknowledgement is a reason to count more often again.
        tokio::select! {
            () = self.count_until_dropped(connection) => {}
            () = self.acknowledged() => self.count_until_dropped(connection).await,
        }
    }

    async fn count_until_dropped(&self, connection: &Connection) {
        let mut interval = MIN_COUNT_INTERVAL;
        while handle_count(connection) > self.own_handles + self.sent.lock().waiting.len() {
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

/// The clones of a connection, and the halves of its streams.
///
/// quinn closes a connection at once when this reaches zero, and has neither a weak handle nor a getter. Its `Debug` output has the number,
/// which is why Cargo.toml names an exact version.
fn handle_count(connection: &Connection) -> usize {
    let text = format!("{connection:?}");
    let count = text.rsplit_once("ref_count: ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    count.expect("this version of quinn prints the count")
}

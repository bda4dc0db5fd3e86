//! A subset of `tokio::time` for WebAssembly, where Tokio has no clock.
//!
//! All deadlines are kept in one ordered map, and the [runtime](crate::web::runtime) sets a single
//! host timer for the earliest. Timers only expire at the start of a turn, so polling one does not
//! call into JavaScript, and a task that keeps sleeping cannot block the event loop.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::future::{Either, select};
pub use web_time::Instant;

/// Longer durations are shortened to about 30 years, so that deadlines cannot overflow.
const MAX_SLEEP: Duration = Duration::from_secs(1 << 30);

thread_local! {
    static TIMERS: RefCell<Timers> = RefCell::default();
}

/// Waits until `duration` has elapsed.
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(after(duration))
}

/// Waits until `deadline`.
pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { deadline, id: None }
}

/// Runs a future for at most `duration`.
pub fn timeout<F: IntoFuture>(
    duration: Duration,
    future: F,
) -> impl Future<Output = Result<F::Output, Elapsed>> {
    timeout_at(after(duration), future)
}

/// Runs a future until `deadline`.
///
/// # Errors
/// Returns [`Elapsed`] if the future is still pending at the deadline.
pub async fn timeout_at<F: IntoFuture>(deadline: Instant, future: F) -> Result<F::Output, Elapsed> {
    match select(pin!(future.into_future()), sleep_until(deadline)).await {
        Either::Left((output, _)) => Ok(output),
        Either::Right(_) => Err(Elapsed),
    }
}

/// Creates an interval whose first tick is due immediately.
#[must_use]
pub fn interval(period: Duration) -> Interval {
    Interval { next: sleep(Duration::ZERO), period }
}

/// The error of [`timeout`] and [`timeout_at`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("deadline has elapsed")]
#[non_exhaustive]
pub struct Elapsed;

impl From<Elapsed> for io::Error {
    fn from(_: Elapsed) -> Self {
        io::ErrorKind::TimedOut.into()
    }
}

/// The future of [`sleep`] and [`sleep_until`].
#[derive(Debug)]
#[must_use = "futures do nothing unless they are polled"]
pub struct Sleep {
    deadline: Instant,
    /// Distinguishes timers that have the same deadline. It is assigned by the first poll.
    id: Option<u64>,
}

impl Sleep {
    /// Returns the time at which the future completes.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Changes the deadline. A task that is already waiting is woken at the new one.
    pub fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        let waker = self.unregister();
        self.deadline = deadline;

        if let Some((id, waker)) = self.id.zip(waker) {
            TIMERS.with_borrow_mut(|timers| timers.waiting.insert((deadline, id), waker));
        }
    }

    fn unregister(&self) -> Option<Waker> {
        let key = (self.deadline, self.id?);
        TIMERS.with_borrow_mut(|timers| timers.waiting.remove(&key))
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        TIMERS.with_borrow_mut(|timers| {
            if self.id.is_some() && timers.expired_until >= Some(self.deadline) {
                return Poll::Ready(());
            }

            let id = *self.id.get_or_insert_with(|| {
                timers.last_id += 1;
                timers.last_id
            });
            timers.waiting.insert((self.deadline, id), cx.waker().clone());
            Poll::Pending
        })
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.unregister();
    }
}

/// What an [`Interval`] does after a late tick.
#[derive(Debug, Clone, Copy)]
pub enum MissedTickBehavior {
    /// The next tick follows a full period later.
    Delay,
}

/// A periodic timer.
#[derive(Debug)]
pub struct Interval {
    next: Sleep,
    period: Duration,
}

impl Interval {
    /// Waits for the next tick, and returns the time at which it was due. This is cancel safe.
    pub async fn tick(&mut self) -> Instant {
        (&mut self.next).await;

        let due = self.next.deadline;
        self.reset();
        due
    }

    /// Schedules the next tick for one period from now.
    pub fn reset(&mut self) {
        self.next = sleep(self.period);
    }

    /// Does nothing, because only one behavior is supported.
    pub fn set_missed_tick_behavior(&mut self, _: MissedTickBehavior) {}
}

#[derive(Default)]
struct Timers {
    waiting: BTreeMap<(Instant, u64), Waker>,
    expired_until: Option<Instant>,
    last_id: u64,
}

/// Wakes the tasks whose deadlines have passed.
pub(crate) fn expire(now: Instant) {
    TIMERS.with_borrow_mut(|timers| timers.expired_until = Some(now));

    while next_deadline().is_some_and(|deadline| deadline <= now)
        && let Some((_, waker)) = TIMERS.with_borrow_mut(|timers| timers.waiting.pop_first())
    {
        waker.wake();
    }
}

/// Returns the earliest deadline for which a task is waiting.
pub(crate) fn next_deadline() -> Option<Instant> {
    TIMERS.with_borrow(|timers| timers.waiting.first_key_value().map(|((deadline, _), _)| *deadline))
}

fn after(duration: Duration) -> Instant {
    Instant::now() + duration.min(MAX_SLEEP)
}

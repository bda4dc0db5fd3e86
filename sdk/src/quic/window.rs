//! Grows a connection's receive window on demand, within the node's [budget](super::budget).
//!
//! quinn fixes the window of each stream when a connection is created, so streams get a large one,
//! and memory is controlled by the window of the whole connection. That window starts small and
//! doubles when the peer reports that it is blocked by it (RFC 9000, section 19.12).
//!
//! A connection with a single stream behaves like TCP: beyond the size of a socket buffer, its window
//! grows only while the application is reading and data arrives quickly. If streams share the
//! connection, the window must also grow while nothing is read, because one paused stream would
//! otherwise block all the others.
//!
//! quinn does not report reads, but it sends a `MAX_DATA` frame whenever the application has read an
//! eighth of the window. The frame counters are therefore enough to follow both sides. A
//! retransmitted frame also counts as a read, and can cause one extra doubling within the budget.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use meetpoint_io::time::{sleep, timeout};
use parking_lot::Mutex;
use quinn::{Connection, VarInt};
use web_time::{Duration, Instant};

use super::KEEP_ALIVE;
use super::budget::{INITIAL_WINDOW, Priority, Reservation};
use super::congestion::Signals;
use super::datagrams::Backlog;

/// The window of a busy connection is reviewed four times per round trip, within these bounds.
const MIN_REVIEW_INTERVAL: Duration = Duration::from_millis(1);
const MAX_REVIEW_INTERVAL: Duration = Duration::from_millis(25);
/// How often a connection whose window could not grow checks whether memory has become free.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How long all streams of a connection must be blocked before a warning is logged.
const STALL_WARNING_DELAY: Duration = Duration::from_secs(10);
/// The shortest period over which the arrival rate is measured, to allow for scheduling delays.
const MIN_PERIOD: Duration = Duration::from_millis(10);

/// The window that a single stream can get without being read. As with TCP, programs rely on being
/// able to write a few megabytes before the peer starts to read.
pub(super) const MAX_UNREAD_WINDOW: u64 = 64 * INITIAL_WINDOW;

/// How the application uses a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamUse {
    /// The peer sends on only one stream.
    Single,
    /// The peer may send on any number of streams.
    Shared,
}

/// Returns a future that grows the window of `connection` for as long as it is polled. It also
/// keeps the connection's unread `datagrams` within the budget.
pub(super) fn tune(
    connection: Arc<Connection>,
    datagrams: Arc<Backlog>,
    reservation: Reservation,
    stream_use: StreamUse,
) -> impl Future<Output = Infallible> + Send {
    let signals = Signals::of(&connection);
    let peer = reservation.peer();
    let reservation = Arc::new(Mutex::new(reservation));
    // Received data stays readable after the connection has closed, until its last stream is dropped.
    signals.keep_alive(Arc::clone(&reservation));

    async move {
        let mut demand = Demand::new(Instant::now(), stream_use);
        let mut stream_frames = 0;
        loop {
            datagrams.collect(|bytes| reservation.lock().fit_datagrams(bytes));

            let rtt = connection.rtt();
            let window = reservation.lock().window();
            let need = demand.review(Instant::now(), Counters::of(&connection), window, rtt);

            let has_grown = need.is_some_and(|priority| reservation.lock().grow(priority));
            if has_grown {
                demand.on_growth(Instant::now(), Counters::of(&connection));
                set_window(&connection, &reservation);
            } else if demand.take_stall(Instant::now()) {
                tracing::warn!(
                    %peer,
                    unread_kib = window >> 10,
                    "all streams of a connection are blocked, because unread data has used up the \
                     peer's share of the receive budget; read or close the paused streams, or raise \
                     the budget (`receive_budget` and `receive_budget_per_peer` in the SDK, or \
                     --receive-budget for `meetpoint up`)"
                );
            }

            // The node acknowledges each of the peer's reports, so an idle connection needs no timer.
            sleep((rtt / 4).clamp(MIN_REVIEW_INTERVAL, MAX_REVIEW_INTERVAL)).await;
            if need.is_some() && !has_grown {
                let _ = timeout(RETRY_INTERVAL, signals.activity()).await;
            } else {
                tokio::select! {
                    biased;
                    () = signals.activity() => {}
                    never = report_blocked_writes(&connection, &reservation, &mut stream_frames) => match never {},
                }
            }
        }
    }
}

/// Wakes the task of an idle connection a few times, if it has sent more than `stream_frames`.
///
/// When a write is blocked, quinn queues a `DATA_BLOCKED` frame, but does not wake the task that
/// sends it. If an earlier write had filled the window exactly, the peer would not grow its window
/// until the next keepalive.
async fn report_blocked_writes(
    connection: &Connection,
    reservation: &Mutex<Reservation>,
    stream_frames: &mut u64,
) -> Infallible {
    let mut interval = MAX_REVIEW_INTERVAL;
    sleep(interval).await;

    let stats = connection.stats();
    if stats.frame_tx.stream > *stream_frames && stats.udp_tx.bytes >= INITIAL_WINDOW {
        while interval < KEEP_ALIVE / 2 {
            // Setting the same window again has no other effect.
            set_window(connection, reservation);
            sleep(interval).await;
            interval *= 2;
        }
        *stream_frames = stats.frame_tx.stream;
    }
    pending().await
}

fn set_window(connection: &Connection, reservation: &Mutex<Reservation>) {
    let window = reservation.lock().window();
    connection.set_receive_window(VarInt::from_u64(window).unwrap_or(VarInt::MAX));
}

#[derive(Debug, Clone, Copy, Default)]
struct Counters {
    /// The `DATA_BLOCKED` frames that the peer has sent.
    blocked_reports: u64,
    /// The `MAX_DATA` frames that this node has sent.
    window_updates: u64,
    received_bytes: u64,
}

impl Counters {
    fn of(connection: &Connection) -> Self {
        let stats = connection.stats();
        Self {
            blocked_reports: stats.frame_rx.data_blocked,
            window_updates: stats.frame_tx.max_data,
            received_bytes: stats.udp_rx.bytes,
        }
    }
}

/// Decides whether a connection needs a larger window.
#[derive(Debug)]
struct Demand {
    stream_use: StreamUse,
    /// The counters at the last growth, including the window update that announced it.
    at_growth: Counters,
    period_start: Instant,
    at_period_start: Counters,
    /// The counters at the last window update.
    at_update: Counters,
    /// When the peer reported that it is blocked, if there has been no window update since.
    blocked_since: Option<Instant>,
    has_stalled: bool,
}

impl Demand {
    fn new(now: Instant, stream_use: StreamUse) -> Self {
        let zero = Counters::default();
        Self {
            stream_use,
            at_growth: zero,
            period_start: now,
            at_period_start: zero,
            at_update: zero,
            blocked_since: None,
            has_stalled: false,
        }
    }

    fn review(&mut self, now: Instant, counters: Counters, window: u64, rtt: Duration) -> Option<Priority> {
        let is_blocked = counters.blocked_reports > self.at_growth.blocked_reports;
        let is_reading = counters.window_updates > self.at_period_start.window_updates;
        let is_fast = counters.received_bytes - self.at_period_start.received_bytes >= window / 2;

        if now >= self.period_start + MIN_PERIOD.max(2 * rtt) {
            self.period_start = now;
            self.at_period_start = counters;
        }

        if counters.window_updates > self.at_update.window_updates {
            self.at_update = counters;
            self.blocked_since = None;
        } else if counters.blocked_reports > self.at_update.blocked_reports {
            self.blocked_since.get_or_insert(now);
        }

        if !is_blocked {
            None
        } else if self.stream_use == StreamUse::Shared || (is_reading && is_fast) {
            Some(Priority::High)
        } else {
            (window < MAX_UNREAD_WINDOW).then_some(Priority::Low)
        }
    }

    fn on_growth(&mut self, now: Instant, counters: Counters) {
        self.at_growth = Counters { window_updates: counters.window_updates + 1, ..counters };
        self.period_start = now;
        self.at_period_start = self.at_growth;
        self.at_update = self.at_growth;
        self.blocked_since = None;
    }

    /// Returns `true`, only once, when all streams of the connection have long been blocked.
    fn take_stall(&mut self, now: Instant) -> bool {
        let is_stalled = self.stream_use == StreamUse::Shared
            && self.blocked_since.is_some_and(|since| now >= since + STALL_WARNING_DELAY);

        is_stalled && !std::mem::replace(&mut self.has_stalled, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: u64 = MAX_UNREAD_WINDOW;
    const RTT: Duration = Duration::from_millis(50);

    /// Returns whether the window should grow at any time during ten round trips, each of which adds
    /// `step` to the counters.
    fn grows(stream_use: StreamUse, step: Counters) -> bool {
        let start = Instant::now();
        let mut demand = Demand::new(start, stream_use);

        (1..=10).any(|round: u32| {
            let counters = Counters {
                blocked_reports: step.blocked_reports * u64::from(round),
                window_updates: step.window_updates * u64::from(round),
                received_bytes: step.received_bytes * u64::from(round),
            };
            demand.review(start + RTT * round, counters, WINDOW, RTT).is_some()
        })
    }

    #[test]
    fn a_single_stream_gets_a_larger_window_only_if_it_is_read_quickly() {
        let fast = Counters { blocked_reports: 1, window_updates: 8, received_bytes: WINDOW };

        assert!(grows(StreamUse::Single, fast));
        assert!(!grows(StreamUse::Single, Counters { window_updates: 0, ..fast }));
        assert!(!grows(StreamUse::Single, Counters { received_bytes: WINDOW / 8, ..fast }));
        assert!(!grows(StreamUse::Single, Counters { blocked_reports: 0, ..fast }));
    }

    #[test]
    fn shared_streams_get_a_larger_window_whenever_the_peer_is_blocked() {
        let paused = Counters { blocked_reports: 1, ..Counters::default() };

        assert!(grows(StreamUse::Shared, paused));
        assert!(!grows(StreamUse::Shared, Counters { blocked_reports: 0, received_bytes: WINDOW, ..paused }));
    }

    #[test]
    fn a_stall_is_reported_once_and_only_if_nothing_was_read_since() {
        for (window_updates, expected) in [(0, true), (1, false)] {
            let start = Instant::now();
            let later = start + STALL_WARNING_DELAY;
            let mut demand = Demand::new(start, StreamUse::Shared);
            let blocked = Counters { blocked_reports: 1, ..Counters::default() };

            demand.review(start, blocked, WINDOW, RTT);
            assert!(!demand.take_stall(start));
            demand.review(later, Counters { window_updates, ..blocked }, WINDOW, RTT);

            assert_eq!(demand.take_stall(later), expected);
            assert!(!demand.take_stall(later));
        }
    }
}

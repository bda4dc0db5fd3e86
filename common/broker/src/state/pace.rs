//! Estimates how many connection attempts a node can start concurrently.
//!
//! A node responds to a ping after the introductions and checks that arrived before it. A late
//! response therefore shows that the node is short of CPU time or bandwidth.

use std::time::{Duration, Instant};

/// The number of the pings that measure a node's lag. Keepalive pings start at one.
pub(crate) const PACE_SEQ: u64 = 0;
/// The window of a node that has not been measured recently.
pub(crate) const INITIAL_WINDOW: usize = 32;
const MIN_WINDOW: usize = 4;
/// A response is late if it takes this much longer than two round trips.
const MAX_DELAY: Duration = Duration::from_millis(250);
/// How long a measurement stays valid.
const LIFETIME: Duration = Duration::from_secs(30);

/// The measurements of one node.
#[derive(Debug)]
pub(crate) struct Pace {
    window: usize,
    measured_at: Instant,
    /// When the response to the outstanding ping becomes late.
    deadline: Option<Instant>,
    /// When the last late response arrived.
    late_at: Option<Instant>,
}

impl Pace {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { window: INITIAL_WINDOW, measured_at: now, deadline: None, late_at: None }
    }

    /// Returns the number of attempts that may be starting.
    pub(crate) fn window(&self, now: Instant) -> usize {
        if self.is_overdue(now) {
            0
        } else if now < self.measured_at + LIFETIME {
            self.window
        } else {
            INITIAL_WINDOW
        }
    }

    /// Returns whether the node has lagged at any time in the last `period`.
    pub(crate) fn has_lagged(&self, now: Instant, period: Duration) -> bool {
        self.is_overdue(now) || self.late_at.is_some_and(|at| now < at + period)
    }

    /// Starts a measurement. Returns `false` if one is already in progress.
    pub(crate) fn on_ping(&mut self, now: Instant, rtt: Duration) -> bool {
        let is_idle = self.deadline.is_none();
        self.deadline.get_or_insert(now + 2 * rtt + MAX_DELAY);
        is_idle
    }

    /// Adjusts the window. It only grows while requests are queued, and up to `max_window`.
    pub(crate) fn on_pong(&mut self, now: Instant, has_queue: bool, max_window: usize) {
        let Some(deadline) = self.deadline.take() else { return };
        self.window = self.window(now);
        self.measured_at = now;

        if now > deadline {
            self.window = MIN_WINDOW.max(self.window / 2);
            self.late_at = Some(now);
        } else if has_queue {
            self.window = max_window.min(self.window + self.window / 4);
        }
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| now > deadline)
    }
}

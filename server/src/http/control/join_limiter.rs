//! Limits the number of joins in progress and tells rejected nodes when to retry.
//!
//! A join is in progress from the time its control connection opens until the node is admitted.
//! Concurrent joins compete for the CPU. If the server accepts more than it can complete within the
//! handshake timeout, they all time out and the work is wasted. To prevent this, the server
//! measures how long joins take. When even the fastest recent join is slow, the limit is lowered to
//! the number of joins the server can complete in [`TARGET_TIME`]. Only successful joins are
//! measured, so a client without credentials cannot lower the limit.
//!
//! Even a rejected attempt costs a TLS handshake, so retries are staggered. Each rejected node is
//! given its own retry time, spaced to roughly match the rate at which joins complete. Nodes do not
//! treat this kind of rejection as a failed attempt.
//!
//! Most overload never gets here, because [`crate::net::join_queue`] holds it before the handshake.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_relay::{ConnectionLimiter, ConnectionPermit};
use parking_lot::Mutex;

/// A join that takes longer than this has queued. It is well below the handshake timeout, because
/// the queue keeps growing until the first slow join completes.
const TARGET_TIME: Duration = Duration::from_millis(1500);
/// The time over which joins are measured.
const PERIOD: Duration = Duration::from_secs(1);
/// A measurement is discarded after this time without a join.
const MEASUREMENT_LIFETIME: Duration = Duration::from_secs(15);
/// The lowest limit: twice the default of `--limit-joins`, so that one source cannot fill it.
const MIN_LIMIT: usize = 256;
/// The shortest delay of a retry.
const MIN_DELAY: Duration = Duration::from_secs(1);
/// The longest delay of a retry.
const MAX_DELAY: Duration = Duration::from_secs(30);
/// The shortest time between two nodes' retries: a little faster than the 1,100 joins a second that
/// two cores take with TLS, because some nodes do not return.
const MIN_RETRY_SPACING: Duration = Duration::from_micros(800);
/// The longest time between two retries. One slow join on an idle server must not delay a crowd.
const MAX_RETRY_SPACING: Duration = Duration::from_millis(40);

/// Admits new control connections at the rate at which the server completes joins.
pub(crate) struct JoinLimiter {
    connections: Arc<ConnectionLimiter>,
    pace: Arc<Mutex<Pace>>,
}

/// The permission for one join. Dropping it makes room for another one.
pub(crate) struct JoinPermit {
    _connection: ConnectionPermit,
    begun: Instant,
    pace: Arc<Mutex<Pace>>,
}

impl JoinLimiter {
    pub(crate) fn new(max: usize, max_per_source: usize) -> Self {
        let pace = Arc::new(Mutex::new(Pace::new(Instant::now(), max)));
        Self { connections: ConnectionLimiter::new(max, max_per_source), pace }
    }

    pub(crate) fn set_max_per_source(&self, max: usize) {
        self.connections.set_max_per_source(max);
    }

    /// The number of joins in progress.
    pub(crate) fn count(&self) -> usize {
        self.connections.count()
    }

    /// Returns a permit, or the delay after which the node should try again.
    pub(crate) fn acquire(&self, now: Instant, source: IpAddr) -> Result<JoinPermit, Duration> {
        let mut pace = self.pace.lock();
        if self.count() < pace.limit(now)
            && let Ok(connection) = self.connections.acquire(Some(source))
        {
            return Ok(JoinPermit { _connection: connection, begun: now, pace: Arc::clone(&self.pace) });
        }
        Err(pace.next_retry(now))
    }
}

impl JoinPermit {
    /// Records that the node has joined.
    pub(crate) fn complete(self) {
        let now = Instant::now();
        self.pace.lock().record(now, now.duration_since(self.begun));
    }
}

/// Derives the limit and the retry times from the completed joins.
struct Pace {
    max: usize,
    limit: usize,
    retry_spacing: Duration,
    next_retry: Instant,
    period_start: Instant,
    /// The joins of this period, and the duration of the fastest.
    joins: u32,
    fastest: Duration,
}

impl Pace {
    fn new(now: Instant, max: usize) -> Self {
        Self {
            max,
            limit: max,
            retry_spacing: MIN_RETRY_SPACING,
            next_retry: now,
            period_start: now,
            joins: 0,
            fastest: Duration::MAX,
        }
    }

    fn limit(&mut self, now: Instant) -> usize {
        if now.duration_since(self.period_start) >= MEASUREMENT_LIFETIME {
            *self = Self { next_retry: self.next_retry, ..Self::new(now, self.max) };
        }
        self.limit
    }

    fn record(&mut self, now: Instant, took: Duration) {
        self.joins = self.joins.saturating_add(1);
        self.fastest = self.fastest.min(took);
        let elapsed = now.duration_since(self.period_start);
        if elapsed < PERIOD {
            return;
        }

        if self.fastest > TARGET_TIME {
            let time_per_join = elapsed / self.joins;
            let in_target_time = TARGET_TIME.as_nanos() / time_per_join.as_nanos().max(1);
            self.limit = usize::try_from(in_target_time).unwrap_or(usize::MAX).max(MIN_LIMIT);
            self.retry_spacing = time_per_join.min(MAX_RETRY_SPACING);
        } else {
            self.limit += self.limit / 4;
        }
        self.limit = self.limit.min(self.max);
        self.retry_spacing = (self.retry_spacing * 4 / 5).max(MIN_RETRY_SPACING);

        self.period_start = now;
        self.joins = 0;
        self.fastest = Duration::MAX;
    }

    fn next_retry(&mut self, now: Instant) -> Duration {
        let turn = self.next_retry.clamp(now + MIN_DELAY, now + MAX_DELAY);
        self.next_retry = turn + self.retry_spacing;
        turn - now
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const MAX: usize = 4096;
    const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

    /// Offers joins for a minute to a server that completes `capacity` a second, in order. Returns
    /// the number of joins that were completed in time, and the number that timed out.
    fn play(pace: &mut Pace, start: Instant, capacity: u32, offered_per_join: u32) -> (u32, u32) {
        let mut queue = VecDeque::new();
        let mut in_time = 0;
        let mut late = 0;
        for step in 0..capacity * 60 {
            let now = start + Duration::from_secs(1) * step / capacity;
            for _ in 0..offered_per_join {
                if queue.len() < pace.limit(now) {
                    queue.push_back(now);
                }
            }

            let took = now - queue.pop_front().unwrap();
            if took < HANDSHAKE_TIMEOUT {
                pace.record(now, took);
                in_time += 1;
            } else {
                late += 1;
            }
        }
        (in_time, late)
    }

    #[test]
    fn three_times_the_capacity_causes_no_timeouts() {
        for capacity in [50, 150, 1200] {
            let start = Instant::now();
            assert_eq!(play(&mut Pace::new(start, MAX), start, capacity, 3), (capacity * 60, 0));
        }
    }

    #[test]
    fn the_limit_recovers_when_joins_are_fast_again_or_stop() {
        let start = Instant::now();
        let end = start + Duration::from_secs(60);
        for has_joins in [true, false] {
            let mut pace = Pace::new(start, MAX);
            play(&mut pace, start, 150, 3);
            assert!(pace.limit(end) < MAX / 4);

            if has_joins {
                play(&mut pace, end, 150, 1);
            }
            assert_eq!(pace.limit(end + Duration::from_secs(60)), MAX);
            assert_eq!(pace.retry_spacing, MIN_RETRY_SPACING);
        }
    }

    #[test]
    fn rejected_nodes_get_staggered_delays() {
        let now = Instant::now();
        let mut pace = Pace::new(now, MAX);
        let first: Vec<Duration> = (0..1000).map(|_| pace.next_retry(now)).collect();
        assert_eq!(first[0], MIN_DELAY);
        assert!(first.windows(2).all(|pair| pair[1] - pair[0] == MIN_RETRY_SPACING));

        // No time is assigned twice, and no time in the past is assigned.
        let later = Duration::from_millis(500);
        assert_eq!(pace.next_retry(now + later), MIN_DELAY + MIN_RETRY_SPACING * 1000 - later);
        assert_eq!(pace.next_retry(now + Duration::from_secs(60)), MIN_DELAY);
        assert!((0..100_000).map(|_| pace.next_retry(now)).all(|wait| wait <= MAX_DELAY));
    }
}

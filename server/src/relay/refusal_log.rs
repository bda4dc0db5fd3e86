//! Logs why the relay rejected a client, for example because of an exceeded quota or invalid
//! credentials.
//!
//! These failures are otherwise hard to diagnose, because the client only receives an error code,
//! which browsers do not show to the user.

mod logins;

use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_relay::RelayHandle;
use meetpoint_turn::RefusalHistory;
use tokio::time::sleep;
use tracing::field::display;
use tracing::{Level, debug, info, warn};

use crate::types::refusal_causes::{CAUSES, Cause};
use logins::LoginLog;

/// How often the refusals are read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// A refusal that continues is logged again after this time.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Limits how often the increase of a counter is logged.
#[derive(Clone)]
struct Throttle {
    bucket: TokenBucket,
    /// The counter's value when it was last logged.
    logged: u64,
}

/// Watches the relay's refusals until the server exits.
pub(super) async fn run(relay: RelayHandle) {
    let mut throttles = vec![Throttle::new(); CAUSES.len()];
    let mut evictions = Throttle::new();
    let mut logins = LoginLog::default();
    let mut last_poll = Instant::now();

    while let (Some(refusals), Some(shards)) = (relay.refusals().await, relay.states().await) {
        let now = Instant::now();
        logins.write(now, relay.take_failed_logins().await);

        for (cause, throttle) in CAUSES.iter().zip(&mut throttles) {
            let Some(history) = refusals.0.get(&cause.reason) else { continue };
            log_clients(cause, history, last_poll);
            if let Some(times) = throttle.due(now, history.count) {
                log_summary(cause, history, times);
            }
        }

        let evicted = shards.iter().map(|shard| shard.counters.relay.evicted_pairs).sum();
        if let Some(times) = evictions.due(now, evicted) {
            warn!(
                flag = "--relay-allocations",
                times,
                "evicting the oldest pairs of nodes: relay introduction limit reached; if both nodes \
                 use the relay, they must be introduced again"
            );
        }

        last_poll = now;
        sleep(POLL_INTERVAL).await;
    }
    std::future::pending::<()>().await;
}

fn log_clients(cause: &Cause, history: &RefusalHistory, since: Instant) {
    for refused in history.recent.iter().take_while(|refused| refused.last >= since) {
        let peer = refused.peer.map(display);
        debug!(reason = cause.code, user = refused.user, source = %refused.client, peer, "relay refusal");
    }
}

fn log_summary(cause: &Cause, history: &RefusalHistory, times: u64) {
    let Some(newest) = history.recent.front() else { return };
    let flag = cause.setting;
    let user = newest.user.as_str();
    let source = display(newest.client.ip());
    let peer = newest.peer.map(display);

    if cause.level == Level::WARN {
        warn!(flag, times, user, source, peer, "{}", cause.message);
    } else if cause.level == Level::INFO {
        info!(flag, times, user, source, peer, "{}", cause.message);
    }
}

impl Throttle {
    const fn new() -> Self {
        Self { bucket: TokenBucket::new(1, REPEAT_INTERVAL), logged: 0 }
    }

    /// Returns the increase since the last log message, if another message is due.
    fn due(&mut self, now: Instant, count: u64) -> Option<u64> {
        if count <= self.logged {
            return None;
        }

        self.bucket.pass(now)?;
        Some(count - std::mem::replace(&mut self.logged, count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_logged_at_once_and_then_counted_for_an_hour() {
        let mut throttle = Throttle::new();
        let start = Instant::now();
        let mut check = |after_s, count, expected| {
            assert_eq!(throttle.due(start + Duration::from_secs(after_s), count), expected);
        };

        check(0, 0, None);
        check(5, 2, Some(2));
        check(10, 9, None);
        check(3_700, 9, Some(7));
        check(7_400, 9, None);
        check(7_405, 10, Some(1));
    }
}

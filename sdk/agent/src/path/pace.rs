//! Rate limiting for connectivity checks, per destination address.
//!
//! Each ticket (the server's authorization for one hole punching attempt) already has its own limit
//! on checks. The limit in this module applies across all tickets, so a malicious server cannot
//! make nodes flood an address by issuing many tickets with the same candidate.

use std::net::SocketAddr;

use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::{SortedMap, SortedSet};
use web_time::{Duration, Instant};

/// Shortest time between two checks to one address. RFC 8445, section 14.2 has 50 ms between any two of a checklist
/// by default and allows 5 ms.
pub(super) const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The number of checks to one address that may be sent in a burst: those of two tickets.
const MAX_BURST: u32 = 48;
/// The time between further checks. The allowance returns gradually, so that a node which has used
/// it up during an outage still notices promptly when the outage is over.
const SUSTAINED_INTERVAL: Duration = Duration::from_millis(250);
/// The time after which a quiet address has its whole allowance again.
const REFILL_TIME: Duration = SUSTAINED_INTERVAL.saturating_mul(MAX_BURST);
/// Addresses remembered; the one that was quiet for longest is forgotten first.
const MAX_TARGETS: usize = 4_096;

/// The checks that were sent to one address.
#[derive(Debug)]
struct Target {
    last_check: Instant,
    checks: TokenBucket,
}

/// Limits the rate of checks to each address.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    targets: SortedMap<SocketAddr, Target>,
    by_age: SortedSet<(Instant, SocketAddr)>,
    /// The number of addresses to remember in addition to [`MAX_TARGETS`].
    pub(super) extra_capacity: usize,
}

impl Pacer {
    /// Returns whether the address has used up its allowance.
    pub(super) fn is_exhausted(&self, now: Instant, to: SocketAddr) -> bool {
        self.targets.get(&to).is_some_and(|target| now < target.checks.available_at(now))
    }

    /// Takes one check out of the address's budget.
    ///
    /// # Errors
    /// The earliest time to try again.
    pub(super) fn take(&mut self, now: Instant, to: SocketAddr) -> Result<(), Instant> {
        if let Some(target) = self.targets.get_mut(&to) {
            let allowed_at = target.checks.available_at(now).max(target.last_check + MIN_CHECK_INTERVAL);
            if now < allowed_at {
                return Err(allowed_at);
            }

            target.checks.pass(now);
            self.by_age.remove(&(target.last_check, to));
            target.last_check = now;
        } else {
            while let Some(&(last_check, oldest)) = self.by_age.first()
                && (last_check + REFILL_TIME < now || self.targets.len() >= MAX_TARGETS + self.extra_capacity)
            {
                self.by_age.pop_first();
                self.targets.remove(&oldest);
            }
            let mut checks = TokenBucket::new(MAX_BURST, SUSTAINED_INTERVAL);
            checks.pass(now);
            self.targets.insert(to, Target { last_check: now, checks });
        }
        self.by_age.insert((now, to));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    fn addr(n: usize) -> SocketAddr {
        SocketAddr::from(([20, 0, (n >> 8) as u8, n as u8], 1 + (n >> 16) as u16))
    }

    #[test]
    fn an_address_gets_a_burst_and_then_a_steady_rate() {
        let start = start_of_time();
        let mut pacer = Pacer::default();

        let times = (0..10_000).map(|ms| start + Duration::from_millis(ms));
        let sent: Vec<Instant> = times.filter(|now| pacer.take(*now, addr(1)).is_ok()).collect();
        assert_eq!(sent.len(), 48 + 39);

        let allowed_gaps = MIN_CHECK_INTERVAL..=SUSTAINED_INTERVAL;
        assert!(sent.windows(2).all(|pair| allowed_gaps.contains(&(pair[1] - pair[0]))));

        let last = sent[sent.len() - 1];
        assert_eq!(pacer.take(last, addr(1)), Err(last + SUSTAINED_INTERVAL));
        assert!(pacer.take(last, addr(2)).is_ok(), "each address has its own allowance");
    }

    #[test]
    fn memory_is_bounded() {
        let start = start_of_time();
        let mut pacer = Pacer::default();
        for n in 0..2 * MAX_TARGETS {
            assert!(pacer.take(start + Duration::from_micros(n as u64), addr(n)).is_ok());
        }
        assert_eq!((pacer.targets.len(), pacer.by_age.len()), (MAX_TARGETS, MAX_TARGETS));

        assert!(pacer.take(start + 2 * REFILL_TIME, addr(0)).is_ok());
        assert_eq!(pacer.targets.len(), 1, "expired entries are freed");
    }
}

//! Rate limiting for connectivity checks, per destination address.
//!
//! Each ticket (the server's authorization for one hole punching attempt) already has its own limit
//! on checks. The limit in this module applies across all tickets, so a malicious server cannot
//! make nodes flood an address by issuing many tickets with the same candidate.

use std::net::SocketAddr;

use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::{SortedMap, SortedSet};
use web_time::{Duration, Instant};

/// Shortest time between two checks to one address. RFC 8445, section 14.2 has 50 ms between any two of a checklist
/// by default and allows 5 ms.
pub(super) const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The span over which checks to one address are counted.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Checks to one address within [`RATE_WINDOW`]: those of two tickets.
const MAX_CHECKS_PER_WINDOW: u32 = 48;
/// Addresses remembered; the one that was quiet for longest is forgotten first.
const MAX_TARGETS: usize = 4_096;

/// The checks that were sent to one address.
#[derive(Debug)]
struct Target {
    last_check: Instant,
    checks: FixedWindow,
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
    /// Returns whether the address has received all the checks that the current window allows.
    pub(super) fn is_exhausted(&self, now: Instant, to: SocketAddr) -> bool {
        self.targets.get(&to).is_some_and(|target| target.checks.clone().take(now).is_err())
    }

    /// Takes one check out of the address's budget.
    ///
    /// # Errors
    /// The earliest time to try again.
    pub(super) fn take(&mut self, now: Instant, to: SocketAddr) -> Result<(), Instant> {
        if let Some(target) = self.targets.get_mut(&to) {
            target.checks.advance(now);
            if now < target.last_check + MIN_CHECK_INTERVAL {
                return Err(target.last_check + MIN_CHECK_INTERVAL);
            }
            target.checks.take(now)?;
            self.by_age.remove(&(target.last_check, to));
            target.last_check = now;
        } else {
            while let Some(&(last_check, oldest)) = self.by_age.first()
                && (last_check + RATE_WINDOW < now || self.targets.len() >= MAX_TARGETS + self.extra_capacity)
            {
                self.by_age.pop_first();
                self.targets.remove(&oldest);
            }
            let mut checks = FixedWindow::new(MAX_CHECKS_PER_WINDOW, RATE_WINDOW);
            checks.take(now)?;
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
    fn one_address_is_paced_and_counted() {
        let start = start_of_time();
        let mut pacer = Pacer::default();
        let mut sent = 0;
        for ms in 0..10_000 {
            let now = start + Duration::from_millis(ms);
            match pacer.take(now, addr(1)) {
                Ok(()) => sent += 1,
                Err(again) => assert!(again > now, "asking again at the time given can succeed"),
            }
        }
        assert_eq!(sent, MAX_CHECKS_PER_WINDOW);
        assert!(pacer.take(start + RATE_WINDOW, addr(1)).is_ok());
        assert!(pacer.take(start + RATE_WINDOW, addr(2)).is_ok(), "each address has its own budget");
        assert_eq!(pacer.take(start + RATE_WINDOW, addr(2)), Err(start + RATE_WINDOW + MIN_CHECK_INTERVAL));
    }

    #[test]
    fn memory_is_bounded() {
        let start = start_of_time();
        let mut pacer = Pacer::default();
        for n in 0..2 * MAX_TARGETS {
            assert!(pacer.take(start + Duration::from_micros(n as u64), addr(n)).is_ok());
        }
        assert_eq!((pacer.targets.len(), pacer.by_age.len()), (MAX_TARGETS, MAX_TARGETS));

        assert!(pacer.take(start + 2 * RATE_WINDOW, addr(0)).is_ok());
        assert_eq!(pacer.targets.len(), 1, "expired entries are freed");
    }
}

//! Rate limits on relayed bytes, per allocation, per user, per source and for the whole server.
//!
//! Each limit is stored as the time at which a leaky bucket would be empty. The per-allocation
//! limit is a plain integer, while the others are shared by all shards. If the shared limits were
//! charged for every packet, cores that relay for the same user would constantly contend for one
//! cache line. Instead, bytes are reserved from the shared limits in advance, a few kilobytes at a
//! time. A limit can be exceeded by at most the number of bytes that have been reserved but not yet
//! used.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::relay::RelayLimits;

/// The most bytes bought at once. A busy client buys for about a dozen packets.
const MAX_PURCHASE: u64 = 16 * 1024;
/// A purchase is at most this part of a burst, so that small rates stay exact.
const PURCHASES_PER_BURST: u64 = 64;

/// Bytes per second, and a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteRate {
    per_s: u64,
    burst: u64,
}

impl ByteRate {
    /// `per_s` bytes per second, `burst` of them at once. A burst is at most 4 GiB.
    #[must_use]
    pub const fn new(per_s: u64, burst: u64) -> Self {
        const MAX_BURST: u64 = u32::MAX as u64;
        Self { per_s, burst: if burst < MAX_BURST { burst } else { MAX_BURST } }
    }

    pub(crate) const fn burst(self) -> u64 {
        self.burst
    }

    pub(crate) const fn is_usable(self) -> bool {
        self.per_s > 0 && self.burst > 0
    }
}

/// A [`ByteRate`] as times, so that checking it takes no division.
#[derive(Clone, Copy)]
pub(crate) struct Meter {
    /// The time that the rate takes for one byte, in 2^-32 nanoseconds.
    byte_ns: u64,
    /// The time that it takes for a burst.
    burst_ns: u64,
    purchase: u64,
}

impl Meter {
    pub(crate) const fn new(rate: ByteRate) -> Self {
        const NANOS_PER_S: u64 = 1_000_000_000;
        let byte_ns = (NANOS_PER_S << 32) / rate.per_s;
        let part = rate.burst / PURCHASES_PER_BURST;
        let purchase = if part < MAX_PURCHASE { part } else { MAX_PURCHASE };
        let mut meter = Self { byte_ns, burst_ns: 0, purchase };
        meter.burst_ns = meter.nanos(rate.burst);
        meter
    }

    /// The time that the rate takes for `bytes`, up to 4 GiB.
    #[inline]
    const fn nanos(self, bytes: u64) -> u64 {
        ((bytes as u128 * self.byte_ns as u128) >> 32) as u64
    }

    /// Bytes to buy at once.
    pub(crate) const fn purchase(self) -> u64 {
        self.purchase
    }

    /// When the bucket is empty after `bytes` more, or `None` if it would overflow.
    #[inline]
    pub(crate) const fn next(self, empty_ns: u64, now_ns: u64, bytes: u64) -> Option<u64> {
        let start_ns = if empty_ns > now_ns { empty_ns } else { now_ns };
        let end_ns = start_ns.saturating_add(self.nanos(bytes));
        if end_ns - now_ns <= self.burst_ns { Some(end_ns) } else { None }
    }

    /// When the bucket is empty with `bytes` fewer.
    pub(crate) const fn before(self, empty_ns: u64, bytes: u64) -> u64 {
        empty_ns.saturating_sub(self.nanos(bytes))
    }
}

/// A rate that several shards use.
#[derive(Debug, Default)]
pub(crate) struct Account {
    empty_ns: AtomicU64,
    /// The latest time that any shard has passed in. A shard reads the clock once per batch. If it
    /// is then preempted, the other shards' charges lie in its future and look like a full bucket.
    latest_ns: AtomicU64,
}

impl Account {
    pub(crate) fn take(&self, meter: Meter, now_ns: u64, bytes: u64) -> bool {
        self.latest_ns.fetch_max(now_ns, Ordering::Relaxed);

        // With these orderings, a shard that sees a charge also sees the time of that charge.
        let next = |empty_ns| meter.next(empty_ns, self.latest_ns.load(Ordering::Relaxed), bytes);
        self.empty_ns.try_update(Ordering::Release, Ordering::Acquire, next).is_ok()
    }

    /// True if the whole burst is available again.
    pub(crate) fn has_recovered(&self, now_ns: u64) -> bool {
        self.empty_ns.load(Ordering::Relaxed) <= now_ns
    }

    /// Undoes [`Self::take`].
    pub(crate) fn give_back(&self, meter: Meter, bytes: u64) {
        self.empty_ns.update(Ordering::Relaxed, Ordering::Relaxed, |empty_ns| meter.before(empty_ns, bytes));
    }
}

/// Bytes that were bought and not used yet.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Prepaid(u64);

impl Prepaid {
    /// Ensures that the prepaid balance covers `bytes`. If it is short, buys `purchase` bytes to cover the
    /// next packets too, or only the shortfall if the rate limit refuses that many.
    #[inline]
    pub(crate) fn cover<E>(
        &mut self,
        bytes: u64,
        purchase: u64,
        buy: impl Fn(u64) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.0 >= bytes { Ok(()) } else { self.buy(bytes - self.0, purchase, buy) }
    }

    #[cold]
    fn buy<E>(&mut self, short: u64, purchase: u64, buy: impl Fn(u64) -> Result<(), E>) -> Result<(), E> {
        let bought = if purchase > short && buy(purchase).is_ok() {
            purchase
        } else {
            buy(short)?;
            short
        };
        self.0 += bought;
        Ok(())
    }

    /// Consumes bytes that [`Self::cover`] has reserved.
    #[inline]
    pub(crate) const fn spend(&mut self, bytes: u64) {
        self.0 = self.0.saturating_sub(bytes);
    }
}

/// All rates, and the bytes that this shard has bought of the server's.
pub(crate) struct Meters {
    pub(crate) allocation: Meter,
    pub(crate) user: Meter,
    pub(crate) source: Meter,
    pub(crate) server: Meter,
    pub(crate) prepaid: Prepaid,
}

impl Meters {
    /// Meters for these limits. Bytes bought earlier stay valid; they are a few kilobytes.
    pub(crate) const fn new(limits: &RelayLimits, prepaid: Prepaid) -> Self {
        Self {
            allocation: Meter::new(limits.rate),
            user: Meter::new(limits.rate_per_user),
            source: Meter::new(limits.rate_per_source),
            server: Meter::new(limits.rate_total),
            prepaid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meter_enforces_rate_and_burst() {
        let check = |per_s: u64, burst: u64, bytes: u64, count: usize| {
            let meter = Meter::new(ByteRate::new(per_s, burst));
            let mut empty_ns = 0;
            let mut take = || {
                empty_ns = meter.next(empty_ns, 0, bytes)?;
                Some(())
            };
            let taken = (0..=count).map_while(|_| take()).count();
            assert_eq!(taken, count, "{per_s} {burst} {bytes}");
        };
        check(1, 1, 1, 1);
        check(1000, 3000, 500, 6);
        check(3, 10, 3, 3);
        check(12_500_000, 2_500_000, 1200, 2083);
        check(1 << 40, u64::MAX, u64::from(u32::MAX), 1);
        check(7, 1000, 1001, 0);
    }

    #[test]
    fn a_shard_with_an_outdated_time_can_use_the_rest_of_the_burst() {
        let meter = Meter::new(ByteRate::new(5000, 1000));
        let account = Account::default();
        assert!(account.take(meter, 2 * meter.burst_ns, 100));

        assert!(account.take(meter, 0, 900));
        assert!(!account.take(meter, 0, 1));
    }

    #[test]
    fn prepaid_bytes_are_consumed() {
        let meter = Meter::new(ByteRate::new(64_000, 64_000));
        let account = Account::default();
        let mut prepaid = Prepaid::default();
        let buy = |bytes| if account.take(meter, 0, bytes) { Ok(()) } else { Err(()) };
        let packets = (0..).map_while(|_| {
            prepaid.cover(300, meter.purchase, buy).ok()?;
            prepaid.spend(300);
            Some(300)
        });
        assert_eq!(packets.sum::<u64>(), 63_900);
        account.give_back(meter, 500);
        assert!(prepaid.cover(300, meter.purchase, buy).is_ok());
    }
}

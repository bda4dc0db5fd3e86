//! Rate limits on responses, which prevent the server from being used in reflection attacks.
//!
//! A STUN server responds to unauthenticated requests. If the source address of a request is
//! spoofed, the response goes to a victim. Three budgets limit how much traffic a victim can
//! receive:
//!
//! * The **source** budget limits responses to a single source. The default is 200 per second with
//!   a burst of 400, which amounts to 6.4 kB/s of minimal ("plain") Binding responses. That is too
//!   little for an attack, but enough for 4,000 nodes behind one carrier-grade NAT that each
//!   refresh every 20 s. A source is an IPv4 address or an IPv6 /64, because anyone who controls
//!   one address in a /64 usually controls all of them. A request with a valid nonce has proven its
//!   source address, so it is counted separately, per address and port. A flood that spoofs a
//!   client's address therefore cannot lock that client out. Sources are never banned; an exhausted
//!   budget simply refills over time.
//! * The **amplified** budget limits responses that are larger than their request. The plain
//!   Binding response is exempt; it is only 1.6 times the size of the smallest request (2.2 times
//!   over IPv6). When this budget is exhausted, Binding responses are reduced to the plain form and
//!   authentication challenges are dropped. Requests with a username issued by this server are
//!   unaffected, because they are always at least as large as the response.
//! * The **redirected** budget limits responses that are sent to a port other than the request's
//!   source port, or from a listener other than the one that received the request (RFC 5780). When
//!   this budget is exhausted, such requests are dropped. Responding normally would mislead the
//!   client about its NAT's behavior.
//!
//! Sources are tracked in a fixed-size count-min sketch with two rows, which stores no addresses.
//! Each slot holds the time at which a leaky bucket would be empty (GCRA), and a source gets a
//! response as long as at least one of its two slots allows it. To lock out another source, an
//! attacker has to saturate both of its slots. The hash is keyed, so the attacker cannot compute
//! which slots those are. With `h` saturated sources, the probability of success is
//! `(h / slots)^2`.

use std::hash::Hasher;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use siphasher::sip::SipHasher13;

use crate::shared::Shared;

const NANOS_PER_S: u64 = 1_000_000_000;

/// A steady rate and a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    per_s: u32,
    burst: u32,
}

impl Rate {
    /// `per_s` responses a second, `burst` of them at once.
    #[must_use]
    pub const fn new(per_s: u32, burst: u32) -> Self {
        Self { per_s, burst }
    }

    /// No bound at all; for benchmarks, and for servers that strangers cannot reach.
    #[must_use]
    pub const fn unlimited() -> Self {
        Self::new(u32::MAX, u32::MAX)
    }

    pub(crate) const fn is_usable(self) -> bool {
        self.per_s > 0 && self.burst > 0
    }

    /// The time at which the bucket is empty after one more response, or `None` if the rate allows none now.
    pub(crate) fn next(self, empty_ns: u64, now_ns: u64) -> Option<u64> {
        self.gcra(true).next(empty_ns, now_ns)
    }

    /// Converts the rate to its GCRA parameters. The interval of an unlimited rate is rounded down to 0.
    const fn gcra(self, is_lone: bool) -> Gcra {
        let interval_ns = NANOS_PER_S / self.per_s as u64;
        Gcra { interval_ns, tolerance_ns: interval_ns * (self.burst as u64 - 1), is_lone }
    }
}

/// A [`Rate`] as parameters of the generic cell rate algorithm, so that checking it takes no division.
#[derive(Clone, Copy)]
struct Gcra {
    /// The emission interval: each response postpones the time at which the bucket is empty by this much.
    interval_ns: u64,
    /// How far ahead that time may be before a response is refused.
    tolerance_ns: u64,
    /// There is only one shard, so that no atomic exchange is needed. That saves a tenth of the time of a plain Binding.
    is_lone: bool,
}

impl Gcra {
    /// Charges one response, unless the rate allows none now. With several shards the time is exchanged only if it is still
    /// the one from which the new one was computed, so that together they get no more than one shard alone. Nothing else is
    /// published with it, so relaxed ordering is enough.
    #[inline]
    fn take(self, empty_ns: &AtomicU64, now_ns: u64) -> bool {
        if !self.is_lone {
            return self.take_among_others(empty_ns, now_ns);
        }
        let next = self.next(empty_ns.load(Ordering::Relaxed), now_ns);
        next.inspect(|next| empty_ns.store(*next, Ordering::Relaxed)).is_some()
    }

    #[inline(never)]
    fn take_among_others(self, empty_ns: &AtomicU64, now_ns: u64) -> bool {
        let next = |empty_ns| self.next(empty_ns, now_ns);
        empty_ns.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }

    /// The time at which the bucket is empty after one more response, or `None` if the rate allows none now.
    #[inline]
    fn next(self, empty_ns: u64, now_ns: u64) -> Option<u64> {
        let start_ns = empty_ns.max(now_ns);
        (start_ns - now_ns <= self.tolerance_ns).then(|| start_ns + self.interval_ns)
    }
}

/// The key under which a response is charged to the source budget.
#[derive(Debug, Clone, Copy)]
pub(crate) enum BudgetKey {
    /// An unproven source address, which may be spoofed.
    Unproven(IpAddr),
    /// A source that has proven to receive there, by a nonce or by TCP's handshake.
    Proven(SocketAddr),
}

/// One shard's access to the three budgets.
pub(crate) struct Budgets {
    shared: Shared,
}

impl Budgets {
    pub(crate) fn new(shared: Shared) -> Self {
        Self { shared }
    }

    /// Charges one response to a source's budget. False if it is spent.
    pub(crate) fn take_source(&self, now: Instant, budget_key: BudgetKey) -> bool {
        self.shared.budgets().sources.take(self.nanos(now), budget_key)
    }

    /// Charges one response that is longer than its request.
    pub(crate) fn take_amplified(&self, now: Instant) -> bool {
        self.shared.budgets().amplified.take(self.nanos(now))
    }

    /// Charges one response that goes to another port or leaves from another listener than the request's.
    pub(crate) fn take_redirected(&self, now: Instant) -> bool {
        self.shared.budgets().redirected.take(self.nanos(now))
    }

    fn nanos(&self, now: Instant) -> u64 {
        // The slots start at 1, so time does too.
        self.shared.nanos(now) + 1
    }
}

/// The budgets, which all shards of a server share.
pub(crate) struct SharedBudgets {
    sources: SourceTable,
    amplified: Bucket,
    redirected: Bucket,
}

impl SharedBudgets {
    pub(crate) fn new(limits: &crate::config::Limits, key: &[u8; 16], is_lone: bool) -> Self {
        Self {
            sources: SourceTable::new(limits.source.gcra(is_lone), limits.source_slots, key),
            amplified: Bucket::new(limits.amplified.gcra(is_lone)),
            redirected: Bucket::new(limits.redirected.gcra(is_lone)),
        }
    }
}

/// A single budget for all sources together.
struct Bucket {
    gcra: Gcra,
    empty_ns: AtomicU64,
}

impl Bucket {
    const fn new(gcra: Gcra) -> Self {
        Self { gcra, empty_ns: AtomicU64::new(1) }
    }

    fn take(&self, now_ns: u64) -> bool {
        self.gcra.take(&self.empty_ns, now_ns)
    }
}

/// A budget for each source, in constant memory.
struct SourceTable {
    gcra: Gcra,
    hasher: SipHasher13,
    rows: [Box<[AtomicU64]>; 2],
    mask: u32,
}

impl SourceTable {
    fn new(gcra: Gcra, slots: u32, key: &[u8; 16]) -> Self {
        let slots = slots.next_power_of_two();
        // A value that is not zero has the memory allocated now, so that a flood does not increase resident memory.
        let row = || (0..slots).map(|_| AtomicU64::new(1)).collect();
        Self { gcra, hasher: SipHasher13::new_with_key(key), rows: [row(), row()], mask: slots - 1 }
    }

    fn take(&self, now_ns: u64, budget_key: BudgetKey) -> bool {
        let hash = self.hash(budget_key);
        let mut allowed = false;
        // The two halves of one hash are the two independent hashes of the sketch. Only a slot that allows the response is
        // charged, so that a full slot does not fill the other one too.
        for (row, half) in self.rows.iter().zip([hash as u32, (hash >> 32) as u32]) {
            allowed |= self.gcra.take(&row[(half & self.mask) as usize], now_ns);
        }
        allowed
    }

    fn hash(&self, budget_key: BudgetKey) -> u64 {
        let mut hasher = self.hasher;
        match budget_key {
            BudgetKey::Unproven(IpAddr::V4(ip)) => hasher.write_u32(ip.to_bits()),
            BudgetKey::Unproven(IpAddr::V6(ip)) => hasher.write_u64((ip.to_bits() >> 64) as u64),
            BudgetKey::Proven(addr) => {
                match addr.ip() {
                    IpAddr::V4(ip) => hasher.write_u32(ip.to_bits()),
                    IpAddr::V6(ip) => hasher.write_u128(ip.to_bits()),
                }
                hasher.write_u16(addr.port());
            }
        }
        hasher.finish()
    }
}

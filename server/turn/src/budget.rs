//! Bounds on the responses that the server sends, so that it cannot be used to flood somebody.
//!
//! A STUN server responds to strangers, and the source address of a stranger's request may be spoofed: the response then
//! goes to a victim. Three budgets bound what a victim can get:
//!
//! * **source**: responses to one source. The default is 200 a second with a burst of 400. That is 6.4 kB/s of plain responses:
//!   too little for an attack, and enough for 4,000 nodes behind one carrier NAT that refresh every 20 s. A source is an IPv4
//!   address or an IPv6 /64, since somebody who has one address of a /64 usually has all of them. A request with a valid nonce
//!   has proven its source. It is counted by address and port and apart from unproven requests, so a flood that is spoofed in a
//!   client's name does not cut that client off. Nobody is blocked: a budget that is spent goes on refilling.
//! * **amplified**: responses that are longer than their request, except the plain Binding response, which has 1.6 times
//!   the length of the shortest request (2.2 times over IPv6). When this budget is spent, Binding responses are reduced to
//!   the plain one and challenges are not sent. It does not concern clients whose request is as long as the response,
//!   which is any request with a username that this server mints.
//! * **redirected**: responses to another port or from another listener than the request's (RFC 5780). When this budget is
//!   spent, such requests get no response, since a plain response would be a wrong measurement.
//!
//! The table of sources has a fixed size and contains no addresses. It is a count-min sketch of two rows. Each slot is the time
//! at which a bucket that drains at the rate would be empty (GCRA), and a source gets a response while at least one of its two
//! slots allows it. To cut off somebody else, an attacker has to fill both of that source's slots. The attacker cannot compute
//! which ones they are, because the hash is keyed: with h saturated sources the chance is (h / slots) squared.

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

//! Tracks which relay ports are free and which shard owns each port in use.
//!
//! All shards take ports from one lock-free pool, so even a small range can be fully used no matter
//! how clients are distributed across shards. Free ports are stored in a bitmap of 64-bit words. A
//! search for a free port reads at most 1,024 words, even if only one port is left.
//!
//! If a port cannot be opened because another process is using it, the pool skips that port for
//! [`RETRY_NS`] before trying it again.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;

use crate::relay::shared_ports::Tenancy;
use crate::relay::{DEFAULT_PORTS, Family, RelayConfig, RelayIp};
use crate::shared::{MAX_SHARDS, ShardId};

/// How long a port that another program has is not tried again. Then opening one more time each of at most 65,535 such
/// ports costs some percent of one core.
const RETRY_NS: u64 = 10_000_000_000;

/// The port numbers that a client accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parity {
    Any,
    /// EVEN-PORT (RFC 8656, section 18.7).
    Even,
    /// EVEN-PORT with its reserve bit: the next port has to be free too.
    EvenWithNext,
}

/// In the table of shards: no shard has this port. All other values are the shard's number plus one.
const NO_SHARD: u8 = 0;
const _: () = assert!(MAX_SHARDS < u8::MAX);

/// One bit for each port number, from a multiple of 64 on.
type Bits = Box<[AtomicU64]>;
/// Ports in one word of [`Bits`].
const WORD_BITS: usize = 64;
/// The even ports of a word, since each word begins with an even one.
const EVEN: u64 = 0x5555_5555_5555_5555;

/// The relay ports of one address family. Nothing else is published with these atomics, so relaxed ordering is enough: a shard
/// learns from its shell or by a message what it may do with a port.
struct FamilyPorts {
    first: u16,
    /// By port, counted from `first`.
    shards: Box<[AtomicU8]>,
    free: Bits,
    /// Ports that another program had when they were tried.
    taken: Bits,
    /// When the `taken` ports are offered again, in nanoseconds since the shards' epoch.
    retry_ns: AtomicU64,
}

/// All relay ports.
pub(crate) struct PortPool([Option<Arc<FamilyPorts>>; 2]);

/// A port that one shard has, until this is dropped.
pub(crate) struct PortLease {
    ports: Arc<FamilyPorts>,
    /// The address that its family had when the port was taken.
    ip: RelayIp,
    port: u16,
    /// Another program has the port.
    is_taken: bool,
    /// Set if peers know the allocation by a shared port instead of this one.
    pub(crate) tenancy: Option<Tenancy>,
}

impl PortPool {
    pub(crate) fn new(config: &RelayConfig) -> Self {
        let range = config.ports.clone().unwrap_or(DEFAULT_PORTS);
        let words = word_of(*range.end()) - word_of(*range.start()) + 1;
        let family = |ip: Option<RelayIp>| {
            let bits = || (0..words).map(|_| AtomicU64::new(0)).collect();
            ip?;
            let ports = FamilyPorts {
                first: *range.start(),
                shards: range.clone().map(|_| AtomicU8::new(NO_SHARD)).collect(),
                free: bits(),
                taken: bits(),
                retry_ns: AtomicU64::new(0),
            };
            range.clone().for_each(|port| ports.release(&ports.free, port));
            Some(Arc::new(ports))
        };
        Self([family(config.ipv4), family(config.ipv6)])
    }

    /// Never gives this port to a client.
    pub(crate) fn withhold(&self, port: u16) {
        for ports in self.0.iter().flatten() {
            if let Some((word, bit)) = ports.bit(port) {
                ports.free[word].fetch_and(!bit, Ordering::Relaxed);
            }
        }
    }

    /// How many ports a family has, free or not; none if there are no relayed addresses of it.
    pub(crate) fn count(&self, family: Family) -> usize {
        self.family(family).map_or(0, |ports| ports.shards.len())
    }

    /// Takes a free port of `ip`, the next one after a random number. Nobody can guess it and send there before the client
    /// knows it (RFC 8656, section 7.2). With [`Parity::EvenWithNext`] the port behind it is taken as well.
    pub(crate) fn take(
        &self,
        ip: RelayIp,
        parity: Parity,
        shard: ShardId,
        random: &mut ChaCha20Rng,
        now_ns: u64,
    ) -> Option<(PortLease, Option<PortLease>)> {
        let ports = self.family(Family::of(ip.seen))?;
        ports.offer_taken(now_ns);
        let start = random.next_u32() as usize % ports.shards.len();
        let port = ports.take(ports.first + start as u16, parity)?;
        let lease = |port: u16| {
            ports.shards[usize::from(port - ports.first)].store(shard.0 + 1, Ordering::Relaxed);
            PortLease { ports: Arc::clone(ports), ip, port, is_taken: false, tenancy: None }
        };
        let next = (parity == Parity::EvenWithNext).then(|| lease(port + 1));
        Some((lease(port), next))
    }

    /// The shard that has the port of this relayed address.
    #[inline]
    pub(crate) fn shard_of(&self, relayed: SocketAddr) -> Option<ShardId> {
        let ports = self.family(Family::of(relayed.ip()))?;
        match ports.shard(relayed.port())? {
            NO_SHARD => None,
            shard => Some(ShardId(shard - 1)),
        }
    }

    /// True if a shard has this port of the family.
    #[inline]
    pub(crate) fn is_leased(&self, family: Family, port: u16) -> bool {
        let shard = self.family(family).and_then(|ports| ports.shard(port));
        shard.is_some_and(|shard| shard != NO_SHARD)
    }

    /// Returns `true` if the port is in the range of relayed addresses.
    pub(crate) fn includes(&self, family: Family, port: u16) -> bool {
        self.family(family).and_then(|ports| ports.shard(port)).is_some()
    }

    /// The index of a relayed address among its family's ports.
    #[inline]
    pub(crate) fn index(&self, relayed: SocketAddr) -> Option<usize> {
        let ports = self.family(Family::of(relayed.ip()))?;
        relayed.port().checked_sub(ports.first).map(usize::from)
    }

    #[inline]
    fn family(&self, family: Family) -> Option<&Arc<FamilyPorts>> {
        self.0[family.index()].as_ref()
    }
}

impl FamilyPorts {
    /// Takes the first suitable port from `start` on, and from the first port on if there is none behind it.
    fn take(&self, start: u16, parity: Parity) -> Option<u16> {
        let (start_word, start_bit) = self.bit(start)?;
        let from_start = !(start_bit - 1);
        let words = self.free.len();
        let later = (start_word + 1..words).chain(0..start_word).map(|word| (word, u64::MAX));
        let all = [(start_word, from_start)].into_iter().chain(later).chain([(start_word, !from_start)]);
        all.into_iter().find_map(|(word, mask)| {
            let bit = take_bit(&self.free[word], mask, parity)?;
            Some(((word_of(self.first) + word) * WORD_BITS) as u16 + bit as u16)
        })
    }

    /// Offers the ports again that another program had, once it is time.
    fn offer_taken(&self, now_ns: u64) {
        let due_ns = self.retry_ns.load(Ordering::Relaxed);
        let is_ours = now_ns >= due_ns
            && self
                .retry_ns
                .compare_exchange(due_ns, now_ns + RETRY_NS, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok();
        if is_ours {
            for (taken, free) in self.taken.iter().zip(&self.free) {
                free.fetch_or(taken.swap(0, Ordering::Relaxed), Ordering::Relaxed);
            }
        }
    }

    /// Sets a port's bit.
    fn release(&self, bits: &Bits, port: u16) {
        if let Some((word, bit)) = self.bit(port) {
            bits[word].fetch_or(bit, Ordering::Relaxed);
        }
    }

    /// Where a port's bit is, if the port is in the range.
    fn bit(&self, port: u16) -> Option<(usize, u64)> {
        let index = port.checked_sub(self.first).filter(|index| usize::from(*index) < self.shards.len());
        index.map(|_| (word_of(port) - word_of(self.first), 1 << (usize::from(port) % WORD_BITS)))
    }

    #[inline]
    fn shard(&self, port: u16) -> Option<u8> {
        let shard = self.shards.get(usize::from(port.checked_sub(self.first)?))?;
        Some(shard.load(Ordering::Relaxed))
    }
}

const fn word_of(port: u16) -> usize {
    port as usize / WORD_BITS
}

/// Clears the lowest suitable bit of a word, and the one above it if that is asked, and returns its number.
fn take_bit(word: &AtomicU64, mask: u64, parity: Parity) -> Option<u32> {
    loop {
        let free = word.load(Ordering::Relaxed);
        let (suitable, width) = match parity {
            Parity::Any => (free, 0b1),
            Parity::Even => (free & EVEN, 0b1),
            Parity::EvenWithNext => (free & free >> 1 & EVEN, 0b11),
        };
        let suitable = suitable & mask;
        if suitable == 0 {
            return None;
        }
        let bit = suitable.trailing_zeros();
        let without = free & !(width << bit);
        // If another shard was faster, the word is looked at again.
        if word.compare_exchange(free, without, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            return Some(bit);
        }
    }
}

impl PortLease {
    /// The relayed address as peers know it.
    pub(crate) fn seen(&self) -> SocketAddr {
        SocketAddr::new(self.ip.seen, self.tenancy.as_ref().map_or(self.port, Tenancy::port))
    }

    /// The address to open.
    pub(crate) fn bind(&self) -> SocketAddr {
        SocketAddr::new(self.ip.bind, self.port)
    }

    /// The port's index among its family's ports.
    pub(crate) fn index(&self) -> usize {
        usize::from(self.port - self.ports.first)
    }

    pub(crate) fn family(&self) -> Family {
        Family::of(self.ip.seen)
    }

    /// Gives the port to another shard, to which this lease is to be sent.
    pub(crate) fn hand_to(&self, shard: ShardId) {
        self.ports.shards[self.index()].store(shard.0 + 1, Ordering::Relaxed);
    }

    /// Another program has the port: once this is dropped, it is not tried again for a while.
    pub(crate) fn set_aside(&mut self) {
        self.is_taken = true;
    }
}

impl Drop for PortLease {
    fn drop(&mut self) {
        // The router must stop using this port before another allocation can take it.
        self.tenancy = None;
        self.ports.shards[self.index()].store(NO_SHARD, Ordering::Relaxed);
        self.ports.release(if self.is_taken { &self.ports.taken } else { &self.ports.free }, self.port);
    }
}

impl PartialEq for PortLease {
    fn eq(&self, other: &Self) -> bool {
        self.seen() == other.seen()
    }
}

impl Eq for PortLease {}

impl fmt::Debug for PortLease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PortLease({})", self.seen())
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    const IP: RelayIp = {
        let ip = std::net::IpAddr::V4(std::net::Ipv4Addr::new(20, 0, 0, 9));
        RelayIp { bind: ip, seen: ip }
    };

    fn pool(ports: std::ops::RangeInclusive<u16>) -> PortPool {
        PortPool::new(&RelayConfig { ipv4: Some(IP), ports: Some(ports), ..RelayConfig::default() })
    }

    /// Every port of the range is found, whatever the range and the parity, and none outside of it.
    #[test]
    fn a_range_is_used_completely() {
        let check = |ports: std::ops::RangeInclusive<u16>, parity: Parity, expected: Vec<u16>| {
            let (pool, mut random) = (pool(ports.clone()), ChaCha20Rng::from_seed([1; 32]));
            let mut take = || pool.take(IP, parity, ShardId(0), &mut random, 0);
            let leases: Vec<_> = std::iter::from_fn(&mut take).collect();
            let mut found: Vec<_> = leases.iter().map(|(lease, _)| lease.seen().port()).collect();
            found.sort_unstable();
            assert_eq!(found, expected, "{ports:?} {parity:?}");
            let next = leases.iter().all(|(lease, next)| {
                next.as_ref().map(PortLease::index)
                    == (parity == Parity::EvenWithNext).then(|| lease.index() + 1)
            });
            assert!(next, "{ports:?} {parity:?}");
        };
        let even =
            |ports: std::ops::RangeInclusive<u16>| ports.filter(|port| port.is_multiple_of(2)).collect();
        for ports in [1..=1, 63..=64, 50_001..=50_200, 65_500..=65_535] {
            check(ports.clone(), Parity::Any, ports.clone().collect());
            check(ports.clone(), Parity::Even, even(ports));
        }
        check(1..=1, Parity::EvenWithNext, vec![]);
        check(63..=66, Parity::EvenWithNext, vec![64]);
        check(65_500..=65_535, Parity::EvenWithNext, even(65_500..=65_535));
    }

    #[test]
    fn a_port_of_another_program_is_offered_again_later() {
        let (pool, mut random) = (pool(50_000..=50_001), ChaCha20Rng::from_seed([1; 32]));
        let mut take = |now_ns| pool.take(IP, Parity::Any, ShardId(0), &mut random, now_ns);
        let (mut first, _) = take(0).unwrap();
        let (second, _) = take(0).unwrap();
        first.set_aside();
        drop(first);
        assert!(take(RETRY_NS - 1).is_none());
        drop(second);
        assert!(take(RETRY_NS - 1).is_some());
        let both = [take(RETRY_NS), take(RETRY_NS)];
        assert!(both.iter().all(Option::is_some));
    }
}

//! Hash functions for the relay's tables.
//!
//! All of them are keyed to resist hash flooding, since clients choose their own addresses and
//! usernames. The tables are never iterated, so the order of their entries does not affect
//! behavior.

use std::hash::Hasher;
use std::net::{IpAddr, SocketAddr};

use hashbrown::HashTable;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;
use siphasher::sip::SipHasher13;

use crate::five_tuple::FiveTuple;

/// A table that is not larger than this is never shrunk.
const MIN_SHRINK_CAPACITY: usize = 64;

/// Hashes 5-tuples by multiplication with secret numbers: the upper half of `(b + sum of a * x) mod 2^128`. This is strongly
/// universal (Dietzfelbinger, "Universal hashing and k-wise independent random variables via integer arithmetic without
/// primes"): without the numbers nobody can find addresses that collide more often than by chance. It is computed for each
/// packet, and takes a tenth of the time of SipHash.
#[derive(Clone, Copy)]
pub(crate) struct ClientHasher {
    a: [u128; 3],
    b: u128,
}

impl ClientHasher {
    pub(crate) fn new(random: &mut ChaCha20Rng) -> Self {
        let mut number = || u128::from(random.next_u64()) << 64 | u128::from(random.next_u64());
        Self { a: [number(), number(), number()], b: number() }
    }

    #[inline]
    pub(super) fn hash(&self, tuple: &FiveTuple) -> u64 {
        // The server's address is left out: hardly any client uses two of them from one port.
        let rest = u64::from(tuple.listener.0) << 16 | u64::from(tuple.client.port());
        let words = match tuple.client {
            SocketAddr::V4(source) => [rest << 32 | u64::from(source.ip().to_bits()), 0, 0],
            SocketAddr::V6(source) => {
                let ip = source.ip().to_bits();
                // The highest bit keeps IPv6 addresses apart from IPv4 ones.
                [rest | 1 << 63, ip as u64, (ip >> 64) as u64]
            }
        };
        let products = self.a.iter().zip(words).map(|(a, word)| a.wrapping_mul(word.into()));
        (products.fold(self.b, u128::wrapping_add) >> 64) as u64
    }
}

/// The hash of a user's name.
pub(super) fn user_hash(mut hasher: SipHasher13, user: &str) -> u64 {
    hasher.write(user.as_bytes());
    hasher.finish()
}

/// The hash of a source, which is an IPv4 address or an IPv6 /64.
pub(super) fn source_hash(mut hasher: SipHasher13, source: IpAddr) -> u64 {
    match source {
        IpAddr::V4(ip) => hasher.write_u32(ip.to_bits()),
        IpAddr::V6(ip) => hasher.write_u64((ip.to_bits() >> 64) as u64),
    }
    hasher.finish()
}

/// Removes a value, and shrinks the table when it is less than a quarter full. So the cost of moving the others is a fixed
/// number of moves for each removal.
pub(super) fn remove<T>(
    table: &mut HashTable<T>,
    hash: u64,
    is_it: impl FnMut(&T) -> bool,
    rehash: impl Fn(&T) -> u64,
) {
    if let Ok(entry) = table.find_entry(hash, is_it) {
        entry.remove();
    }
    if table.capacity() > MIN_SHRINK_CAPACITY && table.len() < table.capacity() / 4 {
        table.shrink_to(table.len() * 2, rehash);
    }
}

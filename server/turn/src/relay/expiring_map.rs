//! A map with expiring entries, for the permissions and channels of an allocation.
//!
//! Most allocations have one or two peers, and a tree would double their size. The first entries
//! are therefore stored in a short list, and only the rest in trees.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// The number of entries that are stored in the list.
const MAX_LISTED: usize = 8;

pub(super) struct ExpiringMap<K, V> {
    list: Vec<(K, V, Instant)>,
    overflow: Option<Box<Overflow<K, V>>>,
}

struct Overflow<K, V> {
    by_key: BTreeMap<K, (V, Instant)>,
    by_expiry: BTreeSet<(Instant, K)>,
}

impl<K: Ord + Copy, V: Copy> ExpiringMap<K, V> {
    pub(super) const fn new() -> Self {
        Self { list: Vec::new(), overflow: None }
    }

    /// Returns the number of entries, including expired ones that have not been pruned.
    pub(super) fn len(&self) -> usize {
        self.list.len() + self.overflow.as_ref().map_or(0, |overflow| overflow.by_key.len())
    }

    /// Returns the value for `key`, unless it has expired.
    #[inline]
    pub(super) fn get(&self, now: Instant, key: K) -> Option<V> {
        let (value, expires) = match self.list.iter().find(|(other, ..)| *other == key) {
            Some(&(_, value, expires)) => (value, expires),
            None => *self.overflow.as_ref()?.by_key.get(&key)?,
        };

        (now < expires).then_some(value)
    }

    pub(super) fn insert(&mut self, key: K, value: V, expires: Instant) {
        self.remove(key);
        if self.list.len() < MAX_LISTED {
            self.list.reserve_exact(1);
            self.list.push((key, value, expires));
            return;
        }

        let empty = || Box::new(Overflow { by_key: BTreeMap::new(), by_expiry: BTreeSet::new() });
        let overflow = self.overflow.get_or_insert_with(empty);
        overflow.by_key.insert(key, (value, expires));
        overflow.by_expiry.insert((expires, key));
    }

    pub(super) fn remove(&mut self, key: K) {
        self.list.retain(|(other, ..)| *other != key);

        if let Some(overflow) = &mut self.overflow
            && let Some((_, expires)) = overflow.by_key.remove(&key)
        {
            overflow.by_expiry.remove(&(expires, key));
        }
    }

    /// Removes the entries that have expired.
    pub(super) fn prune(&mut self, now: Instant) {
        self.list.retain(|(.., expires)| now < *expires);

        while let Some((expires, key)) = self.first_in_overflow()
            && expires <= now
        {
            self.remove(key);
        }
        self.overflow.take_if(|overflow| overflow.by_key.is_empty());
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        let listed = self.list.iter().map(|(.., expires)| *expires);
        listed.chain(self.first_in_overflow().map(|(expires, _)| expires)).min()
    }

    fn first_in_overflow(&self) -> Option<(Instant, K)> {
        self.overflow.as_ref()?.by_expiry.first().copied()
    }
}

//! Map, set, timer and sort implementations optimized for code size. They are intended for up to a
//! few hundred entries.
//!
//! `BTreeMap` and the standard library's sort functions add 10 to 25 KiB to the binary for each
//! element type. These replacements add a fraction of that and produce the same order, but
//! insertion and removal take linear time. Tables that grow with the size of the cluster use
//! `BTreeMap`.

use web_time::Instant;

/// A map in a vector that is sorted by key. The methods are those of `BTreeMap`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SmallMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    fn search(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.search(key).is_ok()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.search(key).ok().map(|at| &self.0[at].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.search(key).ok().map(|at| &mut self.0[at].1)
    }

    /// The key's value, which is `default` if the key is new.
    pub(crate) fn get_or_insert(&mut self, key: K, default: V) -> &mut V {
        let at = self.search(&key).unwrap_or_else(|at| {
            self.0.insert(at, (key, default));
            at
        });
        &mut self.0[at].1
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(std::mem::replace(&mut self.0[at].1, value)),
            Err(at) => {
                self.0.insert(at, (key, value));
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.search(key).ok().map(|at| self.0.remove(at).1)
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keeps(key, value));
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SmallMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

/// A set in a sorted vector. The methods are those of `BTreeSet`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SmallSet<T>(SmallMap<T, ()>);

impl<T> Default for SmallSet<T> {
    fn default() -> Self {
        Self(SmallMap::default())
    }
}

impl<T: Ord> SmallSet<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, item: &T) -> bool {
        self.0.contains_key(item)
    }

    pub(crate) fn insert(&mut self, item: T) -> bool {
        self.0.insert(item, ()).is_none()
    }

    pub(crate) fn remove(&mut self, item: &T) -> bool {
        self.0.remove(item).is_some()
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&T) -> bool) {
        self.0.retain(|item, ()| keeps(item));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.keys()
    }
}

impl<T: Ord> Extend<T> for SmallSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.insert(item);
        }
    }
}

impl<T: Ord> FromIterator<T> for SmallSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self(items.into_iter().map(|item| (item, ())).collect())
    }
}

/// At most one deadline for each key, the earliest first. The methods are those of [`meetpoint_proto::Timers`].
#[derive(Debug)]
pub(crate) struct SmallTimers<K>(Vec<(Instant, K)>);

impl<K> Default for SmallTimers<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord> SmallTimers<K> {
    pub(crate) fn set(&mut self, key: K, at: Option<Instant>) {
        self.0.retain(|(_, other)| *other != key);
        if let Some(at) = at {
            let timer = (at, key);
            self.0.insert(self.0.partition_point(|other| *other < timer), timer);
        }
    }

    pub(crate) fn get(&self, key: &K) -> Option<Instant> {
        self.0.iter().find(|(_, other)| other == key).map(|(at, _)| *at)
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.first().map(|(at, _)| *at)
    }

    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<K> {
        (self.next()? <= now).then(|| self.0.remove(0).1)
    }
}

/// A stable insertion sort.
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    for mut at in 1..items.len() {
        while at > 0 && key(&items[at]) < key(&items[at - 1]) {
            items.swap(at, at - 1);
            at -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use meetpoint_proto::Timers;
    use proptest::collection::vec;
    use proptest::proptest;

    use super::*;

    proptest! {
        #[test]
        fn map_agrees_with_btree_map(steps in vec((0..4_u8, 0..16_u8, 0..8_u8), 0..100)) {
            let mut map = SmallMap::default();
            let mut model = BTreeMap::new();
            for (operation, key, value) in steps {
                match operation {
                    0 => assert_eq!(map.insert(key, value), model.insert(key, value)),
                    1 => assert_eq!(map.get_or_insert(key, value), model.entry(key).or_insert(value)),
                    2 => assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => assert_eq!(map.get(&key), model.get(&key)),
                }
                assert!(map.iter().eq(&model));
            }
        }

        #[test]
        #[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
        fn timers_agree_with_the_large_ones(steps in vec((0..4_u8, 0..8_u8, 0..4_u64), 0..100)) {
            let start = Instant::now();
            let mut timers = SmallTimers::default();
            let mut model = Timers::new();
            for (operation, key, seconds) in steps {
                let at = start + Duration::from_secs(seconds);
                if operation == 0 {
                    assert_eq!(timers.pop_due(at), model.pop_due(at));
                } else {
                    let deadline = (operation > 1).then_some(at);
                    timers.set(key, deadline);
                    model.set(key, deadline);
                }
                assert_eq!(timers.next(), model.next());
                assert_eq!(timers.get(&key), model.get(&key));
            }
        }

        #[test]
        fn sort_agrees_with_the_stable_sort(mut items in vec(0..100_u8, 0..40)) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item / 10);
            sort_by_key(&mut items, |item| item / 10);
            assert_eq!(items, expected);
        }
    }
}

//! A map that stores its entries in short sorted vectors.

use std::borrow::Borrow;
use std::ops::RangeInclusive;
use std::{fmt, iter, mem};

/// The maximum length of a chunk, which bounds the entries that an insertion or removal moves.
///
/// Shorter chunks slow down large maps, as the `scale` benchmark of the broker shows.
const MAX_CHUNK_LEN: usize = 256;

/// An ordered map. The [module documentation](super) explains when to use it.
///
/// A lookup consists of two binary searches, one for the chunk and one for the entry.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// The entries in ascending order of their keys. No chunk is empty.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

/// The location of an entry, or the location at which a new entry belongs.
#[derive(Clone, Copy, Default)]
struct Position {
    chunk: usize,
    index: usize,
}

impl<K, V> SortedMap<K, V> {
    /// Creates an empty map, without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self { chunks: Vec::new(), len: 0 }
    }

    /// Returns the number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the map has no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns whether the map contains the key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    /// Returns the value of the key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(&self.chunks[at.chunk][at.index].1)
    }

    /// Returns the value of the key for modification.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(self.value_at(at))
    }

    /// Returns the value of the key, after inserting `default` if the key is new.
    pub fn get_or_insert(&mut self, key: K, default: V) -> &mut V
    where
        K: Ord,
    {
        self.get_or_insert_with(key, || default)
    }

    /// Returns the value of the key, after inserting the default value if the key is new.
    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        K: Ord,
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    /// Returns the value of the key, after inserting the result of `default` if the key is new.
    pub fn get_or_insert_with(&mut self, key: K, default: impl FnOnce() -> V) -> &mut V
    where
        K: Ord,
    {
        match self.search(&key) {
            Ok(at) => self.value_at(at),
            Err(at) => self.insert_at(at, key, default()),
        }
    }

    /// Sets the value of the key, and returns its previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V>
    where
        K: Ord,
    {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(self.value_at(at), value)),
            Err(at) => {
                self.insert_at(at, key, value);
                None
            }
        }
    }

    /// Removes the key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(self.remove_at(at).1)
    }

    /// Removes and returns the entry with the smallest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.remove_at(Position::default()))
    }

    /// Removes the entries for which `keep` returns `false`. It is called in the order of the keys.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for chunk in &mut self.chunks {
            chunk.retain_mut(|(key, value)| keep(key, value));
        }
        self.finish_removals();
    }

    /// Removes and returns the entries for which `matches` returns `true`, in the order of their
    /// keys.
    pub fn remove_where(&mut self, mut matches: impl FnMut(&K, &V) -> bool) -> Vec<(K, V)> {
        let mut removed = Vec::new();
        for chunk in &mut self.chunks {
            removed.extend(chunk.extract_if(.., |(key, value)| matches(key, value)));
        }

        self.finish_removals();
        removed
    }

    /// Frees all spare capacity.
    pub fn shrink_to_fit(&mut self) {
        self.chunks.iter_mut().for_each(Vec::shrink_to_fit);
        self.chunks.shrink_to_fit();
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    /// Returns the entries in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.iter_at(Position::default())
    }

    /// Returns the entries whose keys are in the range, in the order of their keys.
    pub fn range(&self, range: RangeInclusive<K>) -> impl Iterator<Item = (&K, &V)>
    where
        K: Ord,
    {
        let (Ok(start) | Err(start)) = self.search(range.start());
        self.iter_at(start).take_while(move |(key, _)| *key <= range.end())
    }

    /// Returns the entries in the order of their keys, with modifiable values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.chunks.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    /// Returns the keys in ascending order.
    pub fn keys(&self) -> impl Iterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// Returns the values in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the values for modification, in the order of their keys.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Returns the position of the key, or else the position at which to insert it.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let Some((_, later)) = self.chunks.split_first() else {
            return Err(Position::default());
        };

        // A key that is smaller than all others belongs to the first chunk.
        let chunk = later.partition_point(|entries| entries[0].0.borrow() <= key);
        self.chunks[chunk]
            .binary_search_by(|(other, _)| other.borrow().cmp(key))
            .map(|index| Position { chunk, index })
            .map_err(|index| Position { chunk, index })
    }

    fn value_at(&mut self, at: Position) -> &mut V {
        &mut self.chunks[at.chunk][at.index].1
    }

    fn insert_at(&mut self, mut at: Position, key: K, value: V) -> &mut V {
        const HALF: usize = MAX_CHUNK_LEN / 2;

        if self.chunks.is_empty() {
            self.chunks = vec![Vec::new()];
        } else if self.chunks[at.chunk].len() == MAX_CHUNK_LEN {
            let upper = self.chunks[at.chunk].split_off(HALF);
            self.chunks.insert(at.chunk + 1, upper);
            if at.index > HALF {
                at = Position { chunk: at.chunk + 1, index: at.index - HALF };
            }
        }

        self.chunks[at.chunk].insert(at.index, (key, value));
        self.len += 1;
        self.value_at(at)
    }

    fn remove_at(&mut self, at: Position) -> (K, V) {
        let chunk = &mut self.chunks[at.chunk];
        let entry = chunk.remove(at.index);
        self.len -= 1;

        if chunk.is_empty() {
            self.chunks.remove(at.chunk);
        } else {
            release_spare_capacity(chunk);
        }
        entry
    }

    /// Restores the invariants after entries were removed directly from the chunks.
    fn finish_removals(&mut self) {
        self.chunks.retain(|chunk| !chunk.is_empty());
        self.chunks.iter_mut().for_each(release_spare_capacity);
        self.len = self.chunks.iter().map(Vec::len).sum();
    }

    fn iter_at(&self, at: Position) -> impl Iterator<Item = (&K, &V)> + Clone {
        let mut chunks = self.chunks[at.chunk..].iter();
        let mut entries = chunks.next().map_or(&[][..], |chunk| &chunk[at.index..]).iter();

        // `flatten` would compile the body of each loop over this iterator three times.
        iter::from_fn(move || {
            if entries.len() == 0 {
                entries = chunks.next()?.iter();
            }
            entries.next().map(|(key, value)| (key, value))
        })
    }
}

/// Keeps memory use proportional to the number of entries, although chunks are never merged.
fn release_spare_capacity<T>(chunk: &mut Vec<T>) {
    if chunk.len() < chunk.capacity() / 4 {
        chunk.shrink_to(chunk.len() * 2);
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = iter::Flatten<std::vec::IntoIter<Vec<(K, V)>>>;

    fn into_iter(self) -> Self::IntoIter {
        self.chunks.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn behaves_like_a_btree_map(steps in vec((0..1_000_u16, 0..4_000_u16, any::<u8>()), 0..4_000)) {
            let mut map = SortedMap::new();
            let mut model = BTreeMap::new();

            for (operation, key, value) in steps {
                match operation {
                    0 => {
                        map.retain(|other, _| *other < key || other % 8 == 0);
                        model.retain(|other, _| *other < key || other % 8 == 0);
                    }
                    1 => {
                        let expected: Vec<_> = model.extract_if(.., |_, other| *other < value).collect();
                        assert_eq!(map.remove_where(|_, other| *other < value), expected);
                    }
                    2..100 => assert_eq!(map.pop_first(), model.pop_first()),
                    100..300 => assert_eq!(map.remove(&key), model.remove(&key)),
                    300..500 => assert_eq!(map.get_or_insert(key, value), model.entry(key).or_insert(value)),
                    _ => assert_eq!(map.insert(key, value), model.insert(key, value)),
                }

                assert_eq!(map.len(), model.len());
                assert_eq!(map.get(&key), model.get(&key));
                assert!(map.range(key + 1..=key + 9).eq(model.range(key + 1..=key + 9)));
                assert!(map.chunks.iter().all(|chunk| (1..=MAX_CHUNK_LEN).contains(&chunk.len())));
            }

            assert!(map.iter().eq(&model));
            assert!(map.iter_mut().eq(&mut model));
            assert!(map.into_iter().eq(model));
        }
    }

    #[test]
    fn a_full_chunk_splits_for_an_insertion_at_any_position() {
        let full: SortedMap<_, _> = (0..MAX_CHUNK_LEN).map(|index| (2 * index + 1, false)).collect();

        for position in 0..=MAX_CHUNK_LEN {
            let mut map = full.clone();
            assert!(*map.get_or_insert(2 * position, true));

            assert_eq!(map.chunks.len(), 2);
            assert_eq!(map.values().position(|&is_new| is_new), Some(position));
        }
    }

    #[test]
    fn removing_most_entries_releases_their_memory() {
        let mut map: SortedMap<u32, ()> = (0..10_000).map(|key| (key, ())).collect();
        for key in (0..10_000).filter(|key| key % 32 != 0) {
            map.remove(&key);
        }

        let capacity: usize = map.chunks.iter().map(Vec::capacity).sum();
        assert!(capacity <= 8 * map.len(), "{capacity} slots for {} entries", map.len());
    }
}

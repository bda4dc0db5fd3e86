//! A map that knows which of its entries are not stored yet.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

/// A map with the keys that have changed since [`Self::take_changes`]. It is read as a [`BTreeMap`].
#[derive(Debug, Clone)]
pub(super) struct Tracked<K, V> {
    entries: BTreeMap<K, V>,
    changed: BTreeSet<K>,
}

impl<K: Ord + Clone, V: Clone> Tracked<K, V> {
    /// A map of entries that are stored already.
    pub(super) fn new(stored: impl IntoIterator<Item = (K, V)>) -> Self {
        Self { entries: stored.into_iter().collect(), changed: BTreeSet::new() }
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        self.changed.insert(key.clone());
        self.entries.insert(key, value);
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.mark_changed(key.clone());
        self.entries.get_mut(key)
    }

    pub(super) fn retain(&mut self, mut is_kept: impl FnMut(&K, &V) -> bool) {
        let removed = self.entries.extract_if(.., |key, value| !is_kept(key, value));
        self.changed.extend(removed.map(|(key, _)| key));
    }

    /// Has an entry stored again, after a write has failed.
    pub(super) fn mark_changed(&mut self, key: K) {
        self.changed.insert(key);
    }

    /// The changed entries; `None` for one that was removed.
    pub(super) fn take_changes(&mut self) -> Vec<(K, Option<V>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed.map(|key| (key.clone(), self.entries.get(&key).cloned())).collect()
    }
}

impl<K, V> Deref for Tracked<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &BTreeMap<K, V> {
        &self.entries
    }
}

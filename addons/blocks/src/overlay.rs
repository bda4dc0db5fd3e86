//! A map that buffers changes over stored values: it keeps each value as it was read and as it is now.

use std::collections::HashMap;
use std::hash::Hash;

use foldhash::fast::RandomState;

/// A map with a fast hash, for the writer thread, which looks up each block several times. Its keys are hashes or come from this server.
pub(crate) type QuickMap<K, V> = HashMap<K, V, RandomState>;

/// The values that a write batch has read, with its changes to them.
pub(crate) struct Overlay<K, V> {
    entries: QuickMap<K, Touched<V>>,
}

/// A value as it was read and as it is now. `None` means absent.
pub(crate) struct Touched<V> {
    pub(crate) stored: Option<V>,
    pub(crate) now: Option<V>,
}

impl<K, V> Default for Overlay<K, V> {
    fn default() -> Self {
        Self { entries: QuickMap::default() }
    }
}

impl<K: Copy + Eq + Hash, V: Clone + PartialEq> Overlay<K, V> {
    /// Reserves capacity for values that will be read.
    pub(crate) fn reserve(&mut self, additional: usize) {
        self.entries.reserve(additional);
    }

    /// A value to be changed in place. It is read once.
    pub(crate) fn value<E>(
        &mut self,
        key: &K,
        read: impl FnOnce() -> Result<Option<V>, E>,
    ) -> Result<&mut Option<V>, E> {
        if !self.entries.contains_key(key) {
            let stored = read()?;
            self.entries.insert(*key, Touched { now: stored.clone(), stored });
        }
        Ok(&mut self.entries.get_mut(key).expect("the entry was just inserted").now)
    }

    /// The values that differ from the stored ones.
    pub(crate) fn changed(self) -> impl Iterator<Item = (K, Touched<V>)> {
        self.entries.into_iter().filter(|(_, touched)| touched.stored != touched.now)
    }
}

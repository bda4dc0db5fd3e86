//! An in-memory cache of recently written records of blocks in use, so that updating a hot block reads nothing from the disk.

use std::mem;

use crate::decay::Heat;
use crate::keys::BlockKey;
use crate::overlay::QuickMap;
use crate::values::Record;

/// Estimated memory of a record with a few locations.
const RECORD_BYTES: u64 = 256;

/// A cache of two generations: when the young one is full, it replaces the old one. A record that is used moves to the young one.
#[derive(Debug)]
pub(crate) struct Recent {
    young: QuickMap<BlockKey, Record>,
    old: QuickMap<BlockKey, Record>,
    /// The most records in one generation.
    capacity: usize,
}

impl Recent {
    pub(crate) fn new(bytes: u64) -> Self {
        let capacity = usize::try_from(bytes / RECORD_BYTES / 2).unwrap_or(usize::MAX);
        Self { young: QuickMap::default(), old: QuickMap::default(), capacity }
    }

    pub(crate) fn get(&self, key: &BlockKey) -> Option<&Record> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    /// Updates the cache with the record that is stored now.
    pub(crate) fn set(&mut self, key: BlockKey, record: Option<Record>) {
        let Some(record) = record.filter(|record| record.heat != Heat::default()) else {
            self.young.remove(&key);
            self.old.remove(&key);
            return;
        };
        if self.young.len() >= self.capacity {
            self.old = mem::take(&mut self.young);
        }
        self.young.insert(key, record);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_records_are_evicted() {
        let record = |holders| {
            let heat = Heat { value: 1.0, at_ms: 1 };
            let (near, id) = (Vec::new(), "a".into());
            Record { cluster: 0, holders, redundancy: None, left_ms: 0, heat, near, far: 0, id }
        };
        let mut recent = Recent::new(2 * 2 * RECORD_BYTES);
        for key in 0..4 {
            recent.set([key; 16], Some(record(u32::from(key))));
        }
        recent.set([0; 16], Some(record(9)));
        let holders = |key: u8| recent.get(&[key; 16]).map(|record| record.holders);
        assert_eq!([0, 1, 2, 3].map(holders), [Some(9), None, Some(2), Some(3)]);
        recent.set([3; 16], None);
        assert_eq!(recent.get(&[3; 16]), None);
    }
}
